/**
 * Executes linearizable reads. A read runs immediately under the leader lease if nothing blocks it, and
 * otherwise once its read index is known and applied.
 *
 * Two things can interrupt a read, and both throw a `PageFault`. The read may need data that is not in
 * memory. It may also depend on a key that has expired by *slot time* (the clock that the shard's leader
 * stamps on log entries), while no applied entry has such a late timestamp yet. The read then waits for a
 * *clock entry*, a log entry with a timestamp but no commands, so that the expiry is in the log before a
 * client sees it.
 *
 * A read sees a single time and a single state. Its time is fixed at the first attempt, unless slot time is
 * stepped back, and after a page fault it restarts from the beginning.
 *
 * A lease read replies only if the lease still holds after the read has run. That proves that no other leader
 * wrote before the state was read, however long the process was paused. If the lease has expired, the read
 * requests a new read index, and its result is valid if this member has remained the leader throughout.
 */

import { type Random, seededRandom } from '../../runtime/random.js';
import type { LogPosition } from '../apply/applier.js';
import type { EntryExecution } from '../apply/entry-execution.js';
import { argumentCountOf } from '../model/log-entry.js';
import { type CommandBatch, keysOfBody, type RequestBody } from '../model/request-body.js';
import type { IndexTask } from '../model/secondary-index.js';
import { PageFault, type PageNeed, type ReadContext, type ScriptUser, WriteAttempted } from '../model/txn.js';
import { runIndexTask } from '../state/index/index-host.js';
import { EXPECTED_KEYS_MAX } from '../state/pool/expected-reads.js';
import { ReadOnlyTxn } from '../state/read-only-txn.js';
import { LoadProgress, type ReadonlyLoadProgress } from '../state/scan/scan-index-loader.js';
import { ReadView } from '../state/view.js';
import type { LockQueue } from './lock-queue.js';
import type { PendingRead, PendingWrite } from './pending-request.js';
import type { RequestTracker } from './request-tracker.js';
import type { ServedSlot } from './served-slot.js';

const NO_PROGRESS: ReadonlyLoadProgress = new LoadProgress();
/**
 * Raft does not see reads that are served immediately, so they keep the group from quiescing explicitly, at
 * most once per this interval.
 */
const KEEP_AWAKE_INTERVAL_MS = 100;

export class Reads<R> {
  private keptAwakeAtMs = Number.NEGATIVE_INFINITY;
  /**
   * True from a backward step of slot time until the reads that were waiting for a later timestamp have been
   * released.
   */
  private hasSteppedBack = false;

  constructor(
    private readonly slot: ServedSlot<R>,
    private readonly requests: RequestTracker<R>,
    private readonly lockQueue: LockQueue<R>,
  ) {}

  /**
   * Serves a read immediately under the lease. The caller must have checked that the session has no pending
   * requests here and that every write that a client can know of is applied. Returns undefined if the read must
   * wait; the caller must then queue it. Even then, some of its records may have been loaded.
   */
  tryNow(body: RequestBody): readonly R[] | undefined {
    const keys = this.keysToPrefetch(body);
    if (keys !== undefined && !this.slot.loader.tryLoadAllInline(keys, this.isBlind(body))) return undefined;
    const nowMs = this.slot.clock.coarseNowMs();
    try {
      const replies = this.execute(body, nowMs, NO_PROGRESS, { seed: undefined });
      return this.confirmLease() ? replies : undefined;
    } catch (error) {
      return ignorePageFault(error);
    }
  }

  /** See `Loader.prepareRead`. */
  expect(key: Buffer): Promise<void> | undefined {
    const { state, loader, isLeader } = this.slot;
    return isLeader && !state.isFullyCached ? loader.prepareRead(key) : undefined;
  }

  /**
   * Like `tryNow`, for a single write command that may turn out to change nothing. Throws `WriteAttempted` if
   * the command tries to write.
   */
  tryAsRead({ commands, users, flags }: CommandBatch): readonly R[] | undefined {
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
        flags,
      };
      const { reply } = this.slot.stateMachine.apply(txn, commands[0]!, context);
      return this.confirmLease() ? [reply] : undefined;
    } catch (error) {
      return ignorePageFault(error);
    }
  }

  /**
   * Checks the lease. This must happen after the read has run and not before, because the process may have
   * been paused in between.
   */
  confirmLease(nowMs = this.slot.env.monotonicMs()): boolean {
    if (!this.slot.raft.hasValidLease(nowMs)) return false;
    this.keepGroupAwake(nowMs);
    return true;
  }

  /** Returns true if the lease holds according to a fresh clock reading. */
  private leaseHolds(): boolean {
    return this.slot.raft.hasValidLease(this.slot.env.monotonicMs());
  }

  private keepGroupAwake(nowMs: number): void {
    if (nowMs - this.keptAwakeAtMs < KEEP_AWAKE_INTERVAL_MS) return;
    this.keptAwakeAtMs = nowMs;
    this.slot.unquiesce();
  }

  /**
   * Called when slot time has been stepped back. A timestamp that a read is waiting for may now be hours
   * away.
   */
  onClockStepBack(): void {
    this.hasSteppedBack = true;
  }

  /** Runs the reads that are ready at `appliedIndex`, until the time slice is used up. */
  serve(appliedIndex: number): void {
    const stampMs = this.hasSteppedBack ? Number.POSITIVE_INFINITY : this.slot.clock.lastStampMs;
    this.hasSteppedBack = false;
    const runnable = this.requests.takeRunnable(appliedIndex, stampMs);
    for (const read of runnable) read.untilStampMs = 0;
    if (runnable.length > 1) this.expectAll(runnable.slice(0, EXPECTED_KEYS_MAX));
    let at = 0;
    while (at < runnable.length) {
      this.run(runnable[at++]!);
      if (at < runnable.length && this.slot.shouldYield()) break;
    }
    if (at === runnable.length) return;
    this.requests.requeueReads(runnable.slice(at));
    this.slot.wakeLast();
  }

  private expectAll(reads: readonly PendingRead<R>[]): void {
    for (const { request, progress } of reads) {
      const keys = progress === undefined ? this.keysToPrefetch(request.body) : undefined;
      if (keys?.length === 1 && !this.isBlind(request.body)) this.slot.loader.expectRead(keys[0]!);
    }
  }

  /**
   * Runs the pending reads that a session sent before `write`, immediately before that write is applied.
   * Otherwise a client that pipelines reads and writes would wait for a commit at every switch between the
   * two.
   *
   * This log position is as good as a read index, because the write was proposed after the read arrived, in
   * the same term. Every write that was acknowledged before the read arrived therefore precedes it in the
   * log, and no other leader can have acknowledged anything in between. This holds once the write is
   * committed. The leader of an async group applies entries earlier, and passes their position as `uncommitted`.
   * Without a lease, as during a leadership transfer, it holds back the replies until the commit.
   *
   * Throws `PageFault` if data is not in memory. The entry then waits for the load, and this method is called
   * again.
   */
  runBeforeWrite(
    write: PendingWrite<R>,
    execution: EntryExecution<R>,
    uncommitted: LogPosition | undefined,
  ): void {
    for (const read of write.sessionOrder.pendingReadsBefore(write)) {
      try {
        this.runAtLogPosition(read, execution, uncommitted);
      } catch (error) {
        const corruption = error instanceof PageFault && execution.corruptionOf(error.needs);
        if (!corruption) throw error;
        this.requests.settleRead(read, { kind: 'rejected', reason: this.slot.unreadable.rejection });
      }
      execution.resetProgress();
    }
  }

  private runAtLogPosition(
    read: PendingRead<R>,
    execution: EntryExecution<R>,
    uncommitted: LogPosition | undefined,
  ): void {
    const { timeMs } = execution.entry;
    execution.progress.readBytesMax = this.slot.settings.readBytesMax;
    if (execution.progress.restarts?.isOverLimit) return this.rejectTooLarge(read);
    if (this.lockQueue.blocksAdmittedRead(read.request)) return this.rejectForRetry(read);
    const replies = this.execute(read.request.body, timeMs, execution.progress, read, timeMs);
    if (uncommitted === undefined || this.leaseHolds())
      this.requests.settleRead(read, { kind: 'done', replies });
    else this.requests.settleReadOnCommit(read, replies, uncommitted);
  }

  private run(read: PendingRead<R>): void {
    if (!read.isPending) return;
    if (read.unconfirmedReplies !== undefined)
      return this.requests.settleRead(read, { kind: 'done', replies: read.unconfirmedReplies });
    if (this.lockQueue.blocksAdmittedRead(read.request)) return this.waitForLock(read);
    read.nowMs = Math.min(read.nowMs ?? Number.POSITIVE_INFINITY, this.slot.clock.nowMs());
    const keys = read.progress === undefined ? this.keysToPrefetch(read.request.body) : undefined;
    const uncached = keys && this.slot.loader.missingRecords(keys, this.isBlind(read.request.body));
    if (uncached !== undefined) return this.onPageFault(read, uncached);
    if (read.progress !== undefined) this.slot.loader.onAttempt(read.progress);
    try {
      const replies = this.execute(read.request.body, read.nowMs, read.progress ?? NO_PROGRESS, read);
      if (read.sessionOrder.hasUnrunReadBefore(read)) this.waitForEarlierRead(read);
      else if (read.leased && !this.leaseHolds()) this.confirmLeadership(read, replies);
      else this.requests.settleRead(read, { kind: 'done', replies });
    } catch (error) {
      if (!(error instanceof PageFault)) throw error;
      this.onPageFault(read, error.needs);
    }
  }

  private isBlind(body: RequestBody): boolean {
    return body.kind !== 'step' && body.commands.every((argv) => this.slot.stateMachine.isBlind?.(argv));
  }

  private keysToPrefetch(body: RequestBody): readonly Buffer[] | undefined {
    const { state, stateMachine } = this.slot;
    return state.isFullyCached || body.kind === 'step' ? undefined : keysOfBody(body, stateMachine);
  }

  /**
   * Runs the read and returns its replies. Throws `PageFault` if data is not in memory. `seedHolder` keeps
   * the random seed for later attempts.
   */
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
          body.kind === 'pipelined',
          body.flags,
        );
        replies.push(this.slot.stateMachine.read(view, argv, context));
      }
    const { stats } = this.slot.shared;
    stats.keysFound += view.hits;
    stats.keysMissed += view.misses;
    return replies;
  }

  /** The attempt has only loaded the read's data. Large values are not kept, because the earlier read may need the room. */
  private waitForEarlierRead(read: PendingRead<R>): void {
    if (read.progress?.restarts !== undefined) {
      this.slot.loader.release(read);
      read.progress = undefined;
    }
    this.requests.parkBehindRead(read);
  }

  /** A client's read waits on the leader, because a retry could be overtaken by the session's next write. */
  private waitForLock(read: PendingRead<R>): void {
    const { requests } = this;
    const { request, sessionOrder } = read;
    if (request.allowFollowerRead || request.body.kind === 'step') return this.rejectForRetry(read);
    if (read.writesBefore < sessionOrder.writesQueued) {
      // No lock blocks the read at the position of the session's next write (`Admission.passesBarriers`).
      read.index = this.slot.applier.index + 1;
      return requests.retryRead(read);
    }
    const reads = sessionOrder.trailingReads();
    const withdrawn = reads.slice(reads.indexOf(read)).map((one) => requests.withdrawRead(one));
    this.lockQueue.putBack([...withdrawn, ...requests.withdrawHeld(sessionOrder)]);
  }

  /** Rejects the read with `notLeader`, so that it is routed again from the start. */
  private rejectForRetry(read: PendingRead<R>): void {
    this.requests.settleRead(read, { kind: 'rejected', reason: 'notLeader' });
  }

  private confirmLeadership(read: PendingRead<R>, replies: readonly R[]): void {
    read.unconfirmedReplies = replies;
    this.requests.renewReadIndex(read);
    this.slot.wake();
  }

  private onPageFault(read: PendingRead<R>, needs: readonly PageNeed[]): void {
    for (const need of needs) {
      if (need.kind === 'task') return this.runTask(read, need.task as IndexTask);
      if (need.kind !== 'clock') continue;
      if (!this.slot.serving.activeExpiry.requestClockEntry())
        return this.requests.settleRead(read, { kind: 'rejected', reason: 'notLeader' });
      read.untilStampMs = need.untilMs;
      // The timestamp alone may not be enough: a read that counts keys can fault because expired keys are
      // still waiting to be removed. The read therefore always waits for at least one more entry.
      read.index = this.slot.applier.index + 1;
      this.requests.retryRead(read);
      return;
    }
    this.requests.markLoading(read);
    if (read.progress === undefined)
      this.slot.shared.stats.keysFaulted += needs[0]?.kind === 'record' ? needs.length : 1;
    read.progress ??= new LoadProgress();
    read.progress.onFault(needs, read, argumentCountOf(read.request.body));
    const { readBytesMax } = this.slot.settings;
    void this.slot.loader.loadThrottled(needs, read.progress, read, readBytesMax).then((corruption) => {
      if (corruption) this.rejectUnreadable(read, corruption);
      // The read completed while it was waiting for the load, so only this call can unpin the data that was
      // loaded for it.
      if (!read.isPending) return this.slot.loader.release(read);
      // A completed load counts as progress and postpones timeouts, even though no request has completed yet.
      this.requests.recordProgress();
      if (read.progress?.restarts?.isOverLimit) this.rejectTooLarge(read);
      else this.requests.retryRead(read);
      this.slot.wake();
    });
  }

  /** Runs an index query. The read's next attempt returns the result, and checks the lease as usual. */
  private runTask(read: PendingRead<R>, task: IndexTask): void {
    const nowMs = read.nowMs!;
    if (this.hasExpiredData(nowMs)) return this.onPageFault(read, [{ kind: 'clock', untilMs: nowMs }]);
    this.requests.markLoading(read);
    const onResult = (result: unknown): void => {
      if (!read.isPending) return;
      if (result === undefined) return this.rejectForRetry(read);
      read.progress ??= new LoadProgress();
      read.progress.taskResult = result;
      this.requests.recordProgress();
      this.requests.retryRead(read);
      this.slot.wake();
    };
    runIndexTask(this.slot, task, nowMs)
      .then(onResult)
      .catch((error) => this.rejectUnreadable(read, error));
  }

  private rejectUnreadable(read: PendingRead<R>, error: unknown): void {
    const { unreadable } = this.slot;
    unreadable.onReadFailed(error);
    unreadable.onRequestFailed(read.request.body);
    if (read.isPending) this.requests.settleRead(read, { kind: 'rejected', reason: unreadable.rejection });
    this.slot.wake();
  }

  /**
   * Expired keys and hash fields keep their index entries until they are removed. Like DBSIZE, a query waits for that
   * unless there is a backlog.
   */
  private hasExpiredData(nowMs: number): boolean {
    const { expiry, classifyExpiry } = this.slot.state;
    if (expiry.hasBacklog || expiry.nextMs > nowMs) return false;
    expiry.dropStale(classifyExpiry);
    return expiry.nextMs <= nowMs;
  }

  /** Rejects a read whose reply would be too large to send and expensive to hold in memory. */
  private rejectTooLarge(read: PendingRead<R>): void {
    this.slot.shared.stats.readsRejected++;
    this.requests.settleRead(read, { kind: 'rejected', reason: 'replyTooLarge' });
  }
}

/** Ignores the page fault of a read that was attempted immediately, and rethrows any other error. */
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
    readonly flags?: number,
  ) {}

  get random(): Random {
    this.read.seed ??= this.seeds.u32();
    this.rng ??= seededRandom(this.read.seed, this.position);
    return this.rng;
  }
}
