/**
 * A page store for tree tests. It holds the committed pages, and runs operations either warm (all pages
 * cached) or cold (each page faults until it is loaded).
 *
 * It also checks the tree's calls: a page is written only if it exists and its content changed, a page is
 * freed only once, and page numbers are never reused.
 */
import assert from 'node:assert/strict';
import { encodePage, type PageNumber, pagesEqual, type TreePage } from '../../src/slot/tree/page.js';
import { type Pages, READ_AHEAD_PAGES_MAX } from '../../src/slot/tree/tree.js';

/** Thrown when pages are not loaded. The tree must let it propagate. */
class Fault {
  constructor(readonly needs: readonly PageNumber[]) {}
}

export interface Outcome<T> {
  readonly result: T;
  /** The number of attempts that the operation took. */
  readonly runs: number;
  /** The number of pages that a cold operation loaded. */
  readonly loaded: number;
  /** The numbers of distinct pages that the final attempt read, wrote and freed. */
  readonly reads: number;
  readonly written: number;
  readonly freed: number;
  /** All changes that the attempt made to the store, in a form that can be compared. */
  readonly effects: unknown;
}

export class PageStore {
  readonly pages = new Map<PageNumber, TreePage>();
  nextPage = 1;

  /** Runs the operation with all pages cached, and commits its changes. */
  warm<T>(operation: (pages: Pages) => T): Outcome<T> {
    const run = new Attempt(this, undefined);
    const result = operation(run);
    const outcome = run.outcome(result, 1);
    run.commit();
    return outcome;
  }

  /** Runs the operation with no pages cached, retries it after each fault, and discards its changes. */
  cold<T>(operation: (pages: Pages) => T): Outcome<T> {
    const loaded = new Set<PageNumber>();
    for (let runs = 1; ; runs++) {
      const run = new Attempt(this, loaded);
      try {
        return run.outcome(operation(run), runs);
      } catch (error) {
        if (!(error instanceof Fault)) throw error;
        assert.ok(
          error.needs.length > 0 && error.needs.length <= READ_AHEAD_PAGES_MAX,
          'a fault requests at least one page and at most the read-ahead limit',
        );
        for (const page of error.needs) loaded.add(page);
      }
    }
  }
}

class Attempt implements Pages {
  private readonly wasRead = new Set<PageNumber>();
  private readonly written = new Map<PageNumber, TreePage>();
  private readonly freed = new Set<PageNumber>();
  private readonly allocated = new Set<PageNumber>();
  private next: PageNumber;

  constructor(
    private readonly store: PageStore,
    private readonly loaded: Set<PageNumber> | undefined,
  ) {
    this.next = store.nextPage;
  }

  read(page: PageNumber): TreePage {
    const content = this.contentOf(page);
    if (this.isMissing(page)) throw new Fault([page]);
    this.wasRead.add(page);
    return content;
  }

  write(page: PageNumber, content: TreePage): void {
    if (!this.allocated.has(page) || this.written.has(page)) {
      assert.ok(!pagesEqual(this.contentOf(page), content), `page ${page} is written without a change`);
    }
    this.written.set(page, content);
  }

  allocate(): PageNumber {
    this.allocated.add(this.next);
    return this.next++;
  }

  free(page: PageNumber): void {
    assert.ok(!this.freed.has(page), `page ${page} is freed twice`);
    assert.ok(
      this.written.has(page) || this.store.pages.has(page),
      `page ${page} is freed but does not exist`,
    );
    this.freed.add(page);
  }

  prefetch(pages: readonly PageNumber[]): void {
    for (const page of pages) this.contentOf(page);
    const missing = pages.filter((page) => this.isMissing(page));
    if (missing.length > 0) throw new Fault(missing);
  }

  commit(): void {
    for (const [page, content] of this.written) this.store.pages.set(page, content);
    for (const page of this.freed) this.store.pages.delete(page);
    this.store.nextPage = this.next;
  }

  outcome<T>(result: T, runs: number): Outcome<T> {
    const writes = [...this.written].map(([page, content]) => [page, encodePage(content).toString('latin1')]);
    const effects = { writes, freed: [...this.freed], next: this.next };
    const { size: reads } = this.wasRead;
    const loaded = this.loaded?.size ?? 0;
    return { result, runs, loaded, reads, written: this.written.size, freed: this.freed.size, effects };
  }

  private isMissing(page: PageNumber): boolean {
    return this.loaded !== undefined && !this.loaded.has(page) && !this.written.has(page);
  }

  private contentOf(page: PageNumber): TreePage {
    assert.ok(!this.freed.has(page), `page ${page} is used after it was freed`);
    const content = this.written.get(page) ?? this.store.pages.get(page);
    assert.ok(content !== undefined, `page ${page} does not exist`);
    return content;
  }
}
