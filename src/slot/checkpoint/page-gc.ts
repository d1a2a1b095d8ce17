/**
 * Removes the pages of deleted large keys from the engine, in the background and in bounded steps.
 *
 * A reclaim row stands for a generation whose pages may be removed. The pages are deleted before the row, and synced: in a crash LevelDB may
 * lose an unsynced batch and keep a later one. After a crash in between, the removal starts again. One round runs at a time,
 * and never during a checkpoint of the same state.
 */

import type { Engine, EngineWrite } from '../../storage/engine/engine.js';
import { firstRows } from '../../storage/engine/rows.js';
import { invariant } from '../../util/assert.js';
import { pushAll } from '../../util/lists.js';
import { generationRange, pageKey, pageOfKey, parseReclaimKey, reclaimRange } from '../model/page-keys.js';
import type { Generation } from '../model/value-body.js';
import type { PagePool } from '../state/pool/page-pool.js';
import type { PageNumber } from '../tree/tree.js';

/** Pages removed in one step, of one generation or of many. */
const STEP_PAGES = 1000;
/** All page numbers are below this. */
const PAGES_MAX = 2 ** 32 - 1;
/** Pages that are looked for at a time: a small collection has no more. */
const FOUND_PAGES_MAX = 16;
/** Generations whose rows are removed together. */
const LIVES_MAX = 64;
/** How often one round looks for reclaim rows. */
const LOOKS_MAX = 64;
/** Number of states for which an unfinished generation is remembered. */
const RESUMES_MAX = 1024;

export interface Reclaimable {
  readonly stateId: number;
  readonly pages: PagePool;
}

/** The progress with one reclaim row: its generation's pages with numbers below `from` are deleted. */
interface Resume {
  readonly row: Buffer;
  readonly from: PageNumber;
}

export class Reclaimer {
  /** Where to resume an unfinished generation, by state id. Starting over would be slow: an iterator still walks over deleted rows. */
  private readonly resumes = new Map<number, Resume>();

  /** The state at which a round had to stop. The next round begins with the state after it, so that none holds up the others. */
  private stoppedAt: Reclaimable | undefined;

  constructor(private readonly engine: Engine) {}

  /** Reclaims pages as long as `mayGoOn` allows, which is called before each step. */
  async round(states: readonly Reclaimable[], mayGoOn: () => Promise<boolean>): Promise<void> {
    const first = this.stoppedAt === undefined ? 0 : states.indexOf(this.stoppedAt) + 1;
    this.stoppedAt = undefined;
    let looks = 0;
    for (const state of [...states.slice(first), ...states.slice(0, first)]) {
      while (state.pages.mayReclaim && looks++ < LOOKS_MAX) {
        if (await this.lookAgainIfBroken(state, mayGoOn)) continue;
        this.stoppedAt = state;
        return;
      }
    }
  }

  /** Runs `reclaimSome`. If that throws, the state is marked to be searched again. */
  private async lookAgainIfBroken(state: Reclaimable, mayGoOn: () => Promise<boolean>): Promise<boolean> {
    const { pages } = state;
    pages.isBeingReclaimed = true;
    try {
      return await this.reclaimSome(state, mayGoOn);
    } catch (why) {
      pages.mayReclaim = true;
      throw why;
    } finally {
      pages.isBeingReclaimed = false;
    }
  }

  /** False when it had to stop before everything that it began was done. */
  private async reclaimSome(
    { stateId, pages }: Reclaimable,
    mayGoOn: () => Promise<boolean>,
  ): Promise<boolean> {
    const rows = await firstRows(this.engine, reclaimRange(stateId), LIVES_MAX, (key) => key);
    if (rows.length < LIVES_MAX) pages.mayReclaim = false;
    const steps = new Steps(this.engine, mayGoOn);
    let isDone = true;
    for (const row of rows) {
      isDone = await this.clear(stateId, row, steps);
      if (!isDone) break;
    }
    isDone &&= await steps.take();
    if (!isDone) pages.mayReclaim = true;
    if (steps.cleared.length > 0) await this.engine.write(steps.cleared.map(goes), { sync: true });
    return isDone;
  }

  /** Adds all pages of this reclaim row's generation to `steps`. False if the round allows no more steps. */
  private async clear(stateId: number, row: Buffer, steps: Steps): Promise<boolean> {
    const generation = parseReclaimKey(row);
    const resume = this.resumes.get(stateId);
    const numbers = new NumbersInUse(
      this.engine,
      stateId,
      generation,
      resume?.row.equals(row) ? resume.from : 0,
    );
    while (await numbers.more(steps.room)) {
      const goesOn = await steps.add(numbers.found.map((page) => pageKey(stateId, generation, page)));
      if (steps.isEmpty) this.remember(stateId, { row, from: numbers.next });
      if (!goesOn) return false;
    }
    steps.end(row);
    return true;
  }

  private remember(stateId: number, resume: Resume): void {
    // States that no longer exist are never removed from here one by one.
    if (this.resumes.size >= RESUMES_MAX) this.resumes.clear();
    this.resumes.set(stateId, resume);
  }
}

/**
 * Finds the numbers of a generation's pages, in order. After n consecutive numbers that are in use, the next n are assumed to be in use:
 * finding each page would mean reading all of them, and deleting one that doesn't exist costs next to nothing.
 */
class NumbersInUse {
  found: PageNumber[] = [];
  /** How many consecutive numbers are in use, up to `next`. */
  private inRow = 0;
  private isLast = false;

  constructor(
    private readonly engine: Engine,
    private readonly stateId: number,
    private readonly generation: Generation,
    /** All numbers below this one were found. */
    public next: PageNumber,
  ) {}

  /** Puts up to `most` numbers into `found`; false when none are left. */
  async more(most: number): Promise<boolean> {
    this.found = [];
    if (this.isLast) return false;
    await this.findPages(Math.min(most, FOUND_PAGES_MAX));
    if (this.isLast) return this.found.length > 0;
    const guessed = Math.min(this.inRow, most - this.found.length, PAGES_MAX - this.next);
    for (let count = 0; count < guessed; count++) this.take(this.next);
    return true;
  }

  private async findPages(count: number): Promise<void> {
    const from = pageKey(this.stateId, this.generation, this.next);
    const range = { ...generationRange(this.stateId, this.generation), from, keysOnly: true } as const;
    const pages = await firstRows(this.engine, range, count, pageOfKey);
    for (const page of pages) this.take(page);
    this.isLast = pages.length < count;
  }

  private take(page: PageNumber): void {
    this.inRow = page === this.next ? this.inRow + 1 : 1;
    this.next = page + 1;
    this.found.push(page);
  }
}

/** Collects pages into steps, many small generations in one: there is a pause before each step, whatever it removes. */
class Steps {
  /** Reclaim rows of generations whose pages are all removed. */
  readonly cleared: Buffer[] = [];
  private pages: Buffer[] = [];
  /** Reclaim rows of generations whose last pages are removed with the next step. */
  private ended: Buffer[] = [];

  constructor(
    private readonly engine: Engine,
    private readonly mayGoOn: () => Promise<boolean>,
  ) {}

  /** Pages that fit into the present step; never 0. */
  get room(): number {
    return STEP_PAGES - this.pages.length;
  }

  /** True when all added pages are removed. */
  get isEmpty(): boolean {
    return this.pages.length === 0;
  }

  /** Adds pages, at most as many as there is `room`. False when no steps are left: then none of the last step's pages was removed. */
  async add(pages: readonly Buffer[]): Promise<boolean> {
    const { room } = this;
    invariant(pages.length <= room, 'a step of reclaiming is overfull', { pages: pages.length, room });
    pushAll(this.pages, pages);
    return this.room > 0 || this.take();
  }

  /** Called when all pages of a generation were added. */
  end(row: Buffer): void {
    (this.isEmpty ? this.cleared : this.ended).push(row);
  }

  async take(): Promise<boolean> {
    if (this.isEmpty) return true;
    if (!(await this.mayGoOn())) return false;
    await this.engine.write(this.pages.map(goes), { sync: true });
    this.pages = [];
    pushAll(this.cleared, this.ended.splice(0));
    return true;
  }
}

const goes = (key: Buffer): EngineWrite => ({ kind: 'delete', key });
