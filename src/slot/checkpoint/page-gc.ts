/**
 * Garbage collection of pages: deletes the pages of deleted large keys from the storage engine, in the
 * background and in steps of limited size.
 *
 * A large value is stored as many pages, each in its own row (key-value pair) of the engine. Deleting the key
 * only schedules those rows for deletion, so the cost of the command does not depend on the size of the
 * value. The rows belong to a *state*, one version of a replica's data, and their keys start with its state
 * id.
 *
 * A *reclaim row* marks a generation (one incarnation of a large key) whose pages can be deleted. The pages
 * are deleted and synced before the row, because in a crash LevelDB may lose an unsynced batch while keeping
 * a later one. After a crash the deletion restarts.
 *
 * Only one round runs at a time, and never during a checkpoint of the same state.
 */

import type { Engine, EngineWrite } from '../../storage/engine/engine.js';
import { readFirstRows } from '../../storage/engine/rows.js';
import { invariant } from '../../util/assert.js';
import { pushAll } from '../../util/lists.js';
import {
  generationRange,
  pageKey,
  pageNumberOfKey,
  parseReclaimKey,
  reclaimRange,
} from '../model/page-keys.js';
import type { Generation } from '../model/value-body.js';
import type { PagePool } from '../state/pool/page-pool.js';
import type { PageNumber } from '../tree/tree.js';

/** Number of pages deleted in one step, from one or more generations. */
const PAGES_PER_STEP = 1000;
/** All page numbers are below this. */
const PAGES_MAX = 2 ** 32 - 1;
/** Number of page keys to read from the engine at a time. This covers all pages of a small collection. */
const PROBE_PAGES_MAX = 16;
/** Maximum number of reclaim rows that are processed together. */
const GENERATIONS_PER_SCAN_MAX = 64;
/** Maximum number of scans for reclaim rows in one round. */
const SCANS_PER_ROUND_MAX = 64;
/** Maximum number of states for which a resume point is kept. */
const RESUME_POINTS_MAX = 1024;

export interface PageGcTarget {
  readonly stateId: number;
  readonly pages: PagePool;
}

/** Progress on one reclaim row: the pages of its generation with numbers below `from` have been deleted. */
interface ResumePoint {
  readonly row: Buffer;
  readonly from: PageNumber;
}

export class PageGc {
  /**
   * Where to resume an unfinished generation, by state id. Starting over would be slow, because an iterator
   * still has to skip over deleted rows.
   */
  private readonly resumePoints = new Map<number, ResumePoint>();

  /**
   * The state at which the last round had to stop. The next round starts with the state after it, so that no
   * state starves the others.
   */
  private stoppedAt: PageGcTarget | undefined;

  /** True if the last round reached its limit of scans. */
  hasBacklog = false;

  constructor(private readonly engine: Engine) {}

  /** Deletes pages for as long as `mayContinue`, which is called before each step, allows. */
  async runRound(states: readonly PageGcTarget[], mayContinue: () => Promise<boolean>): Promise<void> {
    const first = this.stoppedAt === undefined ? 0 : states.indexOf(this.stoppedAt) + 1;
    this.stoppedAt = undefined;
    this.hasBacklog = false;
    let scans = 0;
    for (const state of [...states.slice(first), ...states.slice(0, first)]) {
      while (state.pages.mayHaveReclaimRows && scans++ < SCANS_PER_ROUND_MAX) {
        if (await this.reclaimWithRescanOnError(state, mayContinue)) continue;
        this.stoppedAt = state;
        return;
      }
    }
    this.hasBacklog = scans > SCANS_PER_ROUND_MAX;
  }

  /** Runs `reclaimSome`. If that throws, marks the state to be scanned again. */
  private async reclaimWithRescanOnError(
    state: PageGcTarget,
    mayContinue: () => Promise<boolean>,
  ): Promise<boolean> {
    const { pages } = state;
    pages.isBeingReclaimed = true;
    try {
      return await this.reclaimSome(state, mayContinue);
    } catch (error) {
      pages.mayHaveReclaimRows = true;
      throw error;
    } finally {
      pages.isBeingReclaimed = false;
    }
  }

  /** Processes one batch of reclaim rows. Returns false if it had to stop before finishing them. */
  private async reclaimSome(
    { stateId, pages }: PageGcTarget,
    mayContinue: () => Promise<boolean>,
  ): Promise<boolean> {
    const rows = await readFirstRows(
      this.engine,
      reclaimRange(stateId),
      GENERATIONS_PER_SCAN_MAX,
      (key) => key,
    );
    if (rows.length < GENERATIONS_PER_SCAN_MAX) pages.mayHaveReclaimRows = false;
    const batcher = new DeleteBatcher(this.engine, mayContinue);
    let isDone = true;
    for (const row of rows) {
      isDone = await this.deleteGeneration(stateId, row, batcher);
      if (!isDone) break;
    }
    isDone &&= await batcher.flush();
    if (!isDone) pages.mayHaveReclaimRows = true;
    if (batcher.completedRows.length > 0)
      await this.engine.write(batcher.completedRows.map(deleteWrite), { sync: true });
    return isDone;
  }

  /**
   * Adds all pages of this reclaim row's generation to `batcher`. Returns false if the round allows no more
   * steps.
   */
  private async deleteGeneration(stateId: number, row: Buffer, batcher: DeleteBatcher): Promise<boolean> {
    const generation = parseReclaimKey(row);
    const resume = this.resumePoints.get(stateId);
    const numbers = new PageNumberFinder(
      this.engine,
      stateId,
      generation,
      resume?.row.equals(row) ? resume.from : 0,
    );
    while (await numbers.findNext(batcher.capacity)) {
      const canContinue = await batcher.add(numbers.found.map((page) => pageKey(stateId, generation, page)));
      if (batcher.isEmpty) this.saveResumePoint(stateId, { row, from: numbers.next });
      if (!canContinue) return false;
    }
    batcher.finishGeneration(row);
    return true;
  }

  private saveResumePoint(stateId: number, resume: ResumePoint): void {
    // Entries of states that no longer exist are never removed individually, so clear the map when it is
    // full.
    if (this.resumePoints.size >= RESUME_POINTS_MAX) this.resumePoints.clear();
    this.resumePoints.set(stateId, resume);
  }
}

/**
 * Enumerates the page numbers of a generation in order. After finding n consecutive pages, it assumes that
 * the next n also exist: finding each page would mean reading all of them, while deleting a page that does
 * not exist is almost free.
 */
class PageNumberFinder {
  found: PageNumber[] = [];
  /** Length of the run of consecutive page numbers that ends at `next`. */
  private consecutive = 0;
  private isLast = false;

  constructor(
    private readonly engine: Engine,
    private readonly stateId: number,
    private readonly generation: Generation,
    /** All page numbers below this one have been returned. */
    public next: PageNumber,
  ) {}

  /** Stores up to `limit` page numbers in `found`. Returns false if none are left. */
  async findNext(limit: number): Promise<boolean> {
    this.found = [];
    if (this.isLast) return false;
    await this.findPages(Math.min(limit, PROBE_PAGES_MAX));
    if (this.isLast) return this.found.length > 0;
    const guessed = Math.min(this.consecutive, limit - this.found.length, PAGES_MAX - this.next);
    for (let count = 0; count < guessed; count++) this.addPage(this.next);
    return true;
  }

  private async findPages(count: number): Promise<void> {
    const from = pageKey(this.stateId, this.generation, this.next);
    const range = { ...generationRange(this.stateId, this.generation), from, keysOnly: true } as const;
    const pages = await readFirstRows(this.engine, range, count, pageNumberOfKey);
    for (const page of pages) this.addPage(page);
    this.isLast = pages.length < count;
  }

  private addPage(page: PageNumber): void {
    this.consecutive = page === this.next ? this.consecutive + 1 : 1;
    this.next = page + 1;
    this.found.push(page);
  }
}

/**
 * Batches page deletions into steps. Many small generations share one step, because there is a pause before
 * each step regardless of its size.
 */
class DeleteBatcher {
  /** Reclaim rows of the generations whose pages have all been deleted. */
  readonly completedRows: Buffer[] = [];
  private pages: Buffer[] = [];
  /** Reclaim rows of the generations whose last pages will be deleted in the next step. */
  private pendingRows: Buffer[] = [];

  constructor(
    private readonly engine: Engine,
    private readonly mayContinue: () => Promise<boolean>,
  ) {}

  /** Number of pages that still fit into the current step. Never 0. */
  get capacity(): number {
    return PAGES_PER_STEP - this.pages.length;
  }

  /** True if all added pages have been deleted. */
  get isEmpty(): boolean {
    return this.pages.length === 0;
  }

  /**
   * Adds at most `capacity` pages. Returns false if no more steps are allowed, in which case none of the
   * current step's pages were deleted.
   */
  async add(pages: readonly Buffer[]): Promise<boolean> {
    const { capacity } = this;
    invariant(pages.length <= capacity, 'page garbage collection step exceeds its size limit', {
      pages: pages.length,
      room: capacity,
    });
    pushAll(this.pages, pages);
    return this.capacity > 0 || this.flush();
  }

  /** Called once all pages of a generation have been added. */
  finishGeneration(row: Buffer): void {
    (this.isEmpty ? this.completedRows : this.pendingRows).push(row);
  }

  async flush(): Promise<boolean> {
    if (this.isEmpty) return true;
    if (!(await this.mayContinue())) return false;
    await this.engine.write(this.pages.map(deleteWrite), { sync: true });
    this.pages = [];
    pushAll(this.completedRows, this.pendingRows.splice(0));
    return true;
  }
}

const deleteWrite = (key: Buffer): EngineWrite => ({ kind: 'delete', key });
