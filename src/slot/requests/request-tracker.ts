/**
 * The requests that have passed a slot's locks and are not answered yet: a list for each state (pending-request.ts), and the events that move a
 * request from one to the next. Different sessions don't wait for each other.
 *
 * Once a write is logged, its outcome is what the log says at that index, or unknown. A time-out counts only while the slot makes no
 * progress (stall-timeout.ts).
 * Left out: which list a request enters, and when (admission.ts); making entries (proposals.ts); running reads (reads.ts).
 */
import { invariant } from '../../util/assert.js';
import { ChurnMap } from '../../util/churn-map.js';
import type { LogPlace } from '../apply/applier.js';
import type { Group } from '../model/request-body.js';
import { type Lane, Lanes, type Taken, type TakenRead, type TakenWrite } from './pending-request.js';
import type { Outcome, RefusalReason, SlotRequest } from './request.js';
import type { ServedSlot } from './served-slot.js';
import { StallTimeout } from './stall-timeout.js';

/** The two events here that let other requests go on (admission.ts). */
export interface RequestsListener<R> {
  /** The writes are appended to the log. Every request admitted from now on follows them. */
  logged(writes: readonly TakenWrite<R>[]): void;
  /** Called when a read is answered while its lane holds requests back. */
  readAnswered(lane: Lane<R>): void;
}

/** Writes that stand in one entry of this leader. */
interface LoggedEntry<R> extends LogPlace {
  readonly writes: readonly TakenWrite<R>[];
}

export class Requests<R> {
  readonly lanes = new Lanes<R>();
  private queued: TakenWrite<R>[] = [];
  /** In the order of the log. Entries come and go at its ends, and a map would burden the garbage collector (see `Lanes`). */
  private readonly logged: LoggedEntry<R>[] = [];
  private asking: TakenRead<R>[] = [];
  /** The reads of each read-index round in flight, by the round's context. */
  private readonly asked = new ChurnMap<number, TakenRead<R>[]>();
  private ready: TakenRead<R>[] = [];
  /** Number of requests here, those that lanes hold back included. */
  outstanding = 0;
  /** `expire` has nothing to do before this time. */
  nextDeadlineMs = Number.POSITIVE_INFINITY;
  private readonly timeout: StallTimeout;

  constructor(
    private readonly slot: ServedSlot<R>,
    private readonly admission: RequestsListener<R>,
  ) {
    this.timeout = new StallTimeout(() => slot.env.monotonicMs(), slot.settings.requestTimeoutMs);
  }

  /** Counts a request in, and gives it its session's lane. */
  take(taken: Taken<R>): Lane<R> {
    this.outstanding++;
    taken.lane = this.lanes.of(taken.request.session);
    return taken.lane;
  }

  /** Stops counting held requests that go back to the lock queue. */
  giveBack(held: readonly Taken<R>[]): void {
    this.outstanding -= held.length;
  }

  /** Answers a request that was counted in. */
  answer(taken: Taken<R>, outcome: Outcome<R>): void {
    if (taken.state === 'answered') return;
    if (this.outstanding === 0)
      invariant(false, 'a request is answered that was not counted', { state: taken.state });
    this.outstanding--;
    taken.answer(outcome);
  }

  // The way of a write.

  queueWrite(write: TakenWrite<R>): void {
    write.moveTo('queued');
    write.writesBefore = write.lane.writesTaken++;
    this.queued.push(write);
  }

  get queuedCount(): number {
    return this.queued.length;
  }

  get loggedEntries(): number {
    return this.logged.length;
  }

  /** Takes writes off the head of the queue, for one entry; `fits` says when it is full. */
  takeQueued(fits: (request: SlotRequest<R>) => boolean): TakenWrite<R>[] {
    let count = 0;
    while (count < this.queued.length && fits(this.queued[count]!.request)) count++;
    return this.queued.splice(0, count);
  }

  /** Puts back writes from `takeQueued` that could not be appended now. */
  putBack(writes: readonly TakenWrite<R>[]): void {
    this.queued = [...writes, ...this.queued];
  }

  refuseWrites(writes: readonly TakenWrite<R>[], why: RefusalReason): void {
    for (const write of writes) this.settleWrite(write, { kind: 'refused', why });
  }

  appended(index: number, term: number, writes: readonly TakenWrite<R>[]): void {
    for (const write of writes) write.moveTo('logged');
    // An entry of an earlier term at this index was cut off this log, but may survive on other members.
    const replaced = this.takeLogged(index);
    if (replaced !== undefined) this.giveUp(replaced);
    // Entries with higher indexes stay until their indexes are appended again, or applied.
    const before = this.logged.findLastIndex((entry) => entry.index < index);
    this.logged.splice(before + 1, 0, { index, term, writes });
    this.admission.logged(writes);
  }

  /** The writes of an entry that this replica proposed, one for each of its groups; undefined for another leader's entry. */
  writesOf({ index, term }: LogPlace): readonly TakenWrite<R>[] | undefined {
    const entry = this.logged.find((one) => one.index === index);
    return entry?.term === term ? entry.writes : undefined;
  }

  /** What the writes that are logged or queued will do, in their order. */
  unapplied(): readonly Group[] {
    const logged = this.logged.flatMap(({ writes }) => writes);
    return [...logged, ...this.queued].map(({ request }) => request.group);
  }

  /** Called when an entry is applied. The writes at its index get the replies, or `unknown` if they were appended in another term. */
  applied(index: number, term: number, replies: readonly (readonly R[])[]): void {
    this.madeProgress();
    const entry = this.takeLogged(index);
    if (entry === undefined) return;
    const at = { index, term };
    if (entry.term === term && replies.length < entry.writes.length)
      invariant(false, 'an entry has fewer replies than writes', {
        index,
        replies: replies.length,
        writes: entry.writes.length,
      });
    entry.writes.forEach((write, i) => {
      const outcome: Outcome<R> =
        entry.term === term ? { kind: 'done', replies: replies[i]!, at } : { kind: 'unknown' };
      this.settleWrite(write, outcome);
    });
  }

  /** Called when a snapshot has replaced the entries up to `index`: the outcome of their writes is unknown. */
  passed(index: number): void {
    const count = this.logged.findLastIndex((entry) => entry.index <= index) + 1;
    for (const entry of this.logged.splice(0, count)) this.giveUp(entry);
  }

  private takeLogged(index: number): LoggedEntry<R> | undefined {
    const { logged } = this;
    if (logged[0]?.index === index) return logged.shift();
    const at = logged.findIndex((entry) => entry.index === index);
    return at < 0 ? undefined : logged.splice(at, 1)[0];
  }

  private giveUp({ writes }: LoggedEntry<R>): void {
    for (const write of writes) this.settleWrite(write, { kind: 'unknown' });
  }

  /** Ends a write, which its deadline may have answered before. The reads that were parked behind it may run. */
  private settleWrite(write: TakenWrite<R>, outcome: Outcome<R>): void {
    const { lane } = write;
    if (++lane.writesSettled > lane.writesTaken)
      invariant(false, 'a write is settled twice', { writesTaken: lane.writesTaken });
    this.answer(write, outcome);
    if (lane.readsOut === 0) return;
    for (const read of lane.openReads()) {
      if (read.writesBefore > lane.writesSettled) return;
      if (read.state === 'parked') this.makeReady(read);
    }
  }

  // The way of a read.

  queueRead(read: TakenRead<R>, isBarrier: boolean): void {
    read.writesBefore = read.lane.writesTaken;
    read.lane.addRead(read);
    if (isBarrier) this.makeBarrier(read);
    this.ask(read);
  }

  /** Whether reads wait for a round, and another round may begin. */
  get wantsReadIndex(): boolean {
    return this.asking.length > 0 && this.asked.size < this.slot.settings.readRoundsMax;
  }

  /** Assigns all reads that arrived since the last read-index round to the round `context`. */
  askFor(context: number): void {
    invariant(this.asked.get(context) === undefined, 'a read-index round begins twice', { context });
    const reads = this.asking.filter(isOpen);
    for (const read of reads) read.moveTo('asked');
    this.asked.set(context, reads);
    this.asking = [];
  }

  readIndexKnown(context: number, index: number, leased: boolean): void {
    for (const read of this.takeAsked(context)) {
      read.index = index;
      read.leased = leased;
      if (read.lane.writesSettled < read.writesBefore) read.moveTo('parked');
      else this.makeReady(read);
    }
  }

  readIndexRefused(context: number): void {
    for (const read of this.takeAsked(context)) this.settleRead(read, NOT_LEADER);
  }

  get hasReadyReads(): boolean {
    return this.ready.length > 0;
  }

  /** Removes and returns the reads that may run on a state applied up to `applied`, whose newest stamp is `stampMs`. */
  takeRunnable(applied: number, stampMs: number): TakenRead<R>[] {
    const runnable: TakenRead<R>[] = [];
    const later: TakenRead<R>[] = [];
    for (const read of this.ready)
      if (isOpen(read)) (read.index <= applied && read.untilStampMs <= stampMs ? runnable : later).push(read);
    this.ready = later;
    return runnable;
  }

  /** Puts back reads that `takeRunnable` took: they come first the next time. */
  putBackReads(reads: readonly TakenRead<R>[]): void {
    this.ready = [...reads, ...this.ready];
  }

  /** Makes a read that waits for the disk a barrier: otherwise the entry of the session's next write would wait for it, and the whole slot, too. */
  loading(read: TakenRead<R>): void {
    if (!isOpen(read)) return;
    read.moveTo('loading');
    if (!read.isBarrier) this.makeBarrier(read);
  }

  /** Queues a read that could not finish for another run. */
  runAgain(read: TakenRead<R>): void {
    if (this.mayWaitAgain(read)) this.makeReady(read);
  }

  /** Queues a read for a new read index, because the lease under which it got the first has ended. */
  askAgain(read: TakenRead<R>): void {
    if (this.mayWaitAgain(read)) this.ask(read);
  }

  settleRead(read: TakenRead<R>, outcome: Outcome<R>): void {
    if (!isOpen(read)) return;
    if (outcome.kind === 'done') this.madeProgress();
    const { lane } = read;
    lane.readsOut--;
    if (read.isBarrier) lane.barriers--;
    if (lane.barriers < 0 || lane.barriers > lane.readsOut)
      invariant(false, 'a lane has miscounted its reads', {
        barriers: lane.barriers,
        readsOut: lane.readsOut,
      });
    if (read.ranges !== undefined) this.slot.loader.ended(read);
    this.answer(read, outcome);
    if (lane.held.length > 0) this.admission.readAnswered(lane);
  }

  private makeBarrier(read: TakenRead<R>): void {
    read.isBarrier = true;
    read.lane.barriers++;
  }

  private ask(read: TakenRead<R>): void {
    read.moveTo('asking');
    this.asking.push(read);
  }

  /** Removes and returns the unanswered reads of a round that has succeeded or failed. */
  private takeAsked(context: number): readonly TakenRead<R>[] {
    const reads = this.asked.get(context) ?? [];
    this.asked.delete(context);
    return reads.filter(isOpen);
  }

  private makeReady(read: TakenRead<R>): void {
    const { writesBefore, lane } = read;
    if (lane.writesSettled < writesBefore)
      invariant(false, "a read passes its session's write", { writesBefore, settled: lane.writesSettled });
    read.moveTo('ready');
    this.ready.push(read);
  }

  /** False for a read that is answered, also by this call: a closed slot gets no more turns. */
  private mayWaitAgain(read: TakenRead<R>): boolean {
    if (!isOpen(read)) return false;
    this.watchDeadline(read);
    if (this.slot.isClosed) this.settleRead(read, NOT_LEADER);
    return isOpen(read);
  }

  // Time-outs and refusals, for reads and writes alike.

  /** Makes `expire` run by the deadline of a request that is being queued. */
  watchDeadline({ request }: Taken<R>): void {
    this.nextDeadlineMs = Math.min(this.nextDeadlineMs, request.deadlineMs);
  }

  /** Postpones time-outs. Skipped while no request waits, as is usual on a follower. */
  madeProgress(): void {
    if (this.outstanding > 0) this.timeout.moved();
  }

  /** Answers requests past their deadline with what is known of them. A read that is loading is left to the end of its load. */
  expire(nowMs: number): void {
    if (nowMs < this.nextDeadlineMs) return;
    this.nextDeadlineMs = Number.POSITIVE_INFINITY;
    const isLate = ({ request }: Taken<R>): boolean => {
      const limitMs = this.timeout.limitMs(request.deadlineMs);
      if (limitMs > nowMs) this.nextDeadlineMs = Math.min(this.nextDeadlineMs, limitMs);
      return limitMs <= nowMs;
    };
    const lateWrites = this.queued.filter(isLate);
    this.queued = this.queued.filter((write) => !isLate(write));
    this.refuseWrites(lateWrites, 'timeout');
    for (const { writes } of this.logged)
      for (const write of writes) if (isLate(write)) this.answer(write, { kind: 'unknown' });
    const lateReads = this.waitingReads().filter(isLate);
    for (const read of lateReads) this.settleRead(read, { kind: 'refused', why: 'timeout' });
  }

  /** Refuses all requests that are not in the log, as when leadership is lost. Logged writes stay until the log or their deadline decides. */
  refuseOpen(why: RefusalReason = 'notLeader'): void {
    const { queued } = this;
    // Barriers may be loading. When the load ends, the state may have been replaced by one without their keys.
    const reads = [...this.waitingReads(), ...this.lanes.openReads().filter(({ isBarrier }) => isBarrier)];
    const held = this.lanes.takeHeld();
    this.queued = [];
    this.asking = [];
    this.asked.clear();
    this.ready = [];
    const refusal: Outcome<R> = { kind: 'refused', why };
    for (const write of queued) this.answer(write, refusal);
    for (const read of reads) this.settleRead(read, refusal);
    for (const taken of held) this.answer(taken, refusal);
  }

  /** Answers all requests with what is known, since nothing more will be learned here. */
  close(): void {
    this.refuseOpen();
    this.passed(Number.POSITIVE_INFINITY);
  }

  /** The unanswered reads, except those that are running or loading. */
  private waitingReads(): TakenRead<R>[] {
    const asked = [...this.asked].flatMap(([, reads]) => reads);
    const parked = this.lanes.openReads().filter(({ state }) => state === 'parked');
    return [...this.asking, ...asked, ...this.ready, ...parked].filter(isOpen);
  }
}

const NOT_LEADER = { kind: 'refused', why: 'notLeader' } as const;

function isOpen<R>({ state }: TakenRead<R>): boolean {
  return state !== 'answered';
}
