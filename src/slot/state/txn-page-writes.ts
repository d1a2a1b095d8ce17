/**
 * A local transaction's uncommitted changes to *pages*, with savepoints. A large value is stored in pages, under an id
 * called its *generation*.
 */
import type { PageNumber, TreePage } from '../tree/tree.js';
import type { PageId } from './pool/page-pool.js';
import { UndoLog } from './undo-log.js';
import type { GenerationChanges } from './write-set.js';

/** The buffered page writes of one large value. */
interface GenerationWrites extends GenerationChanges {
  /** Pages with this number or higher did not exist before the transaction. */
  newFrom: PageNumber;
  /** Pages by number. An undefined value means that the page was freed. */
  readonly pages: Map<PageNumber, TreePage | undefined>;
  /** The position in `order`. */
  position: number;
}

/** Describes how to undo one page write. */
interface PreviousPage {
  readonly owner: GenerationWrites;
  readonly page: PageNumber;
  readonly wasSet: boolean;
  readonly content: TreePage | undefined;
}

export class TxnPageWrites {
  /** The number of page writes since `retainOnly` was last called. */
  recentWrites = 0;
  private readonly generations = new Map<string, GenerationWrites>();
  /** The generations in the order of their first write. */
  private readonly order: GenerationWrites[] = [];
  /** The length of `order` at each open savepoint. A rollback drops later generations whole, without undo records. */
  private readonly lengths: number[] = [];
  private undoLog: UndoLog<PreviousPage> | undefined;

  get all(): Iterable<GenerationChanges> {
    return this.order;
  }

  pagesOf(generation: string): ReadonlyMap<PageNumber, TreePage | undefined> | undefined {
    return this.generations.get(generation)?.pages;
  }

  write({ generation, page }: PageId, content: TreePage | undefined, newFrom: PageNumber): void {
    const owner =
      this.generations.get(generation.name) ??
      this.append({ generation, newFrom, pages: new Map(), position: 0 });
    owner.newFrom = Math.min(owner.newFrom, newFrom);
    const { pages } = owner;
    if (owner.position < this.savedLength)
      this.undoLog!.add({ owner, page, wasSet: pages.has(page), content: pages.get(page) });
    pages.set(page, content);
    this.recentWrites++;
  }

  /** Drops the other generations, except those that a rollback may need. */
  retainOnly(live: ReadonlySet<string>): void {
    for (const owner of this.truncate(this.savedLength))
      if (live.has(owner.generation.name)) this.append(owner);
    this.recentWrites = 0;
  }

  /** Returns a savepoint, which either `release` or `rollBackTo` must end. */
  savepoint(): number {
    this.lengths.push(this.order.length);
    this.undoLog ??= new UndoLog(({ owner, page }) => `${owner.position} ${page}`);
    return this.undoLog.open();
  }

  release(savepoint: number): void {
    const { savedLength } = this;
    while (this.lengths.length > savepoint) this.lengths.pop();
    if (savepoint === 0 || savedLength === this.savedLength) return this.undoLog!.merge(savepoint);
    for (const previous of this.undoLog!.close(savepoint))
      if (previous.owner.position < this.savedLength) this.undoLog!.add(previous);
  }

  rollBackTo(savepoint: number): void {
    for (const { owner, page, wasSet, content } of this.undoLog!.close(savepoint).reverse()) {
      if (wasSet) owner.pages.set(page, content);
      else owner.pages.delete(page);
    }
    this.truncate(this.lengths[savepoint]!);
    this.lengths.length = savepoint;
  }

  /** The number of generations that precede the newest savepoint. */
  private get savedLength(): number {
    return this.lengths.at(-1) ?? 0;
  }

  private append(owner: GenerationWrites): GenerationWrites {
    owner.position = this.order.push(owner) - 1;
    this.generations.set(owner.generation.name, owner);
    return owner;
  }

  private truncate(length: number): readonly GenerationWrites[] {
    const removed = this.order.splice(length);
    for (const { generation } of removed) this.generations.delete(generation.name);
    return removed;
  }
}
