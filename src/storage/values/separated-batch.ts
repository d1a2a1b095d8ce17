/**
 * Key-value separation for one write batch: encodes its large values as blocks for the value log, and the
 * remainder as a batch for the tree, with pointers in place of those values.
 *
 * The blocks must be durable before the tree is written, so the rows are held in memory in between. They are
 * packed into a few large buffers, because tens of thousands of small objects would survive long enough to be
 * promoted to V8's old generation.
 */
import { isVersionRow, VALUE_LOG_VERSION_ROW } from '../engine/checksum-engine.js';
import type { EngineBatch, EngineWrite } from '../engine/engine.js';
import { type BlockRow, blockBytesMax, encodeBlock } from './block.js';
import type { RowLayout, ValueLogSettings } from './options.js';
import { BLOCK_ROWS_MAX, escapeValue, POINTER_BYTES, sampleRow, writePointer } from './tree-rows.js';

/** Buffers double in size between these limits, so that a small batch allocates little. */
const SLAB_BYTES_MIN = 2048;
const SLAB_BYTES_MAX = 1024 * 1024;
/** A packed row is: u32 key length | i32 value length, or `DELETED` | key | value. */
const ROW_HEADER_BYTES = 8;
const DELETED = -1;

/** The end of the log, at which a batch's blocks will be appended. */
export interface LogTail {
  readonly file: number;
  offset: number;
  /** The number of bytes written since the last sample. */
  unsampledBytes: number;
}

/** A row of the open block, and the place that is reserved for its pointer. */
interface PendingRow extends BlockRow {
  readonly slab: Buffer;
  readonly pointerAt: number;
}

export class SeparatedBatch implements EngineBatch {
  private readonly rows = new Slabs();
  private readonly blocks = new Slabs();
  private pending: PendingRow[] = [];
  private pendingBytes = 0;
  /** The number of rows that the caller has added. */
  rowCount = 0;
  /** True if any of them is large enough for the log. */
  hasLargeValues = false;

  /** Without a `tail`, all values stay in the tree. Otherwise the tail is advanced past the new blocks. */
  constructor(
    private readonly settings: ValueLogSettings,
    private readonly layout: RowLayout,
    private readonly tail: LogTail | undefined,
    private readonly hasLog: boolean,
  ) {}

  add(write: EngineWrite): void {
    this.rowCount++;
    // The range-mapped engine writes an older format version, which must not replace the value log's.
    if (this.hasLog && isVersionRow(write)) return this.addToTree(VALUE_LOG_VERSION_ROW);
    if (write.kind === 'delete' || !this.layout.isSeparable(write.key)) return this.addToTree(write);
    const { key, value } = write;
    const isLarge = value.length >= this.settings.valueBytesMin;
    this.hasLargeValues ||= isLarge;
    if (this.tail === undefined || !isLarge) return this.pack(key, 0, escapeValue(value));
    // A value that fills a block shares it with no other, so that neither pays for reading or losing the other.
    if (value.length >= this.settings.blockBytes && this.pending.length > 0) this.closeBlock();
    const head = value.subarray(0, this.layout.headBytes(key, value));
    this.pack(key, POINTER_BYTES, head);
    const { current: slab, used } = this.rows;
    this.pending.push({ key, value, slab, pointerAt: used - head.length - POINTER_BYTES });
    this.pendingBytes += value.length;
    if (this.pendingBytes >= this.settings.blockBytes || this.pending.length === BLOCK_ROWS_MAX)
      this.closeBlock();
  }

  /** Adds a row to the tree as it is. */
  addToTree(write: EngineWrite): void {
    this.pack(write.key, 0, write.kind === 'put' ? write.value : undefined);
  }

  /** Returns the bytes to append to the log. Must be called after the last `add`. */
  finishBlocks(): readonly Buffer[] {
    if (this.pending.length > 0) this.closeBlock();
    return this.blocks.contents();
  }

  *[Symbol.iterator](): Iterator<EngineWrite> {
    for (const slab of this.rows.contents()) {
      for (let at = 0; at < slab.length; ) {
        const valueAt = at + ROW_HEADER_BYTES + slab.readUInt32LE(at);
        const valueBytes = slab.readInt32LE(at + 4);
        const key = slab.subarray(at + ROW_HEADER_BYTES, valueAt);
        at = valueAt + Math.max(0, valueBytes);
        yield valueBytes === DELETED
          ? { kind: 'delete', key }
          : { kind: 'put', key, value: slab.subarray(valueAt, at) };
      }
    }
  }

  /** Appends a row whose value starts with `gapBytes` that are filled in later. */
  private pack(key: Buffer, gapBytes: number, value: Buffer | undefined): void {
    const { rows } = this;
    const valueBytes = gapBytes + (value?.length ?? 0);
    const slab = rows.reserve(ROW_HEADER_BYTES + key.length + valueBytes);
    slab.writeUInt32LE(key.length, rows.used);
    slab.writeInt32LE(value === undefined ? DELETED : valueBytes, rows.used + 4);
    slab.set(key, rows.used + ROW_HEADER_BYTES);
    rows.used += ROW_HEADER_BYTES + key.length;
    if (value !== undefined) slab.set(value, rows.used + gapBytes);
    rows.used += valueBytes;
  }

  private closeBlock(): void {
    const { blocks, pending } = this;
    const tail = this.tail!;
    const { file, offset } = tail;
    const out = blocks.reserve(blockBytesMax(pending));
    const blockBytes = encodeBlock(pending, tail, out, blocks.used);
    pending.forEach(({ value, slab, pointerAt }, index) => {
      writePointer({ file, offset, blockBytes, index, valueBytes: value.length }, slab, pointerAt);
    });
    blocks.used += blockBytes;
    tail.offset += blockBytes;
    tail.unsampledBytes += blockBytes;
    this.pending = [];
    this.pendingBytes = 0;
    if (tail.unsampledBytes < this.settings.sampleBytes) return;
    this.addToTree(
      sampleRow({ key: pickSample(pending, offset).key, file, offset, bytes: tail.unsampledBytes }),
    );
    tail.unsampledBytes = 0;
  }
}

/**
 * Returns the row that contains a pseudo-random byte of the block's values. Always taking the same row would
 * miss deletions that follow a regular pattern.
 */
function pickSample(rows: readonly BlockRow[], blockOffset: number): BlockRow {
  const valueBytes = rows.reduce((sum, { value }) => sum + value.length, 0);
  const mixed = Math.imul(blockOffset ^ (blockOffset >>> 13), 0x9e3779b1);
  let remaining = ((Math.imul(mixed ^ (mixed >>> 15), 0x85ebca6b) >>> 0) / 2 ** 32) * valueBytes;
  for (const row of rows) {
    remaining -= row.value.length;
    if (remaining < 0) return row;
  }
  return rows.at(-1)!;
}

/** An append-only list of buffers. Bytes never move once they are written. */
class Slabs {
  private readonly full: Buffer[] = [];
  current: Buffer = Buffer.alloc(0);
  /** The number of bytes in use in `current`. */
  used = 0;

  /** Returns `current`, after replacing it if it has less than `bytes` of free space. */
  reserve(bytes: number): Buffer {
    if (this.used + bytes <= this.current.length) return this.current;
    if (this.used > 0) this.full.push(this.current.subarray(0, this.used));
    const doubled = Math.min(SLAB_BYTES_MAX, Math.max(SLAB_BYTES_MIN, 2 * this.current.length));
    this.current = Buffer.allocUnsafe(Math.max(bytes, doubled));
    this.used = 0;
    return this.current;
  }

  contents(): readonly Buffer[] {
    return this.used === 0 ? this.full : [...this.full, this.current.subarray(0, this.used)];
  }
}
