/**
 * Maps with savepoints. They hold the uncommitted changes of a local transaction
 * (`slot/state/write-txn.ts`) to records and to pages.
 *
 * A *record* holds a key's type, expiry and value, and is buffered by *name* (the key as a latin1 string). A
 * large value is stored in separate *pages*, under an id called its *generation*.
 */
import type { KeyRecord } from '../model/txn.js';
import type { PageNumber, TreePage } from '../tree/tree.js';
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

/**
 * Buffers changes to keys, as a map from name to record in which undefined means deleted. Most commands
 * change a single key, so no Map is allocated for the first one. Also used for changes to internal records.
 */
export class TxnWrites<Value = KeyRecord> {
  private size = 0;
  private name = '';
  private record: Value | undefined;
  /** All changes, once more than one key has changed. */
  private all: Map<string, Value | undefined> | undefined;
  /** The undo log, which is recorded from the first savepoint on. */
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
      if (wasSet) this.store(name, record);
      else if (this.all !== undefined) this.all.delete(name);
      else this.size = 0;
    }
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
