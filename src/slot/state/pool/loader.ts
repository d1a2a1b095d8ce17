/**
 * Loads what a run lacks into memory, and keeps the pool within its bound.
 *
 * What a run has asked for is pinned until the run ends; otherwise runs that together need more than the pool would evict each other's
 * records for ever. So a run may exceed the pool's bound, and the pool shrinks in steps when it has ended. A read may hold no more than the
 * size limit of a reply, and only one of a slot's reads at a time may go on beyond the slot's share. An entry never waits for other runs.
 */

import type { Env } from '../../../runtime/env.js';
import type { Engine } from '../../../storage/engine/engine.js';
import { EngineReopened } from '../../../storage/engine/reopening-engine.js';
import { invariant } from '../../../util/assert.js';
import { ChurnMap } from '../../../util/churn-map.js';
import { nameOf } from '../../model/key-encoding.js';
import { announceReading } from '../../model/long-running-commands.js';
import type { PageNeed } from '../../model/txn.js';
import { namesPin } from '../scan/scan-index.js';
import { loadRange, type RangeCache } from '../scan/scan-index-loader.js';
import type { SlotState } from '../slot-state.js';
import { pinName } from './page-pool.js';
import type { PoolFigures } from './pool-stats.js';
import type { PoolMember, SharedPool } from './shared-pool.js';

/** Share of its allowed memory that a slot keeps when it evicts: a little less than all, so that not every load evicts. */
const KEPT_SHARE = 0.9;
/**
 * Records or pages read from the engine at once. The event loop runs in between, and a checkpoint that ends meanwhile invalidates only the
 * slice that is being read.
 */
const LOADED_AT_ONCE = 256;
/** Records and pages that are dropped before the event loop gets its turn. */
const EVICTED_MAX = 2000;

/** The slot (slot.ts) as its loader sees it. */
export interface LoaderHost {
  readonly env: Env;
  readonly disks: { readonly engine: Engine };
  readonly shared: { readonly figures: PoolFigures; readonly pool: SharedPool };
  announceBusy(forMs: number): void;
  fatal(why: unknown): void;
}

export class Loader {
  private readonly pins = new Pins();
  private readonly loadedBytes = new WeakMap<object, number>();
  /** While pins keep the pool over its bound, eviction is not tried again until the pool holds this much, ... */
  private looksAgainAtBytes = 0;
  /** ... or fewer names than this are pinned. */
  private looksAgainAtPins = 0;
  private shrinking = false;
  private readonly inFlight = new ChurnMap<string, Promise<void>>();
  /** The run that may now hold more than the pool. Others wait for it to end. */
  private largeRun: object | undefined;
  private readonly largeNext: (() => void)[] = [];
  /** The long read that was announced last. */
  private longRead = Promise.resolve();
  private readonly member: PoolMember;

  constructor(
    private readonly host: LoaderHost,
    private readonly state: SlotState,
  ) {
    this.member = host.shared.pool.join(() => host.env.defer(() => this.trim()));
  }

  /** Gives back the slot's share of the pool. */
  close(): void {
    this.member.leave();
  }

  /** Resolves when `waiting` may run again; never rejects: an engine that can't be read stops the process. */
  async load(needs: readonly PageNeed[], ranges: RangeCache, waiting: object): Promise<void> {
    this.pins.add(waiting, needs);
    this.host.shared.figures.faults++;
    // Evict before the load, not after: the waiting run needs what is loaded.
    this.trim();
    try {
      await this.loadAll(needs, ranges, waiting);
    } catch (why) {
      // What is missing is asked for again by the next run.
      if (!(why instanceof EngineReopened)) this.host.fatal(why);
    }
  }

  /** Like `load`, for a run that can wait: of runs that hold more than the pool, one at a time goes on. */
  async loadInTurn(needs: readonly PageNeed[], ranges: RangeCache, waiting: object): Promise<void> {
    if (this.bytesFor(waiting) > this.member.shareBytes) {
      while (this.largeRun !== undefined && this.largeRun !== waiting) {
        await new Promise<void>((resolve) => this.largeNext.push(resolve));
      }
      this.largeRun = waiting;
    }
    if (!needs.some(({ kind }) => kind === 'silence')) return this.load(needs, ranges, waiting);
    // One at a time: otherwise all announced reads would follow each other, and nothing else would run in between.
    this.longRead = this.longRead.then(() => this.load(needs, ranges, waiting));
    await this.longRead;
  }

  /** Bytes of pages loaded for this run so far. */
  bytesFor(waiting: object): number {
    return this.loadedBytes.get(waiting) ?? 0;
  }

  /** Called when the run has ended: what it loaded may be evicted, and what exceeds the bound is. */
  ended(waiting: object): void {
    const { figures } = this.host.shared;
    figures.rerunsMost = Math.max(figures.rerunsMost, this.pins.loadsOf(waiting));
    this.pins.ended(waiting);
    if (this.largeRun === waiting) {
      this.largeRun = undefined;
      this.largeNext.shift()?.();
    }
    this.trim();
  }

  trim(): void {
    const { cleanBytes } = this;
    const roomBytes = this.member.roomFor(cleanBytes);
    if (cleanBytes <= roomBytes || this.shrinking) return;
    if (cleanBytes < this.looksAgainAtBytes && this.pins.size >= this.looksAgainAtPins) return;
    this.evict(roomBytes);
    this.member.roomFor(this.cleanBytes);
  }

  /** Clean bytes only: dirty records and pages have a bound of their own. */
  private get cleanBytes(): number {
    return this.state.poolBytes - this.state.dirtyBytes;
  }

  private evict(roomBytes: number): void {
    const { state, pins } = this;
    const { figures } = this.host.shared;
    const bytes = state.dirtyBytes + Math.floor(roomBytes * KEPT_SHARE);
    const { records, pages, isCut } = state.evict(bytes, pins, EVICTED_MAX);
    figures.recordsEvicted += records;
    figures.pagesEvicted += pages;
    const slackBytes = roomBytes * (1 - KEPT_SHARE);
    this.looksAgainAtBytes = this.cleanBytes + slackBytes;
    this.looksAgainAtPins = pins.size / 2;
    if (!isCut) return;
    this.looksAgainAtBytes = 0;
    this.shrinking = true;
    this.host.env.defer(() => {
      this.shrinking = false;
      this.trim();
    });
  }

  private async loadAll(needs: readonly PageNeed[], ranges: RangeCache, waiting: object): Promise<void> {
    const { state } = this;
    const { figures } = this.host.shared;
    const { engine } = this.host.disks;
    const keys = needs.flatMap((need) => (need.kind === 'record' ? [need.key] : []));
    const pages = needs.flatMap((need) => (need.kind === 'page' ? [need] : []));
    await this.once(keys, nameOf, (some) => {
      figures.recordsLoaded += some.length;
      return state.load(some);
    });
    await this.once(pages, pinName, async (some) => {
      figures.pagesLoaded += some.length;
      this.loadedBytes.set(waiting, this.bytesFor(waiting) + (await state.loadPages(some)));
    });
    for (const need of needs) {
      if (need.kind === 'expiries') await state.loadExpiries();
      if (need.kind === 'range') await loadRange(engine, state, need.walk, ranges);
      if (need.kind !== 'silence') continue;
      await announceReading(this.host, need.entries);
      // Allow twice as many entries, because each further announcement restarts the run.
      ranges.announcedEntries = 2 * need.entries;
    }
  }

  /** Runs one load of each item at a time: other runs that lack the same wait for it. */
  private async once<Item>(
    items: readonly Item[],
    nameOfItem: (item: Item) => string,
    load: (some: readonly Item[]) => Promise<void>,
  ): Promise<void> {
    const { inFlight } = this;
    const others = new Set<Promise<void>>();
    const own = items.filter((item) => {
      const there = inFlight.get(nameOfItem(item));
      if (there !== undefined) others.add(there);
      return there === undefined;
    });
    for (const some of slices(own)) {
      const loading = load(some);
      for (const item of some) inFlight.set(nameOfItem(item), loading);
      try {
        await loading;
      } finally {
        for (const item of some) {
          if (inFlight.get(nameOfItem(item)) === loading) inFlight.delete(nameOfItem(item));
        }
      }
    }
    await Promise.all(others);
  }
}

function* slices<Item>(items: readonly Item[]): Iterable<readonly Item[]> {
  for (let at = 0; at < items.length; at += LOADED_AT_ONCE) yield items.slice(at, at + LOADED_AT_ONCE);
}

interface PinnedRun {
  readonly names: Set<string>;
  loads: number;
}

/**
 * Keys, pages and names that must stay in memory because a run that waits for loads will need them again.
 *
 * Pins last until that run has ended: it begins anew after each load, and two runs that together need more
 * than the pool would otherwise evict each other's keys for ever. They are bounded by the requests that a slot takes, and for a read by
 * the size limit of a reply.
 */
class Pins {
  private readonly byRun = new ChurnMap<object, PinnedRun>();
  /** How many runs pin a name. */
  private readonly runs = new ChurnMap<string, number>();

  /** Number of different names. */
  get size(): number {
    return this.runs.size;
  }

  has(name: string): boolean {
    return this.runs.has(name);
  }

  /** Pins for a run. `run` must be the same object each time. */
  add(run: object, needs: readonly PageNeed[]): void {
    let pinned = this.byRun.get(run);
    if (pinned === undefined) {
      pinned = { names: new Set(), loads: 0 };
      this.byRun.set(run, pinned);
    }
    pinned.loads++;
    for (const need of needs) {
      if (need.kind === 'record') this.pin(pinned, nameOf(need.key));
      if (need.kind === 'page') this.pin(pinned, pinName(need));
      if (need.kind === 'range') this.pin(pinned, namesPin(need.walk));
    }
  }

  /** Loads that the run has asked for. */
  loadsOf(run: object): number {
    return this.byRun.get(run)?.loads ?? 0;
  }

  ended(run: object): void {
    for (const name of this.byRun.get(run)?.names ?? []) {
      const others = (this.runs.get(name) ?? 0) - 1;
      if (others < 0) invariant(false, 'a name is unpinned twice', { name });
      if (others === 0) this.runs.delete(name);
      else this.runs.set(name, others);
    }
    this.byRun.delete(run);
  }

  private pin({ names }: PinnedRun, name: string): void {
    if (names.has(name)) return;
    names.add(name);
    this.runs.set(name, (this.runs.get(name) ?? 0) + 1);
  }
}
