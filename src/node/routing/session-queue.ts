/**
 * One session's requests, from the moment at which their slots are known until they are answered. No other part of the client's node orders
 * them. A request's state says what it waits for:
 *
 *     held ──▶ queued ──▶ sent ─┬──────────────────────────────────────▶ answered
 *                ▲              ├─▶ moved ──▶ rerouting ──▶ rerouted ──▶ answered
 *                └─── retry ◀───┘
 *
 * Each group has a queue, its lane. Several of its requests may be in flight to one (leader, term), because the stream keeps their order; none goes
 * to another leader until all of those have ended. A definite "not the leader" is retried for a while, in the original order. A write of unknown
 * outcome is reported as such and never retried. A read changes nothing, so it is retried, and in the end reported as refused. A retry that would
 * run out of order is refused instead (overtaken.ts).
 *
 * A split or merge moves keys to another lane. Commands that a slot refused for that reason follow their keys in order, as new requests
 * called stand-ins (reroute.ts), and the session's later requests are held until those are answered.
 *
 * Time in the queue counts toward no timeout: the reply timeout starts when a request is sent, the no-leader timeout when no leader is known or
 * one refuses. The queue's length is bounded by the connection's limit (`requestsInFlightMax`, resp/limits.ts).
 */

import type { Reply } from '../../resp/reply.js';
import type { Timer } from '../../runtime/env.js';
import type { LogPlace } from '../../slot/apply/applier.js';
import { HASH_SLOTS } from '../../slot/model/hash-slot.js';
import type { Interval } from '../../slot/model/position.js';
import type { Group } from '../../slot/model/request-body.js';
import type { Outcome } from '../../slot/requests/request.js';
import { invariant } from '../../util/assert.js';
import type { FollowedRequest } from '../stats/tracer.js';
import type { ForwardedRequest, ForwardOutcome, Leadership, ReadReplies } from './forwarder.js';
import { same } from './leader-cache.js';
import { isOvertaken, type Newest, NONE, overtaken } from './overtaken.js';
import type { Payload } from './payload.js';
import { newRoute, REROUTE_PAUSE_MS } from './reroute.js';
import { MOVED, type RouteOutcome, type RouteRequest } from './route.js';
import type { Router } from './router.js';
import { nameOfReader } from './wire.js';

type State =
  /** Waits for the answers to the session's earlier requests: keys have moved since those were sent, or one of them runs alone. */
  | 'held'
  /** Waits in its lane for a leader, or for the end of requests that are in flight to another one. */
  | 'queued'
  /** Waits for the leader's reply. */
  | 'sent'
  /** Was refused, or is a read whose reply was lost. Waits at the front of its lane until nothing of the lane is in flight. */
  | 'retry'
  /** Its keys have left the slot. Waits until nothing of the lane is in flight. */
  | 'moved'
  /** Waits for its turn to follow its keys. */
  | 'rerouting'
  /** Waits for the answers to the new requests that stand for it. */
  | 'rerouted'
  | 'answered';

/** Whether a request may go from `state` to `next`. A switch, not a table: where `next` is a constant, one or two comparisons remain. */
function mayEnter(next: State, state: State): boolean {
  switch (next) {
    case 'held':
      return false;
    case 'queued':
      return state === 'held' || state === 'retry';
    case 'sent':
      return state === 'queued';
    case 'retry':
      return state === 'sent';
    case 'moved':
      return state === 'sent' || state === 'queued';
    case 'rerouting':
      return state === 'moved' || state === 'queued';
    case 'rerouted':
      return state === 'rerouting';
    case 'answered':
      return state !== 'held' && state !== 'rerouting' && state !== 'answered';
  }
}

/** With this many lanes, a session drops its idle ones before it opens another. */
const LANES_MAX = 256;
/** How often a lane without a leader checks whether its group still exists. */
const GONE_CHECK_MS = 200;
const NO_LEADER: RouteOutcome = { kind: 'refused', why: 'noLeader' };
const NOT_SENT: Leadership = { nodeId: 0, term: 0 };

/** The part of a queue that sends requests. */
export type RequestSender = Pick<SessionQueue, 'execute' | 'whenAnswered'>;

export class SessionQueue {
  /** Log position of the session's newest write in each group, for WAIT. Bounded by the number of groups that the largest table can have. */
  readonly writes = new Map<number, LogPlace>();
  /** Number of requests so far, including those answered synchronously, without those that skip the hold. */
  requestCount = 0;
  /** Sends requests past the hold. It is for requests that the held ones wait for, which would otherwise deadlock. */
  readonly pastHold: RequestSender = {
    execute: (groupId, request) => this.execute(groupId, { ...request, skipsHold: true }),
    whenAnswered: (run) => run(),
  };
  /** `arrivals` numbers requests as they arrive, for barriers; `sequence` as they enter a lane, where those that skip the hold come first. */
  private arrivals = 0;
  private sequence = 0;
  private unanswered = 0;
  /** This node's id, if the session's client uses client tracking. */
  private reader: number | undefined;
  /** The topology's `layout` at the last request: it changes whenever keys may have moved to other slots. */
  private layout: number;
  /** Each barrier waits for `left` more answers to requests numbered up to `upTo`. */
  private readonly barriers: { readonly upTo: number; left: number; readonly run: () => void }[] = [];
  /** The requests of the newest hold; undefined: new requests are not held. */
  private held: QueuedRequest[] | undefined;
  private readonly lanes = new Map<number, Lane>();
  /** The requests in state `rerouting`, of all lanes. One that must wait blocks those behind it. */
  private readonly rerouting: QueuedRequest[] = [];
  /** True while `reroute` runs, its first request pauses, or a rerouted command runs as a unit. */
  private isReroutingBusy = false;
  /** Number of requests that stand for rerouted ones, and are neither answered nor being rerouted themselves. */
  private standIns = 0;

  /** `name`, by which slots' leaders know the session, must be unique in the cluster and across restarts. */
  constructor(
    readonly router: Router,
    public name: string,
  ) {
    this.layout = router.node.topology().layout;
  }

  /** Makes replicas track the keys that the session reads. Call it only while no request is under way: it changes the session's name. */
  rememberReads(): void {
    if (this.reader !== undefined) return;
    this.reader = this.router.nodeId;
    this.name = nameOfReader(this.reader, this.name);
  }

  /** Sends a request, trying `readNow` first. For a lone command `meant` defaults to the group's interval in this node's topology. */
  execute(groupId: number, request: RouteRequest): void {
    const { kind, waits, group } = request;
    const meant =
      request.meant ?? (group.kind === 'lone' ? this.router.node.topology().meantBy(groupId) : undefined);
    const mayBeNow = kind === 'read' && waits === undefined && group.kind !== 'unit';
    const replies = mayBeNow ? this.readNow(groupId, group, meant) : undefined;
    if (replies !== undefined) request.done({ kind: 'done', replies });
    else this.add(groupId, meant === request.meant ? request : { ...request, meant });
  }

  /** Answers a read synchronously; undefined unless this node leads the slot, the session's lane to it is idle, and the read need not wait. */
  readNow(groupId: number, group: Group, meant: Interval | undefined): ReadReplies {
    this.holdIfKeysMoved();
    const lane = this.lanes.get(groupId);
    if (this.held !== undefined || (lane !== undefined && !isIdle(lane))) return undefined;
    const replies = this.router.local.readNow(groupId, this.name, group, 0, meant, this.reader);
    if (replies !== undefined) this.requestCount++;
    return replies;
  }

  /** Takes a request without trying `readNow`. */
  add(groupId: number, source: RouteRequest): void {
    if (!source.skipsHold) this.requestCount++;
    this.holdIfKeysMoved();
    this.unanswered++;
    const request = new QueuedRequest(this, groupId, ++this.arrivals, this.name, this.reader, source);
    if (request.isStandIn) this.standIns++;
    if (this.held === undefined || source.skipsHold) this.enqueue(request);
    else this.held.push(request);
  }

  // --- held: behind the session's earlier requests ---------------------------------------------------------

  /** Calls `run` when all requests made so far are answered; later ones don't delay it. Callbacks run in the order of these calls. */
  whenAnswered(run: () => void): void {
    if (this.unanswered === 0) run();
    else this.barriers.push({ upTo: this.arrivals, left: this.unanswered, run });
  }

  /**
   * Calls `run` once all earlier requests are answered, and holds later ones until it resolves. `run` must send its own requests through
   * `pastHold`. The whole counts as one request.
   */
  async runAlone(run: () => Promise<void>): Promise<void> {
    const held: QueuedRequest[] = [];
    this.held = held;
    const earlier = new Promise<void>((resolve) => this.whenAnswered(resolve));
    const arrival = ++this.arrivals;
    this.unanswered++;
    await earlier;
    await run();
    this.release(held);
    this.passBarriers(arrival);
  }

  /** Whether new requests are held behind earlier ones. */
  get isHeld(): boolean {
    return this.held !== undefined;
  }

  /** A token for the current hold while no request waits in it, else undefined. An unchanged token shows that no request was added since. */
  get emptyHold(): object | undefined {
    return this.held?.length === 0 ? this.held : undefined;
  }

  private holdIfKeysMoved(): void {
    const { layout } = this.router.node.topology();
    if (layout === this.layout) return;
    this.layout = layout;
    if (this.unanswered > 0) this.hold();
  }

  /** Holds future requests until all earlier ones are answered, including those that an earlier hold still holds. */
  private hold(): void {
    const held: QueuedRequest[] = [];
    this.held = held;
    this.whenAnswered(() => this.release(held));
  }

  private release(held: readonly QueuedRequest[]): void {
    if (this.held === held) this.held = undefined;
    for (const request of held) this.enqueue(request);
  }

  // --- queued, sent, retry: in the lane of its group -------------------------------------------------------

  private enqueue(request: QueuedRequest): void {
    const { groupId } = request;
    let lane = this.lanes.get(groupId);
    if (lane === undefined) {
      if (this.lanes.size >= LANES_MAX)
        for (const one of this.lanes.values()) if (isIdle(one)) this.lanes.delete(one.groupId);
      lane = new Lane(groupId);
      this.lanes.set(groupId, lane);
    }
    request.enter('queued');
    request.lane = lane;
    request.sequence = ++this.sequence;
    request.followed = this.router.tracer?.followSlotRequest(groupId);
    lane.queue.push(request);
    this.advance(lane);
  }

  private advance(lane: Lane): void {
    this.sendQueued(lane);
    if (lane.inFlight === 0 && lane.moved.length > 0) this.followKeys(lane);
  }

  private sendQueued(lane: Lane): void {
    for (let next = lane.queue[0]; next?.state === 'queued'; next = lane.queue[0]) {
      if (isBehindMoved(lane, next)) return;
      const leader = this.targetOf(next);
      if (leader === undefined) return this.waitForLeader(lane);
      if (lane.inFlight > 0 && !same(leader, lane.target)) return;
      lane.queue.shift();
      this.send(lane, next, leader);
    }
  }

  /** Where to send the request. Term 0 addresses this node's own replica, leader or not: a read marked `here` goes there first. */
  private targetOf({ groupId, here }: QueuedRequest): Leadership | undefined {
    const { leaders, local, node } = this.router;
    const leader = leaders.of(groupId);
    const triesOwn = here && leader?.nodeId !== node.nodeId && local.leadership(groupId).nodeId !== 0;
    return triesOwn ? { nodeId: node.nodeId, term: 0 } : leader;
  }

  private send(lane: Lane, request: QueuedRequest, leader: Leadership): void {
    const { env, settings, node, local, forwarder } = this.router;
    request.enter('sent');
    request.leader = leader;
    request.epoch = node.topology().epoch;
    request.deadlineMs = env.monotonicMs() + settings.requestTimeoutMs;
    lane.target = leader;
    lane.inFlight++;
    if (leader.nodeId === node.nodeId) local.execute(lane.groupId, request, leader.term);
    else forwarder.send(leader.nodeId, lane.groupId, leader.term, request);
  }

  /** Ends an attempt at a local replica. A refusal gets the leader that this replica knows and its range, as a peer's refusal would. */
  endedHere(request: QueuedRequest, outcome: Outcome<Reply>): void {
    if (outcome.kind !== 'refused') return this.ended(request, outcome);
    const { local } = this.router;
    const range = outcome.why === 'moved' ? local.rangeOf(request.groupId) : undefined;
    this.ended(request, { ...outcome, leader: local.leadership(request.groupId), range });
  }

  /** Ends an attempt: the request is answered, waits for a retry, or has moved. */
  ended(request: QueuedRequest, outcome: ForwardOutcome): void {
    const { lane, state, sequence } = request;
    invariant(state === 'sent' && lane !== undefined, 'an attempt ended twice', { state, sequence });
    // News of a leader may wake this very lane. The request still counts as in flight then, so that no later one can overtake it.
    if (outcome.kind !== 'done') this.reportLeader(request, outcome);
    lane.inFlight--;
    if (request.here) {
      // A retry goes to the leader, with a fresh no-leader timeout: time spent at the local replica doesn't count.
      request.here = false;
      request.noLeaderAtMs = undefined;
    }
    const isMoved = outcome.kind === 'refused' && outcome.why === 'moved';
    if (isMoved && outcome.range)
      this.router.node.rangeReported(request.groupId, outcome.range, request.epoch);
    if (isMoved && followsKeys(request)) markMoved(lane, request);
    else if (this.mayRetry(request, outcome)) markRetry(lane, request);
    else if (outcome.kind !== 'refused') noteRun(lane, request);
    const isFinal = request.state === 'sent';
    const tooLate = lane.inFlight === 0 && lane.queue[0]?.state === 'retry' ? queueRetries(lane) : [];
    if (isFinal) this.answer(request, finalOutcome(request, outcome));
    for (const one of tooLate) this.answer(one, NO_LEADER);
    this.advance(lane);
  }

  /** Tells the node what the outcome says about the leader that the request was sent to. */
  private reportLeader({ groupId, leader }: QueuedRequest, outcome: ForwardOutcome): void {
    const { leaders } = this.router;
    if (outcome.kind === 'unknown') leaders.doubt(groupId, leader);
    if (outcome.kind !== 'refused' || outcome.why !== 'notLeader') return;
    leaders.doubt(groupId, leader);
    if (outcome.leader !== undefined && !same(outcome.leader, leader)) leaders.learn(groupId, outcome.leader);
  }

  private mayRetry(request: QueuedRequest, outcome: ForwardOutcome): boolean {
    if (outcome.kind === 'done') return false;
    const nowMs = this.router.env.monotonicMs();
    if (outcome.kind === 'refused') return outcome.why === 'notLeader' && this.noLeaderAtMs(request) > nowMs;
    request.retryUntilMs ??= nowMs + this.router.settings.requestTimeoutMs;
    return request.kind === 'read' && request.retryUntilMs > nowMs;
  }

  /** Waits for a leader, and refuses what has waited too long. If the group no longer exists, all its keys have moved. */
  private waitForLeader(lane: Lane): void {
    const { env, leaders } = this.router;
    const { groupId } = lane;
    if (this.router.isGone(groupId)) {
      for (const request of lane.queue.splice(0)) markMoved(lane, request);
      return;
    }
    if (lane.leaderTimer !== undefined) return;
    const woken = (): void => {
      lane.leaderTimer?.cancel();
      lane.leaderTimer = undefined;
      this.advance(lane);
    };
    leaders.whenKnown(groupId, woken);
    const firstMs = lane.queue.reduce((first, one) => Math.min(first, this.noLeaderAtMs(one)), Infinity);
    lane.leaderTimer = env.after(Math.max(0, Math.min(GONE_CHECK_MS, firstMs - env.monotonicMs())), () => {
      leaders.stopWaiting(groupId, woken);
      lane.leaderTimer = undefined;
      const nowMs = env.monotonicMs();
      const isLate = (one: QueuedRequest) => one.state === 'queued' && this.noLeaderAtMs(one) <= nowMs;
      for (const request of takeFromQueue(lane, isLate)) this.answer(request, NO_LEADER);
      this.advance(lane);
    });
  }

  /** When the request gives up finding a leader. The first call starts that timeout. */
  private noLeaderAtMs(request: QueuedRequest): number {
    const { env, settings } = this.router;
    request.noLeaderAtMs ??=
      env.monotonicMs() + Math.min(settings.noLeaderTimeoutMs, settings.requestTimeoutMs);
    return request.noLeaderAtMs;
  }

  // --- moved, rerouting, rerouted: after a split or merge --------------------------------------------------

  /**
   * Takes the moved requests out of their lane, in order, with the queued commands behind them, whose keys may have moved too. Does nothing while
   * an older request is still queued for this group.
   */
  private followKeys(lane: Lane): void {
    invariant(lane.queue[0]?.state !== 'retry', 'moved requests would pass a retry', {
      groupId: lane.groupId,
    });
    if (lane.queue[0] !== undefined && !isBehindMoved(lane, lane.queue[0])) return;
    const all = [...lane.moved.splice(0), ...takeFromQueue(lane, followsKeys)];
    const tooLate = overtaken(all, lane.ranSinceMoved.splice(0));
    // Their stand-ins are new requests, so the session's later ones must wait for them.
    this.hold();
    for (const request of all.sort(bySequence)) {
      if (tooLate.has(request) || isOvertaken(request, lane.ranBeforeMoved)) this.answer(request, NO_LEADER);
      else if (!followsKeys(request)) this.answer(request, MOVED);
      else this.queueRerouting(request);
    }
    this.sendQueued(lane);
  }

  private queueRerouting(request: QueuedRequest): void {
    const { rerouting } = this;
    request.enter('rerouting');
    if (request.isStandIn) {
      // A stand-in that moved again goes before the newer requests that moved once. If it stayed in `standIns`, it could deadlock with a unit.
      this.standIns--;
      rerouting.splice(rerouting.filter(({ isStandIn }) => isStandIn).length, 0, request);
    } else rerouting.push(request);
    this.reroute();
  }

  /** Sends commands to their keys' new slots, in order. A transaction, or a command whose keys were split up, runs alone, as a unit. */
  private reroute(hasPaused = false): void {
    if (this.isReroutingBusy) return;
    this.isReroutingBusy = true;
    for (let isFirst = true; this.rerouting.length > 0; isFirst = false) {
      const request = this.rerouting[0]!;
      const route = newRoute(this.router, request.source, hasPaused && isFirst);
      if (route === undefined)
        return void this.router.env.after(REROUTE_PAUSE_MS, () => this.resumeRerouting(true));
      const { isUnit } = route;
      if (isUnit && this.standIns > 0) break;
      this.rerouting.shift();
      request.enter('rerouted');
      route.send((outcome) => {
        this.answer(request, outcome);
        if (isUnit) this.resumeRerouting(false);
      });
      if (isUnit) return;
    }
    this.isReroutingBusy = false;
  }

  private resumeRerouting(hasPaused: boolean): void {
    this.isReroutingBusy = false;
    this.reroute(hasPaused);
  }

  // --- answered --------------------------------------------------------------------------------------------

  private answer(request: QueuedRequest, outcome: RouteOutcome): void {
    const wasRerouted = request.state === 'rerouted';
    request.enter('answered');
    // A rerouted write is in another group's log, and its stand-in has recorded that position.
    if (outcome.kind === 'done' && outcome.at !== undefined && !wasRerouted)
      this.wrote(request.groupId, outcome.at);
    request.followed?.ended(outcome.kind);
    request.source.done(outcome, request.leader);
    if (request.isStandIn && !wasRerouted && --this.standIns === 0) this.reroute();
    this.passBarriers(request.arrival);
  }

  private wrote(groupId: number, at: LogPlace): void {
    this.writes.set(groupId, at);
    if (this.writes.size > HASH_SLOTS) this.writes.delete(this.writes.keys().next().value!);
  }

  /** Counts the answer to the request of this number, and runs the barriers that have waited for nothing else. */
  private passBarriers(arrival: number): void {
    const { barriers, standIns } = this;
    const unanswered = --this.unanswered;
    invariant(unanswered >= 0 && standIns >= 0, 'more answers than requests', { unanswered, standIns });
    if (barriers.length === 0) return;
    for (const barrier of barriers) {
      if (arrival <= barrier.upTo) barrier.left--;
      invariant(barrier.left >= 0, 'a barrier got more answers than it waits for', {
        arrival,
        upTo: barrier.upTo,
      });
    }
    while (barriers[0]?.left === 0) barriers.shift()!.run();
  }
}

/** A local slot or the forwarder receives this very object, and retries reuse it, so only one attempt may be in flight at a time. */
class QueuedRequest implements ForwardedRequest {
  state: State = 'held';
  lane: Lane | undefined;
  /** Its place in the session's order; 0 while it is held. */
  sequence = 0;
  readonly kind: 'read' | 'write';
  here: boolean;
  readonly group: Payload;
  readonly waits: number | undefined;
  readonly meant: Interval | undefined;
  followed: FollowedRequest | undefined;
  /** Whether it was made to take a rerouted command, or a part of one, to its new slot. */
  readonly isStandIn: boolean;
  /** The leader that it was last sent to. */
  leader = NOT_SENT;
  /** The epoch of this node's topology at that time. */
  epoch = 0;
  deadlineMs = Number.POSITIVE_INFINITY;
  /** When to give up finding a leader; undefined until a leader is first missing or refuses. */
  noLeaderAtMs: number | undefined;
  /** A read whose reply was lost is retried until this time. */
  retryUntilMs: number | undefined;

  constructor(
    private readonly queue: SessionQueue,
    readonly groupId: number,
    readonly arrival: number,
    readonly session: string,
    readonly reader: number | undefined,
    readonly source: RouteRequest,
  ) {
    this.kind = source.kind;
    this.here = source.here;
    this.group = source.group;
    this.waits = source.waits;
    this.meant = source.meant;
    this.isStandIn = source.command?.untilMs !== undefined;
  }

  enter(next: State): void {
    const { state, groupId, sequence } = this;
    invariant(mayEnter(next, state), 'a request changed its state out of turn', {
      state,
      next,
      groupId,
      sequence,
    });
    this.state = next;
  }

  /** Called by a slot of this node. */
  done(outcome: Outcome<Reply>): void {
    this.queue.endedHere(this, outcome);
  }

  forwardingEnded(outcome: ForwardOutcome): void {
    this.queue.ended(this, outcome);
  }
}

/** A session's requests to one group. */
class Lane {
  /** Requests in state `retry`, then those in state `queued`. */
  queue: QueuedRequest[] = [];
  /** Number of requests in state `sent`. All of them went to `target`. */
  inFlight = 0;
  target: Leadership | undefined;
  readonly moved: QueuedRequest[] = [];
  /** Sequence numbers of the newest read and write that ran, or may have. */
  readonly ran: Newest = { ...NONE };
  /** `ran` as it was when the first of `moved` came back, and the requests that ran since. */
  ranBeforeMoved = NONE;
  readonly ranSinceMoved: QueuedRequest[] = [];
  /** Set while the lane waits for a leader. */
  leaderTimer: Timer | undefined;

  constructor(readonly groupId: number) {}
}

function isIdle({ queue, inFlight, moved }: Lane): boolean {
  return queue.length === 0 && inFlight === 0 && moved.length === 0;
}

function followsKeys({ source }: QueuedRequest): boolean {
  return source.command !== undefined || source.asUnit !== undefined;
}

/** Whether an earlier request has moved. This one must then wait: it may need the same keys, wherever they are now. */
function isBehindMoved({ moved }: Lane, { sequence }: QueuedRequest): boolean {
  return moved.length > 0 && moved.some((one) => one.sequence < sequence);
}

function markMoved(lane: Lane, request: QueuedRequest): void {
  request.enter('moved');
  if (lane.moved.length === 0) lane.ranBeforeMoved = { ...lane.ran };
  lane.moved.push(request);
}

function markRetry(lane: Lane, request: QueuedRequest): void {
  request.enter('retry');
  lane.queue.unshift(request);
}

function noteRun(lane: Lane, request: QueuedRequest): void {
  lane.ran[request.kind] = Math.max(lane.ran[request.kind], request.sequence);
  if (lane.moved.length > 0) lane.ranSinceMoved.push(request);
}

/** Queues the retries in their original order, before all newer requests. Returns those that were overtaken and must be refused instead. */
function queueRetries(lane: Lane): readonly QueuedRequest[] {
  const retries = takeFromQueue(lane, ({ state }) => state === 'retry').sort(bySequence);
  const inOrder = retries.filter((request) => !isOvertaken(request, lane.ran));
  for (const request of inOrder) request.enter('queued');
  lane.queue = [...inOrder, ...lane.queue];
  return retries.filter(({ state }) => state === 'retry');
}

function takeFromQueue(lane: Lane, isTaken: (request: QueuedRequest) => boolean): QueuedRequest[] {
  const taken = lane.queue.filter(isTaken);
  lane.queue = lane.queue.filter((request) => !isTaken(request));
  return taken;
}

function bySequence(a: QueuedRequest, b: QueuedRequest): number {
  return a.sequence - b.sequence;
}

/** The outcome that the session sees: a final `notLeader` becomes `noLeader`, and a read of unknown outcome becomes a timeout. */
function finalOutcome({ kind }: QueuedRequest, outcome: ForwardOutcome): RouteOutcome {
  if (outcome.kind === 'unknown' && kind === 'read') return { kind: 'refused', why: 'timeout' };
  if (outcome.kind !== 'refused') return outcome;
  return { kind: 'refused', why: outcome.why === 'notLeader' ? 'noLeader' : outcome.why };
}

// Sends one request to a group's slot, and returns its outcome as a promise.

export function sendToSlot(
  queue: Pick<SessionQueue, 'execute'>,
  groupId: number,
  kind: 'read' | 'write',
  group: Payload,
  meant?: RouteRequest['meant'],
): Promise<RouteOutcome> {
  return new Promise((done) => queue.execute(groupId, { kind, here: false, group, meant, done }));
}
