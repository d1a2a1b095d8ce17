/**
 * Key-value separation for one write batch: encodes its large values as blocks for the value log, and the
 * remainder as a batch for the tree, with pointers in place of those values. The blocks must be durable before
 * the tree is written, so both are held in memory in between.
 */

import type { Slab } from '../../util/slab.js';
import type { EngineBatch, EngineWrite } from '../engine/engine.js';
import {
  borrowValueAt,
  isDeletedAt,
  keyAt,
  PackedBatch,
  Slabs,
  valueAt,
  valueBytesAt,
} from '../engine/packed-batch.js';
import { BlockEncoder } from './block.js';
import { type RowLayout, VALUE_START_BYTES, type ValueLogSettings } from './options.js';
import { addPointerRow, escapeValue, isMarked, sampleRow } from './tree-rows.js';

/** A block is closed early once this many rows are waiting for it. */
const PENDING_ROWS_MAX = 256;
const IN_TREE = -1;

/** The end of a file, at which a batch's blocks will be appended. */
export interface LogTail {
  readonly file: number;
  offset: number;
  /** The number of bytes written since the last sample. */
  unsampledBytes: number;
  /** The bytes to append. */
  readonly blocks: Slabs;
}

interface PendingRow {
  readonly slab: Slab;
  readonly at: number;
  readonly headBytes: number;
  /** The position in the open block, or `IN_TREE`. */
  readonly position: number;
}

export class SeparatedBatch {
  private readonly tree = new Slabs();

  /** Holds escaped values and bookkeeping rows, which are not in the caller's slabs. */
  private readonly added = new Slabs();
  private readonly encoder = new BlockEncoder();
  /** The rows since the first one of the open block. A pointer needs the block's length, and rows keep their order. */
  private pending: PendingRow[] = [];

  private blockValueBytes = 0;
  /** The number of rows that the caller has added. */
  rowCount = 0;
  /** The number of those whose values go to the log. */
  loggedRowCount = 0;
  /** True if any of them is large enough for the log. */
  hasLargeValues = false;

  /** `tails` has one for each of `ValueFiles.heads`, which are advanced. If it is empty, all values stay in the tree. */
  constructor(
    private readonly settings: ValueLogSettings,
    private readonly layout: RowLayout,
    private readonly tails: readonly LogTail[],
  ) {}

  /** Adds the packed row that has this key. The row must stay unchanged until `closeBlock`. */
  add(slab: Slab, at: number, key: Buffer): void {
    this.rowCount++;
    if (isDeletedAt(slab, at) || !this.layout.isSeparable(key)) return this.addInOrder(slab, at);
    const valueBytes = valueBytesAt(slab, at);
    const start = borrowValueAt(slab, at, Math.min(valueBytes, VALUE_START_BYTES));
    const { valueBytesMin, blockBytes } = this.settings;
    const isLarge = valueBytes >= valueBytesMin;
    this.hasLargeValues ||= isLarge;
    if (this.tails.length === 0 || !isLarge)
      return isMarked(start)
        ? this.addToTree({ kind: 'put', key, value: escapeValue(valueAt(slab, at)) })
        : this.addInOrder(slab, at);
    const isIndexBlock = this.layout.isIndexBlock?.(key) === true;
    // A value that fills a block shares it with no other, so that neither pays for reading or losing the other.
    if (isIndexBlock || valueBytes >= blockBytes) this.closeBlock();
    this.pending.push({
      slab,
      at,
      headBytes: this.layout.headBytes(key, start),
      position: this.encoder.add(slab, at),
    });
    this.loggedRowCount++;
    this.blockValueBytes += valueBytes;
    if (isIndexBlock || this.blockValueBytes >= blockBytes) this.closeBlock(isIndexBlock);
  }

  /** Adds a row to the tree as it is. */
  addToTree(write: EngineWrite): void {
    const at = this.added.addWrite(write);
    this.addInOrder(this.added.all.at(-1)!, at);
  }

  /** Returns the rows for the tree. Must be called last. */
  finishTree(): EngineBatch {
    return new PackedBatch(this.tree.contents());
  }

  /** Called once the tree has been written. */
  release(): void {
    this.added.release();
    for (const { blocks } of this.tails) blocks.release();
    this.tree.release();
  }

  private addInOrder(slab: Slab, at: number): void {
    if (this.pending.length === 0) this.tree.copyRow(slab, at);
    else if (this.pending.push({ slab, at, headBytes: 0, position: IN_TREE }) >= PENDING_ROWS_MAX)
      this.closeBlock();
  }

  /** Must be called after the last `add`. */
  closeBlock(isIndexBlock = false): void {
    if (this.pending.length === 0) return;
    const { pending, tree } = this;
    const tail = this.tails[isIndexBlock ? 1 : 0]!;
    const { file, offset } = tail;
    const blockBytes = this.encoder.close(tail, tail.blocks, !isIndexBlock);
    for (const { slab, at, headBytes, position } of pending) {
      if (position === IN_TREE) tree.copyRow(slab, at);
      else {
        const pointer = { file, offset, blockBytes, position, valueBytes: valueBytesAt(slab, at) };
        addPointerRow(tree, slab, at, pointer, headBytes);
      }
    }
    tail.offset += blockBytes;
    tail.unsampledBytes += blockBytes;
    if (isSampled(file, offset, blockBytes, this.settings.sampleBytes)) {
      const { slab, at } = pickSample(pending, this.blockValueBytes, offset);
      tree.addWrite(sampleRow({ key: keyAt(slab, at), file, offset, bytes: tail.unsampledBytes }));
      tail.unsampledBytes = 0;
    }
    this.pending = [];

    this.blockValueBytes = 0;
  }
}

/** One pseudo-random byte of each interval is sampled. A fixed distance could match a pattern in the values' sizes. */
function isSampled(file: number, offset: number, blockBytes: number, intervalBytes: number): boolean {
  for (let start = offset - (offset % intervalBytes); start < offset + blockBytes; start += intervalBytes) {
    const sampled = start + randomFraction(start + file) * intervalBytes;
    if (sampled >= offset && sampled < offset + blockBytes) return true;
  }
  return false;
}

function randomFraction(seed: number): number {
  const mixed = Math.imul(seed ^ (seed >>> 13), 0x9e3779b1);
  return (Math.imul(mixed ^ (mixed >>> 15), 0x85ebca6b) >>> 0) / 2 ** 32;
}

/**
 * Returns the row that contains a pseudo-random byte of the block's values. Always taking the same row would
 * miss deletions that follow a regular pattern.
 */
function pickSample(rows: readonly PendingRow[], valueBytes: number, blockOffset: number): PendingRow {
  let remaining = randomFraction(blockOffset) * valueBytes;
  for (const row of rows) {
    if (row.position !== IN_TREE) remaining -= valueBytesAt(row.slab, row.at);
    if (remaining < 0) return row;
  }
  return rows[0]!;
}
