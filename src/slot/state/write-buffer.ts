/** The changes that a run has made and not yet published (write-txn.ts): to keys, and to pages. */
import type { KeyRecord } from '../model/txn.js';
import type { PageNumber, TreePage } from '../tree/tree.js';
import type { PageOfGeneration } from './pool/page-pool.js';
import type { GenerationChanges } from './write-set.js';

/** A name's value before it was set; `had` is false when it had none. */
interface Before<Value> {
  readonly name: string;
  readonly had: boolean;
  readonly record: Value | undefined;
}

/**
 * The changes that a run made to keys: name -> record, undefined for one that is removed. Most runs change one key, and for one there is no Map.
 * Changes of the slot's own small rows are kept in the same way.
 */
export class Effects<Value = KeyRecord> {
  private size = 0;
  private name = '';
  private record: Value | undefined;
  /** All changes, once there are two. */
  private all: Map<string, Value | undefined> | undefined;
  /** Changes since the first mark, in their order. */
  private changes: Before<Value>[] | undefined;

  has(name: string): boolean {
    if (this.all !== undefined) return this.all.has(name);
    return this.size === 1 && this.name === name;
  }

  get(name: string): Value | undefined {
    if (this.all !== undefined) return this.all.get(name);
    return this.size === 1 && this.name === name ? this.record : undefined;
  }

  set(name: string, record: Value | undefined): void {
    this.changes?.push({ name, had: this.has(name), record: this.get(name) });
    this.change(name, record);
  }

  private change(name: string, record: Value | undefined): void {
    if (this.all === undefined && (this.size === 0 || this.name === name)) {
      this.size = 1;
      this.name = name;
      this.record = record;
      return;
    }
    this.all ??= new Map([[this.name, this.record]]);
    this.all.set(name, record);
  }

  each(take: (record: Value | undefined, name: string) => void): void {
    if (this.all !== undefined) this.all.forEach(take);
    else if (this.size === 1) take(this.record, this.name);
  }

  asMap(): ReadonlyMap<string, Value | undefined> {
    return this.all ?? new Map(this.size === 0 ? [] : [[this.name, this.record]]);
  }

  clear(): void {
    this.size = 0;
    this.name = '';
    this.record = undefined;
    this.all = undefined;
    this.changes = undefined;
  }

  /** A mark that `backTo` can go back to. It must be cheap, because a script takes one for each of its commands. */
  mark(): number {
    this.changes ??= [];
    return this.changes.length;
  }

  /** The values at the mark of all names that were set since, in the order of their first change. */
  since(mark: number): readonly Before<Value>[] {
    const first = new Map<string, Before<Value>>();
    for (const change of this.changes!.slice(mark))
      if (!first.has(change.name)) first.set(change.name, change);
    return [...first.values()];
  }

  backTo(mark: number): void {
    const changes = this.changes!;
    while (changes.length > mark) {
      const { name, had, record } = changes.pop()!;
      if (had) this.change(name, record);
      else if (this.all !== undefined) this.all.delete(name);
      else this.size = 0;
    }
  }
}

interface Written extends GenerationChanges {
  /** Pages from this number on did not exist before the run. */
  newFrom: PageNumber;
  /** Pages by number; undefined: freed. */
  readonly pages: Map<PageNumber, TreePage | undefined>;
}

/** How to undo one change. */
interface Undo {
  readonly pages: Map<PageNumber, TreePage | undefined>;
  readonly page: PageNumber;
  readonly had: boolean;
  readonly content: TreePage | undefined;
}

/**
 * The changes that a run made to the pages of large values, by generation, until they are published or dropped.
 */
export class PageEffects {
  private readonly lives = new Map<string, Written>();
  /** Kept from the first savepoint on. */
  private undo: Undo[] | undefined;

  get all(): Iterable<GenerationChanges> {
    return this.lives.values();
  }

  of(generation: string): ReadonlyMap<PageNumber, TreePage | undefined> | undefined {
    return this.lives.get(generation)?.pages;
  }

  write({ generation, page }: PageOfGeneration, content: TreePage | undefined, newFrom: PageNumber): void {
    let written = this.lives.get(generation.name);
    if (written === undefined) {
      written = { generation, newFrom, pages: new Map() };
      this.lives.set(generation.name, written);
    }
    written.newFrom = Math.min(written.newFrom, newFrom);
    const { pages } = written;
    this.undo?.push({ pages, page, had: pages.has(page), content: pages.get(page) });
    pages.set(page, content);
  }

  /** Returns a function that goes back to here. */
  savepoint(): () => void {
    this.undo ??= [];
    const { undo } = this;
    const undone = undo.length;
    return () => {
      while (undo.length > undone) takeBack(undo.pop()!);
    };
  }
}

function takeBack({ pages, page, had, content }: Undo): void {
  if (had) pages.set(page, content);
  else pages.delete(page);
}
