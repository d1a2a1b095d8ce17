/**
 * Fetches the values of many rows from the log. Each row is packed at once, with a gap for its value. The gaps are then
 * filled in the order of the log. A checkpoint writes in key order, so the blocks of a scan form *runs* of neighbors, each
 * of which takes only one read.
 */
import { Slicer } from '../../util/bytes.js';
import type { Slab } from '../../util/slab.js';
import { catchCorruption } from '../corruption.js';
import { borrowKeyAt, keyAt, ROW_HEADER_BYTES, Slabs } from '../engine/packed-batch.js';
import { sortedPlaces } from '../engine/row-sort.js';
import { INLINE_BYTES_MAX } from '../file-reader.js';
import { Block } from './block.js';
import type { ValueLogDeps } from './options.js';
import type { ValuePointer } from './tree-rows.js';
import type { ValueFiles } from './value-files.js';

interface Gap {
  readonly slab: Slab;
  readonly at: number;
  readonly pointer: ValuePointer;
}

export class ValueFetch {
  readonly rows = new Slabs();
  private gaps: Gap[] = [];

  constructor(
    private readonly deps: Pick<ValueLogDeps, 'listener' | 'readInline'>,
    private readonly files: ValueFiles,
  ) {}

  addPointer(key: Buffer, pointer: ValuePointer): void {
    const { all } = this.rows;
    const at = this.rows.addGap(key, pointer.valueBytes);
    this.gaps.push({ slab: all[all.length - 1]!, at, pointer });
  }

  findMissingFile(): number | undefined {
    return this.gaps.find(({ pointer }) => !this.files.byNumber.has(pointer.file))?.pointer.file;
  }

  /** All reads are requested before anything is awaited, which keeps their files from being deleted. */
  fill(): Promise<unknown> {
    this.gaps = inLogOrder(this.gaps);
    const { gaps } = this;
    const pending: Promise<void>[] = [];
    for (let from = 0, to = 0; from < gaps.length; from = to) {
      to = this.endOfRun(from, INLINE_BYTES_MAX);
      if (!this.tryFillInline(from, to))
        for (let at = from; at < to; at = this.endOfBlock(at)) pending.push(this.fillLater(at));
    }
    return Promise.all(pending);
  }

  /** A trip through the thread pool costs more than a cached read. */
  private tryFillInline(from: number, to: number): boolean {
    const { file, offset } = this.gaps[from]!.pointer;
    const length = endOf(this.gaps[to - 1]!.pointer) - offset;
    try {
      const bytes = this.deps.readInline?.(() =>
        this.files.reader.readNow(file, offset, length, false, scratch),
      );
      if (bytes?.length !== length) return false;
      for (let at = from; at < to;) {
        const { pointer } = this.gaps[at]!;
        at = this.fillFrom(
          new Block(scratch.slice(pointer.offset - offset, pointer.blockBytes), pointer),
          at,
        );
      }
      return true;
    } catch {
      // The asynchronous read reports the error.
      return false;
    }
  }

  private async fillLater(from: number): Promise<void> {
    const { pointer } = this.gaps[from]!;
    let block: Block;
    try {
      block = await this.files.readBlock(pointer, pointer.blockBytes);
    } catch (error) {
      const corruption = catchCorruption(error);
      for (const { slab, at } of this.gaps.slice(from, this.endOfBlock(from)))
        this.deps.listener?.onUnreadableRow(Buffer.from(keyAt(slab, at)), corruption);
      throw corruption;
    }
    this.fillFrom(block, from);
  }

  /** Returns the first gap of the next block. */
  private fillFrom(block: Block, from: number): number {
    const to = this.endOfBlock(from);
    if (to > from + 1) block.unpack();
    for (let gap = from; gap < to; gap++) {
      const { slab, at, pointer } = this.gaps[gap]!;
      const key = borrowKeyAt(slab, at);
      slab.bytes.set(block.borrowValue(key, pointer), at + ROW_HEADER_BYTES + key.length);
    }
    return to;
  }

  private endOfBlock(from: number): number {
    return this.endOfRun(from, 0);
  }

  /** A run has at least one block. */
  private endOfRun(from: number, bytesMax: number): number {
    const { gaps } = this;
    const { file, offset } = gaps[from]!.pointer;
    let to = from + 1;
    for (; to < gaps.length; to++) {
      const { pointer } = gaps[to]!;
      const previous = gaps[to - 1]!.pointer;
      const isAdjacent =
        pointer.file === file && (pointer.offset === previous.offset || pointer.offset === endOf(previous));
      if (!isAdjacent || (pointer.offset > offset && endOf(pointer) - offset > bytesMax)) break;
    }
    return to;
  }
}

/** Holds the blocks of the latest synchronous read. */
const scratch = new Slicer(Buffer.allocUnsafeSlow(INLINE_BYTES_MAX));

/** The order only saves reads, so it may be imperfect: each place in the log is reduced to 32 bits, for a radix sort. */
function inLogOrder(gaps: Gap[]): Gap[] {
  if (gaps.length < 2) return gaps;
  const places = sortedPlaces(
    new Int32Array(gaps.map(({ pointer }) => (pointer.file << 22) + (pointer.offset >>> 5))),
  );
  return gaps.map((_, at) => gaps[places[at]!]!);
}

function endOf({ offset, blockBytes }: ValuePointer): number {
  return offset + blockBytes;
}
