/**
 * Tracks the requests that have passed a slot's lock queue and have not completed yet. It keeps a list for
 * each request state (`slot/requests/pending-request.ts`) and handles the events that move a request between
 * states. Sessions do not wait for each other.
 *
 * A slot is a shard, and a session is one client connection, whose requests must take effect in order. A
 * write is *queued* and then *logged*. A read obtains a Raft read index, is *parked* while earlier writes of
 * its session are unfinished, and is then *ready* to run. A *barrier* is a read that the session's later
 * writes must wait for. Those writes, and the requests behind them, are *held*.
 *
 * Once a write is logged, its outcome is either determined by the committed log or unknown. Timeouts
 * run only while the slot makes no progress (`slot/requests/stall-timeout.ts`).
 *
 * See also `slot/admission.ts` (when a request enters a list), `slot/requests/proposals.ts` (building
 * entries) and `slot/requests/reads.ts` (running reads).
 */
import { invariant } from '../../util/assert.js';
import { ChurnMap } from '../../util/churn-map.js';
import type { LogPosition } from '../apply/applier.js';
import type { CommandEntry } from '../model/log-entry.js';
import type { RequestBody } from '../model/request-body.js';
import {
  PendingRead,
  type PendingRequest,
  type PendingWrite,
  type SessionOrder,
  SessionOrders,
} from './pending-request.js';
import type { Outcome, RejectionReason } from './request.js';
import type { ServedSlot } from './served-slot.js';
import { StallTimeout } from './stall-timeout.js';
import { UnloggedReplies } from './unlogged-replies.js';

/** A command that has used this much of its timeout counts as delayed. */
const DELAYED_AFTER_MS = 100;

/** The two events that can unblock other requests. `Admission` handles them. */
export interface RequestTrackerListener<R> {
  /**
   * Called when the writes have been appended to the log. Every request admitted from now on is ordered after
   * them.
   */
  onLogged(writes: readonly PendingWrite<R>[]): void;
  /** Called when a read completes while its session has held requests. */
  onReadCompleted(sessionOrder: SessionOrder<R>): void;
}

/** The writes in one entry that this leader proposed. */
interface LoggedEntry<R> extends LogPosition {
  readonly proposed: CommandEntry;
  readonly writes: readonly PendingWrite<R>[];
}

export class RequestTracker<R> {
  readonly sessionOrders = new SessionOrders<R>();
  readonly unloggedReplies: UnloggedReplies;
  private queued: PendingWrite<R>[] = [];
  /**
   * In log order. This is an array because entries are added and removed at its ends, and a map would put
   * pressure on the garbage collector (see `SessionOrders`).
   */
  private readonly logged: LoggedEntry<R>[] = [];
  private needsReadIndex: PendingRead<R>[] = [];
  /** The reads of each read index round in flight, keyed by the round's context. */
  private readonly awaitingReadIndex = new ChurnMap<number, PendingRead<R>[]>();
  private ready: PendingRead<R>[] = [];
  /** The reads in state `unconfirmed`, in the order of the entries within which they ran. */
  private readonly unconfirmed: { readonly read: PendingRead<R>; readonly at: LogPosition }[] = [];
  /** Number of tracked requests, including those held behind a barrier. */
  outstanding = 0;
  /** `expire` has nothing to do before this time. */
  nextDeadlineMs = Number.POSITIVE_INFINITY;
  private readonly timeout: StallTimeout;

  constructor(
    private readonly slot: ServedSlot<R>,
    private readonly admission: RequestTrackerListener<R>,
  ) {
    this.unloggedReplies = new UnloggedReplies(slot.settings.raft.proposalBytesMax);
    this.timeout = new StallTimeout(() => slot.env.monotonicMs(), slot.settings.requestTimeoutMs);
  }

  /** Starts tracking a request and attaches the ordering state of its session. */
  track(pending: PendingRequest<R>): SessionOrder<R> {
    this.outstanding++;
    pending.sessionOrder = this.sessionOrders.getOrCreate(pending.request.session);
    return pending.sessionOrder;
  }

  /** Removes the session's held requests, which return to the lock queue. */
  withdrawHeld({ held }: SessionOrder<R>): readonly PendingRequest<R>[] {
    this.outstanding -= held.length;
    return held.splice(0);
  }

  /** Removes a read without a reply, and returns a new one for the same request. */
  withdrawRead(read: PendingRead<R>): PendingRead<R> {
    this.releaseRead(read);
    this.outstanding--;
    read.transitionTo('completed');
    return new PendingRead(read.request);
  }

  /** Completes a tracked request. */
  complete(pending: PendingRequest<R>, outcome: Outcome<R>): void {
    if (pending.state === 'completed') return;
    if (this.outstanding === 0)
      invariant(false, 'completed a request that was not tracked', { state: pending.state });
    this.outstanding--;
    pending.complete(outcome);
  }

  // Write path.

  /** If `goesAhead` is set, the write passes the queued commands of other sessions that watch no keys. */
  queueWrite(write: PendingWrite<R>, goesAhead = false): void {
    write.transitionTo('queued');
    write.writesBefore = write.sessionOrder.writesQueued++;
    if (write.followsIndex !== undefined) return void this.queued.unshift(write);
    if (!goesAhead) return void this.queued.push(write);
    const staysAhead = ({ sessionOrder, request, watchExpiresAtMs }: PendingWrite<R>): boolean =>
      sessionOrder === write.sessionOrder || request.body.kind === 'step' || watchExpiresAtMs !== undefined;
    this.queued.splice(this.queued.findLastIndex(staysAhead) + 1, 0, write);
  }

  get queuedCount(): number {
    return this.queued.length;
  }

  get firstQueued(): PendingWrite<R> | undefined {
    return this.queued[0];
  }

  get loggedEntries(): number {
    return this.logged.length;
  }

  /** Removes writes for one entry from the head of the queue, until `fits` returns false. */
  takeQueued(fits: (write: PendingWrite<R>, position: number) => boolean): PendingWrite<R>[] {
    let count = 0;
    while (count < this.queued.length && fits(this.queued[count]!, count)) count++;
    return this.queued.splice(0, count);
  }

  /** Removes the matching writes from the queue. */
  extractQueued(matches: (write: PendingWrite<R>) => boolean): PendingWrite<R>[] {
    const extracted = this.queued.filter(matches);
    this.queued = this.queued.filter((write) => !matches(write));
    return extracted;
  }

  /** Returns writes from `takeQueued` to the head of the queue, because they could not be appended. */
  requeueWrites(writes: readonly PendingWrite<R>[]): void {
    this.queued = [...writes, ...this.queued];
  }

  rejectWrites(writes: readonly PendingWrite<R>[], reason: RejectionReason): void {
    for (const write of writes) this.settleWrite(write, { kind: 'rejected', reason });
  }

  onAppended(index: number, term: number, writes: readonly PendingWrite<R>[], proposed: CommandEntry): void {
    for (const write of writes) write.transitionTo('logged');
    // An entry from an earlier term at this index was truncated from this log, but may survive on other
    // members.
    const replaced = this.takeLogged(index);
    if (replaced !== undefined) this.completeAsUnknown(replaced);
    // Entries with higher indexes stay in the list until those indexes are appended again or applied.
    const before = this.logged.findLastIndex((entry) => entry.index < index);
    this.logged.splice(before + 1, 0, { index, term, writes, proposed });
    this.admission.onLogged(writes);
  }

  /** Returns an entry that this replica proposed, with its writes in the order of their bodies, and undefined for any other. */
  ownEntry({ index, term }: LogPosition): LoggedEntry<R> | undefined {
    const entry = this.logged.find((candidate) => candidate.index === index);
    return entry?.term === term ? entry : undefined;
  }

  /** Returns the bodies of the writes that were logged in this term, and of the first `queuedCount` queued ones. */
  unapplied(queuedCount = this.queued.length): readonly RequestBody[] {
    const logged = this.logged.flatMap(({ term, writes }) => (term === this.slot.raft.term ? writes : []));
    return [...logged, ...this.queued.slice(0, queuedCount)].map(({ request }) => request.body);
  }

  /**
   * Completes the writes at the index of an applied entry. They get the replies. Writes of an earlier term
   * are rejected, except in an async group, where the entry may not be committed and their outcome is `unknown`.
   */
  onApplied(index: number, term: number, replies: readonly (readonly R[])[]): void {
    this.recordProgress();
    if (this.slot.descriptor.isAsync !== true) this.rejectSuperseded(term);
    const entry = this.takeLogged(index);
    if (entry === undefined) return;
    const logPosition = { index, term };
    if (entry.term === term && replies.length < entry.writes.length)
      invariant(false, 'entry has fewer replies than writes', {
        index,
        replies: replies.length,
        writes: entry.writes.length,
      });
    entry.writes.forEach((write, i) => {
      const outcome: Outcome<R> =
        entry.term === term ? { kind: 'done', replies: replies[i]!, logPosition } : { kind: 'unknown' };
      this.settleWrite(write, outcome);
    });
  }

  /**
   * Rejects the writes that were logged before `term`, from which an entry has been applied. Terms never
   * decrease along a log, so those that have not been applied yet never will be.
   */
  private rejectSuperseded(term: number): void {
    while ((this.logged[0]?.term ?? term) < term) {
      const { writes } = this.logged.shift()!;
      for (const write of writes) if (write.state === 'logged') write.transitionTo('superseded');
      this.rejectWrites(writes, 'notLeader');
    }
  }

  /**
   * Completes the writes logged up to `index` with an `unknown` outcome. Called when a snapshot has replaced
   * those entries.
   */
  abandonUpTo(index: number): void {
    const count = this.logged.findLastIndex((entry) => entry.index <= index) + 1;
    for (const entry of this.logged.splice(0, count)) this.completeAsUnknown(entry);
    for (const { read } of this.unconfirmed.splice(0)) this.complete(read, NOT_LEADER);
  }

  private takeLogged(index: number): LoggedEntry<R> | undefined {
    const { logged } = this;
    if (logged[0]?.index === index) return logged.shift();
    const at = logged.findIndex((entry) => entry.index === index);
    return at < 0 ? undefined : logged.splice(at, 1)[0];
  }

  private completeAsUnknown({ writes }: LoggedEntry<R>): void {
    for (const write of writes) this.settleWrite(write, { kind: 'unknown' });
  }

  /**
   * Finishes a write, which may already have timed out, and releases the reads that were parked behind it.
   */
  private settleWrite(write: PendingWrite<R>, outcome: Outcome<R>): void {
    const { sessionOrder } = write;
    if (++sessionOrder.writesSettled > sessionOrder.writesQueued)
      invariant(false, 'write was settled twice', { writesTaken: sessionOrder.writesQueued });
    if (sessionOrder.pendingReadCount > 0) this.rejectReadsBefore(write);
    this.complete(write, outcome);
    if (sessionOrder.pendingReadCount === 0) return;
    for (const read of sessionOrder.pendingReads()) {
      if (read.writesBefore > sessionOrder.writesSettled) return;
      if (read.state === 'parked') this.markReady(read);
    }
  }

  /**
   * Keeps the reads that precede a logged write of their session when leadership is lost. If they were rejected
   * and the write was committed, they could not be retried in order.
   */
  private keepReadsBeforeWrites(): void {
    for (const { writes } of this.logged)
      for (const write of writes.filter(({ state }) => state === 'logged'))
        for (const read of write.sessionOrder.pendingReadsBefore(write))
          if (read.state !== 'beforeWrite') read.transitionTo('beforeWrite');
  }

  /** Rejects the reads that were kept for a write that will not run them. */
  private rejectReadsBefore(write: PendingWrite<R>): void {
    for (const read of write.sessionOrder.pendingReadsBefore(write))
      if (read.state === 'beforeWrite') this.settleRead(read, NOT_LEADER);
  }

  // Read path.

  queueRead(read: PendingRead<R>, isBarrier: boolean): void {
    read.writesBefore = read.sessionOrder.writesQueued;
    read.sessionOrder.addRead(read);
    if (isBarrier) this.markAsBarrier(read);
    this.queueForReadIndex(read);
  }

  /** Whether reads are waiting for a read index and another round may start. */
  get wantsReadIndex(): boolean {
    return this.needsReadIndex.length > 0 && this.awaitingReadIndex.size < this.slot.settings.readRoundsMax;
  }

  /** Assigns all reads that arrived since the last read index round to the round `context`. */
  startReadIndexRound(context: number): void {
    invariant(this.awaitingReadIndex.get(context) === undefined, 'read index round was started twice', {
      context,
    });
    const reads = this.needsReadIndex.filter(isWaiting);
    for (const read of reads) read.transitionTo('readIndexPending');
    this.awaitingReadIndex.set(context, reads);
    this.needsReadIndex = [];
  }

  onReadIndex(context: number, index: number, leased: boolean): void {
    for (const read of this.takeRoundReads(context)) {
      read.index = index;
      read.leased = leased;
      if (read.sessionOrder.writesSettled < read.writesBefore) read.transitionTo('parked');
      else this.markReady(read);
    }
  }

  onReadIndexRejected(context: number): void {
    this.keepReadsBeforeWrites();
    for (const read of this.takeRoundReads(context)) this.settleRead(read, NOT_LEADER);
  }

  get hasReadyReads(): boolean {
    return this.ready.length > 0;
  }

  /**
   * Removes and returns the reads that may run on a state that is applied up to `appliedIndex` and whose
   * newest timestamp is `stampMs`.
   */
  takeRunnable(appliedIndex: number, stampMs: number): PendingRead<R>[] {
    const runnable: PendingRead<R>[] = [];
    const later: PendingRead<R>[] = [];
    for (const read of this.ready)
      if (isWaiting(read))
        (read.index <= appliedIndex && read.untilStampMs <= stampMs ? runnable : later).push(read);
    this.ready = later;
    return runnable;
  }

  /** Returns reads from `takeRunnable` to the head of the ready list. */
  requeueReads(reads: readonly PendingRead<R>[]): void {
    this.ready = [...reads, ...this.ready];
  }

  /**
   * Marks a read as waiting for the disk, and makes it a barrier. Otherwise the entry with the session's next
   * write would wait for the read, and would block the whole slot.
   */
  markLoading(read: PendingRead<R>): void {
    if (!read.isPending) return;
    read.transitionTo('loading');
    this.markAsBarrier(read);
  }

  parkBehindRead(read: PendingRead<R>): void {
    read.transitionTo('parked');
    read.sessionOrder.hasParkedRead = true;
    this.trackDeadline(read);
  }

  /** Wakes the parked reads that no longer follow an unfinished one. */
  private wakeParkedReads(sessionOrder: SessionOrder<R>): void {
    sessionOrder.hasParkedRead = false;
    let isNext = true;
    for (const read of sessionOrder.pendingReads()) {
      if (!read.isPending) continue;
      isNext &&= read.state === 'parked' && read.writesBefore <= sessionOrder.writesSettled;
      if (isNext) this.markReady(read);
      else sessionOrder.hasParkedRead ||= read.state === 'parked';
    }
    this.slot.wake();
  }

  /** Queues a read that could not finish for another attempt. */
  retryRead(read: PendingRead<R>): void {
    if (this.mayWaitAgain(read)) this.markReady(read);
  }

  /**
   * Queues a read for a new read index, because the lease under which it obtained the first one has expired.
   */
  renewReadIndex(read: PendingRead<R>): void {
    if (this.mayWaitAgain(read)) this.queueForReadIndex(read);
  }

  settleRead(read: PendingRead<R>, outcome: Outcome<R>): void {
    if (!read.isPending) return;
    if (outcome.kind === 'done') this.recordProgress();
    this.releaseRead(read);
    this.complete(read, outcome);
    if (read.sessionOrder.hasParkedRead) this.wakeParkedReads(read.sessionOrder);
    if (read.sessionOrder.held.length > 0) this.admission.onReadCompleted(read.sessionOrder);
  }

  /** Holds back a read's replies until the entry within which it ran is committed. */
  settleReadOnCommit(read: PendingRead<R>, replies: readonly R[], at: LogPosition): void {
    this.releaseRead(read);
    read.transitionTo('unconfirmed');
    read.unconfirmedReplies = replies;
    this.unconfirmed.push({ read, at });
    this.trackDeadline(read);
    if (read.sessionOrder.held.length > 0) this.admission.onReadCompleted(read.sessionOrder);
  }

  /** Completes the reads that ran within this committed entry, and rejects those whose entries it rules out. */
  onCommitted({ index, term }: LogPosition): void {
    const { unconfirmed } = this;
    if (unconfirmed.length === 0) return;
    const undecided = unconfirmed.findIndex(({ at }) => at.index > index && at.term >= term);
    for (const { read, at } of unconfirmed.splice(0, undecided < 0 ? unconfirmed.length : undecided))
      this.complete(
        read,
        at.term === term ? { kind: 'done', replies: read.unconfirmedReplies! } : NOT_LEADER,
      );
  }

  private releaseRead(read: PendingRead<R>): void {
    const { sessionOrder } = read;
    sessionOrder.pendingReadCount--;
    if (read.isBarrier) sessionOrder.barriers--;
    if (sessionOrder.barriers < 0 || sessionOrder.barriers > sessionOrder.pendingReadCount)
      invariant(false, 'session read and barrier counts are inconsistent', {
        barriers: sessionOrder.barriers,
        readsOut: sessionOrder.pendingReadCount,
      });
    if (read.progress !== undefined) this.slot.loader.release(read);
  }

  markAsBarrier(read: PendingRead<R>): void {
    if (read.isBarrier) return;
    read.isBarrier = true;
    read.sessionOrder.barriers++;
  }

  private queueForReadIndex(read: PendingRead<R>): void {
    read.transitionTo('readIndexQueued');
    this.needsReadIndex.push(read);
  }

  /** Removes and returns the pending reads of a read index round that has succeeded or failed. */
  private takeRoundReads(context: number): readonly PendingRead<R>[] {
    const reads = this.awaitingReadIndex.get(context) ?? [];
    this.awaitingReadIndex.delete(context);
    return reads.filter(isWaiting);
  }

  private markReady(read: PendingRead<R>): void {
    const { writesBefore, sessionOrder } = read;
    if (sessionOrder.writesSettled < writesBefore)
      invariant(false, 'read overtook an earlier write of its session', {
        writesBefore,
        settled: sessionOrder.writesSettled,
      });
    read.transitionTo('ready');
    this.ready.push(read);
  }

  /**
   * Returns false if the read has completed or is kept for a write. On a closed slot, which is no longer scheduled,
   * this call rejects the read.
   */
  private mayWaitAgain(read: PendingRead<R>): boolean {
    if (!isWaiting(read)) return false;
    this.trackDeadline(read);
    if (this.slot.isClosed) this.settleRead(read, NOT_LEADER);
    return read.isPending;
  }

  // Timeouts and rejections, for both reads and writes.

  /** Ensures that `expire` runs by the deadline of a request that is being queued. */
  trackDeadline({ request }: PendingRequest<R>): void {
    this.nextDeadlineMs = Math.min(this.nextDeadlineMs, request.deadlineMs);
  }

  /** Postpones timeouts. Does nothing while no request is waiting, which is the usual case on a follower. */
  recordProgress(): void {
    if (this.outstanding > 0) this.timeout.recordProgress();
  }

  /** Returns true if a client has waited long for an entry to be proposed or applied. Checks only the oldest requests. */
  hasDelayedCommand(nowMs: number): boolean {
    if (this.outstanding === 0) return false;
    const deadlineMsMax = nowMs + this.slot.settings.requestTimeoutMs - DELAYED_AFTER_MS;
    return [this.logged[0]?.writes[0], this.queued[0], this.ready[0]].some(
      (pending) =>
        pending && pending.request.body.kind !== 'step' && pending.request.deadlineMs <= deadlineMsMax,
    );
  }

  /**
   * Times out the requests that have passed their deadline: logged writes as `unknown`, all others as
   * rejected. A read that is loading is handled when its load finishes.
   */
  expire(nowMs: number): void {
    if (nowMs < this.nextDeadlineMs) return;
    this.nextDeadlineMs = Number.POSITIVE_INFINITY;
    const isTimedOut = ({ request }: PendingRequest<R>): boolean => {
      const limitMs = this.timeout.effectiveDeadlineMs(request.deadlineMs);
      if (limitMs > nowMs) this.nextDeadlineMs = Math.min(this.nextDeadlineMs, limitMs);
      return limitMs <= nowMs;
    };
    this.rejectWrites(this.extractQueued(isTimedOut), 'timeout');
    for (const { writes } of this.logged)
      for (const write of writes.filter(isTimedOut)) {
        this.rejectReadsBefore(write);
        this.complete(write, { kind: 'unknown' });
      }
    const timedOutReads = this.waitingReads().filter(isTimedOut);
    for (const read of timedOutReads) this.settleRead(read, { kind: 'rejected', reason: 'timeout' });
    for (const { read } of this.unconfirmed)
      if (isTimedOut(read)) this.complete(read, { kind: 'rejected', reason: 'timeout' });
  }

  /**
   * Rejects all requests that are not in the log, for example when leadership is lost. Logged writes stay
   * until they are applied, are superseded or time out.
   */
  rejectUnlogged(reason: RejectionReason = 'notLeader'): void {
    const { queued } = this;
    if (reason === 'notLeader') this.keepReadsBeforeWrites();
    // Include barriers, which may be loading. By the time the load finishes, the state may have been replaced
    // by one without their keys.
    const reads = [
      ...this.waitingReads(),
      ...this.sessionOrders.pendingReads().filter((read) => read.isBarrier && isWaiting(read)),
    ];
    const held = this.sessionOrders.takeHeld();
    this.unloggedReplies.clear();
    this.queued = [];
    this.needsReadIndex = [];
    this.awaitingReadIndex.clear();
    this.ready = [];
    const rejection: Outcome<R> = { kind: 'rejected', reason };
    for (const write of queued) this.complete(write, rejection);
    for (const read of reads) this.settleRead(read, rejection);
    for (const pending of held) this.complete(pending, rejection);
  }

  /** Completes all requests, because this replica will learn nothing more about them. */
  close(): void {
    this.rejectUnlogged();
    this.abandonUpTo(Number.POSITIVE_INFINITY);
  }

  /** Returns the pending reads, except those that are running or loading. */
  private waitingReads(): PendingRead<R>[] {
    const awaitingReadIndex = [...this.awaitingReadIndex].flatMap(([, reads]) => reads);
    const parked = this.sessionOrders.pendingReads().filter(({ state }) => state === 'parked');
    return [...this.needsReadIndex, ...awaitingReadIndex, ...this.ready, ...parked].filter(isWaiting);
  }
}

const NOT_LEADER = { kind: 'rejected', reason: 'notLeader' } as const;

/** Returns false for a read that has left its list, because it has completed or is being kept for a write. */
function isWaiting<R>({ isPending, state }: PendingRead<R>): boolean {
  return isPending && state !== 'beforeWrite';
}
