/**
 * Reads a *list*, the one structure of which runs consist: entries with ascending numbers, each with a payload. It is
 * read in place, so a cached block needs no decoded form.
 *
 *   descriptor = varint entries | varint last number | varint chunks | chunk, if `chunks` is 0; otherwise address
 *   address    = varint block | varint offset: of the only chunk, or else of the skip table
 *   skip table = for each chunk: u32 last number | u32 block | u16 offset
 *   chunk      = for each entry: varint difference to the previous number, from -1 | varint length | payload
 */

import { latin1Between } from '../../util/bytes.js';
import { partitionPoint } from '../../util/lists.js';
import type { Run, SectionName } from './run.js';
import type { Task } from './task.js';

/** Follows all numbers, and is still a small integer for V8. */
export const END = 0x3fffffff;
const SKIP_BYTES = 10;
const EMPTY_LIST = Buffer.from([0, 0, 0, 0]);

/** Methods that move the reader may interrupt the task's step, and can then be repeated. */
export class ListReader {
  readonly count: number;
  readonly last: number;
  /** The number of the current entry. It is -1 before the first one, and `END` after the last. */
  number = -1;
  /** The unread part of the current payload is `bytes` from `at` to `end`. */
  bytes: Buffer;
  at: number;
  end = 0;
  private start = 0;
  private chunk = -1;
  private chunkLast = -1;
  private readonly chunkCount: number;
  /** The location of the skip table, or of the only chunk. */
  private root: Buffer | undefined;
  private readonly rootBlock: number;
  private readonly rootAt: number;

  constructor(
    protected readonly task: Task,
    protected readonly run: Run,
    descriptor: Buffer = EMPTY_LIST,
    at = 0,
  ) {
    this.bytes = descriptor;
    this.at = at;
    this.count = this.varint();
    this.last = this.varint() - (this.count === 0 ? 1 : 0);
    this.chunkCount = this.varint();
    const isInline = this.chunkCount === 0;
    this.root = isInline ? descriptor : undefined;
    this.rootBlock = isInline ? 0 : this.varint();
    this.rootAt = isInline ? this.at : this.varint();
  }

  /** Moves forward to the first entry at or after `target`, and returns its number. */
  seek(target: number): number {
    if (target <= this.number) return this.number;
    if (target > this.chunkLast) {
      if (target > this.last) {
        this.number = END;
        return END;
      }
      this.enter(this.findChunk(target));
    }
    let { number } = this;
    do {
      this.at = this.end;
      number += this.varint();
      this.end = this.varint() + this.at;
    } while (number < target);
    this.start = this.at;
    this.number = number;
    return number;
  }

  /** Like `seek`, in either direction. */
  jump(target: number): number {
    if (target < this.number) [this.number, this.chunk, this.chunkLast] = [-1, -1, -1];
    return this.seek(target);
  }

  /** In a list whose payloads start with ascending names, moves to the first name at or after this one. Returns true if it is equal. */
  seekName(name: string): boolean {
    const chunk = partitionPoint(this.chunkCount - 1, (at) => {
      this.enter(at + 1);
      this.seek(0);
      return this.compareName(name) <= 0;
    });
    this.enter(chunk);
    while (this.seek(this.number + 1) !== END) {
      const order = this.compareName(name);
      if (order >= 0) return order === 0;
    }
    return false;
  }

  /** Like `seekName`, for a name after the current one. It is faster if that is near. */
  advanceToName(name: string): void {
    // After an interruption, the reader may be anywhere.
    const isBefore = this.number >= 0 && this.number < this.chunkLast && this.compareName(name) < 0;
    while (isBefore && this.number < this.chunkLast) {
      this.seek(this.number + 1);
      if (this.compareName(name) >= 0) return;
    }
    this.seekName(name);
  }

  /** Returns to the start of the payload. */
  payload(): this {
    this.at = this.start;
    return this;
  }

  varint(): number {
    const { bytes } = this;
    let byte = bytes[this.at++]!;
    let value = byte & 0x7f;
    for (let shift = 7; byte >= 0x80; shift += 7) {
      byte = bytes[this.at++]!;
      value |= (byte & 0x7f) << shift;
    }
    return value;
  }

  /** Reads the length-prefixed string with which the payload starts. */
  name(): string {
    const length = this.payload().varint();
    this.at += length;
    return latin1Between(this.bytes, this.at - length, this.at);
  }

  text(): string {
    return latin1Between(this.bytes, this.start, this.end);
  }

  double(): number {
    return this.bytes.readDoubleBE(this.start);
  }

  private compareName(name: string): number {
    const length = this.payload().varint();
    const { bytes, at } = this;
    for (let n = 0; n < length && n < name.length; n++) {
      const difference = bytes[at + n]! - name.charCodeAt(n);
      if (difference !== 0) return difference;
    }
    return length - name.length;
  }

  private loadRoot(): Buffer {
    this.root ??= this.task.block(this.run, this.rootBlock);
    return this.root;
  }

  private lastOf(chunk: number): number {
    return this.chunkCount < 2 ? this.last : this.loadRoot().readInt32BE(this.rootAt + chunk * SKIP_BYTES);
  }

  private findChunk(target: number): number {
    const next = this.chunk + 1;
    if (target <= this.lastOf(next)) return next;
    return next + partitionPoint(this.chunkCount - next, (at) => this.lastOf(next + at) < target);
  }

  private enter(chunk: number): void {
    const root = this.loadRoot();
    const entryAt = this.rootAt + chunk * SKIP_BYTES;
    const hasTable = this.chunkCount > 1;
    this.bytes = hasTable ? this.task.block(this.run, root.readInt32BE(entryAt + 4)) : root;
    this.end = hasTable ? root.readUInt16BE(entryAt + 8) : this.rootAt;
    this.number = -1;
    this.chunk = chunk;
    this.chunkLast = this.lastOf(chunk);
    this.task.spend(4);
  }
}

/**
 * A section's dictionary. Each payload is a term and the descriptor of its list. Think of all those lists as one sequence:
 * an entry's number is the *rank* of its list's last entry in that sequence, so two lookups count the entries of a range of terms.
 */
export class Dictionary extends ListReader {
  constructor(task: Task, run: Run, section: SectionName) {
    super(task, run, run.descriptorOf(section));
  }

  /** Opens the list of the current term. */
  list(): ListReader {
    const nameLength = this.payload().varint();
    return new ListReader(this.task, this.run, this.bytes, this.at + nameLength);
  }

  /** The list is empty if there is no such term. */
  find(term: string): ListReader {
    return this.seekName(term) ? this.list() : new ListReader(this.task, this.run);
  }

  /** Returns the number of entries in the lists of the terms before this one. */
  rankOf(term: string): number {
    this.seekName(term);
    return this.number === END ? this.last + 1 : this.number + 1 - this.list().count;
  }

  /** Visits the entries of the terms between two ranks. Each visit is a step. */
  forEachEntry(
    fromRank: number,
    toRank: number,
    visit: (list: ListReader) => void,
    accepts?: (term: string) => boolean,
  ): Promise<void> {
    let [rank, next] = [fromRank, END];
    let list = new ListReader(this.task, this.run);
    return this.task.repeat(() => {
      if (list.seek(next) !== END) {
        visit(list);
        next = list.number + 1;
        return true;
      }
      if (rank >= toRank) return false;
      rank = this.jump(rank) + 1;
      if (accepts?.(this.name()) === false) return true;
      list = this.list();
      next = 0;
      return true;
    });
  }
}

/** Opens the list of a section that has only the empty term. */
export function openList(task: Task, run: Run, section: SectionName): ListReader {
  return new Dictionary(task, run, section).find('');
}

/** Visits the entries of such a section. */
export function forEachInList(
  task: Task,
  run: Run,
  section: SectionName,
  visit: (list: ListReader) => void,
): Promise<void> {
  const dictionary = new Dictionary(task, run, section);
  return dictionary.forEachEntry(0, dictionary.last + 1, visit);
}
