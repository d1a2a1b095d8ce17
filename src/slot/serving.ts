/**
 * The client-facing side of a replica. It reacts to log progress and role changes: it requests read indexes,
 * runs reads, acknowledges writes, sends Pub/Sub messages and cache invalidations, and rejects waiting
 * requests when the leader or the slot's key range changes.
 *
 * See also `slot/admission.ts` (how requests enter), `slot/apply/applier.ts` (applying entries) and
 * `slot/slot.ts` (when each of these runs).
 */
import type { RaftStatus } from '../raft/ready.js';
import type { BinlogEntry } from '../storage/binlog/binlog.js';
import { Admission } from './admission.js';
import type { ApplyListener, LogPosition } from './apply/applier.js';
import type { EntryExecution, ExecutionHooks } from './apply/entry-execution.js';
import { ClockCorrection, type ClockCorrectionSlot } from './clock-correction.js';
import { isDecodedVerbatim } from './model/log-entry.js';
import { ANY_KEY } from './model/txn.js';
import { Proposals } from './requests/proposals.js';
import type { RequestTracker } from './requests/request-tracker.js';
import { type AckQuery, AckWaiters } from './requests/wait-acks.js';
import type { SlotPubSub } from './slot-deps.js';
import { ActiveExpiry } from './state/expiry/active-expiry.js';

export class Serving<R> implements ApplyListener<R> {
  readonly admission: Admission<R>;
  readonly requests: RequestTracker<R>;
  readonly acks: AckWaiters;
  readonly proposals: Proposals<R>;
  readonly activeExpiry: ActiveExpiry;
  readonly clockCorrection: ClockCorrection<R>;
  private readContext = 0;
  /** The latest term in which this replica was the leader. */
  private lastLeaderTerm = 0;
  /** This replica publishes the Pub/Sub messages of the entries after this index, up to those of that term. */
  private publishedIndex = 0;
  /** The entries up to this index are from before the replica was opened, so their messages may be very old. */
  private readonly initialLastIndex: number;

  constructor(
    private readonly slot: ClockCorrectionSlot<R>,
    private readonly channels: SlotPubSub,
  ) {
    const { settings, raft, clock, state } = slot;
    this.initialLastIndex = raft.status.lastIndex;
    this.admission = new Admission(slot, channels);
    this.requests = this.admission.requests;
    this.acks = new AckWaiters(raft, slot.descriptor.isAsync === true, settings.outstandingRequestsMax);
    this.proposals = new Proposals(slot, this.requests);
    this.activeExpiry = new ActiveExpiry(state, clock, this.proposals, slot);
    this.clockCorrection = new ClockCorrection(slot, this.proposals, this.admission);
  }

  get hasWaitingClients(): boolean {
    return this.requests.outstanding > 0 || this.acks.waiting.length > 0;
  }

  /** The time at which `tick` is next needed: 0 for every tick, or Infinity for none. */
  get nextTickMs(): number {
    const needsEveryTick =
      this.acks.waiting.length > 0 || (this.slot.state.usesExpiry && this.activeExpiry.isActive);
    return needsEveryTick ? 0 : this.requests.nextDeadlineMs;
  }

  /** Times out requests, and starts the removal of expired keys. */
  tick(nowMs: number): void {
    if (this.requests.hasDelayedCommand(nowMs)) this.slot.env.jobs.onClientDelayed();
    this.requests.expire(nowMs);
    this.acks.expire(nowMs);
    this.activeExpiry.checkExpired();
  }

  private sendInvalidations(): void {
    const { trackedKeys } = this.slot.state.watches;
    if (trackedKeys.isInUse && trackedKeys.hasInvalidations)
      this.channels.invalidate(trackedKeys.takeInvalidations());
  }

  queryAcks(query: AckQuery): void {
    if (this.slot.isClosed || !this.slot.isLeader) return query.reply({ kind: 'rejected' });
    this.acks.add(query);
    this.slot.raft.flushAppends();
    this.slot.wake();
  }

  /** Requests one read index from Raft for all reads that have arrived since the last call. */
  requestReadIndex(): void {
    const { requests, slot } = this;
    if (!requests.wantsReadIndex) return;
    const context = ++this.readContext;
    requests.startReadIndexRound(context);
    this.slot.raft.readIndex(context, slot.env.monotonicMs());
  }

  /** Runs every read that is ready, and replies to every WAIT query that can be decided. */
  serveReady(): void {
    if (this.slot.mayRead()) {
      // Serve blocked clients first. Some of the reads belong to blocking commands that have just arrived,
      // and would otherwise take elements that earlier clients are waiting for.
      this.admission.blocked?.serve();
      if (this.requests.hasReadyReads) this.admission.reads.serve(this.slot.applier.index);
    }
    if (this.acks.waiting.length > 0) this.acks.replyToSatisfied();
    this.admission.lockQueue.grants.advance();
    this.sendInvalidations();
  }

  /**
   * Returns the hook that runs before each write of an entry that this replica proposed, or undefined for any
   * other entry.
   */
  hooksFor(entry: BinlogEntry, isCommitted: boolean): ExecutionHooks<R> | undefined {
    const own = this.requests.ownEntry(entry);
    if (own === undefined) return undefined;
    const { writes, proposed } = own;
    for (const { request } of writes) request.trace?.onApplying();
    return {
      proposed: isDecodedVerbatim(proposed) ? proposed : undefined,
      beforeBody: (execution, bodyIndex) => {
        const write = writes[bodyIndex];
        // A resolution that was applied early has no request.
        if (write === undefined) return;
        execution.writer = write.request.session;
        this.slot.state.watches.trackedKeys.writer = write.request.writer ?? write.request;
        if (write.sessionOrder.pendingReadCount > 0)
          this.admission.reads.runBeforeWrite(write, execution, isCommitted ? undefined : entry);
      },
    };
  }

  /**
   * Replies to the requests in an applied entry, and resumes the requests that were waiting for keys that it
   * unlocked. The entry's Pub/Sub messages are sent by the replica that was the leader in the entry's term,
   * and by a later leader that did not know the entry to be committed when it was elected. They are not sent
   * again when the entry is reapplied after a rollback.
   */
  onEntryApplied(entry: LogPosition, execution: EntryExecution<R> | undefined): void {
    const { index, term } = entry;
    const shouldPublish =
      execution !== undefined && execution.notices.length > 0 && this.isPublisherOf(entry);
    if (this.slot.earlyResolution.lastChangeAt(index) === index) this.admission.lockQueue.grants.revoke();
    // Send the replies first, because a client expects them before any messages about its own changes.
    this.requests.onApplied(index, term, execution?.replies ?? []);
    if (this.admission.lockQueue.size > 0) this.admission.lockQueue.recheck();
    if (this.proposals.awaitsApply) this.slot.wakeToPropose();
    this.slot.state.watches.trackedKeys.writer = undefined;
    this.sendInvalidations();
    if (!shouldPublish) return;
    this.publishedIndex = index;
    this.channels.publish(this.slot.descriptor.groupId, execution.notices, { index, term });
  }

  /** Called when a resolution has been applied ahead of the log. Usually, nothing is waiting for it. */
  onAppliedAhead(): void {
    const { lockQueue, blocked } = this.admission;
    lockQueue.recheck();
    this.sendInvalidations();
    if (lockQueue.grants.blocksWrites || blocked !== undefined || this.hasWaitingClients) this.slot.wake();
  }

  /** An entry that is replayed after a rollback may be older than the subscriptions, so it generates no events. */
  keyspaceEventsEnabled(entry: LogPosition): boolean {
    return (
      this.channels.keyspaceEventsEnabled() && this.isPublisherOf(entry) && !this.slot.applier.isCatchingUp
    );
  }

  onPartialApply(): void {
    this.requests.recordProgress();
  }

  private isPublisherOf({ index, term }: LogPosition): boolean {
    return term <= this.lastLeaderTerm && index > this.publishedIndex;
  }

  becomeLeader({ lastIndex, commitIndex, isFailover }: RaftStatus): void {
    if (isFailover) this.slot.shared.stats.elections++;
    this.slot.state.locks.resetToApplied();
    this.lastLeaderTerm = this.slot.raft.term;
    // A replica of an async group has already applied the entries that it inherits.
    const settledIndex = this.slot.descriptor.isAsync
      ? lastIndex
      : Math.max(commitIndex, this.initialLastIndex);
    this.publishedIndex = Math.min(settledIndex, lastIndex);
    // The previous leader may have failed before sending all of its messages, so publish `ANY_KEY`, a notice
    // that any key may have changed.
    if (this.channels.keyspaceEventsEnabled()) this.channels.publish(this.slot.descriptor.groupId, [ANY_KEY]);
    this.slot.state.watches.trackedKeys.invalidateAll();
    this.slot.state.watches.reset(this.slot.env.random.u32());
    this.slot.clock.becomeLeader(this.slot.state.expiry.nextMs !== Number.POSITIVE_INFINITY);
    this.proposals.becomeLeader(lastIndex);
  }

  /**
   * Called when a snapshot has replaced the state. Waiting reads are rejected and rerouted, because the
   * snapshot may assign their keys to another slot.
   */
  onSnapshotInstalled(index: number): void {
    this.admission.rejectUnlogged('notLeader');
    this.requests.abandonUpTo(index);
  }

  /** Called when a split or merge has changed which keys the slot owns. */
  onRangeChanged(): void {
    this.admission.onRangeChanged();
  }

  becomeFollower(): void {
    this.slot.state.watches.trackedKeys.invalidateAll();
    this.slot.state.nameSnapshots.clear();
    this.slot.clock.becomeFollower();
    this.clockCorrection.stop();
    this.proposals.becomeFollower();
    this.slot.state.locks.resetToApplied();
    this.admission.rejectUnlogged('notLeader');
    this.acks.rejectAll();
    this.admission.blocked?.dropAll();
  }

  close(): void {
    this.clockCorrection.stop();
    this.admission.lockQueue.rejectAll('notLeader');
    this.slot.state.watches.trackedKeys.invalidateAll();
    this.sendInvalidations();
    this.requests.close();
    this.acks.rejectAll();
    this.admission.blocked?.dropAll();
  }
}
