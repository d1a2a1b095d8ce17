/**
 * The one way into a slot. Each request passes these steps, in this order, and each step may answer it or make it wait:
 *
 *   1. `execute`: refused at once; answered by a trial; or a blocking command waits for an element (slot/blocked/blocked-clients.ts)
 *   2. `enter`: locked, while units over several slots have its keys (requests/lock-queue.ts)
 *   3. `passedLocks`: held, while an earlier read of its session blocks later writes (a *barrier*, slot/requests/pending-request.ts)
 *   4. `admit`: a write is checked against WATCH and queued for the next entry; a read asks for a read index (slot/requests/request-tracker.ts)
 *
 * A read that would wait at none of them may skip them all (`readNow`).
 *
 * Invariants: a leader takes everything, a follower only reads that are meant for it; a request is refused only if nothing came or will
 * come of it; a session's requests pass each step in the order in which they arrived.
 */

import { NOBODY } from '../raft/message.js';
import { invariant } from '../util/assert.js';
import { type BlockedChannels, BlockedClients, type BlockedHost } from './blocked/blocked-clients.js';
import { nameOf } from './model/key-encoding.js';
import { hasKey, type Interval } from './model/position.js';
import { type Group, keysNamedBy, namesNoKey } from './model/request-body.js';
import type { WaitingRules } from './model/state-machine.js';
import { NeedsLog, type View } from './model/txn.js';
import { Trials } from './read-only-fast-path.js';
import { LockQueue, type LockQueueListener } from './requests/lock-queue.js';
import { type Lane, type Taken, TakenRead, TakenWrite } from './requests/pending-request.js';
import { ownsRequest } from './requests/range-check.js';
import { Reads } from './requests/reads.js';
import type { RefusalReason, SlotRequest } from './requests/request.js';
import { Requests, type RequestsListener } from './requests/request-tracker.js';
import { SentBack } from './requests/rerouted-sessions.js';
import type { ServedSlot } from './requests/served-slot.js';
import { areUntouched, diesAtMs } from './requests/watch-check.js';
import { RangeCache } from './state/scan/scan-index-loader.js';
import { ReadView } from './state/view.js';

/** Most keys that are tracked for client-side caches, over all slots of the node. */
const TRACKED_KEYS_MAX = 1_000_000;

export class Admission<R> implements BlockedHost<R>, LockQueueListener<R>, RequestsListener<R> {
  /** Undefined until the first blocking command comes. */
  blocked: BlockedClients<R> | undefined;
  readonly lockQueue: LockQueue<R>;
  readonly requests: Requests<R>;
  readonly reads: Reads<R>;
  private readonly trials = new Trials();
  private readonly sentBack: SentBack;

  constructor(
    private readonly slot: ServedSlot<R>,
    private readonly channels: BlockedChannels,
  ) {
    this.sentBack = new SentBack(slot.env, slot.peers);
    this.lockQueue = new LockQueue(slot, this);
    this.requests = new Requests(slot, this);
    this.reads = new Reads(slot, this.requests, this.lockQueue);
  }

  /** Step 1. `expectedTerm` 0 accepts any term. */
  execute(request: SlotRequest<R>, expectedTerm: number): void {
    const why = this.reasonToRefuse(request, expectedTerm);
    if (why !== undefined) return request.done({ kind: 'refused', why });
    if (request.kind === 'write') {
      if (this.isAnsweredByTrial(request)) return;
      if (this.slot.hasNoRoomFor(request.group)) return request.done({ kind: 'refused', why: 'diskFull' });
    }
    const { waiting } = this.slot.machine;
    if (request.waits !== undefined && waiting !== undefined) this.blockedClients(waiting).take(request);
    else this.enter(request);
  }

  /** Step 2. */
  enter(request: SlotRequest<R>): void {
    this.meetLocks(request.kind === 'write' ? new TakenWrite(request) : new TakenRead(request));
  }

  private meetLocks(taken: Taken<R>): void {
    const { group, here } = taken.request;
    const knowsAllLocks = here || this.slot.isLeaderUpToDate;
    if (knowsAllLocks && !this.mayMeetLocks(group)) this.passedLocks(taken);
    else this.lockQueue.add(taken);
  }

  /** Step 3. */
  passedLocks(taken: Taken<R>): void {
    const { request } = taken;
    if (request.reader !== undefined && this.returnsData(request)) this.track(request.reader, request.group);
    const lane = this.requests.take(taken);
    if (lane.held.length === 0 && lane.admits(taken)) {
      this.admit(taken);
    } else {
      taken.moveTo('held');
      lane.held.push(taken);
    }
    if (taken.kind === 'write') this.slot.wakeToPropose();
    else this.slot.wake();
  }

  /** Step 4. */
  private admit(taken: Taken<R>): void {
    const { requests } = this;
    const { group } = taken.request;
    requests.watchDeadline(taken);
    if (taken.kind === 'read') requests.queueRead(taken, namesNoKey(group, this.slot.machine));
    else if (group.watched === undefined || this.passesWatch(taken)) requests.queueWrite(taken);
    else requests.answer(taken, { kind: 'refused', why: 'touched' });
  }

  /** Admits the requests that the lane held back, as far as no barrier is left. */
  readAnswered(lane: Lane<R>): void {
    const { held } = lane;
    const before = this.requests.queuedCount;
    while (held.length > 0 && lane.admits(held[0]!)) {
      if (this.lockQueue.isOvertaken(held[0]!.request)) {
        this.backToLocks(held.splice(0));
      } else {
        const taken = held.shift()!;
        taken.moveTo('arrived');
        this.admit(taken);
      }
    }
    // Without a barrier left, nothing would ever admit the requests that are still held.
    invariant(held.length === 0 || lane.barriers > 0, 'requests are held behind no barrier', {
      held: held.length,
    });
    if (this.requests.queuedCount > before) this.slot.wakeToPropose();
  }

  /** Sends held requests to step 2 again, in order, because a unit has locked a key of the first meanwhile. */
  private backToLocks(held: readonly Taken<R>[]): void {
    this.requests.giveBack(held);
    for (const taken of held) {
      taken.moveTo('arrived');
      this.meetLocks(taken);
    }
  }

  logged(writes: readonly TakenWrite<R>[]): void {
    for (const { request } of writes) request.followed?.logged();
    if (!this.slot.state.locks.isEmpty) this.lockQueue.logged(writes);
  }

  /** Refuses all requests that are not in the log. */
  refuseOpen(why: RefusalReason): void {
    if (why === 'moved')
      for (const session of [...this.lockQueue.waitingSessions(), ...this.requests.lanes.busySessions()])
        this.sentBack.add(session);
    this.lockQueue.refuseAll(why);
    this.requests.refuseOpen(why);
  }

  /** Called after a split or merge. Open requests are routed again, and so are blocked clients whose keys have left. */
  rangeChanged(): void {
    this.refuseOpen('moved');
    const { range } = this.slot.state;
    this.blocked?.keepOnly((key) => hasKey(range, key));
  }

  /** Answers a read at once. undefined if it must wait: then nothing has happened, and the caller has to `execute` it. */
  readNow(
    session: string,
    group: Group,
    expectedTerm: number,
    meant?: Interval,
    reader?: number,
  ): readonly R[] | undefined {
    const isUpToDate = this.isUpToDateFor(session, group, expectedTerm, meant, reader);
    return isUpToDate ? this.reads.now(group) : undefined;
  }

  readSoon(request: SlotRequest<R>): void {
    const replies = this.readNow(request.session, request.group, 0, undefined, request.reader);
    if (replies === undefined) this.enter(request);
    else request.done({ kind: 'done', replies });
  }

  view(): View {
    const { state, clock } = this.slot;
    return new ReadView(state, clock.nowMs(), new RangeCache(), clock.lastStampMs);
  }

  private blockedClients(rules: WaitingRules<R>): BlockedClients<R> {
    if (this.blocked === undefined) {
      this.blocked = new BlockedClients(rules, this.slot, this, this.channels);
      this.slot.state.watches.listen(this.blocked.lines);
    }
    return this.blocked;
  }

  private reasonToRefuse(request: SlotRequest<R>, expectedTerm: number): RefusalReason | undefined {
    const { slot, lockQueue } = this;
    const { kind: role, term } = slot.raft;
    const isFollowersRead = request.here && request.kind === 'read' && role === 'follower';
    const serves = role === 'leader' || (isFollowersRead && slot.raft.status.leader !== NOBODY);
    if (slot.isClosed || !serves || (expectedTerm !== 0 && expectedTerm !== term)) return 'notLeader';
    if (this.hasMoved(request)) return 'moved';
    const isFull = this.requests.outstanding + lockQueue.size >= slot.settings.outstandingRequestsMax;
    // The step that releases a unit's locks is admitted beyond the bound: all requests that fill the slot may be waiting for those keys.
    return isFull && !lockQueue.freesKeys(request.group) ? 'busy' : undefined;
  }

  /** Whether the request must be routed again: its keys have left, or it must stay behind a request whose keys have. */
  private hasMoved(request: SlotRequest<R>): boolean {
    const { state, machine, reshaping } = this.slot;
    if (ownsRequest(state.own, machine, request)) return this.sentBack.follows(state.own, request);
    if (reshaping.holdsMisdirected()) return false;
    this.sentBack.add(request.session);
    return true;
  }

  /** Tries a write as a read (read-only-fast-path.ts). True when it changes nothing, and has its answer. */
  private isAnsweredByTrial(request: SlotRequest<R>): boolean {
    const { session, group, meant, reader } = request;
    if (group.kind !== 'lone' || group.commands.length !== 1) return false;
    const name = this.slot.machine.mayOnlyRead?.(group.commands[0]!);
    if (name === undefined || !this.trials.isDue(name)) return false;
    try {
      const replies = this.isUpToDateFor(session, group, 0, meant, reader)
        ? this.reads.tried(group)
        : undefined;
      if (replies === undefined) return false;
      this.trials.hasRead(name);
      // Answered later, as all other requests are: the caller may still be sending more.
      this.slot.env.defer(() => request.done({ kind: 'done', replies }));
      return true;
    } catch (thrown) {
      if (!(thrown instanceof NeedsLog)) throw thrown;
      this.trials.wouldWrite(name);
      return false;
    }
  }

  /** Whether this leader has applied everything that the session may expect to see, and the keys aren't locked. */
  private isUpToDateFor(
    session: string,
    group: Group,
    expectedTerm: number,
    meant: Interval | undefined,
    reader: number | undefined,
  ): boolean {
    const { slot } = this;
    const isOtherTerm = expectedTerm !== 0 && expectedTerm !== slot.raft.term;
    if (slot.isClosed || !slot.isLeader || isOtherTerm || this.requests.lanes.hasOf(session)) return false;
    const routed = { session, group, meant };
    if (!ownsRequest(slot.state.own, slot.machine, routed) || this.sentBack.follows(slot.state.own, routed))
      return false;
    const isFree = this.mayMeetLocks(group) ? this.lockQueue.isFree(session, group) : slot.isLeaderUpToDate;
    if (!isFree) return false;
    if (reader !== undefined) this.track(reader, group);
    return slot.mayRead() && slot.applier.index >= slot.raft.commitIndex;
  }

  /** False for a client's commands while no unit is at work in this slot, as is usual. */
  private mayMeetLocks({ kind }: Group): boolean {
    const { size, isClosed, pause } = this.lockQueue;
    return kind === 'step' || size > 0 || isClosed || pause !== undefined || !this.slot.state.locks.isEmpty;
  }

  /** Whether the keys that the client has watched are untouched. If so, they are removed from the request: they are never logged. */
  private passesWatch(write: TakenWrite<R>): boolean {
    const { request } = write;
    const { watched = [], ...group } = request.group;
    const { state, machine } = this.slot;
    if (!areUntouched(watched, state.watches, machine, this.requests.unapplied())) return false;
    write.untilStampMs = diesAtMs(watched);
    write.request = { ...request, group, done: (outcome) => request.done(outcome) };
    return true;
  }

  private returnsData({ kind, group }: SlotRequest<R>): boolean {
    if (kind === 'read' || group.kind === 'atomic') return true;
    return group.kind === 'lone' && group.commands.some((argv) => this.slot.machine.readsToo?.(argv));
  }

  /** Registers the keys of a read for client-side caching, before it runs, so that no change is missed. */
  private track(reader: number, group: Group): void {
    const { machine, shared, state } = this.slot;
    const names = keysNamedBy(group, machine).map(nameOf);
    state.watches.readers.remember(reader, names, TRACKED_KEYS_MAX / shared.slotCount);
  }
}
