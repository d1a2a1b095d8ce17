/**
 * The requests that a slot's leader has taken and not yet answered, and the order among them.
 *
 * One session's (one client connection's) commands run in the order sent (lanes.ts). Different sessions don't wait for each other.
 *
 * A write is `waiting` (in no entry yet: may still be refused) or `pending` (in an entry that was appended: from then on its
 * outcome is what the log says at that index, or unknown). A read is `asking` until a read index is known, then `ready`, or parked on
 * its lane until the writes before it are settled.
 *
 * A time-out counts only while the queue makes no progress (stall-timeout.ts).
 */
import type { LogPlace } from '../apply/applier.js';
import type { Group } from '../model/group.js';
import { admissible, holds, Lanes, openReads } from './lanes.js';
import { PendingEntries } from './pending.js';
import { ReadQueue } from './read-queue.js';
import type {
  Lane,
  Outcome,
  PendingEntry,
  RefusalReason,
  RequestsHost,
  SlotRequest,
  TakenRead,
  TakenWrite,
} from './request.js';
import { StallTimeout } from './stall-timeout.js';

export class Requests<R> {
  private readonly lanes = new Lanes<R>();
  private waiting: TakenWrite<R>[] = [];
  private readonly pending = new PendingEntries<PendingEntry<R>>();
  private readonly reads = new ReadQueue<R>();
  private count = 0;
  private closed = false;
  /** `expire` has nothing to do before this time. */
  nextDeadlineMs = Number.POSITIVE_INFINITY;
  private readonly timeout: StallTimeout;

  constructor(private readonly host: RequestsHost<R>) {
    this.timeout = new StallTimeout(host.nowMs, host.timeoutMs);
  }

  get waitingCount(): number {
    return this.waiting.length;
  }

  get pendingEntries(): number {
    return this.pending.size;
  }

  get readRoundsOut(): number {
    return this.reads.roundsOut;
  }

  get hasReadsToAsk(): boolean {
    return this.reads.wantsIndex;
  }

  get hasReadyReads(): boolean {
    return this.reads.hasReady;
  }

  /** Requests taken and not answered. */
  get outstanding(): number {
    return this.count;
  }

  take(request: SlotRequest<R>): void {
    this.count++;
    const lane = this.lanes.of(request.session);
    if (holds(lane) || !admissible(lane, request)) {
      lane.held ??= [];
      lane.held.push(request);
    } else {
      this.admit(lane, request);
    }
  }

  /** Whether the session has requests under way here. */
  readonly hasOf = (session: string): boolean => this.lanes.hasOf(session);

  /** Takes writes off the head of the queue, for one entry; `fits` says when it is full. */
  takeWaiting(fits: (request: SlotRequest<R>) => boolean): TakenWrite<R>[] {
    let count = 0;
    while (count < this.waiting.length && fits(this.waiting[count]!.request)) count++;
    return this.waiting.splice(0, count);
  }

  /** Puts back writes from `takeWaiting` that could not be appended now. */
  putBack(writes: readonly TakenWrite<R>[]): void {
    this.waiting = [...writes, ...this.waiting];
  }

  appended(index: number, term: number, writes: readonly TakenWrite<R>[]): void {
    this.giveUp(index);
    this.pending.put({ index, term, writes });
    this.host.logged(writes);
  }

  /** Records progress, which postpones time-outs. Skipped while no request waits, as is usual on a follower. */
  moved(): void {
    if (this.count > 0) this.timeout.moved();
  }

  /** The writes of an entry that this replica proposed, one for each of its groups; undefined for another leader's entry. */
  writesOf({ index, term }: LogPlace): readonly TakenWrite<R>[] | undefined {
    const entry = this.pending.find(index);
    return entry?.term === term ? entry.writes : undefined;
  }

  /** Called when an entry is applied. Writes pending at its index get the replies, or `unknown` if they were appended in another term. */
  applied(index: number, term: number, replies: readonly (readonly R[])[]): void {
    this.moved();
    const entry = this.pending.take(index);
    if (entry === undefined) return;
    const at = { index, term };
    entry.writes.forEach((write, i) => {
      const outcome: Outcome<R> =
        entry.term === term ? { kind: 'done', replies: replies[i]!, at } : { kind: 'unknown' };
      this.settleWrite(write, outcome);
    });
  }

  /** Called when a snapshot has replaced the entries up to `index`: the outcome of writes pending there is unknown. */
  passed(index: number): void {
    for (const entry of this.pending.takeUpTo(index)) this.unknown(entry);
  }

  refuseWrites(writes: readonly TakenWrite<R>[], why: RefusalReason): void {
    for (const write of writes) this.settleWrite(write, { kind: 'refused', why });
  }

  /** Refuses all requests that are in no entry, as when leadership is lost. Pending writes stay until the log or their deadline decides. */
  refuseOpen(why: RefusalReason = 'notLeader'): void {
    const { waiting } = this;
    const reads = new Set([...this.unanswered(), ...this.lanes.loading()]);
    const held = this.lanes.takeHeld();
    this.waiting = [];
    this.reads.clear();
    const refusal: Outcome<R> = { kind: 'refused', why };
    for (const write of waiting) this.answerWrite(write, refusal);
    for (const read of reads) {
      read.settled = true;
      read.release?.();
      this.answer(read.request, refusal);
    }
    for (const request of held) this.answer(request, refusal);
  }

  /** Answers all requests with what is known, since nothing more will be learned here. */
  close(): void {
    this.closed = true;
    this.refuseOpen();
    this.passed(Number.POSITIVE_INFINITY);
  }

  /** Assigns all reads that arrived since the last read-index round to the round `context`. */
  askFor(context: number): void {
    this.reads.askFor(context);
  }

  readIndexKnown(context: number, index: number, leased: boolean): void {
    for (const read of this.reads.takeAsked(context)) {
      read.index = index;
      read.leased = leased;
      this.reads.mayRun(read);
    }
  }

  readIndexRefused(context: number): void {
    for (const read of this.reads.takeAsked(context)) {
      this.settleRead(read, { kind: 'refused', why: 'notLeader' });
    }
  }

  /** Removes and returns the reads that may run on a state applied up to `applied`, whose newest stamp is `stampMs`. */
  takeRunnable(applied: number, stampMs: number): TakenRead<R>[] {
    return this.reads.takeRunnable(applied, stampMs);
  }

  /** Puts back reads that takeRunnable took: they come first the next time. */
  putBackReads(reads: readonly TakenRead<R>[]): void {
    this.reads.putBack(reads);
  }

  /** Makes a read that waits for the disk a barrier: otherwise the entry of the session's next write would wait for it, and the whole slot, too. */
  loading(read: TakenRead<R>): void {
    if (read.isBarrier) return;
    read.isBarrier = true;
    read.lane.barriers++;
  }

  /** Queues a read that could not finish for another run. */
  again(read: TakenRead<R>): void {
    if (read.settled) return;
    this.watch(read.request);
    if (this.closed) this.settleRead(read, { kind: 'refused', why: 'notLeader' });
    else this.reads.mayRun(read);
  }

  /** Queues a read for a new read index, because the lease under which it got the first has ended. */
  askAgain(read: TakenRead<R>): void {
    if (read.settled) return;
    this.watch(read.request);
    if (this.closed) this.settleRead(read, { kind: 'refused', why: 'notLeader' });
    else this.reads.ask(read);
  }

  settleRead(read: TakenRead<R>, outcome: Outcome<R>): void {
    if (read.settled) return;
    read.settled = true;
    if (outcome.kind === 'done') this.moved();
    read.lane.readsOut--;
    if (read.isBarrier) read.lane.barriers--;
    read.release?.();
    this.answer(read.request, outcome);
    this.release(read.lane);
  }

  /** Answers requests past their deadline with what is known of them. */
  expire(nowMs: number): void {
    if (nowMs < this.nextDeadlineMs) return;
    this.nextDeadlineMs = Number.POSITIVE_INFINITY;
    const late = ({ deadlineMs }: SlotRequest<R>): boolean => {
      const limitMs = this.timeout.limitMs(deadlineMs);
      if (limitMs > nowMs) this.nextDeadlineMs = Math.min(this.nextDeadlineMs, limitMs);
      return limitMs <= nowMs;
    };
    const lateWaiting = this.waiting.filter((write) => late(write.request));
    this.waiting = this.waiting.filter((write) => !late(write.request));
    this.refuseWrites(lateWaiting, 'timeout');
    for (const entry of this.pending) {
      for (const write of entry.writes) if (late(write.request)) this.answerWrite(write, { kind: 'unknown' });
    }
    const lateReads = this.unanswered().filter((read) => late(read.request));
    for (const read of lateReads) this.settleRead(read, { kind: 'refused', why: 'timeout' });
  }

  private unanswered(): TakenRead<R>[] {
    return [...this.reads.unanswered(), ...this.lanes.parked()];
  }

  /** Makes `expire` run by the deadline of a request that is being queued. */
  private watch({ deadlineMs }: SlotRequest<R>): void {
    this.nextDeadlineMs = Math.min(this.nextDeadlineMs, deadlineMs);
  }

  private admit(lane: Lane<R>, request: SlotRequest<R>): void {
    this.watch(request);
    if (request.kind === 'write') return this.admitWrite(lane, request);
    const read: TakenRead<R> = {
      request,
      lane,
      afterWrites: lane.writesTaken,
      settled: false,
      isBarrier: this.host.seesSlot(request.group),
      isParked: false,
      index: 0,
      leased: false,
      nowMs: undefined,
      release: undefined,
      untilStampMs: 0,
      ranges: undefined,
      seed: undefined,
    };
    lane.readsOut++;
    if (read.isBarrier) lane.barriers++;
    openReads(lane);
    lane.reads ??= [];
    lane.reads.push(read);
    this.reads.ask(read);
  }

  private admitWrite(lane: Lane<R>, asked: SlotRequest<R>): void {
    const request = this.host.unguarded(asked, this.unapplied);
    if (request === undefined) return this.answer(asked, { kind: 'refused', why: 'touched' });
    this.waiting.push({ request, lane, ordinal: ++lane.writesTaken, answered: false });
  }

  private readonly unapplied = (): readonly Group[] => {
    const pending = [...this.pending].flatMap(({ writes }) => writes);
    return [...pending, ...this.waiting].map(({ request }) => request.group);
  };

  /** Gives up writes that an earlier term left pending at `index`: their entry was cut off this log, but may survive on other members. */
  private giveUp(index: number): void {
    const entry = this.pending.take(index);
    if (entry !== undefined) this.unknown(entry);
  }

  private unknown(entry: PendingEntry<R>): void {
    for (const write of entry.writes) this.settleWrite(write, { kind: 'unknown' });
  }

  private settleWrite(write: TakenWrite<R>, outcome: Outcome<R>): void {
    write.lane.writesSettled++;
    this.answerWrite(write, outcome);
    this.reads.unpark(write.lane);
    this.release(write.lane);
  }

  private answerWrite(write: TakenWrite<R>, outcome: Outcome<R>): void {
    if (write.answered) return;
    write.answered = true;
    this.answer(write.request, outcome);
  }

  private answer(request: SlotRequest<R>, outcome: Outcome<R>): void {
    this.count--;
    request.done(outcome);
  }

  /** Returns held requests to the lock queue, in order, because a unit over several slots has locked a key of the first. */
  private handBack(held: readonly SlotRequest<R>[]): void {
    this.count -= held.length;
    for (const request of held) this.host.comeAgain(request);
  }

  /** Admits the requests that the lane held back, as far as they may go on now. */
  private release(lane: Lane<R>): void {
    if (!holds(lane)) return;
    const before = this.waiting.length;
    while (holds(lane) && admissible(lane, lane.held![0]!)) {
      if (this.host.isLocked(lane.held![0]!)) this.handBack(lane.held!.splice(0));
      else this.admit(lane, lane.held!.shift()!);
    }
    if (this.waiting.length > before) this.host.letIn();
  }
}
