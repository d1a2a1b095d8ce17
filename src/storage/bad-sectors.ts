/** Reads what is left of a file that has bad sectors. */
import { ignoreBadSector } from './corruption.js';
import type { Files } from './files.js';

/** The kernel reads whole pages, so a bad sector makes this much unreadable. */
const PAGE_BYTES = 4096;
/** The rest of a file is given up after this many consecutive bad pages, because each may take seconds to fail. */
const BAD_PAGES_MAX = 64;
/** Zeros would look like the clean end of a log. */
const BAD_PAGE = Buffer.alloc(PAGE_BYTES, 0xff);

/** Reads a file page by page. Unreadable pages are replaced with bytes that fail every checksum. */
export async function readAroundBadSectors(files: Pick<Files, 'read'>, path: string): Promise<Buffer> {
  const pages: Buffer[] = [];
  for (let badPages = 0; badPages < BAD_PAGES_MAX;) {
    const page = await files.read(path, pages.length * PAGE_BYTES, PAGE_BYTES).catch(ignoreBadSector);
    pages.push(page ?? BAD_PAGE);
    badPages = page === undefined ? badPages + 1 : 0;
    if (page !== undefined && page.length < PAGE_BYTES) break;
  }
  return Buffer.concat(pages);
}
