/**
 * Runs reads: at once if nothing holds them up, otherwise when their read index is known and applied.
 *
 * A read sees one time and one state: its time is fixed at its first run, unless slot time is set back, and after a page fault it runs again from the start. A read that
 * relies on the lease is answered only if the lease still holds after it has run: then no other leader can have written before the state
 * was read, however long the process was paused. A read that outlasts the lease asks Raft again, and its result counts if this member has
 * led all the while.
 */
import { type Random, seededRandom } from '../../runtime/random.js';
import type { EntryRun } from '../apply/entry-execution.js';
import type { CommandGroup, Group } from '../model/request-body.js';
import { NeedsLog, PageFault, type PageNeed, type ReadContext, type ScriptUser } from '../model/txn.js';
import { TrialTxn } from '../state/read-only-txn.js';
import { RangeCache, type RunRanges } from '../state/scan/scan-index-loader.js';
import { ReadView } from '../state/view.js';
import type { LockQueue } from './lock-queue.js';
import type { TakenRead, TakenWrite } from './pending-request.js';
import type { Requests } from './request-tracker.js';
import type { ServedSlot } from './served-slot.js';

const NO_RANGES: RunRanges = new RangeCache();
/** Raft doesn't see reads that are answered at once, so they wake its group explicitly, at most once in this time. */
const IN_USE_MS = 100;

export class Reads<R> {
  private saidInUseAtMs = Number.NEGATIVE_INFINITY;
  /** True from when slot time went back until the reads that waited for a later stamp have been released. */
  private hasGoneBack = false;

  constructor(
    private readonly slot: ServedSlot<R>,
    private readonly requests: Requests<R>,
    private readonly lockQueue: LockQueue<R>,
  ) {}

  /**
   * Answers a read at once, under the lease. The caller has checked that the session has nothing under way here, and that all committed
   * entries are applied. undefined if the read must wait: then nothing has happened, and the caller has to queue it.
   */
  now(group: Group): readonly R[] | undefined {
    const nowMs = this.slot.clock.latelyMs();
    try {
      const replies = this.repliesTo(group, nowMs, NO_RANGES, { seed: undefined });
      return this.stillLeads(nowMs) ? replies : undefined;
    } catch (thrown) {
      return lacking(thrown);
    }
  }

  /** Like `now`, for a write of one command that may turn out to change nothing. Throws NeedsLog if it would change something. */
  tried({ commands, users }: CommandGroup): readonly R[] | undefined {
    const nowMs = this.slot.clock.nowMs();
    try {
      const txn = new TrialTxn(this.slot.state, nowMs, NO_RANGES, this.slot.clock.lastStampMs);
      const { random } = new ReadRules(this.slot.env.random, { seed: undefined }, nowMs, 0, undefined);
      const context = { nowMs, random, index: 0, rules: this.slot.peers.featureLevel(), user: users?.[0] };
      const { reply } = this.slot.machine.apply(txn, commands[0]!, context);
      return this.stillLeads(nowMs) ? [reply] : undefined;
    } catch (thrown) {
      return lacking(thrown);
    }
  }

  /** Checks the lease after a read has run, not before: the process may have been paused in between. */
  private stillLeads(nowMs: number): boolean {
    if (!this.leaseHolds()) return false;
    this.sayInUse(nowMs);
    return true;
  }

  /** Whether the lease holds by the clock as it is now. */
  private leaseHolds(): boolean {
    return this.slot.raft.leaseHolds(this.slot.env.monotonicMs());
  }

  private sayInUse(nowMs: number): void {
    if (Math.abs(nowMs - this.saidInUseAtMs) < IN_USE_MS) return;
    this.saidInUseAtMs = nowMs;
    this.slot.wakeGroup();
  }

  /** Called when slot time went back: a stamp that a read waits for may now be hours away. */
  clockWentBack(): void {
    this.hasGoneBack = true;
  }

  /** Runs the reads that may run on a state applied up to `appliedIndex`, until the turn of the event loop is used up. */
  serve(appliedIndex: number): void {
    const stampMs = this.hasGoneBack ? Number.POSITIVE_INFINITY : this.slot.clock.lastStampMs;
    this.hasGoneBack = false;
    const runnable = this.requests.takeRunnable(appliedIndex, stampMs);
    for (const read of runnable) read.untilStampMs = 0;
    let at = 0;
    while (at < runnable.length) {
      this.run(runnable[at++]!);
      if (at < runnable.length && this.slot.isTurnSpent()) break;
    }
    if (at === runnable.length) return;
    this.requests.putBackReads(runnable.slice(at));
    this.slot.wakeLast();
  }

  /**
   * Runs reads at their place in the log: right before a write that their session sent after them. Otherwise a client that pipelines reads
   * and writes would wait for a commit at each change between them.
   *
   * That log position is as good as a read index: the write was proposed after the read arrived, in the same term. So every write that was answered
   * before the read arrived precedes it in the log, and no other leader can have answered anything in between. This holds once the write is
   * committed. The leader of an async group applies earlier, and therefore checks its lease.
   *
   * Throws PageFault if memory lacks something: the entry then waits for the load, and this is called again.
   */
  runBefore(write: TakenWrite<R>, run: EntryRun<R>, isCommitted: boolean): void {
    for (const read of write.lane.openBefore(write)) this.runAtItsPlace(read, run, isCommitted);
  }

  private runAtItsPlace(read: TakenRead<R>, run: EntryRun<R>, isCommitted: boolean): void {
    const { timeMs } = run.entry;
    if (this.slot.loader.bytesFor(run) > this.slot.settings.readBytesMax) return this.refuse(read);
    if (this.lockQueue.isLate(read.request)) return this.askAnew(read);
    const replies = this.repliesTo(read.request.group, timeMs, run.ranges, read, timeMs);
    const isFresh = isCommitted || this.leaseHolds();
    this.requests.settleRead(
      read,
      isFresh ? { kind: 'done', replies } : { kind: 'refused', why: 'notLeader' },
    );
  }

  private run(read: TakenRead<R>): void {
    if (read.seen !== undefined) return this.requests.settleRead(read, { kind: 'done', replies: read.seen });
    if (this.lockQueue.isLate(read.request)) return this.askAnew(read);
    read.nowMs = Math.min(read.nowMs ?? Number.POSITIVE_INFINITY, this.slot.clock.nowMs());
    try {
      const replies = this.repliesTo(read.request.group, read.nowMs, read.ranges ?? NO_RANGES, read);
      if (read.leased && !this.leaseHolds()) this.confirm(read, replies);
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
    stampedMs = this.slot.clock.lastStampMs,
  ): readonly R[] {
    const view = new ReadView(this.slot.state, nowMs, ranges, stampedMs);
    const replies: R[] = [];
    if (group.kind === 'step') replies.push(this.slot.machine.readStep(view, group.step));
    else
      for (const argv of group.commands) {
        const at = replies.length;
        const rules = new ReadRules(
          this.slot.env.random,
          seeded,
          nowMs,
          at,
          group.users?.[at],
          group.kind === 'lone',
        );
        replies.push(this.slot.machine.read(view, argv, rules));
      }
    const { figures } = this.slot.shared;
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
    this.slot.wake();
  }

  private faulted(read: TakenRead<R>, needs: readonly PageNeed[]): void {
    for (const need of needs) {
      if (need.kind !== 'clock') continue;
      if (!this.slot.serving.dueKeys.wantClock())
        return this.requests.settleRead(read, { kind: 'refused', why: 'notLeader' });
      read.untilStampMs = need.untilMs;
      // A count of keys may have its stamp already, and must not run again before more keys are removed.
      read.index = this.slot.applier.index + 1;
      this.requests.runAgain(read);
      return;
    }
    this.requests.loading(read);
    read.ranges ??= new RangeCache();
    void this.slot.loader.loadInTurn(needs, read.ranges, read).then(() => {
      // The read was answered while it waited for the load, so only this call can release what was loaded for it.
      if (read.state === 'answered') return this.slot.loader.ended(read);
      // A finished load is progress: it postpones time-outs, though no request is answered yet.
      this.requests.madeProgress();
      if (this.slot.loader.bytesFor(read) > this.slot.settings.readBytesMax) this.refuse(read);
      else this.requests.runAgain(read);
      this.slot.wake();
    });
  }

  /** Refuses a read whose reply would be too large to send, and costly to hold in memory. */
  private refuse(read: TakenRead<R>): void {
    this.slot.shared.figures.readsRefused++;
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
    private readonly seeds: Random,
    private readonly read: Pick<TakenRead<unknown>, 'seed'>,
    readonly nowMs: number,
    private readonly position: number,
    readonly user: ScriptUser | undefined,
    readonly isAlone = false,
  ) {}

  get random(): Random {
    this.read.seed ??= this.seeds.u32();
    this.dice ??= seededRandom(this.read.seed, this.position);
    return this.dice;
  }
}
