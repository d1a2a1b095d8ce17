/**
 * What a replica does for clients as its log and its role move on: asks for read indexes, runs reads, answers writes, sends messages and
 * invalidations, and refuses waiting requests when the leader or the slot's keys change.
 *
 * Left out: how a request gets in (admission.ts), applying (applier.ts), and when the pump gives the slot its turn (slot.ts).
 */
import type { RaftStatus } from '../raft/ready.js';
import type { BinlogEntry } from '../storage/binlog/binlog.js';
import { Admission } from './admission.js';
import type { ApplyListener, LogPosition } from './apply/applier.js';
import type { EntryExecution, ExecutionHooks } from './apply/entry-execution.js';
import { ClockCorrection, type ClockCorrectionSlot } from './clock-correction.js';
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
  /** The newest term that this replica led. */
  private lastLeaderTerm = 0;
  /** The newest entry of that term whose messages were sent. */
  private publishedIndex = 0;

  constructor(
    private readonly slot: ClockCorrectionSlot<R>,
    private readonly channels: SlotPubSub,
  ) {
    const { settings, raft, clock, state } = slot;
    this.admission = new Admission(slot, channels);
    this.requests = this.admission.requests;
    this.acks = new AckWaiters(raft, slot.descriptor.isAsync === true, settings.outstandingRequestsMax);
    this.proposals = new Proposals(slot, this.requests);
    this.activeExpiry = new ActiveExpiry(state, clock, this.proposals, slot, slot.shared.expiryPacer);
    this.clockCorrection = new ClockCorrection(slot, this.proposals, this.admission);
  }

  private sendInvalidations(): void {
    const { trackedKeys } = this.slot.state.watches;
    if (trackedKeys.isInUse && trackedKeys.hasInvalidations)
      this.channels.invalidate(trackedKeys.takeInvalidations());
  }

  queryAcks(query: AckQuery): void {
    if (this.slot.isClosed || !this.slot.isLeader) return query.reply({ kind: 'refused' });
    this.acks.add(query);
    this.slot.raft.flushAppends();
    this.slot.wake();
  }

  /** Asks Raft for a read index for all reads that have come since the last call. */
  requestReadIndex(): void {
    const { requests, slot } = this;
    if (!requests.wantsReadIndex) return;
    const context = ++this.readContext;
    requests.startReadIndexRound(context);
    this.slot.raft.readIndex(context, slot.env.monotonicMs());
  }

  /** Runs every read that may run now, and answers every question about acknowledgements that can be answered. */
  serveReady(): void {
    if (this.slot.mayRead()) {
      // Before the reads: some are of blocking commands that have just arrived, and would take elements that earlier clients wait for.
      this.admission.blocked?.serve();
      if (this.requests.hasReadyReads) this.admission.reads.serve(this.slot.applier.index);
    }
    if (this.acks.waiting.length > 0) this.acks.replyToSatisfied();
    this.sendInvalidations();
  }

  /** The hook that runs before each write of an entry that this replica proposed; undefined for any other entry. */
  hooksFor(entry: BinlogEntry, isCommitted: boolean): ExecutionHooks<R> | undefined {
    const writes = this.requests.writesOf(entry);
    if (writes === undefined) return undefined;
    for (const { request } of writes) request.trace?.onApplying();
    return {
      beforeBody: (execution, bodyIndex) => {
        const write = writes[bodyIndex]!;
        execution.writer = write.request.session;
        this.slot.state.watches.trackedKeys.writer = execution.writer;
        if (write.sessionOrder.pendingReadCount > 0)
          this.admission.reads.runBeforeWrite(write, execution, isCommitted);
      },
    };
  }

  /**
   * An entry was applied: requests that wait for it are answered, and those that wait for a key that it unlocked go on. Its messages to other clients are
   * sent once in the cluster, by the replica that led in the entry's term, and not again while a rolled back state catches up.
   */
  onEntryApplied(entry: LogPosition, execution: EntryExecution<R> | undefined): void {
    const { index, term } = entry;
    const shouldPublish =
      execution !== undefined && execution.notices.length > 0 && this.isPublisherOf(entry);
    // Answers are sent first: a client expects them before messages about its own changes.
    this.requests.onApplied(index, term, execution?.replies ?? []);
    if (this.admission.lockQueue.size > 0) this.admission.lockQueue.recheck();
    this.slot.state.watches.trackedKeys.writer = '';
    this.sendInvalidations();
    if (!shouldPublish) return;
    this.publishedIndex = index;
    this.channels.publish(this.slot.descriptor.groupId, execution.notices);
  }

  keyspaceEventsEnabled(entry: LogPosition): boolean {
    return this.channels.keyspaceEventsEnabled() && this.isPublisherOf(entry);
  }

  onPartialApply(): void {
    this.requests.recordProgress();
  }

  private isPublisherOf({ index, term }: LogPosition): boolean {
    return term === this.lastLeaderTerm && index > this.publishedIndex;
  }

  becomeLeader({ lastIndex, isFailover }: RaftStatus): void {
    if (isFailover) this.slot.shared.stats.elections++;
    this.slot.state.locks.resetToApplied();
    this.lastLeaderTerm = this.slot.raft.term;
    this.publishedIndex = 0;
    // The former leader may have died with messages that it had not sent.
    if (this.channels.keyspaceEventsEnabled()) this.channels.publish(this.slot.descriptor.groupId, [ANY_KEY]);
    this.slot.state.watches.trackedKeys.invalidateAll();
    this.slot.state.watches.reset(this.slot.env.random.u32());
    this.slot.clock.becomeLeader(this.slot.state.expiry.nextMs !== Number.POSITIVE_INFINITY);
    this.proposals.becomeLeader(lastIndex);
  }

  /** A snapshot has replaced the state. Waiting reads are refused and routed again, as it may assign their keys to another slot. */
  onSnapshotInstalled(index: number): void {
    this.admission.rejectUnlogged('notLeader');
    this.requests.abandonUpTo(index);
  }

  /** Called when a split or a merge has changed which keys the slot owns. */
  onRangeChanged(): void {
    this.admission.onRangeChanged();
  }

  becomeFollower(): void {
    this.slot.state.watches.trackedKeys.invalidateAll();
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
