/**
 * The synchronous read path: one lookup in the tree, and one read of the block that it points to. It only reads, and
 * leaves every failure to the asynchronous path, so it can run in another thread than the rest of the engine.
 */

import { type Engine, type InlineRead, NOT_READY, type ReadOptions } from '../engine/engine.js';
import { getNow } from '../engine/rows.js';
import type { FileReader } from '../file-reader.js';
import { Block } from './block.js';
import type { RowLayout } from './options.js';
import { inlinePart, isMarked, parsePointer } from './tree-rows.js';

export class InlineReader {
  constructor(
    private readonly layout: RowLayout,
    private readonly tree: Pick<Engine, 'getNow'>,
    private readonly files: FileReader,
  ) {}

  getNow(key: Buffer, options?: ReadOptions): InlineRead {
    const stored = getNow(this.tree, key);
    if (typeof stored !== 'object' || !isMarked(stored) || !this.layout.isSeparable(key)) return stored;
    const head = headIfEnough(this.layout, stored, options);
    if (head !== undefined) return head;
    const pointer = parsePointer(stored);
    if (pointer === undefined) return inlinePart(stored);
    const block = this.files.readNow(pointer.file, pointer.offset, pointer.blockBytes, options?.mayBeSlow);
    return block === undefined ? NOT_READY : new Block(block, pointer).borrowValue(key, pointer);
  }
}

/** Returns the head that is stored with the pointer, if the read needs no more. */
export function headIfEnough(
  layout: RowLayout,
  pointer: Buffer,
  options: ReadOptions | undefined,
): Buffer | undefined {
  if (!options?.headOnly) return undefined;
  const head = inlinePart(pointer);
  return layout.isHeadEnoughToOverwrite?.(head) ? head : undefined;
}
