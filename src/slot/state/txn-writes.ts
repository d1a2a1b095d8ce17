/**
 * Maps with savepoints. They hold the uncommitted changes of a local transaction
 * (`slot/state/write-txn.ts`) to records and to pages.
 *
 * A *record* holds a key's type, expiry and value, and is buffered by *name* (the key as a latin1 string). A
 * large value is stored in separate *pages*, under an id called its *generation*.
 */
import type { KeyRecord } from '../model/txn.js';
import type { PageNumber, TreePage } from '../tree/tree.js';
import { hashName, rememberHash } from './pool/name-hash.js';
import type { PageId } from './pool/page-pool.js';
import type { GenerationChanges } from './write-set.js';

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
  /** The undo log, which is recorded from the first savepoint on. */
  private undoLog: PreviousValue<Value>[] | undefined;

  has(name: string): boolean {
    return this.placeOf(name) >= 0;
  }

  get(name: string): Value | undefined {
    const place = this.placeOf(name);
    return place < 0 ? undefined : this.entries[place]!.record;
  }

  set(name: string, record: Value | undefined): void {
    const place = this.placeOf(name);
    this.undoLog?.push({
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
    return new Map(this.entries.map(({ name, record }) => [name, record]));
  }

  clear(): void {
    this.entries = [];
    this.cells = NO_CELLS;
    this.undoLog = undefined;
  }

  /**
   * Returns a savepoint for `rollBackTo`. This must be cheap, because a script takes one for each of its
   * commands.
   */
  savepoint(): number {
    this.undoLog ??= [];
    return this.undoLog.length;
  }

  /**
   * Returns the value at the savepoint of each name that was set since then, in the order of their first
   * change.
   */
  changedSince(savepoint: number): readonly PreviousValue<Value>[] {
    const first = new Map<string, PreviousValue<Value>>();
    for (const store of this.undoLog!.slice(savepoint))
      if (!first.has(store.name)) first.set(store.name, store);
    return [...first.values()];
  }

  rollBackTo(savepoint: number): void {
    const undoLog = this.undoLog!;
    while (undoLog.length > savepoint) {
      const { name, wasSet, record } = undoLog.pop()!;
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

/** The buffered page writes of one large value. */
interface GenerationWrites extends GenerationChanges {
  /** Pages with this number or higher did not exist before the transaction. */
  newFrom: PageNumber;
  /** Pages by number. An undefined value means that the page was freed. */
  readonly pages: Map<PageNumber, TreePage | undefined>;
}

/** Describes how to undo one page write. */
interface UndoRecord {
  readonly pages: Map<PageNumber, TreePage | undefined>;
  readonly page: PageNumber;
  readonly wasSet: boolean;
  readonly content: TreePage | undefined;
}

/** Buffers changes to the pages of large values, by generation, until they are committed or discarded. */
export class TxnPageWrites {
  private readonly generations = new Map<string, GenerationWrites>();
  /** The undo log, which is recorded from the first savepoint on. */
  private undoLog: UndoRecord[] | undefined;

  get all(): Iterable<GenerationChanges> {
    return this.generations.values();
  }

  pagesOf(generation: string): ReadonlyMap<PageNumber, TreePage | undefined> | undefined {
    return this.generations.get(generation)?.pages;
  }

  write({ generation, page }: PageId, content: TreePage | undefined, newFrom: PageNumber): void {
    let written = this.generations.get(generation.name);
    if (written === undefined) {
      written = { generation, newFrom, pages: new Map() };
      this.generations.set(generation.name, written);
    }
    written.newFrom = Math.min(written.newFrom, newFrom);
    const { pages } = written;
    this.undoLog?.push({ pages, page, wasSet: pages.has(page), content: pages.get(page) });
    pages.set(page, content);
  }

  /** Returns a function that rolls back to this point. */
  savepoint(): () => void {
    this.undoLog ??= [];
    const { undoLog } = this;
    const undoLength = undoLog.length;
    return () => {
      while (undoLog.length > undoLength) undoWrite(undoLog.pop()!);
    };
  }
}

function undoWrite({ pages, page, wasSet, content }: UndoRecord): void {
  if (wasSet) pages.set(page, content);
  else pages.delete(page);
}
