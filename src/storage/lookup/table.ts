/**
 * Looks up keys in one table file of LevelDB (`table_format.md`). It does no I/O: a search yields each read that it
 * needs, and is resumed with the bytes. The checksum of every block is verified.
 *
 * The index is loaded by the first search. The Bloom filters take three times as much memory, so they are loaded only if
 * searches often miss. In the last level, which holds nine tenths of the keys, that is rarely the case.
 */
import { ByteWriter } from '../../util/bytes.js';
import { CorruptionError, catchCorruption } from '../corruption.js';
import { blockMayContain } from '../engine/level-filter.js';
import {
  type BlockHandle,
  FOOTER_BYTES,
  findFilterBlock,
  readFooter,
  TRAILER_BYTES,
  unpackBlock,
} from '../engine/level-format.js';
import { type TableInfo, userKey } from '../engine/level-manifest.js';
import { BlockCursor } from './block-cursor.js';
import { SortedKeys } from './sorted-keys.js';

export interface TableRead {
  readonly table: Table;
  readonly offset: number;
  readonly length: number;
}

/** The bytes with which a search is resumed need to be valid only until it yields again. */
export type Search<Result> = Generator<TableRead, Result, Buffer>;

export const DELETED = 'deleted';

/** The filters are loaded once the misses exceed this share of the hits by `MISSES_MAX`. */
const MISSES_PER_HIT = 1 / 16;
const MISSES_MAX = 4;
const NO_FILTERS = Buffer.alloc(0);

interface Index {
  /** An upper bound of the keys in each block but the last. */
  readonly separators: SortedKeys;
  /** The offset and the size of each block. */
  readonly handles: Uint32Array;
  readonly metaIndex: BlockHandle;
}

/** The data block that was read last. The pages of a collection are neighbors, so they often share it. */
const latest = { table: undefined as Table | undefined, offset: 0, cursor: new BlockCursor() };
const scratch = Buffer.allocUnsafeSlow(16 * 1024);

function scratchFor(bytes: number): Buffer {
  return bytes <= scratch.length ? scratch : Buffer.allocUnsafeSlow(bytes);
}

export class Table {
  readonly smallest: Buffer;
  readonly largest: Buffer;
  /** The sequence number of the first row. */
  readonly firstSequence: number;
  private readonly fileBytes: number;
  private index: Index | undefined;
  private filters: Buffer | undefined;
  private misses = 0;
  wasRecentlyUsed = false;

  constructor(
    readonly number: number,
    info: TableInfo,
    /** Called whenever `memoryBytes` has changed. */
    private readonly onResized: (table: Table, deltaBytes: number) => void,
  ) {
    this.smallest = boundOf(info.smallest);
    this.largest = boundOf(info.largest);
    this.firstSequence = Buffer.from(info.smallest.slice(-7), 'latin1').readUIntLE(0, 6);
    this.fileBytes = info.bytes;
  }

  /** Returns false if the key is known to be absent. This saves creating a search for most tables. */
  mayContain(key: Buffer, filterHash: number): boolean {
    const { index, filters } = this;
    this.wasRecentlyUsed = true;
    if (index === undefined || filters === undefined || filters === NO_FILTERS) return true;
    return blockMayContain(filters, index.handles[2 * index.separators.countBelow(key)]!, filterHash);
  }

  /** Returns a copy of the newest version of the key, or undefined if the table has none. */
  *search(key: Buffer): Search<Buffer | typeof DELETED | undefined> {
    const index = this.index ?? (yield* this.loadIndex());
    const block = index.separators.countBelow(key);
    const offset = index.handles[2 * block]!;
    if (latest.table !== this || latest.offset !== offset) {
      const handle = { offset, size: index.handles[2 * block + 1]! };
      const stored = yield this.readOf(handle);
      latest.table = undefined;
      latest.cursor.open(unpackBlock(stored, handle, scratchFor));
      latest.table = this;
      latest.offset = offset;
    }
    const { cursor } = latest;
    if (cursor.find(key)) {
      this.misses = Math.max(0, this.misses - MISSES_PER_HIT);
      return cursor.isDeletion ? DELETED : cursor.copyValue();
    }
    if (++this.misses >= MISSES_MAX && this.filters === undefined) yield* this.loadFilters(index);
    return undefined;
  }

  /** Frees the memory of the index and the filters. */
  unload(): void {
    this.misses = 0;
    this.keep(undefined, undefined);
  }

  get memoryBytes(): number {
    const { index, filters = NO_FILTERS } = this;
    return index === undefined ? 0 : index.separators.bytes + index.handles.byteLength + filters.length;
  }

  private *loadIndex(): Search<Index> {
    const footer = yield { table: this, offset: this.fileBytes - FOOTER_BYTES, length: FOOTER_BYTES };
    const [metaIndex, handle] = readFooter(footer);
    const stored = yield this.readOf(handle);
    // Another search may have been faster.
    if (this.index !== undefined) return this.index;
    const index = parseIndex(unpackBlock(stored, handle), metaIndex);
    this.keep(index, undefined);
    return index;
  }

  /** The table is readable without its filters, so their corruption is left to the scrub. */
  private *loadFilters(index: Index): Search<void> {
    this.filters = NO_FILTERS;
    try {
      const handle = findFilterBlock(unpackBlock(yield this.readOf(index.metaIndex), index.metaIndex));
      const filters = handle && unpackBlock(yield this.readOf(handle), handle, Buffer.allocUnsafeSlow);
      if (this.index === index) this.keep(index, filters ?? NO_FILTERS);
    } catch (error) {
      catchCorruption(error);
    }
  }

  private keep(index: Index | undefined, filters: Buffer | undefined): void {
    const bytesBefore = this.memoryBytes;
    [this.index, this.filters] = [index, filters];
    this.onResized(this, this.memoryBytes - bytesBefore);
  }

  private readOf({ offset, size }: BlockHandle): TableRead {
    if (offset + size + TRAILER_BYTES > this.fileBytes)
      throw new CorruptionError(`block at offset ${offset} extends beyond the end of the table file`);
    return { table: this, offset, length: size + TRAILER_BYTES };
  }
}

function boundOf(internalKey: string): Buffer {
  return Buffer.alloc(userKey(internalKey).length, internalKey, 'latin1');
}

function parseIndex(block: Buffer, metaIndex: BlockHandle): Index {
  const keys = new ByteWriter(block.length);
  const bounds: number[] = [];
  const handles: number[] = [];
  for (const cursor = new BlockCursor().open(block); cursor.next(); ) {
    bounds.push(keys.length, keys.length + cursor.keyBytes);
    for (let at = 0; at < cursor.keyBytes; at++) keys.u8(cursor.key[at]!);
    handles.push(cursor.takeVarint(), cursor.takeVarint());
  }
  if (handles.length === 0) throw new CorruptionError('table file has no blocks');
  // The last separator is unnecessary, and so short that it would spoil the common prefix.
  const separators = new SortedKeys(keys.take(), bounds.slice(0, -2));
  return { separators, handles: Uint32Array.from(handles), metaIndex };
}
