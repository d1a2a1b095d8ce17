/**
 * Runs reads: at once if nothing holds them up, otherwise when their read index is known and applied.
 *
 * A read sees one time and one state: its time is fixed at its first run, unless slot time is set back, and after a page fault it runs again from the start. A read that
 * relies on the lease is answered only if the lease still holds after it has run: then no other leader can have written before the state
 * was read, however long the process was paused. A read that outlasts the lease asks Raft again, and its result counts if this member has
 * led all the while.
 */
import { type Random, seededRandom } from '../../runtime/random.js';
import type { EntryExecution } from '../apply/entry-execution.js';
import type { CommandBatch, RequestBody } from '../model/request-body.js';
import { PageFault, type PageNeed, type ReadContext, type ScriptUser, WriteAttempted } from '../model/txn.js';
import { ReadOnlyTxn } from '../state/read-only-txn.js';
import { LoadProgress, type ReadonlyLoadProgress } from '../state/scan/scan-index-loader.js';
import { ReadView } from '../state/view.js';
import type { LockQueue } from './lock-queue.js';
import type { PendingRead, PendingWrite } from './pending-request.js';
import type { RequestTracker } from './request-tracker.js';
import type { ServedSlot } from './served-slot.js';

const NO_PROGRESS: ReadonlyLoadProgress = new LoadProgress();
/** Raft doesn't see reads that are answered at once, so they wake its group explicitly, at most once in this time. */
const KEEP_AWAKE_INTERVAL_MS = 100;

export class Reads<R> {
  private keptAwakeAtMs = Number.NEGATIVE_INFINITY;
  /** True from when slot time went back until the reads that waited for a later stamp have been released. */
  private hasSteppedBack = false;

  constructor(
    private readonly slot: ServedSlot<R>,
    private readonly requests: RequestTracker<R>,
    private readonly lockQueue: LockQueue<R>,
  ) {}

  /**
   * Answers a read at once, under the lease. The caller has checked that the session has nothing under way here, and that all committed
   * entries are applied. undefined if the read must wait: then nothing has happened, and the caller has to queue it.
   */
  tryNow(body: RequestBody): readonly R[] | undefined {
    const nowMs = this.slot.clock.coarseNowMs();
    try {
      const replies = this.execute(body, nowMs, NO_PROGRESS, { seed: undefined });
      return this.confirmLease(nowMs) ? replies : undefined;
    } catch (error) {
      return ignorePageFault(error);
    }
  }

  /** Like `now`, for a write of one command that may turn out to change nothing. Throws NeedsLog if it would change something. */
  tryAsRead({ commands, users }: CommandBatch): readonly R[] | undefined {
    const nowMs = this.slot.clock.nowMs();
    try {
      const txn = new ReadOnlyTxn(this.slot.state, nowMs, NO_PROGRESS, this.slot.clock.lastStampMs);
      const { random } = new CommandReadContext(
        this.slot.env.random,
        { seed: undefined },
        nowMs,
        0,
        undefined,
      );
      const context = {
        nowMs,
        random,
        index: 0,
        featureLevel: this.slot.peers.featureLevel(),
        user: users?.[0],
      };
      const { reply } = this.slot.stateMachine.apply(txn, commands[0]!, context);
      return this.confirmLease(nowMs) ? [reply] : undefined;
    } catch (error) {
      return ignorePageFault(error);
    }
  }

  /** Checks the lease after a read has run, not before: the process may have been paused in between. */
  private confirmLease(nowMs: number): boolean {
    if (!this.leaseHolds()) return false;
    this.keepGroupAwake(nowMs);
    return true;
  }

  /** Whether the lease holds by the clock as it is now. */
  private leaseHolds(): boolean {
    return this.slot.raft.hasValidLease(this.slot.env.monotonicMs());
  }

  private keepGroupAwake(nowMs: number): void {
    if (Math.abs(nowMs - this.keptAwakeAtMs) < KEEP_AWAKE_INTERVAL_MS) return;
    this.keptAwakeAtMs = nowMs;
    this.slot.unquiesce();
  }

  /** Called when slot time went back: a stamp that a read waits for may now be hours away. */
  onClockStepBack(): void {
    this.hasSteppedBack = true;
  }

  /** Runs the reads that may run on a state applied up to `appliedIndex`, until the turn of the event loop is used up. */
  serve(appliedIndex: number): void {
    const stampMs = this.hasSteppedBack ? Number.POSITIVE_INFINITY : this.slot.clock.lastStampMs;
    this.hasSteppedBack = false;
    const runnable = this.requests.takeRunnable(appliedIndex, stampMs);
    for (const read of runnable) read.untilStampMs = 0;
    let at = 0;
    while (at < runnable.length) {
      this.run(runnable[at++]!);
      if (at < runnable.length && this.slot.shouldYield()) break;
    }
    if (at === runnable.length) return;
    this.requests.requeueReads(runnable.slice(at));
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
  runBeforeWrite(write: PendingWrite<R>, execution: EntryExecution<R>, isCommitted: boolean): void {
    for (const read of write.sessionOrder.pendingReadsBefore(write))
      this.runAtLogPosition(read, execution, isCommitted);
  }

  private runAtLogPosition(read: PendingRead<R>, execution: EntryExecution<R>, isCommitted: boolean): void {
    const { timeMs } = execution.entry;
    if (this.slot.loader.bytesLoadedFor(execution) > this.slot.settings.readBytesMax)
      return this.rejectTooLarge(read);
    if (this.lockQueue.blocksAdmittedRead(read.request)) return this.rejectForRetry(read);
    const replies = this.execute(read.request.body, timeMs, execution.progress, read, timeMs);
    const isFresh = isCommitted || this.leaseHolds();
    this.requests.settleRead(
      read,
      isFresh ? { kind: 'done', replies } : { kind: 'refused', reason: 'notLeader' },
    );
  }

  private run(read: PendingRead<R>): void {
    if (read.unconfirmedReplies !== undefined)
      return this.requests.settleRead(read, { kind: 'done', replies: read.unconfirmedReplies });
    if (this.lockQueue.blocksAdmittedRead(read.request)) return this.rejectForRetry(read);
    read.nowMs = Math.min(read.nowMs ?? Number.POSITIVE_INFINITY, this.slot.clock.nowMs());
    try {
      const replies = this.execute(read.request.body, read.nowMs, read.progress ?? NO_PROGRESS, read);
      if (read.leased && !this.leaseHolds()) this.confirmLeadership(read, replies);
      else this.requests.settleRead(read, { kind: 'done', replies });
    } catch (error) {
      if (!(error instanceof PageFault)) throw error;
      this.onPageFault(read, error.needs);
    }
  }

  /** Throws PageFault if memory lacks something. `seedHolder` keeps the random seed for further runs. */
  private execute(
    body: RequestBody,
    nowMs: number,
    progress: ReadonlyLoadProgress,
    seedHolder: Pick<PendingRead<R>, 'seed'>,
    lastStampMs = this.slot.clock.lastStampMs,
  ): readonly R[] {
    const view = new ReadView(this.slot.state, nowMs, progress, lastStampMs);
    const replies: R[] = [];
    if (body.kind === 'step') replies.push(this.slot.stateMachine.readInternal(view, body.command));
    else
      for (const argv of body.commands) {
        const at = replies.length;
        const context = new CommandReadContext(
          this.slot.env.random,
          seedHolder,
          nowMs,
          at,
          body.users?.[at],
          body.kind === 'lone',
        );
        replies.push(this.slot.stateMachine.read(view, argv, context));
      }
    const { stats } = this.slot.shared;
    stats.keysFound += view.hits;
    stats.keysMissed += view.misses;
    return replies;
  }

  /** Refuses the read with `notLeader`, so that it is routed again from the start. */
  private rejectForRetry(read: PendingRead<R>): void {
    this.requests.settleRead(read, { kind: 'refused', reason: 'notLeader' });
  }

  private confirmLeadership(read: PendingRead<R>, replies: readonly R[]): void {
    read.unconfirmedReplies = replies;
    this.requests.renewReadIndex(read);
    this.slot.wake();
  }

  private onPageFault(read: PendingRead<R>, needs: readonly PageNeed[]): void {
    for (const need of needs) {
      if (need.kind !== 'clock') continue;
      if (!this.slot.serving.activeExpiry.requestClockEntry())
        return this.requests.settleRead(read, { kind: 'refused', reason: 'notLeader' });
      read.untilStampMs = need.untilMs;
      // A count of keys may have its stamp already, and must not run again before more keys are removed.
      read.index = this.slot.applier.index + 1;
      this.requests.retryRead(read);
      return;
    }
    this.requests.markLoading(read);
    read.progress ??= new LoadProgress();
    void this.slot.loader.loadThrottled(needs, read.progress, read).then(() => {
      // The read was answered while it waited for the load, so only this call can release what was loaded for it.
      if (read.state === 'answered') return this.slot.loader.release(read);
      // A finished load is progress: it postpones time-outs, though no request is answered yet.
      this.requests.recordProgress();
      if (this.slot.loader.bytesLoadedFor(read) > this.slot.settings.readBytesMax) this.rejectTooLarge(read);
      else this.requests.retryRead(read);
      this.slot.wake();
    });
  }

  /** Refuses a read whose reply would be too large to send, and costly to hold in memory. */
  private rejectTooLarge(read: PendingRead<R>): void {
    this.slot.shared.stats.readsRejected++;
    this.requests.settleRead(read, { kind: 'refused', reason: 'replyTooLarge' });
  }
}

/** Swallows the page fault of a read that was tried at once, and rethrows anything else. */
function ignorePageFault(error: unknown): undefined {
  if (!(error instanceof PageFault) || error instanceof WriteAttempted) throw error;
}

class CommandReadContext implements ReadContext {
  private rng: Random | undefined;

  constructor(
    private readonly seeds: Random,
    private readonly read: Pick<PendingRead<unknown>, 'seed'>,
    readonly nowMs: number,
    private readonly position: number,
    readonly user: ScriptUser | undefined,
    readonly isStandalone = false,
  ) {}

  get random(): Random {
    this.read.seed ??= this.seeds.u32();
    this.rng ??= seededRandom(this.read.seed, this.position);
    return this.rng;
  }
}
