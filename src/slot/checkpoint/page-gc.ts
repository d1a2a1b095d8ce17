/**
 * Removes the pages of deleted large keys from the engine, in the background and in bounded steps.
 *
 * A reclaim row stands for a generation whose pages may be removed. The pages are deleted before the row, and synced: in a crash LevelDB may
 * lose an unsynced batch and keep a later one. After a crash in between, the removal starts again. One round runs at a time,
 * and never during a checkpoint of the same state.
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

/** Pages removed in one step, of one generation or of many. */
const PAGES_PER_STEP = 1000;
/** All page numbers are below this. */
const PAGES_MAX = 2 ** 32 - 1;
/** Pages that are looked for at a time: a small collection has no more. */
const PROBE_PAGES_MAX = 16;
/** Generations whose rows are removed together. */
const GENERATIONS_PER_SCAN_MAX = 64;
/** How often one round looks for reclaim rows. */
const SCANS_PER_ROUND_MAX = 64;
/** Number of states for which an unfinished generation is remembered. */
const RESUME_POINTS_MAX = 1024;

export interface PageGcTarget {
  readonly stateId: number;
  readonly pages: PagePool;
}

/** The progress with one reclaim row: its generation's pages with numbers below `from` are deleted. */
interface ResumePoint {
  readonly row: Buffer;
  readonly from: PageNumber;
}

export class PageGc {
  /** Where to resume an unfinished generation, by state id. Starting over would be slow: an iterator still walks over deleted rows. */
  private readonly resumePoints = new Map<number, ResumePoint>();

  /** The state at which a round had to stop. The next round begins with the state after it, so that none holds up the others. */
  private stoppedAt: PageGcTarget | undefined;

  constructor(private readonly engine: Engine) {}

  /** Reclaims pages as long as `mayContinue` allows, which is called before each step. */
  async runRound(states: readonly PageGcTarget[], mayContinue: () => Promise<boolean>): Promise<void> {
    const first = this.stoppedAt === undefined ? 0 : states.indexOf(this.stoppedAt) + 1;
    this.stoppedAt = undefined;
    let scans = 0;
    for (const state of [...states.slice(first), ...states.slice(0, first)]) {
      while (state.pages.mayHaveReclaimRows && scans++ < SCANS_PER_ROUND_MAX) {
        if (await this.reclaimWithRescanOnError(state, mayContinue)) continue;
        this.stoppedAt = state;
        return;
      }
    }
  }

  /** Runs `reclaimSome`. If that throws, the state is marked to be searched again. */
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

  /** False when it had to stop before everything that it began was done. */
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

  /** Adds all pages of this reclaim row's generation to `steps`. False if the round allows no more steps. */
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
    // States that no longer exist are never removed from here one by one.
    if (this.resumePoints.size >= RESUME_POINTS_MAX) this.resumePoints.clear();
    this.resumePoints.set(stateId, resume);
  }
}

/**
 * Finds the numbers of a generation's pages, in order. After n consecutive numbers that are in use, the next n are assumed to be in use:
 * finding each page would mean reading all of them, and deleting one that doesn't exist costs next to nothing.
 */
class PageNumberFinder {
  found: PageNumber[] = [];
  /** How many consecutive numbers are in use, up to `next`. */
  private consecutive = 0;
  private isLast = false;

  constructor(
    private readonly engine: Engine,
    private readonly stateId: number,
    private readonly generation: Generation,
    /** All numbers below this one were found. */
    public next: PageNumber,
  ) {}

  /** Puts up to `most` numbers into `found`; false when none are left. */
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

/** Collects pages into steps, many small generations in one: there is a pause before each step, whatever it removes. */
class DeleteBatcher {
  /** Reclaim rows of generations whose pages are all removed. */
  readonly completedRows: Buffer[] = [];
  private pages: Buffer[] = [];
  /** Reclaim rows of generations whose last pages are removed with the next step. */
  private pendingRows: Buffer[] = [];

  constructor(
    private readonly engine: Engine,
    private readonly mayContinue: () => Promise<boolean>,
  ) {}

  /** Pages that fit into the present step; never 0. */
  get capacity(): number {
    return PAGES_PER_STEP - this.pages.length;
  }

  /** True when all added pages are removed. */
  get isEmpty(): boolean {
    return this.pages.length === 0;
  }

  /** Adds pages, at most as many as there is `room`. False when no steps are left: then none of the last step's pages was removed. */
  async add(pages: readonly Buffer[]): Promise<boolean> {
    const { capacity } = this;
    invariant(pages.length <= capacity, 'page garbage collection step exceeds its size limit', {
      pages: pages.length,
      room: capacity,
    });
    pushAll(this.pages, pages);
    return this.capacity > 0 || this.flush();
  }

  /** Called when all pages of a generation were added. */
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
