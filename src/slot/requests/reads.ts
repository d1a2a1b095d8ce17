/**
 * Runs reads: at once if nothing holds them up, otherwise when their read index is known and applied.
 *
 * A read sees one time and one state: its time is fixed at its first run, and after a page fault it runs again from the start. A read that
 * relies on the lease is answered only if the lease still holds after it has run: then no other leader can have written before the state
 * was read, however long the process was paused. A read that outlasts the lease asks Raft again, and its result counts if this member has
 * led all the while.
 */
import { type Random, seededRandom } from '../../random.js';
import type { EntryRun } from '../apply/apply.js';
import type { CommandGroup, Group } from '../model/group.js';
import type { StateMachine } from '../model/machine.js';
import type { SlotClock } from '../model/stamp.js';
import { NeedsLog, PageFault, type PageNeed, type ReadContext, type ScriptUser } from '../model/txn.js';
import type { Loader } from '../state/loader.js';
import type { PoolFigures } from '../state/pool-figures.js';
import { RangeCache, type RunRanges } from '../state/ranges.js';
import type { SlotState } from '../state/state.js';
import { TrialTxn } from '../state/trial-txn.js';
import { ReadView } from '../state/view.js';
import type { SlotRequest, TakenRead } from './request.js';
import type { Requests } from './requests.js';

export interface ReadsHost {
  /** Wakes the slot, because a read can go on. */
  wake(): void;
  /** Asks for a clock entry: a read met a key that has expired and is not removed yet. False on a follower, which can't log one. */
  wantClock(): boolean;
  /** Whether a unit over several slots has locked keys of the read since it was taken, so that it must not run. */
  isLate(request: SlotRequest<unknown>): boolean;
  /** A seed for a read's random numbers. */
  seed(): number;
  /** Whether the lease holds by the clock as it is now. */
  leaseHolds(): boolean;
  /** Whether this turn of the event loop is used up. */
  isTurnSpent(): boolean;
  /** Continues in the next turn, after the other slots. */
  wakeLast(): void;
  /** Keeps the group awake: reads that are answered at once cause no other activity. */
  inUse(): void;
  /** A read that needs more bytes loaded than this is refused. */
  readonly readBytesMax: number;
  readonly figures: Pick<PoolFigures, 'readsRefused' | 'keysFound' | 'keysMissed'>;
}

const NO_RANGES: RunRanges = new RangeCache();
/** Shortest time between two calls of `inUse`. */
const IN_USE_MS = 100;

export class Reads<R> {
  private saidInUseAtMs = Number.NEGATIVE_INFINITY;

  constructor(
    private readonly requests: Requests<R>,
    private readonly state: SlotState,
    private readonly clock: SlotClock,
    private readonly machine: StateMachine<R>,
    private readonly loader: Loader,
    private readonly host: ReadsHost,
  ) {}

  /**
   * Answers a read at once, under the lease. The caller has checked that the session has nothing under way here, and that all committed
   * entries are applied. undefined if the read must wait: then nothing has happened, and the caller has to queue it.
   */
  now(group: Group): readonly R[] | undefined {
    const nowMs = this.clock.latelyMs();
    try {
      const replies = this.repliesTo(group, nowMs, NO_RANGES, { seed: undefined });
      return this.stillLeads(nowMs) ? replies : undefined;
    } catch (thrown) {
      return lacking(thrown);
    }
  }

  /** Like `now`, for a write of one command that may turn out to change nothing. Throws NeedsLog if it would change something. */
  tried({ commands, users }: CommandGroup, rules: number): readonly R[] | undefined {
    const nowMs = this.clock.nowMs();
    try {
      const txn = new TrialTxn(this.state, nowMs, NO_RANGES, this.clock.lastStampMs);
      const { random } = new ReadRules(this.host, { seed: undefined }, nowMs, 0, undefined);
      const context = { nowMs, random, index: 0, rules, user: users?.[0] };
      const { reply } = this.machine.apply(txn, commands[0]!, context);
      return this.stillLeads(nowMs) ? [reply] : undefined;
    } catch (thrown) {
      return lacking(thrown);
    }
  }

  /** Checks the lease after a read has run, not before: the process may have been paused in between. */
  private stillLeads(nowMs: number): boolean {
    if (!this.host.leaseHolds()) return false;
    this.sayInUse(nowMs);
    return true;
  }

  private sayInUse(nowMs: number): void {
    if (nowMs - this.saidInUseAtMs < IN_USE_MS) return;
    this.saidInUseAtMs = nowMs;
    this.host.inUse();
  }

  /** Runs the reads that may run on a state applied up to `appliedIndex`, until the turn of the event loop is used up. */
  serve(appliedIndex: number): void {
    if (!this.requests.hasReadyReads) return;
    const runnable = this.requests.takeRunnable(appliedIndex, this.clock.lastStampMs);
    let at = 0;
    while (at < runnable.length) {
      this.run(runnable[at++]!);
      if (at < runnable.length && this.host.isTurnSpent()) break;
    }
    if (at === runnable.length) return;
    this.requests.putBackReads(runnable.slice(at));
    this.host.wakeLast();
  }

  /**
   * Runs a read between two commands of an entry (placed-reads.ts). Throws PageFault if memory lacks something: the entry then waits for
   * the load, and this is called again.
   */
  runAtItsPlace(read: TakenRead<R>, run: EntryRun<R>, isCommitted: boolean): void {
    const { timeMs } = run.entry;
    if (this.loader.bytesFor(run) > this.host.readBytesMax) return this.refuse(read);
    if (this.host.isLate(read.request)) return this.askAnew(read);
    const replies = this.repliesTo(read.request.group, timeMs, run.ranges, read, timeMs);
    const isFresh = isCommitted || this.host.leaseHolds();
    this.requests.settleRead(
      read,
      isFresh ? { kind: 'done', replies } : { kind: 'refused', why: 'notLeader' },
    );
  }

  private run(read: TakenRead<R>): void {
    if (read.seen !== undefined) return this.requests.settleRead(read, { kind: 'done', replies: read.seen });
    if (this.host.isLate(read.request)) return this.askAnew(read);
    read.nowMs ??= this.clock.nowMs();
    try {
      const replies = this.repliesTo(read.request.group, read.nowMs, read.ranges ?? NO_RANGES, read);
      if (read.leased && !this.host.leaseHolds()) this.confirm(read, replies);
      else this.requests.settleRead(read, { kind: 'done', replies });
    } catch (thrown) {
      if (!(thrown instanceof PageFault)) throw thrown;
      this.faulted(read, thrown.needs);
    }
  }

  /** Throws PageFault if memory lacks something. `seeded` keeps the random seed for further runs. */
  private repliesTo(
    group: Group,
    nowMs: number,
    ranges: RunRanges,
    seeded: Pick<TakenRead<R>, 'seed'>,
    stampedMs = this.clock.lastStampMs,
  ): readonly R[] {
    const view = new ReadView(this.state, nowMs, ranges, stampedMs);
    const replies: R[] = [];
    if (group.kind === 'step') replies.push(this.machine.readStep(view, group.step));
    else
      for (const argv of group.commands) {
        const at = replies.length;
        const rules = new ReadRules(this.host, seeded, nowMs, at, group.users?.[at]);
        replies.push(this.machine.read(view, argv, rules));
      }
    const { figures } = this.host;
    figures.keysFound += view.found;
    figures.keysMissed += view.missed;
    return replies;
  }

  /** Refuses the read with `notLeader`, so that it is routed again from the start. */
  private askAnew(read: TakenRead<R>): void {
    this.requests.settleRead(read, { kind: 'refused', why: 'notLeader' });
  }

  private confirm(read: TakenRead<R>, seen: readonly R[]): void {
    read.seen = seen;
    this.requests.askAgain(read);
    this.host.wake();
  }

  private faulted(read: TakenRead<R>, needs: readonly PageNeed[]): void {
    for (const need of needs) {
      if (need.kind !== 'clock') continue;
      if (!this.host.wantClock())
        return this.requests.settleRead(read, { kind: 'refused', why: 'notLeader' });
      read.untilStampMs = need.untilMs;
      this.requests.again(read);
      return;
    }
    this.requests.loading(read);
    read.release = () => this.loader.ended(read);
    read.ranges ??= new RangeCache();
    void this.loader.loadInTurn(needs, read.ranges, read).then(() => {
      // The read was answered while it waited for the load, so only this call can release what was loaded for it.
      if (read.settled) return this.loader.ended(read);
      // A finished load is progress: it postpones time-outs, though no request is answered yet.
      this.requests.moved();
      if (this.loader.bytesFor(read) > this.host.readBytesMax) this.refuse(read);
      else this.requests.again(read);
      this.host.wake();
    });
  }

  /** Refuses a read whose reply would be too large to send, and costly to hold in memory. */
  private refuse(read: TakenRead<R>): void {
    this.host.figures.readsRefused++;
    this.requests.settleRead(read, { kind: 'refused', why: 'replyTooLarge' });
  }
}

/** Swallows the page fault of a read that was tried at once, and rethrows anything else. */
function lacking(thrown: unknown): undefined {
  if (!(thrown instanceof PageFault) || thrown instanceof NeedsLog) throw thrown;
}

class ReadRules implements ReadContext {
  private dice: Random | undefined;

  constructor(
    private readonly host: Pick<ReadsHost, 'seed'>,
    private readonly read: Pick<TakenRead<unknown>, 'seed'>,
    readonly nowMs: number,
    private readonly position: number,
    readonly user: ScriptUser | undefined,
  ) {}

  get random(): Random {
    this.read.seed ??= this.host.seed();
    this.dice ??= seededRandom(this.read.seed, this.position);
    return this.dice;
  }
}
