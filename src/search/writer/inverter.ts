/**
 * Collects the occurrences of terms, and groups them by term in sorted order. It keeps everything in typed arrays. With
 * an object for each term, garbage collection costs more than the indexing itself.
 */

import { compareRanges } from '../../util/bytes.js';
import { SpareMemory } from '../../util/spare-memory.js';
import type { SectionName } from '../storage/run.js';
import type { Task } from '../storage/task.js';
import type { WriteContext } from './settings.js';
import { TermSorter } from './term-sorter.js';

const FNV_PRIME = 0x01000193;
const OCCURRENCES_PER_STEP = 4096;

/** V8 counts new typed arrays toward its next full collection, so the large ones are reused. */
const spare = new SpareMemory(40 * 1024 * 1024);
const REUSED_LENGTH_MIN = 4096;

/** The contents are arbitrary. */
function takeIntegers(length: number): Int32Array {
  return length < REUSED_LENGTH_MIN
    ? new Int32Array(length)
    : new Int32Array(spare.take(4 * length), 0, length);
}

function releaseIntegers(integers: Int32Array): void {
  if (integers.length >= REUSED_LENGTH_MIN) spare.release(integers.buffer);
}

export class IntList {
  items = takeIntegers(16);
  length = 0;

  push(value: number): void {
    if (this.length === this.items.length) {
      const { items } = this;
      this.items = takeIntegers(2 * items.length);
      this.items.set(items);
      releaseIntegers(items);
    }
    this.items[this.length++] = value;
  }
}

export interface EntryWriter {
  /** Writes one list entry for the first of a term's remaining owners and positions, and returns where the next one starts. */
  writeEntry(pairs: Int32Array, from: number, to: number): number;
}

interface WriteCursor {
  readonly terms: Int32Array;
  readonly pairs: Int32Array;
  readonly ends: Int32Array;
  /** The positions in `terms` and in `pairs`. */
  rank: number;
  at: number;
}

export class Inverter {
  private readonly lists: IntList[] = [];
  /** The term, owner and position of each occurrence. Terms are numbered from 0. */
  private readonly occurrences = this.newList();
  private termCount = 0;
  private bytes = Buffer.allocUnsafe(64);
  /** Where each term starts in `bytes`, followed by where the last one ends. */
  private readonly starts = this.newList();
  /** Open addressing, with a term's hash and then its number plus one. */
  private table = takeIntegers(16);

  /** A random seed keeps crafted terms from colliding. */
  constructor(private readonly seed: number) {
    this.starts.push(0);
  }

  /** Like the inverter itself, the list must not be used after `write`. */
  newList(): IntList {
    this.lists.push(new IntList());
    return this.lists.at(-1)!;
  }

  /** Returns the number of a term, which is the next unused one if the term is new. */
  termOf(text: string, from = 0, to = text.length): number {
    const start = this.starts.items[this.termCount]!;
    const end = start + to - from;
    const bytes = end <= this.bytes.length ? this.bytes : this.growBytes(end);
    let hash = this.seed | 0;
    for (let at = from; at < to; at++) {
      const byte = text.charCodeAt(at);
      bytes[start + at - from] = byte;
      hash = Math.imul(hash ^ byte, FNV_PRIME);
    }
    const { table, starts } = this;
    let slot = slotOf(hash, table);
    for (; table[slot + 1] !== 0; slot = (slot + 2) & (table.length - 1)) {
      const term = table[slot + 1]! - 1;
      if (
        table[slot] === hash &&
        compareRanges(bytes, starts.items[term]!, starts.items[term + 1]!, bytes, start, end) === 0
      )
        return term;
    }
    starts.push(end);
    this.termCount++;
    table[slot] = hash;
    table[slot + 1] = this.termCount;
    if (4 * this.termCount > table.length) this.growTable();
    return this.termCount - 1;
  }

  /** The caller decides what the owner and the position mean. */
  addOccurrence(term: number, owner: number, position = 0): void {
    const { occurrences } = this;
    occurrences.push(term);
    occurrences.push(owner);
    occurrences.push(position);
  }

  async write(context: WriteContext, section: SectionName, entries: EntryWriter): Promise<void> {
    if (this.occurrences.length === 0) return;
    const { task, out } = context;
    const terms = await new TermSorter(task, this.bytes, this.starts.items, this.termCount).sort();
    const [pairs, ends] = await this.group(task, terms);
    const cursor = { terms, pairs, ends, rank: 0, at: 0 };
    await task.repeat(() => this.writeLists(context, entries, cursor));
    out.endSection(section);
    for (const integers of [this.table, pairs, ends]) releaseIntegers(integers);
    for (const { items } of this.lists) releaseIntegers(items);
  }

  private writeLists({ task, out }: WriteContext, entries: EntryWriter, cursor: WriteCursor): boolean {
    const { terms, pairs, ends } = cursor;
    const starts = this.starts.items;
    do {
      const term = terms[cursor.rank]!;
      if (cursor.at < ends[term]!) cursor.at = entries.writeEntry(pairs, cursor.at, ends[term]!);
      else {
        out.endTerm(this.bytes, starts[term]!, starts[term + 1]!);
        cursor.rank++;
      }
    } while (cursor.rank < terms.length && task.mayContinue());
    return cursor.rank < terms.length;
  }

  /** A counting sort of the occurrences. Returns their owners and positions, and where those of each term end. */
  private async group(task: Task, terms: Int32Array): Promise<readonly [Int32Array, Int32Array]> {
    const { items, length } = this.occurrences;
    const [pairs, places] = [takeIntegers(items.length), takeIntegers(this.starts.items.length).fill(0)];
    const inSteps = async (visit: (part: Int32Array) => void): Promise<void> => {
      for (let from = 0; from < length; from += 3 * OCCURRENCES_PER_STEP) {
        visit(items.subarray(from, Math.min(length, from + 3 * OCCURRENCES_PER_STEP)));
        await task.pause();
      }
    };
    await inSteps((part) => countOccurrences(part, places));
    toOffsets(terms, places);
    await inSteps((part) => placeOccurrences(part, places, pairs));
    return [pairs, places];
  }

  private growBytes(length: number): Buffer {
    const { bytes } = this;
    this.bytes = Buffer.allocUnsafe(2 * length);
    this.bytes.set(bytes);
    return this.bytes;
  }

  private growTable(): void {
    const old = this.table;
    const table = takeIntegers(4 * old.length).fill(0);
    for (let at = 0; at < old.length; at += 2) {
      if (old[at + 1] === 0) continue;
      let slot = slotOf(old[at]!, table);
      while (table[slot + 1] !== 0) slot = (slot + 2) & (table.length - 1);
      table[slot] = old[at]!;
      table[slot + 1] = old[at + 1]!;
    }
    this.table = table;
    releaseIntegers(old);
  }
}

function slotOf(hash: number, table: Int32Array): number {
  return ((hash ^ (hash >>> 15)) << 1) & (table.length - 1);
}

function countOccurrences(occurrences: Int32Array, sizes: Int32Array): void {
  for (let at = 0; at < occurrences.length; at += 3) sizes[occurrences[at]!]! += 2;
}

function toOffsets(terms: Int32Array, sizes: Int32Array): void {
  for (let rank = 0, offset = 0; rank < terms.length; rank++) {
    const size = sizes[terms[rank]!]!;
    sizes[terms[rank]!] = offset;
    offset += size;
  }
}

function placeOccurrences(occurrences: Int32Array, places: Int32Array, pairs: Int32Array): void {
  for (let at = 0; at < occurrences.length; at += 3) {
    const place = places[occurrences[at]!]!;
    places[occurrences[at]!] = place + 2;
    pairs[place] = occurrences[at + 1]!;
    pairs[place + 1] = occurrences[at + 2]!;
  }
}
