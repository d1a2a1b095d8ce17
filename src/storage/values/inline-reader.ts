/**
 * The synchronous read path: one lookup in the tree, and one read of the block that it points to. It only reads, and
 * leaves every failure to the asynchronous path, so it can run in another thread than the rest of the engine.
 */
import { type Engine, type InlineRead, NOT_READY, type ReadOptions } from '../engine/engine.js';
import { getNow } from '../engine/rows.js';
import type { ValueFileReader } from './file-reader.js';
import type { RowLayout } from './options.js';
import { inlinePart, isMarked, parsePointer } from './tree-rows.js';

export class InlineReader {
  constructor(
    private readonly layout: RowLayout,
    private readonly tree: Pick<Engine, 'getNow'>,
    private readonly files: ValueFileReader,
  ) {}

  getNow(key: Buffer, options?: ReadOptions): InlineRead {
    const stored = getNow(this.tree, key);
    if (stored === undefined || stored === NOT_READY) return stored;
    if (!isMarked(stored) || !this.layout.isSeparable(key)) return stored;
    const pointer = parsePointer(stored);
    if (pointer === undefined || isHeadEnough(this.layout, stored, options)) return inlinePart(stored);
    const block = this.files.readBlockNow(pointer, options?.mayBeSlow);
    if (block === undefined) return NOT_READY;
    return options?.mayBorrow ? block.borrowValue(key, pointer) : block.value(key, pointer);
  }
}

/** Returns true if the read needs no more than the head that is stored with the pointer. */
export function isHeadEnough(layout: RowLayout, pointer: Buffer, options: ReadOptions | undefined): boolean {
  return options?.headOnly === true && layout.isHeadEnoughToOverwrite?.(inlinePart(pointer)) === true;
}
