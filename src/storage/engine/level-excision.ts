/**
 * Cuts the bad blocks out of the table files of a closed LevelDB database. LevelDB itself would keep them, and fail
 * every write once a compaction has reached one.
 *
 * A table's index bounds the keys of each block, and the MANIFEST those of each table, so the loss is confined to
 * known key ranges. Nothing in such a range can be trusted afterward: rows may be missing, and older versions may
 * reappear from deeper levels.
 */
import { dirname } from 'node:path';
import { readAroundBadSectors } from '../bad-sectors.js';
import { catchCorruption, ignoreBadSector } from '../corruption.js';
import { nodeFiles } from '../node-files.js';
import type { EngineRange } from './engine.js';
import { reindexTable } from './level-encoder.js';
import { filterOf } from './level-filter.js';
import {
  checkTable,
  type IndexEntry,
  listDataBlocks,
  readFilterBlock,
  scanDataBlocks,
} from './level-format.js';
import { type Manifest, rewriteManifest, type TableInfo, userKey } from './level-manifest.js';
import { keyAfter } from './rows.js';

export interface Gap extends EngineRange {
  /** The Bloom filter of the lost keys, if it is intact. */
  readonly filter?: Buffer | undefined;
}

/** What the MANIFEST says about a table. Without a MANIFEST, only the size is known. */
type TableBounds = Pick<TableInfo, 'bytes'> & Partial<TableInfo>;

export interface CorruptTable {
  readonly number: number;
  /** The file's name and what is wrong with it. */
  readonly reason: string;
  readonly lost: readonly Gap[];
  /** True if the table's end is missing, and no MANIFEST says which keys it had. */
  readonly isUnbounded?: boolean;
  readonly intactBlocks: readonly IndexEntry[];
}

export function tableFileName(number: number): string {
  return `${String(number).padStart(6, '0')}.ldb`;
}

/** Reads a file of the database, with garbage in place of its bad sectors. A missing file is empty. */
export async function readRemains(path: string, name: string): Promise<Buffer> {
  const files = nodeFiles(path);
  const bytes = await files
    .readFile(name)
    .catch((error) => ignoreBadSector(error) ?? readAroundBadSectors(files, name));
  return bytes ?? Buffer.alloc(0);
}

/** Verifies every table, and changes nothing. `onRead` is called with the size of each. */
export async function findCorruptTables(
  manifest: Manifest,
  onRead?: (bytes: number) => void,
): Promise<CorruptTable[]> {
  const found: CorruptTable[] = [];
  for (const [number, table] of manifest.tables) {
    const name = tableFileName(number);
    const bytes = await readRemains(dirname(manifest.file), name);
    onRead?.(bytes.length);
    const problem = findProblem(bytes, table);
    if (problem !== undefined)
      found.push({ number, reason: `${name}: ${problem}`, ...assessLoss(bytes, table) });
  }
  return found;
}

/** Removes the bad blocks. If this is interrupted, the same ranges are found to be lost again. */
export async function exciseBadBlocks(manifest: Manifest, corrupt: readonly CorruptTable[]): Promise<void> {
  const path = dirname(manifest.file);
  for (const { number, intactBlocks } of corrupt) {
    const table = manifest.tables.get(number)!;
    if (intactBlocks.length === 0) {
      manifest.tables.delete(number);
      continue;
    }
    // The file keeps its number, because that determines the order of the tables in level 0.
    const name = tableFileName(number);
    const bytes = reindexTable((await readRemains(path, name)).subarray(0, table.bytes), intactBlocks);
    await nodeFiles(path).writeFileAtomic(name, bytes);
    manifest.tables.set(number, { ...table, bytes: bytes.length });
  }
  await rewriteManifest(manifest);
}

/** Removes the bad blocks of a table whose MANIFEST is lost. Returns undefined if it has none. */
export async function exciseUnlistedTable(path: string, name: string): Promise<CorruptTable | undefined> {
  const bytes = await readRemains(path, name);
  const table = { bytes: bytes.length };
  const problem = findProblem(bytes, table);
  if (problem === undefined) return undefined;
  const loss = assessLoss(bytes, table);
  if (loss.intactBlocks.length === 0) await nodeFiles(path).remove(name);
  else await nodeFiles(path).writeFileAtomic(name, reindexTable(bytes, loss.intactBlocks));
  return { number: Number.parseInt(name, 10), reason: `${name}: ${problem}`, ...loss };
}

function findProblem(bytes: Buffer, table: TableBounds): string | undefined {
  if (bytes.length !== table.bytes) return `found ${bytes.length} of ${table.bytes} bytes`;
  try {
    return void checkTable(bytes);
  } catch (error) {
    return catchCorruption(error).message;
  }
}

function assessLoss(file: Buffer, table: TableBounds): Omit<CorruptTable, 'number' | 'reason'> {
  const { smallest = '', largest } = table;
  const bytes = file.subarray(0, table.bytes);
  try {
    const blocks = listDataBlocks(bytes);
    const filters = readFilterBlock(bytes);
    const lost = blocks.flatMap(({ key, handle, isIntact }, at) => {
      if (isIntact) return [];
      // The last index key may be far beyond the table's last key.
      const last = at === blocks.length - 1 ? (largest ?? key) : key;
      return {
        ...rangeOf(blocks[at - 1]?.key ?? smallest, last),
        filter: filters && filterOf(filters, handle),
      };
    });
    return { lost, intactBlocks: blocks.filter(({ isIntact }) => isIntact) };
  } catch (error) {
    catchCorruption(error);
    const { blocks: intactBlocks, isComplete } = scanDataBlocks(bytes);
    if (largest === undefined) return { lost: [], intactBlocks, isUnbounded: !isComplete };
    const last = intactBlocks.at(-1)?.key;
    return { lost: last === largest ? [] : [rangeOf(last ?? smallest, largest)], intactBlocks };
  }
}

function rangeOf(first: string, last: string): EngineRange {
  return { from: Buffer.from(userKey(first), 'latin1'), to: keyAfter(Buffer.from(userKey(last), 'latin1')) };
}
