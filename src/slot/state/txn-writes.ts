/**
 * A map with savepoints, which holds a local transaction's uncommitted changes to records (`slot/state/write-txn.ts`).
 * A *record* holds a key's type, expiry and value, and is buffered by *name* (the key as a latin1 string).
 */
import type { KeyRecord } from '../model/txn.js';
import { hashName, rememberHash } from './pool/name-hash.js';
import { UndoLog } from './undo-log.js';

/**
 * An undo log entry: the buffered value of a name before it was set. `wasSet` is false if the buffer had no
 * entry for the name.
 */
interface PreviousValue<Value> {
  readonly name: string;
  readonly wasSet: boolean;
  readonly record: Value | undefined;
}

/** Up to this many names are searched one by one. */
const UNINDEXED_MAX = 12;
const CELLS_MIN = 256;
const NO_CELLS: number[] = [];

/**
 * Buffers changes to keys, as a map from name to record in which undefined means deleted. It uses the buffer pool's hash,
 * so that each name is hashed only once. Also used for changes to internal records.
 */
export class TxnWrites<Value = KeyRecord> {
  /** In the order of their first change. */
  private entries: { readonly name: string; readonly hash: number; record: Value | undefined }[] = [];
  /** A hash table with linear probing, at most half full. A cell is a place in `entries`, or -1. */
  private cells = NO_CELLS;
  private undoLog: UndoLog<PreviousValue<Value>> | undefined;

  get size(): number {
    return this.entries.length;
  }

  nameAt(place: number): string {
    return this.entries[place]!.name;
  }

  has(name: string): boolean {
    return this.placeOf(name) >= 0;
  }

  get(name: string): Value | undefined {
    const place = this.placeOf(name);
    return place < 0 ? undefined : this.entries[place]!.record;
  }

  set(name: string, record: Value | undefined): void {
    const place = this.placeOf(name);
    if (this.undoLog?.isOpen)
      this.undoLog.add({
        name,
        wasSet: place >= 0,
        record: place < 0 ? undefined : this.entries[place]!.record,
      });
    if (place >= 0) this.entries[place]!.record = record;
    else this.add(name, record);
  }

  forEach(callback: (record: Value | undefined, name: string) => void): void {
    for (const { name, hash, record } of this.entries) {
      rememberHash(name, hash);
      callback(record, name);
    }
  }

  asMap(): ReadonlyMap<string, Value | undefined> {
    const map = new Map<string, Value | undefined>();
    for (const { name, record } of this.entries) map.set(name, record);
    return map;
  }

  clear(): void {
    this.entries = [];
    this.cells = NO_CELLS;
    this.undoLog = undefined;
  }

  /**
   * Returns a savepoint, which either `release` or `rollBackTo` must end. This must be cheap, because a script takes
   * one for each of its commands.
   */
  savepoint(): number {
    this.undoLog ??= new UndoLog(({ name }) => name);
    return this.undoLog.open();
  }

  /** Returns the values that were replaced since an open savepoint, oldest first. A name may be repeated. */
  replacedSince(savepoint: number): readonly PreviousValue<Value>[] {
    return this.undoLog!.recordsSince(savepoint);
  }

  /** Keeps the changes. */
  release(savepoint: number): void {
    this.undoLog!.merge(savepoint);
  }

  rollBackTo(savepoint: number): void {
    for (const { name, wasSet, record } of this.undoLog!.close(savepoint).reverse()) {
      if (wasSet) this.entries[this.placeOf(name)]!.record = record;
      else {
        // This is the latest entry, so no search for another passes through its cell.
        if (this.cells !== NO_CELLS) this.cells[this.cellOf(name, hashName(name))] = -1;
        this.entries.pop();
      }
    }
  }

  private add(name: string, record: Value | undefined): void {
    const entry = { name, hash: hashName(name), record };
    // The first `push` would reserve room for 17 entries.
    if (this.entries.length === 0) this.entries = [entry];
    else this.entries.push(entry);
    const { entries } = this;
    if (2 * entries.length <= this.cells.length)
      this.cells[this.cellOf(name, entry.hash)] = entries.length - 1;
    else if (entries.length > UNINDEXED_MAX) {
      this.cells = new Array<number>(Math.max(CELLS_MIN, 2 * this.cells.length)).fill(-1);
      for (let at = 0; at < entries.length; at++)
        this.cells[this.cellOf(entries[at]!.name, entries[at]!.hash)] = at;
    }
  }

  private placeOf(name: string): number {
    const { entries, cells } = this;
    if (entries.length === 0) return -1;
    const hash = hashName(name);
    if (cells !== NO_CELLS) return cells[this.cellOf(name, hash)]!;
    let place = entries.length - 1;
    while (place >= 0 && !this.isAt(place, name, hash)) place--;
    return place;
  }

  /** Returns the name's cell, or else the empty one that it would get. */
  private cellOf(name: string, hash: number): number {
    const { cells } = this;
    let cell = hash & (cells.length - 1);
    while (cells[cell]! >= 0 && !this.isAt(cells[cell]!, name, hash)) cell = (cell + 1) & (cells.length - 1);
    return cell;
  }

  private isAt(place: number, name: string, hash: number): boolean {
    const entry = this.entries[place]!;
    return entry.hash === hash && entry.name === name;
  }
}
