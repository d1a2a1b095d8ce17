/**
 * What a replica does for clients as its log and its role move on: asks for read indexes, runs reads, answers writes, sends messages and
 * invalidations, and refuses waiting requests when the leader or the slot's keys change.
 *
 * Left out: how a request gets in (admission.ts), applying (applier.ts), and when the pump gives the slot its turn (slot.ts).
 */
import type { RaftStatus } from '../raft/ready.js';
import type { BinlogEntry } from '../storage/binlog/binlog.js';
import { Admission } from './admission.js';
import type { ApplyListener, LogPlace } from './apply/applier.js';
import type { EntryRun, RunHost } from './apply/entry-execution.js';
import { ClockCorrection, type CorrectedSlot } from './clock-correction.js';
import { ANY_KEY } from './model/txn.js';
import { Proposals } from './requests/proposals.js';
import type { Requests } from './requests/request-tracker.js';
import { type AckQuestion, Acks } from './requests/wait-acks.js';
import type { SlotChannels } from './slot-deps.js';
import { DueKeys } from './state/expiry/active-expiry.js';

export class Serving<R> implements ApplyListener<R> {
  readonly admission: Admission<R>;
  readonly requests: Requests<R>;
  readonly acks: Acks;
  readonly proposals: Proposals<R>;
  readonly dueKeys: DueKeys;
  readonly clockCorrection: ClockCorrection<R>;
  private readContext = 0;
  /** The newest term that this replica led. */
  private ledTerm = 0;
  /** The newest entry of that term whose messages were sent. */
  private publishedIndex = 0;

  constructor(
    private readonly slot: CorrectedSlot<R>,
    private readonly channels: SlotChannels,
  ) {
    const { settings, raft, clock, state } = slot;
    this.admission = new Admission(slot, channels);
    this.requests = this.admission.requests;
    this.acks = new Acks(raft, slot.descriptor.isAsync === true, settings.outstandingRequestsMax);
    this.proposals = new Proposals(slot, this.requests);
    this.dueKeys = new DueKeys(state, clock, this.proposals, slot, slot.shared.duePace);
    this.clockCorrection = new ClockCorrection(slot, this.proposals, this.admission);
  }

  private sendInvalidations(): void {
    const { readers } = this.slot.state.watches;
    if (readers.isInUse && readers.hasNews) this.channels.invalidate(readers.takeNews());
  }

  askAcks(question: AckQuestion): void {
    if (this.slot.isClosed || !this.slot.isLeader) return question.answer({ kind: 'refused' });
    this.acks.add(question);
    this.slot.raft.hurry();
    this.slot.wake();
  }

  /** Asks Raft for a read index for all reads that have come since the last call. */
  askReadIndex(): void {
    const { requests, slot } = this;
    if (!requests.wantsReadIndex) return;
    const context = ++this.readContext;
    requests.askFor(context);
    this.slot.raft.readIndex(context, slot.env.monotonicMs());
  }

  /** Runs every read that may run now, and answers every question about acknowledgements that can be answered. */
  answer(): void {
    if (this.slot.mayRead()) {
      // Before the reads: some are of blocking commands that have just arrived, and would take elements that earlier clients wait for.
      this.admission.blocked?.serve();
      if (this.requests.hasReadyReads) this.admission.reads.serve(this.slot.applier.index);
    }
    if (this.acks.waiting.length > 0) this.acks.answerDue();
    this.sendInvalidations();
  }

  /** The hook that runs before each write of an entry that this replica proposed; undefined for any other entry. */
  around(entry: BinlogEntry, isCommitted: boolean): RunHost<R> | undefined {
    const writes = this.requests.writesOf(entry);
    if (writes === undefined) return undefined;
    for (const { request } of writes) request.followed?.applying();
    return {
      before: (run, group) => {
        const write = writes[group]!;
        run.writer = write.request.session;
        this.slot.state.watches.readers.writer = run.writer;
        if (write.lane.readsOut > 0) this.admission.reads.runBefore(write, run, isCommitted);
      },
    };
  }

  /**
   * An entry was applied: requests that wait for it are answered, and those that wait for a key that it unlocked go on. Its messages to other clients are
   * sent once in the cluster, by the replica that led in the entry's term, and not again while a rolled back state catches up.
   */
  applied(entry: LogPlace, run: EntryRun<R> | undefined): void {
    const { index, term } = entry;
    const publishes = run !== undefined && run.notices.length > 0 && this.isPublisherOf(entry);
    // Answers are sent first: a client expects them before messages about its own changes.
    this.requests.applied(index, term, run?.replies ?? []);
    if (this.admission.lockQueue.size > 0) this.admission.lockQueue.recheck();
    this.slot.state.watches.readers.writer = '';
    this.sendInvalidations();
    if (!publishes) return;
    this.publishedIndex = index;
    this.channels.publish(this.slot.descriptor.groupId, run.notices);
  }

  isFollowed(entry: LogPlace): boolean {
    return this.channels.keysAreFollowed() && this.isPublisherOf(entry);
  }

  partApplied(): void {
    this.requests.madeProgress();
  }

  private isPublisherOf({ index, term }: LogPlace): boolean {
    return term === this.ledTerm && index > this.publishedIndex;
  }

  lead({ lastIndex, replacesLost }: RaftStatus): void {
    if (replacesLost) this.slot.shared.figures.elections++;
    this.slot.state.locks.goByState();
    this.ledTerm = this.slot.raft.term;
    this.publishedIndex = 0;
    // The former leader may have died with messages that it had not sent.
    if (this.channels.keysAreFollowed()) this.channels.publish(this.slot.descriptor.groupId, [ANY_KEY]);
    this.slot.state.watches.readers.allChanged();
    this.slot.state.watches.restart(this.slot.env.random.u32());
    this.slot.clock.lead(this.slot.state.expiry.nextMs !== Number.POSITIVE_INFINITY);
    this.proposals.lead(lastIndex);
  }

  /** A snapshot has replaced the state. Waiting reads are refused and routed again, as it may assign their keys to another slot. */
  replaced(index: number): void {
    this.admission.refuseOpen('notLeader');
    this.requests.passed(index);
  }

  /** Called when a split or a merge has changed which keys the slot owns. */
  moved(): void {
    this.admission.rangeChanged();
  }

  follow(): void {
    this.slot.state.watches.readers.allChanged();
    this.slot.clock.follow();
    this.clockCorrection.stop();
    this.proposals.follow();
    this.slot.state.locks.goByState();
    this.admission.refuseOpen('notLeader');
    this.acks.refuseAll();
    this.admission.blocked?.end();
  }

  close(): void {
    this.clockCorrection.stop();
    this.admission.lockQueue.refuseAll('notLeader');
    this.slot.state.watches.readers.allChanged();
    this.sendInvalidations();
    this.requests.close();
    this.acks.refuseAll();
    this.admission.blocked?.end();
  }
}
