/**
 * The synchronous read path: one lookup in the tree, and one read of the block that it points to. It only reads, and
 * leaves every failure to the asynchronous path, so it can run in another thread than the rest of the engine.
 */

import { type Engine, type InlineRead, NOT_READY, type ReadOptions } from '../engine/engine.js';
import { getManyNow } from '../engine/rows.js';
import type { FileReader } from '../file-reader.js';
import { Block } from './block.js';
import type { RowLayout } from './options.js';
import { inlinePart, isMarked, parsePointer, type ValuePointer } from './tree-rows.js';

export class InlineReader {
  constructor(
    private readonly layout: RowLayout,
    private readonly tree: Pick<Engine, 'getNow' | 'getManyNow'>,
    private readonly files: FileReader,
  ) {}

  getNow(key: Buffer, options?: ReadOptions): InlineRead {
    for (const value of this.getManyNow([key], options)) return value && Buffer.from(value);
    return NOT_READY;
  }

  /** Works in stages (docs/internals/decisions.md): all lookups, all reads of the log, and then all decoding. */
  *getManyNow(keys: readonly Buffer[], options?: ReadOptions): Iterable<Buffer | undefined> {
    const rows: (Buffer | ValuePointer | undefined)[] = [];
    for (const stored of getManyNow(this.tree, keys))
      rows.push(stored && this.valueOrPointer(keys[rows.length]!, stored, options));
    const blocks = this.readBlocks(rows.filter(isPointer), options?.mayBeSlow);
    for (let at = 0, block = 0; at < rows.length; at++) {
      const row = rows[at];
      if (!isPointer(row)) yield row;
      else if (block < blocks.length) yield new Block(blocks[block++]!, row).borrowValue(keys[at]!, row);
      else return;
    }
  }

  /** Stops at the first block that is not ready. */
  private readBlocks(pointers: readonly ValuePointer[], mayBeSlow = false): readonly Buffer[] {
    const blocks: Buffer[] = [];
    let used = 0;
    for (const { file, offset, blockBytes } of pointers) {
      const bytes = this.files.readNow(file, offset, blockBytes, used, mayBeSlow);
      if (bytes === undefined) break;
      blocks.push(bytes);
      used += blockBytes;
    }
    return blocks;
  }

  private valueOrPointer(key: Buffer, stored: Buffer, options?: ReadOptions): Buffer | ValuePointer {
    if (!isMarked(stored) || !this.layout.isSeparable(key)) return stored;
    const pointer = isHeadEnough(this.layout, stored, options) ? undefined : parsePointer(stored);
    return pointer ?? inlinePart(stored);
  }
}

function isPointer(row: Buffer | ValuePointer | undefined): row is ValuePointer {
  return row !== undefined && !Buffer.isBuffer(row);
}

/** Returns true if the read needs no more than the head that is stored with the pointer. */
export function isHeadEnough(layout: RowLayout, pointer: Buffer, options: ReadOptions | undefined): boolean {
  return options?.headOnly === true && layout.isHeadEnoughToOverwrite?.(inlinePart(pointer)) === true;
}
