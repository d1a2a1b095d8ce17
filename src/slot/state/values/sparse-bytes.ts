/**
 * Sparse byte arrays: the handles (`slot/model/value-handles.ts`) for values that consist of a header and a
 * byte array. Bloom filters and sketches use them, and their commands change a few scattered bytes at a time.
 *
 * A short array is stored in the key's record. A longer one is stored in fixed-size pages that are numbered
 * by offset, so a bit can be read or set without a tree lookup. Pages that were never written are not stored
 * (`slot/state/values/sparse-pages.ts`), so creating a filter for a billion elements is instantaneous.
 *
 * The pages of one array are stored under its *generation*, an id that is never reused after the key is
 * deleted. The record describes a paged array with a `LongString`, in which `bytes` is the length and
 * `chunkBytes` is the page size.
 */
import { fromLatin1, toLatin1 } from '../../../util/bytes.js';
import type { ModuleKind } from '../../../util/data-types.js';
import { type BytesRecord, PageFault } from '../../model/txn.js';
import type { Generation, LongString } from '../../model/value-body.js';
import type { EditableSparseBytes, SparseBytes } from '../../model/value-handles.js';
import { byteAt, rawContent } from '../../tree/byte-list.js';
import type { LeafPage } from '../../tree/page.js';
import { type PageNumber, READ_AHEAD_PAGES_MAX } from '../../tree/tree.js';
import { ChangedPage, immutableCopy } from '../pool/changed-page.js';
import type { EditHandleDeps, ReadHandleDeps } from './handle-deps.js';
import type { PageReader, PageWriter } from './paged-collections.js';
import { FIRST_SPARSE_PAGE, ZERO_PAGE } from './sparse-pages.js';

/**
 * The last argument of `writePage` (`newFrom`) declares the pages from that number on as new, which lets a
 * checkpoint write them ahead of the key's record. That is unsafe for the pages of an existing array, so this
 * value is above all page numbers.
 */
const NO_NEW_PAGES: PageNumber = 0xffffffff;

export function readSparseBytes(deps: ReadHandleDeps, key: Buffer, kind: ModuleKind): SparseBytes {
  return new SparseBytesReader(deps, recordAt(deps, key, kind));
}

export function editSparseBytes(deps: EditHandleDeps, key: Buffer, kind: ModuleKind): EditableSparseBytes {
  return new SparseBytesEditor(deps, key, kind, recordAt(deps, key, kind));
}

/** Copies the byte array to a new generation. */
export function copySparseBytes(deps: PageWriter, record: BytesRecord, to: Buffer): BytesRecord {
  const { bytes: from } = record;
  if (typeof from === 'string') return record;
  const generation = startGeneration(deps, to);
  for (const pages of pageBatches(from, 0, from.bytes)) {
    deps.willRead(pages.length);
    prefetchPages(deps, from.generation, pages);
    for (const page of pages) {
      const content = pageAt(deps, from, page);
      if (content !== ZERO_PAGE) deps.writePage({ generation, page }, immutableCopy(content), 1);
    }
  }
  return { ...record, bytes: { ...from, generation } };
}

function recordAt(deps: ReadHandleDeps, key: Buffer, kind: ModuleKind): BytesRecord | undefined {
  const record = deps.get(key);
  if (record === undefined) return undefined;
  // Handlers check the type first. If one does not, this error fails the command without crashing the
  // process.
  if (record.kind !== kind || !('bytes' in record))
    throw new Error(`cannot open a ${kind} handle on a value of type ${record.kind}`);
  return record;
}

class SparseBytesReader implements SparseBytes {
  /**
   * Caches the most recently read page. A byte is usually read before it is set, and the small sub-filters of
   * a scalable Bloom filter share a page.
   */
  protected lastPageNumber: PageNumber | undefined;
  private lastPage = ZERO_PAGE;
  private expectedOffsets: (() => readonly number[]) | undefined;

  constructor(
    protected readonly deps: PageReader,
    protected readonly record: BytesRecord | undefined,
  ) {}

  get head(): Buffer | undefined {
    return this.record && fromLatin1(this.record.head);
  }

  get length(): number {
    const bytes = this.record?.bytes ?? '';
    return typeof bytes === 'string' ? bytes.length : bytes.bytes;
  }

  expect(offsets: () => readonly number[]): void {
    this.expectedOffsets = offsets;
  }

  at(offset: number): number {
    const bytes = this.record?.bytes ?? '';
    if (typeof bytes === 'string') return bytes.charCodeAt(offset) | 0;
    return byteAt(this.page(bytes, pageNumberAt(bytes, offset)).strings, offset % bytes.chunkBytes);
  }

  protected page(bytes: LongString, number: PageNumber): LeafPage {
    if (number !== this.lastPageNumber) {
      this.lastPage = this.readWithExpected(bytes, number);
      this.lastPageNumber = number;
    }
    return this.lastPage;
  }

  private readWithExpected(bytes: LongString, number: PageNumber): LeafPage {
    try {
      return pageAt(this.deps, bytes, number);
    } catch (error) {
      if (!(error instanceof PageFault) || this.expectedOffsets === undefined) throw error;
      const expected = this.expectedOffsets().map((offset) => pageNumberAt(bytes, offset));
      this.deps.prefetchPages(bytes.generation, [...new Set([number, ...expected])]);
      return pageAt(this.deps, bytes, number);
    }
  }

  slice(from: number, to: number): Buffer {
    const out = Buffer.alloc(Math.max(0, to - from));
    const bytes = this.record?.bytes ?? '';
    if (typeof bytes === 'string') {
      out.write(bytes.slice(from, to), 'latin1');
      return out;
    }
    for (const pages of pageBatches(bytes, from, Math.min(to, bytes.bytes))) {
      this.deps.willRead(pages.length);
      prefetchPages(this.deps, bytes.generation, pages);
      for (const page of pages) {
        const start = (page - FIRST_SPARSE_PAGE) * bytes.chunkBytes;
        const content = rawContent(pageAt(this.deps, bytes, page).strings);
        const part = content.slice(Math.max(0, from - start), to - start);
        if (typeof part === 'string') out.write(part, Math.max(0, start - from), 'latin1');
        else part.copy(out, Math.max(0, start - from));
      }
    }
    return out;
  }
}

class SparseBytesEditor extends SparseBytesReader implements EditableSparseBytes {
  /** The changed pages that have not been saved yet, by their index in the array. */
  private readonly changedPages = new Map<number, ChangedPage>();
  private readonly pageBytes: number;

  constructor(
    protected override readonly deps: EditHandleDeps,
    private readonly key: Buffer,
    private readonly kind: ModuleKind,
    record: BytesRecord | undefined,
  ) {
    super(deps, record);
    const bytes = record?.bytes ?? '';
    this.pageBytes = typeof bytes === 'string' ? deps.limits.pageBytesTarget : bytes.chunkBytes;
  }

  override at(offset: number): number {
    const { changedPages, pageBytes } = this;
    if (changedPages.size === 0) return super.at(offset);
    return changedPages.get(Math.floor(offset / pageBytes))?.at(offset % pageBytes) ?? super.at(offset);
  }

  override slice(from: number, to: number): Buffer {
    const out = super.slice(from, to);
    for (const [number, changedPage] of this.changedPages)
      changedPage.copyChangesTo(out, number * this.pageBytes - from);
    return out;
  }

  set(offset: number, byte: number): void {
    this.changedPageAt(Math.floor(offset / this.pageBytes)).set(offset % this.pageBytes, byte);
  }

  write(offset: number, bytes: Buffer): void {
    const { pageBytes } = this;
    for (let from = 0; from < bytes.length;) {
      const at = (offset + from) % pageBytes;
      const part = bytes.subarray(from, from + pageBytes - at);
      const number = Math.floor((offset + from) / pageBytes);
      const start = offset + from;
      from += part.length;
      // Writing zeros over zeros would only create unnecessary pages.
      const isUnchanged = isZeros(part) && isZeros(this.slice(start, start + part.length));
      if (!isUnchanged) this.changedPageAt(number).write(at, part);
    }
  }

  save(head: Buffer, length = this.length): void {
    const { deps, key, kind, record } = this;
    const bytes = this.writeChanges(length);
    deps.put(key, { kind, head: toLatin1(head), bytes, expireAtMs: record?.expireAtMs });
    this.changedPages.clear();
    this.lastPageNumber = undefined;
  }

  private changedPageAt(number: number): ChangedPage {
    let changedPage = this.changedPages.get(number);
    if (changedPage === undefined) {
      changedPage = new ChangedPage(this.basePage(number), this.pageBytes);
      this.changedPages.set(number, changedPage);
    }
    return changedPage;
  }

  private basePage(number: number): LeafPage | string {
    const bytes = this.record?.bytes ?? '';
    const from = number * this.pageBytes;
    if (typeof bytes === 'string') return bytes.slice(from, from + this.pageBytes);
    return from < bytes.bytes ? this.page(bytes, FIRST_SPARSE_PAGE + number) : ZERO_PAGE;
  }

  private writeChanges(length: number): string | LongString {
    const { deps, changedPages, pageBytes } = this;
    const before = this.record?.bytes ?? '';
    if (typeof before === 'string' && length <= deps.limits.inlineBytesMax)
      return changedPages.size === 0 && length === before.length ? before : toLatin1(this.slice(0, length));
    const isNew = typeof before === 'string';
    // The bytes that were stored in the record also move to pages.
    if (isNew) for (let at = 0; at < before.length; at += pageBytes) this.changedPageAt(at / pageBytes);
    const generation = isNew ? startGeneration(deps, this.key) : before.generation;
    for (const [number, changedPage] of changedPages) {
      const page = FIRST_SPARSE_PAGE + number;
      deps.writePage({ generation, page }, changedPage, isNew ? 1 : NO_NEW_PAGES);
    }
    return { form: 'chunks', generation, bytes: length, chunkBytes: pageBytes };
  }
}

/**
 * Starts a generation by writing its first page, even if that is empty. The buffer pool then tracks the
 * generation from the start, and knows that all of its pages are cached.
 */
function startGeneration(deps: PageWriter, key: Buffer): Generation {
  const generation = deps.newGeneration(key);
  deps.writePage({ generation, page: FIRST_SPARSE_PAGE }, ZERO_PAGE, 1);
  return generation;
}

function pageAt(deps: PageReader, { generation }: LongString, page: PageNumber): LeafPage {
  const content = deps.readPage({ generation, page });
  if (content.kind !== 'leaf') throw new Error(`page ${page} is not a leaf page of a byte array`);
  return content;
}

function pageNumberAt({ chunkBytes }: LongString, offset: number): PageNumber {
  return FIRST_SPARSE_PAGE + Math.floor(offset / chunkBytes);
}

/** Yields the page numbers that cover the bytes in [from, to), in batches that are loaded together. */
function* pageBatches({ chunkBytes }: LongString, from: number, to: number): Generator<PageNumber[]> {
  const end = Math.ceil(to / chunkBytes);
  for (let first = Math.floor(from / chunkBytes); first < end; first += READ_AHEAD_PAGES_MAX) {
    const count = Math.min(READ_AHEAD_PAGES_MAX, end - first);
    yield Array.from({ length: count }, (_, i) => FIRST_SPARSE_PAGE + first + i);
  }
}

function prefetchPages(deps: PageReader, generation: Generation, pages: readonly PageNumber[]): void {
  if (!deps.isFullyCached(generation)) deps.prefetchPages(generation, pages);
}

const ALL_ZEROS = Buffer.alloc(64 * 1024);

function isZeros(bytes: Buffer): boolean {
  return bytes.length <= ALL_ZEROS.length && bytes.equals(ALL_ZEROS.subarray(0, bytes.length));
}
