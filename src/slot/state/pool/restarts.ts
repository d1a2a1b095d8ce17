/**
 * Amortizes the restarts of one command, script or transaction, so that its cost stays linear on cold data.
 *
 * A page fault discards the *work* of an attempt, which is counted in arguments and page accesses. That is
 * acceptable if the work is small, or if the fault loads many more pages. Otherwise, the missing pages are read
 * inline, and the attempt continues. Inline reads block the event loop, so they get a time limit that is
 * proportional to the time for which the command blocks it anyway. The same goes for the records of a script that
 * finds its keys one at a time.
 *
 * If pages cannot be read inline, as when they are on another node, discarded work pays for read-ahead
 * (`slot/state/pool/read-ahead.ts`). A small command therefore reads only its own pages.
 *
 * A restart needs all earlier pages again, so they are pinned. A logged command cannot be refused if they do not fit
 * into the pool. It *streams* the rest instead: it reads each page inline, keeps it only briefly, and has no time limit.
 */

import { STALL_MS_MAX } from '../../model/long-running-commands.js';
import type { PageNeed } from '../../model/txn.js';
import { type CachedRecord, type CompactRecord, generationOf, pagedValueOf } from './cached-record.js';
import { INLINE_KEYS_MAX } from './inline-reads.js';
import type { PageId, PagePool } from './page-pool.js';
import { uncachedPagesNear } from './read-ahead.js';

const CHEAP_WORK_MAX = 256;
/** Enough for a small command to descend several cold trees, one level per attempt. */
const CHEAP_RESTARTS_MAX = 24;
/** A fault that loads more pages than this per unit of work is worth a restart. */
const INLINE_PAGES_PER_WORK = 2;
const RESTARTS_BEFORE_READ_AHEAD = 4;
const WORK_PER_PAGE_AHEAD = 8;
const READ_AHEAD_PAGES_MIN = 32;
/** The most that is read ahead for one command or cross-slot transaction. */
export const READ_AHEAD_BYTES_MAX = 64 * 1024 * 1024;

/** The limits on the time that one attempt spends in inline reads. */
const READ_MS_MIN = 10;
const READ_MS_MAX = 1000;
const READ_MS_PER_COMPUTE_MS = 16;
/** An attempt may always read for this share of its time, because a restart would stall the node for longer. */
const READ_SHARE_MIN = 0.25;
/** Estimates the compute time of work that has not been timed. */
const MS_PER_WORK = 0.0005;
/** Peers do not notice a stall of this length. */
const UNANNOUNCED_MS_MAX = 50;

export interface InlinePageLoader {
  /** Called when something has entered the pool in the middle of a command. */
  trimLater(): void;
  /**
   * Reads the first of these pages synchronously, as far as that is better than a page fault, and returns their
   * number. `misses` counts all pages that the attempt has missed, including these.
   */
  loadPagesInline(pages: readonly PageId[], misses: number, restarts: Restarts | undefined): number;
  /** Reads a record synchronously, if the attempt has time left. */
  loadRecordInline(name: string, restarts: Restarts): void;
}

interface CachedState {
  readonly pages: PagePool;
  find(name: string): CachedRecord | 'absent' | undefined;
}

/** Most faults are for the records of a few small values, which need no `Restarts`. */
export function mayLoadMuch(needs: readonly PageNeed[]): boolean {
  return (
    needs.length > INLINE_KEYS_MAX || needs.some(({ kind }) => kind === 'page' || kind === 'announceStall')
  );
}

export class Restarts {
  /** The page accesses of the current attempt. */
  pageAccesses = 0;
  /** The time that the current attempt has spent in inline reads. */
  readMs = 0;
  bytesAhead = 0;
  readonly pinnedPages: PageId[] = [];
  /** The size of the pages that were loaded for the command and are pinned, without `bytesAhead`. */
  bytesLoaded = 0;
  /** The part of `bytesLoaded` that does not count toward `readBytesMax`. */
  exemptBytes = 0;
  /** `LoadProgress.readBytesMax` at the last fault. */
  readBytesMax: number | undefined;
  isStreaming = false;
  /** The names of the large keys that the command has opened, by generation. */
  private readonly keyNames = new Map<string, string>();
  private count = 0;
  private readMsMax = READ_MS_MIN;
  private startedAtMs: number | undefined;
  private isOutOfTime = false;
  /** The number of pages that may be read ahead. */
  private credit = 0;

  /** `owner` pins the pages, and `weight` is the number of arguments. */
  constructor(
    readonly owner: object,
    private readonly weight: number,
  ) {}

  get isOverLimit(): boolean {
    return this.bytesLoaded - this.exemptBytes > (this.readBytesMax ?? Number.POSITIVE_INFINITY);
  }

  private get work(): number {
    return this.weight + this.pageAccesses;
  }

  /** Inline reads stop once the event loop iteration has taken this long. */
  private get deadlineMs(): number {
    return Math.max(UNANNOUNCED_MS_MAX, Math.min(2 * this.readMsMax, STALL_MS_MAX / 2));
  }

  /** The stall to announce before the next attempt, or 0. */
  get stallMs(): number {
    if (this.isStreaming) return STALL_MS_MAX;
    return this.deadlineMs > UNANNOUNCED_MS_MAX ? 2 * this.deadlineMs : 0;
  }

  /** Here and below, `loopMs` is the time spent in the current event loop iteration. */
  onAttempt(loopMs: number): void {
    this.startedAtMs = loopMs;
  }

  onRecord(name: string, record: CompactRecord | undefined): void {
    const generation = generationOf(record);
    if (generation !== undefined && !this.keyNames.has(generation.name))
      this.keyNames.set(generation.name, name);
  }

  /** Returns true if reading these pages inline is better than a restart. */
  prefersInline(pages: number): boolean {
    const isCostly = this.work > CHEAP_WORK_MAX || this.count > CHEAP_RESTARTS_MAX;
    return isCostly && pages <= INLINE_PAGES_PER_WORK * this.work;
  }

  hasTime(loopMs: number): boolean {
    const isOverLimit = this.readMs >= Math.min(this.readMsMax, READ_MS_MAX) || loopMs >= this.deadlineMs;
    this.isOutOfTime = isOverLimit && this.readMs >= READ_SHARE_MIN * (loopMs - (this.startedAtMs ?? loopMs));
    return !this.isOutOfTime;
  }

  /** Ends an attempt that has faulted. Returns the pages to read ahead, whose errors must be ignored. */
  onFault(state: CachedState, needs: readonly PageNeed[], loopMs: number): readonly PageId[] {
    const [first] = needs;
    const expectedWork = first?.kind === 'announceStall' ? first.entries : this.work;
    const computeMs = Math.max(
      loopMs - (this.startedAtMs ?? loopMs) - this.readMs,
      expectedWork * MS_PER_WORK,
    );
    if (++this.count > RESTARTS_BEFORE_READ_AHEAD && this.work > CHEAP_WORK_MAX && !this.isOutOfTime)
      this.credit += Math.max(0, this.work / WORK_PER_PAGE_AHEAD - needs.length);
    this.readMsMax = Math.max(this.readMsMax, READ_MS_PER_COMPUTE_MS * computeMs);
    this.pageAccesses = 0;
    this.readMs = 0;
    this.isOutOfTime = false;
    return first?.kind === 'page' ? this.spendCredit(state, first) : [];
  }

  private spendCredit(state: CachedState, { generation, page }: PageId): readonly PageId[] {
    if (this.credit < READ_AHEAD_PAGES_MIN || this.bytesAhead >= READ_AHEAD_BYTES_MAX) return [];
    const name = this.keyNames.get(generation.name);
    const cached = name === undefined ? undefined : state.find(name);
    const value = cached === 'absent' ? undefined : pagedValueOf(cached?.record);
    if (value?.generation.name !== generation.name) return [];
    const pages = uncachedPagesNear(state.pages, value, page, Math.floor(this.credit));
    this.credit -= pages.length;
    return pages.map((number) => ({ generation, page: number }));
  }
}
