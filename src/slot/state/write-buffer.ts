/** The changes that a run has made and not yet published (write-txn.ts): to keys, and to pages. */
import type { KeyRecord } from '../model/txn.js';
import type { PageNumber, TreePage } from '../tree/tree.js';
import type { PageId } from './pool/page-pool.js';
import type { GenerationChanges } from './write-set.js';

/** A name's value before it was set; `wasSet` is false when it had none. */
interface PreviousValue<Value> {
  readonly name: string;
  readonly wasSet: boolean;
  readonly record: Value | undefined;
}

/**
 * The changes that a run made to keys: name -> record, undefined for one that is removed. Most runs change one key, and for one there is no Map.
 * Changes of the slot's own small rows are kept in the same way.
 */
export class WriteBuffer<Value = KeyRecord> {
  private size = 0;
  private name = '';
  private record: Value | undefined;
  /** All changes, once there are two. */
  private all: Map<string, Value | undefined> | undefined;
  /** Changes since the first mark, in their order. */
  private undoLog: PreviousValue<Value>[] | undefined;

  has(name: string): boolean {
    if (this.all !== undefined) return this.all.has(name);
    return this.size === 1 && this.name === name;
  }

  get(name: string): Value | undefined {
    if (this.all !== undefined) return this.all.get(name);
    return this.size === 1 && this.name === name ? this.record : undefined;
  }

  set(name: string, record: Value | undefined): void {
    this.undoLog?.push({ name, wasSet: this.has(name), record: this.get(name) });
    this.store(name, record);
  }

  private store(name: string, record: Value | undefined): void {
    if (this.all === undefined && (this.size === 0 || this.name === name)) {
      this.size = 1;
      this.name = name;
      this.record = record;
      return;
    }
    this.all ??= new Map([[this.name, this.record]]);
    this.all.set(name, record);
  }

  forEach(callback: (record: Value | undefined, name: string) => void): void {
    if (this.all !== undefined) this.all.forEach(callback);
    else if (this.size === 1) callback(this.record, this.name);
  }

  asMap(): ReadonlyMap<string, Value | undefined> {
    return this.all ?? new Map(this.size === 0 ? [] : [[this.name, this.record]]);
  }

  clear(): void {
    this.size = 0;
    this.name = '';
    this.record = undefined;
    this.all = undefined;
    this.undoLog = undefined;
  }

  /** A mark that `rollBackTo` can go back to. It must be cheap, because a script takes one for each of its commands. */
  savepoint(): number {
    this.undoLog ??= [];
    return this.undoLog.length;
  }

  /** The values at the mark of all names that were set since, in the order of their first change. */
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
      if (wasSet) this.store(name, record);
      else if (this.all !== undefined) this.all.delete(name);
      else this.size = 0;
    }
  }
}

interface GenerationWrites extends GenerationChanges {
  /** Pages from this number on did not exist before the run. */
  newFrom: PageNumber;
  /** Pages by number; undefined: freed. */
  readonly pages: Map<PageNumber, TreePage | undefined>;
}

/** How to undo one change. */
interface UndoRecord {
  readonly pages: Map<PageNumber, TreePage | undefined>;
  readonly page: PageNumber;
  readonly wasSet: boolean;
  readonly content: TreePage | undefined;
}

/**
 * The changes that a run made to the pages of large values, by generation, until they are published or dropped.
 */
export class PageWriteBuffer {
  private readonly generations = new Map<string, GenerationWrites>();
  /** Kept from the first savepoint on. */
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

  /** Returns a function that goes back to here. */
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
