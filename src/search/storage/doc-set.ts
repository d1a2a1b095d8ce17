/** A set of document numbers, as a bitmap. */

import { END } from './list-reader.js';

export class DocSet {
  size = 0;
  private readonly words: Int32Array;

  constructor(capacity: number, initial?: DocSet) {
    this.words = initial?.words.slice() ?? new Int32Array((capacity + 31) >>> 5);
    this.size = initial?.size ?? 0;
  }

  has(doc: number): boolean {
    return (this.words[doc >>> 5]! & (1 << doc)) !== 0;
  }

  add(doc: number): void {
    if (this.has(doc)) return;
    this.words[doc >>> 5]! |= 1 << doc;
    this.size++;
  }

  /** Returns the first member at or after `doc`, or `END`. */
  next(doc: number): number {
    const { words } = this;
    for (let at = doc >>> 5, mask = -1 << doc; at < words.length; at++, mask = -1) {
      const word = words[at]! & mask;
      if (word !== 0) return (at << 5) + 31 - Math.clz32(word & -word);
    }
    return END;
  }
}
