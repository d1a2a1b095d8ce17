/**
 * Looks up keys in one table file of LevelDB (`table_format.md`). It does no I/O itself: a search that cannot get
 * the bytes that it needs gives up, and may be repeated. The checksum of every block is verified.
 *
 * The index is loaded by the first search. The Bloom filters take three times as much memory, so they are loaded only if
 * searches often miss. In the last level, which holds nine tenths of the keys, that is rarely the case.
 */
import { allocateShortLived, ByteWriter, Slicer, sliceOf } from '../../util/bytes.js';
import { sumOf } from '../../util/lists.js';
import { SpareMemory } from '../../util/spare-memory.js';
import { CorruptionError, catchCorruption } from '../corruption.js';
import { blockMayContain } from '../engine/level-filter.js';
import {
  type BlockHandle,
  FOOTER_BYTES,
  findFilterBlock,
  readFooter,
  SNAPPY,
  TRAILER_BYTES,
  unpackBlock,
  verifyBlock,
} from '../engine/level-format.js';
import { type TableInfo, userKey } from '../engine/level-manifest.js';
import { BlockCursor } from './block-cursor.js';
import { SortedKeys } from './sorted-keys.js';

/** Returns undefined if the bytes are not available now. They are valid until the next read with the same `into`. */
export type TableSource = (table: Table, offset: number, length: number, into?: Slicer) => Buffer | undefined;

export const DELETED = 'deleted';
export const UNAVAILABLE = 'unavailable';

/** The filters are loaded once the misses exceed one for this many hits by `MISSES_MAX`. */
const HITS_PER_MISS = 16;
const MISSES_MAX = 4;
/** Each step of a scan reads the next block of every run again, so LevelDB is left to deal with huge rows. */
const SCANNED_BLOCK_BYTES_MAX = 32 * 1024;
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
const storedBlock = new Slicer(Buffer.allocUnsafeSlow(32 * 1024));
const unpackedBlock = Buffer.allocUnsafeSlow(16 * 1024);

/** Under heavy writes, compactions replace several tables each second. */
const spareMemory = new SpareMemory(3 * 1024 * 1024);

function scratchFor(bytes: number): Buffer {
  return bytes <= unpackedBlock.length ? unpackedBlock : Buffer.allocUnsafeSlow(bytes);
}

export class Table {
  readonly smallest: Buffer;
  readonly largest: Buffer;
  /** The sequence number of the first row. */
  readonly firstSequence: number;
  private readonly fileBytes: number;
  private index: Index | undefined;
  private filters: Buffer | undefined;
  /** A miss adds `HITS_PER_MISS`, and a hit subtracts one. */
  private misses = 0;
  /** Holds the index and the filters. */
  private memory: readonly ArrayBufferLike[] = [];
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

  /** Returns a copy of the newest version of the key, or undefined if the table has none. */
  search(
    key: Buffer,
    filterHash: number,
    source: TableSource,
  ): Buffer | typeof DELETED | typeof UNAVAILABLE | undefined {
    this.wasRecentlyUsed = true;
    const index = this.index ?? this.loadIndex(source);
    if (index === undefined) return UNAVAILABLE;
    const block = index.separators.countBelow(key);
    const offset = index.handles[2 * block]!;
    const { filters = NO_FILTERS } = this;
    if (filters !== NO_FILTERS && !blockMayContain(filters, offset, filterHash)) return undefined;
    const isOpen = latest.table === this && latest.offset === offset;
    if (!isOpen && !this.openBlock({ offset, size: index.handles[2 * block + 1]! }, source))
      return UNAVAILABLE;
    const { cursor } = latest;
    if (cursor.find(key)) {
      if (this.misses > 0) this.misses--;
      return cursor.isDeletion ? DELETED : cursor.copyValue();
    }
    if (this.filters !== undefined) return undefined;
    this.misses += HITS_PER_MISS;
    return this.misses < MISSES_MAX * HITS_PER_MISS || this.loadFilters(index, source)
      ? undefined
      : UNAVAILABLE;
  }

  /** Yields the data blocks that may have keys from `key` on. Throws if one is unavailable. */
  *blocksFrom(key: Buffer, source: TableSource): Generator<Buffer> {
    const { separators, handles } = this.index ?? this.loadIndex(source) ?? throwUnavailable();
    for (let at = 2 * separators.countBelow(key); at < handles.length; at += 2) {
      const handle = { offset: handles[at]!, size: handles[at + 1]! };
      if (handle.size > SCANNED_BLOCK_BYTES_MAX) throwUnavailable();
      yield unpackBlock(this.read(handle, source) ?? throwUnavailable(), handle, allocateShortLived);
    }
  }

  /** Frees the memory of the index and the filters. */
  unload(): void {
    this.misses = 0;
    this.keep(undefined, undefined, []);
  }

  /** Like `unload`, but lets other tables reuse the memory. No search or scan may be on the stack. */
  discard(): void {
    for (const part of this.memory) spareMemory.release(part);
    this.unload();
  }

  get memoryBytes(): number {
    return sumOf(this.memory, ({ byteLength }) => byteLength);
  }

  private openBlock(handle: BlockHandle, source: TableSource): boolean {
    latest.table = undefined;
    const stored = this.read(handle, source, storedBlock);
    if (stored === undefined) return false;
    if (stored[handle.size] === SNAPPY) latest.cursor.open(unpackBlock(stored, handle, scratchFor));
    else {
      verifyBlock(stored, handle);
      latest.cursor.open(stored, handle.size);
    }
    latest.table = this;
    latest.offset = handle.offset;
    return true;
  }

  private loadIndex(source: TableSource): Index | undefined {
    const footer = source(this, this.fileBytes - FOOTER_BYTES, FOOTER_BYTES);
    if (footer === undefined) return undefined;
    const [metaIndex, handle] = readFooter(footer);
    const stored = this.read(handle, source);
    if (stored === undefined) return undefined;
    const memory: ArrayBufferLike[] = [];
    const index = parseIndex(unpackBlock(stored, handle), metaIndex, (bytes) => allocateIn(memory, bytes));
    this.keep(index, undefined, memory);
    return index;
  }

  /** The table is readable without its filters, so their corruption is left to the scrub. */
  private loadFilters(index: Index, source: TableSource): boolean {
    let filters: Buffer = NO_FILTERS;
    const memory = [...this.memory];
    try {
      const metaIndex = this.read(index.metaIndex, source);
      if (metaIndex === undefined) return false;
      const handle = findFilterBlock(unpackBlock(metaIndex, index.metaIndex));
      if (handle !== undefined) {
        const stored = this.read(handle, source);
        if (stored === undefined) return false;
        filters = unpackBlock(stored, handle, (bytes) => Buffer.from(allocateIn(memory, bytes), 0, bytes));
      }
    } catch (error) {
      catchCorruption(error);
    }
    if (this.index === index) this.keep(index, filters, memory);
    return true;
  }

  private keep(
    index: Index | undefined,
    filters: Buffer | undefined,
    memory: readonly ArrayBufferLike[],
  ): void {
    const bytesBefore = this.memoryBytes;
    [this.index, this.filters, this.memory] = [index, filters, memory];
    this.onResized(this, this.memoryBytes - bytesBefore);
  }

  private read({ offset, size }: BlockHandle, source: TableSource, into?: Slicer): Buffer | undefined {
    if (offset + size + TRAILER_BYTES > this.fileBytes)
      throw new CorruptionError(`block at offset ${offset} extends beyond the end of the table file`);
    return source(this, offset, size + TRAILER_BYTES, into);
  }
}

function allocateIn(memory: ArrayBufferLike[], bytes: number): ArrayBufferLike {
  memory.push(spareMemory.take(bytes));
  return memory.at(-1)!;
}

function throwUnavailable(): never {
  throw new Error('the table file cannot be read now');
}

function boundOf(internalKey: string): Buffer {
  return Buffer.alloc(userKey(internalKey).length, internalKey, 'latin1');
}

function parseIndex(
  block: Buffer,
  metaIndex: BlockHandle,
  allocate: (bytes: number) => ArrayBufferLike,
): Index {
  const keys = new ByteWriter(block.length);
  const bounds: number[] = [];
  const handles: number[] = [];
  for (const cursor = new BlockCursor().open(block); cursor.next();) {
    bounds.push(keys.length, keys.length + cursor.keyBytes);
    keys.raw(sliceOf(cursor.key, 0, cursor.keyBytes));
    handles.push(cursor.takeVarint(), cursor.takeVarint());
  }
  if (handles.length === 0) throw new CorruptionError('table file has no blocks');
  // The last separator is unnecessary, and so short that it would spoil the common prefix.
  const separators = new SortedKeys(keys.take(), bounds.slice(0, -2), allocate);
  const packed = new Uint32Array(allocate(4 * handles.length), 0, handles.length);
  packed.set(handles);
  return { separators, handles: packed, metaIndex };
}
