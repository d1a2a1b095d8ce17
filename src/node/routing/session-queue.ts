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
import type { LogPosition } from '../../slot/apply/applier.js';
import { HASH_SLOTS } from '../../slot/model/hash-slot.js';
import type { Interval } from '../../slot/model/position.js';
import type { RequestBody } from '../../slot/model/request-body.js';
import type { Outcome } from '../../slot/requests/request.js';
import { invariant } from '../../util/assert.js';
import type { SlotRequestTrace } from '../stats/tracer.js';
import type { ForwardedRequest, ForwardOutcome, Leadership, ReadReplies } from './forwarder.js';
import { isSameLeadership } from './leader-cache.js';
import { findOvertaken, isOvertaken, type LatestSequences, NO_SEQUENCES } from './overtaken.js';
import type { Payload } from './payload.js';
import { findNewRoute, REROUTE_PAUSE_MS } from './reroute.js';
import { MOVED, type RouteOutcome, type RouteRequest } from './route.js';
import type { Router } from './router.js';
import { trackingSessionName } from './wire.js';

type RequestState =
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
function isValidTransition(next: RequestState, state: RequestState): boolean {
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
const SLOT_QUEUES_MAX = 256;
/** How often a lane without a leader checks whether its group still exists. */
const GROUP_EXISTS_CHECK_MS = 200;
const NO_LEADER: RouteOutcome = { kind: 'refused', reason: 'noLeader' };
const NOT_SENT: Leadership = { nodeId: 0, term: 0 };

/** The part of a queue that sends requests. */
export type RequestSender = Pick<SessionQueue, 'execute' | 'afterPendingRequests'>;

export class SessionQueue {
  /** Log position of the session's newest write in each group, for WAIT. Bounded by the number of groups that the largest table can have. */
  readonly writes = new Map<number, LogPosition>();
  /** Number of requests so far, including those answered synchronously, without those that skip the hold. */
  requestCount = 0;
  /** Sends requests past the hold. It is for requests that the held ones wait for, which would otherwise deadlock. */
  readonly bypassHold: RequestSender = {
    execute: (groupId, request) => this.execute(groupId, { ...request, skipsHold: true }),
    afterPendingRequests: (run) => run(),
  };
  /** `arrivals` numbers requests as they arrive, for barriers; `sequence` as they enter a lane, where those that skip the hold come first. */
  private arrivals = 0;
  private sequence = 0;
  private pendingCount = 0;
  /** This node's id, if the session's client uses client tracking. */
  private trackingNodeId: number | undefined;
  /** The topology's `layout` at the last request: it changes whenever keys may have moved to other slots. */
  private layout: number;
  /** Each barrier waits for `left` more answers to requests numbered up to `upTo`. */
  private readonly barriers: { readonly upTo: number; remaining: number; readonly run: () => void }[] = [];
  /** The requests of the newest hold; undefined: new requests are not held. */
  private held: QueuedRequest[] | undefined;
  private readonly slotQueues = new Map<number, SlotQueue>();
  /** The requests in state `rerouting`, of all lanes. One that must wait blocks those behind it. */
  private readonly rerouting: QueuedRequest[] = [];
  /** True while `reroute` runs, its first request pauses, or a rerouted command runs as a unit. */
  private isReroutingBusy = false;
  /** Number of requests that stand for rerouted ones, and are neither answered nor being rerouted themselves. */
  private replacementCount = 0;

  /** `name`, by which slots' leaders know the session, must be unique in the cluster and across restarts. */
  constructor(
    readonly router: Router,
    public name: string,
  ) {
    this.layout = router.node.topology().layout;
  }

  /** Makes replicas track the keys that the session reads. Call it only while no request is under way: it changes the session's name. */
  enableTracking(): void {
    if (this.trackingNodeId !== undefined) return;
    this.trackingNodeId = this.router.nodeId;
    this.name = trackingSessionName(this.trackingNodeId, this.name);
  }

  /** Sends a request, trying `readNow` first. For a lone command `meant` defaults to the group's interval in this node's topology. */
  execute(groupId: number, request: RouteRequest): void {
    const { kind, waits, body } = request;
    const expectedRange =
      request.expectedRange ??
      (body.kind === 'lone' ? this.router.node.topology().expectedRange(groupId) : undefined);
    const mayServeSync = kind === 'read' && waits === undefined && body.kind !== 'unit';
    const replies = mayServeSync ? this.readNow(groupId, body, expectedRange) : undefined;
    if (replies !== undefined) request.done({ kind: 'done', replies });
    else this.add(groupId, expectedRange === request.expectedRange ? request : { ...request, expectedRange });
  }

  /** Answers a read synchronously; undefined unless this node leads the slot, the session's lane to it is idle, and the read need not wait. */
  readNow(groupId: number, body: RequestBody, expectedRange: Interval | undefined): ReadReplies {
    this.holdIfKeysMoved();
    const slotQueue = this.slotQueues.get(groupId);
    if (this.held !== undefined || (slotQueue !== undefined && !isIdle(slotQueue))) return undefined;
    const replies = this.router.local.readNow(
      groupId,
      this.name,
      body,
      0,
      expectedRange,
      this.trackingNodeId,
    );
    if (replies !== undefined) this.requestCount++;
    return replies;
  }

  /** Takes a request without trying `readNow`. */
  add(groupId: number, source: RouteRequest): void {
    if (!source.skipsHold) this.requestCount++;
    this.holdIfKeysMoved();
    this.pendingCount++;
    const request = new QueuedRequest(this, groupId, ++this.arrivals, this.name, this.trackingNodeId, source);
    if (request.isReplacement) this.replacementCount++;
    if (this.held === undefined || source.skipsHold) this.enqueue(request);
    else this.held.push(request);
  }

  // --- held: behind the session's earlier requests ---------------------------------------------------------

  /** Calls `run` when all requests made so far are answered; later ones don't delay it. Callbacks run in the order of these calls. */
  afterPendingRequests(run: () => void): void {
    if (this.pendingCount === 0) run();
    else this.barriers.push({ upTo: this.arrivals, remaining: this.pendingCount, run });
  }

  /**
   * Calls `run` once all earlier requests are answered, and holds later ones until it resolves. `run` must send its own requests through
   * `bypassHold`. The whole counts as one request.
   */
  async runExclusive(run: () => Promise<void>): Promise<void> {
    const held: QueuedRequest[] = [];
    this.held = held;
    const earlier = new Promise<void>((resolve) => this.afterPendingRequests(resolve));
    const arrival = ++this.arrivals;
    this.pendingCount++;
    await earlier;
    await run();
    this.release(held);
    this.releaseBarriers(arrival);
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
    if (this.pendingCount > 0) this.hold();
  }

  /** Holds future requests until all earlier ones are answered, including those that an earlier hold still holds. */
  private hold(): void {
    const held: QueuedRequest[] = [];
    this.held = held;
    this.afterPendingRequests(() => this.release(held));
  }

  private release(held: readonly QueuedRequest[]): void {
    if (this.held === held) this.held = undefined;
    for (const request of held) this.enqueue(request);
  }

  // --- queued, sent, retry: in the lane of its group -------------------------------------------------------

  private enqueue(request: QueuedRequest): void {
    const { groupId } = request;
    let slotQueue = this.slotQueues.get(groupId);
    if (slotQueue === undefined) {
      if (this.slotQueues.size >= SLOT_QUEUES_MAX)
        for (const other of this.slotQueues.values())
          if (isIdle(other)) this.slotQueues.delete(other.groupId);
      slotQueue = new SlotQueue(groupId);
      this.slotQueues.set(groupId, slotQueue);
    }
    request.transitionTo('queued');
    request.slotQueue = slotQueue;
    request.sequence = ++this.sequence;
    request.trace = this.router.tracer?.traceSlotRequest(groupId);
    slotQueue.requests.push(request);
    this.advance(slotQueue);
  }

  private advance(slotQueue: SlotQueue): void {
    this.sendQueued(slotQueue);
    if (slotQueue.inFlight === 0 && slotQueue.moved.length > 0) this.rerouteMoved(slotQueue);
  }

  private sendQueued(slotQueue: SlotQueue): void {
    for (let next = slotQueue.requests[0]; next?.state === 'queued'; next = slotQueue.requests[0]) {
      if (isBehindMoved(slotQueue, next)) return;
      const leader = this.chooseTarget(next);
      if (leader === undefined) return this.waitForLeader(slotQueue);
      if (slotQueue.inFlight > 0 && !isSameLeadership(leader, slotQueue.target)) return;
      slotQueue.requests.shift();
      this.send(slotQueue, next, leader);
    }
  }

  /** Where to send the request. Term 0 addresses this node's own replica, leader or not: a read marked `here` goes there first. */
  private chooseTarget({ groupId, allowFollowerRead }: QueuedRequest): Leadership | undefined {
    const { leaders, local, node } = this.router;
    const leader = leaders.get(groupId);
    const tryLocalReplica =
      allowFollowerRead && leader?.nodeId !== node.nodeId && local.leadership(groupId).nodeId !== 0;
    return tryLocalReplica ? { nodeId: node.nodeId, term: 0 } : leader;
  }

  private send(slotQueue: SlotQueue, request: QueuedRequest, leader: Leadership): void {
    const { env, settings, node, local, forwarder } = this.router;
    request.transitionTo('sent');
    request.leader = leader;
    request.epoch = node.topology().epoch;
    request.deadlineMs = env.monotonicMs() + settings.requestTimeoutMs;
    slotQueue.target = leader;
    slotQueue.inFlight++;
    if (leader.nodeId === node.nodeId) local.execute(slotQueue.groupId, request, leader.term);
    else forwarder.send(leader.nodeId, slotQueue.groupId, leader.term, request);
  }

  /** Ends an attempt at a local replica. A refusal gets the leader that this replica knows and its range, as a peer's refusal would. */
  onLocalOutcome(request: QueuedRequest, outcome: Outcome<Reply>): void {
    if (outcome.kind !== 'refused') return this.onAttemptOutcome(request, outcome);
    const { local } = this.router;
    const range = outcome.reason === 'moved' ? local.rangeOf(request.groupId) : undefined;
    this.onAttemptOutcome(request, { ...outcome, leader: local.leadership(request.groupId), range });
  }

  /** Ends an attempt: the request is answered, waits for a retry, or has moved. */
  onAttemptOutcome(request: QueuedRequest, outcome: ForwardOutcome): void {
    const { slotQueue, state, sequence } = request;
    invariant(state === 'sent' && slotQueue !== undefined, 'a request attempt completed twice', {
      state,
      sequence,
    });
    // News of a leader may wake this very lane. The request still counts as in flight then, so that no later one can overtake it.
    if (outcome.kind !== 'done') this.updateLeaderCache(request, outcome);
    slotQueue.inFlight--;
    if (request.allowFollowerRead) {
      // A retry goes to the leader, with a fresh no-leader timeout: time spent at the local replica doesn't count.
      request.allowFollowerRead = false;
      request.noLeaderDeadlineMs = undefined;
    }
    const isMoved = outcome.kind === 'refused' && outcome.reason === 'moved';
    if (isMoved && outcome.range)
      this.router.node.rangeReported(request.groupId, outcome.range, request.epoch);
    if (isMoved && isReroutable(request)) markMoved(slotQueue, request);
    else if (this.mayRetry(request, outcome)) markRetry(slotQueue, request);
    else if (outcome.kind !== 'refused') recordExecuted(slotQueue, request);
    const isFinal = request.state === 'sent';
    const overtakenRequests =
      slotQueue.inFlight === 0 && slotQueue.requests[0]?.state === 'retry' ? queueRetries(slotQueue) : [];
    if (isFinal) this.complete(request, finalOutcome(request, outcome));
    for (const other of overtakenRequests) this.complete(other, NO_LEADER);
    this.advance(slotQueue);
  }

  /** Tells the node what the outcome says about the leader that the request was sent to. */
  private updateLeaderCache({ groupId, leader }: QueuedRequest, outcome: ForwardOutcome): void {
    const { leaders } = this.router;
    if (outcome.kind === 'unknown') leaders.invalidate(groupId, leader);
    if (outcome.kind !== 'refused' || outcome.reason !== 'notLeader') return;
    leaders.invalidate(groupId, leader);
    if (outcome.leader !== undefined && !isSameLeadership(outcome.leader, leader))
      leaders.update(groupId, outcome.leader);
  }

  private mayRetry(request: QueuedRequest, outcome: ForwardOutcome): boolean {
    if (outcome.kind === 'done') return false;
    const nowMs = this.router.env.monotonicMs();
    if (outcome.kind === 'refused')
      return outcome.reason === 'notLeader' && this.noLeaderDeadline(request) > nowMs;
    request.retryUntilMs ??= nowMs + this.router.settings.requestTimeoutMs;
    return request.kind === 'read' && request.retryUntilMs > nowMs;
  }

  /** Waits for a leader, and refuses what has waited too long. If the group no longer exists, all its keys have moved. */
  private waitForLeader(slotQueue: SlotQueue): void {
    const { env, leaders } = this.router;
    const { groupId } = slotQueue;
    if (this.router.isGroupGone(groupId)) {
      for (const request of slotQueue.requests.splice(0)) markMoved(slotQueue, request);
      return;
    }
    if (slotQueue.leaderTimer !== undefined) return;
    const onLeaderKnown = (): void => {
      slotQueue.leaderTimer?.cancel();
      slotQueue.leaderTimer = undefined;
      this.advance(slotQueue);
    };
    leaders.whenKnown(groupId, onLeaderKnown);
    const earliestDeadlineMs = slotQueue.requests.reduce(
      (first, other) => Math.min(first, this.noLeaderDeadline(other)),
      Infinity,
    );
    slotQueue.leaderTimer = env.after(
      Math.max(0, Math.min(GROUP_EXISTS_CHECK_MS, earliestDeadlineMs - env.monotonicMs())),
      () => {
        leaders.stopWaiting(groupId, onLeaderKnown);
        slotQueue.leaderTimer = undefined;
        const nowMs = env.monotonicMs();
        const hasTimedOut = (other: QueuedRequest) =>
          other.state === 'queued' && this.noLeaderDeadline(other) <= nowMs;
        for (const request of takeFromQueue(slotQueue, hasTimedOut)) this.complete(request, NO_LEADER);
        this.advance(slotQueue);
      },
    );
  }

  /** When the request gives up finding a leader. The first call starts that timeout. */
  private noLeaderDeadline(request: QueuedRequest): number {
    const { env, settings } = this.router;
    request.noLeaderDeadlineMs ??=
      env.monotonicMs() + Math.min(settings.noLeaderTimeoutMs, settings.requestTimeoutMs);
    return request.noLeaderDeadlineMs;
  }

  // --- moved, rerouting, rerouted: after a split or merge --------------------------------------------------

  /**
   * Takes the moved requests out of their lane, in order, with the queued commands behind them, whose keys may have moved too. Does nothing while
   * an older request is still queued for this group.
   */
  private rerouteMoved(slotQueue: SlotQueue): void {
    invariant(slotQueue.requests[0]?.state !== 'retry', 'moved requests would overtake a retry', {
      groupId: slotQueue.groupId,
    });
    if (slotQueue.requests[0] !== undefined && !isBehindMoved(slotQueue, slotQueue.requests[0])) return;
    const all = [...slotQueue.moved.splice(0), ...takeFromQueue(slotQueue, isReroutable)];
    const overtakenRequests = findOvertaken(all, slotQueue.executedSinceMoved.splice(0));
    // Their stand-ins are new requests, so the session's later ones must wait for them.
    this.hold();
    for (const request of all.sort(bySequence)) {
      if (overtakenRequests.has(request) || isOvertaken(request, slotQueue.executedBeforeMoved))
        this.complete(request, NO_LEADER);
      else if (!isReroutable(request)) this.complete(request, MOVED);
      else this.queueRerouting(request);
    }
    this.sendQueued(slotQueue);
  }

  private queueRerouting(request: QueuedRequest): void {
    const { rerouting } = this;
    request.transitionTo('rerouting');
    if (request.isReplacement) {
      // A stand-in that moved again goes before the newer requests that moved once. If it stayed in `standIns`, it could deadlock with a unit.
      this.replacementCount--;
      rerouting.splice(rerouting.filter(({ isReplacement }) => isReplacement).length, 0, request);
    } else rerouting.push(request);
    this.reroute();
  }

  /** Sends commands to their keys' new slots, in order. A transaction, or a command whose keys were split up, runs alone, as a unit. */
  private reroute(hasPaused = false): void {
    if (this.isReroutingBusy) return;
    this.isReroutingBusy = true;
    for (let isFirst = true; this.rerouting.length > 0; isFirst = false) {
      const request = this.rerouting[0]!;
      const route = findNewRoute(this.router, request.source, hasPaused && isFirst);
      if (route === undefined)
        return void this.router.env.after(REROUTE_PAUSE_MS, () => this.resumeRerouting(true));
      const { isDistTxn } = route;
      if (isDistTxn && this.replacementCount > 0) break;
      this.rerouting.shift();
      request.transitionTo('rerouted');
      route.send((outcome) => {
        this.complete(request, outcome);
        if (isDistTxn) this.resumeRerouting(false);
      });
      if (isDistTxn) return;
    }
    this.isReroutingBusy = false;
  }

  private resumeRerouting(hasPaused: boolean): void {
    this.isReroutingBusy = false;
    this.reroute(hasPaused);
  }

  // --- answered --------------------------------------------------------------------------------------------

  private complete(request: QueuedRequest, outcome: RouteOutcome): void {
    const wasRerouted = request.state === 'rerouted';
    request.transitionTo('answered');
    // A rerouted write is in another group's log, and its stand-in has recorded that position.
    if (outcome.kind === 'done' && outcome.logPosition !== undefined && !wasRerouted)
      this.recordWrite(request.groupId, outcome.logPosition);
    request.trace?.ended(outcome.kind);
    request.source.done(outcome, request.leader);
    if (request.isReplacement && !wasRerouted && --this.replacementCount === 0) this.reroute();
    this.releaseBarriers(request.arrival);
  }

  private recordWrite(groupId: number, at: LogPosition): void {
    this.writes.set(groupId, at);
    if (this.writes.size > HASH_SLOTS) this.writes.delete(this.writes.keys().next().value!);
  }

  /** Counts the answer to the request of this number, and runs the barriers that have waited for nothing else. */
  private releaseBarriers(arrival: number): void {
    const { barriers, replacementCount } = this;
    const pendingCount = --this.pendingCount;
    invariant(pendingCount >= 0 && replacementCount >= 0, 'more requests completed than were submitted', {
      unanswered: pendingCount,
      standIns: replacementCount,
    });
    if (barriers.length === 0) return;
    for (const barrier of barriers) {
      if (arrival <= barrier.upTo) barrier.remaining--;
      invariant(barrier.remaining >= 0, 'a barrier counted more completed requests than it was waiting for', {
        arrival,
        upTo: barrier.upTo,
      });
    }
    while (barriers[0]?.remaining === 0) barriers.shift()!.run();
  }
}

/** A local slot or the forwarder receives this very object, and retries reuse it, so only one attempt may be in flight at a time. */
class QueuedRequest implements ForwardedRequest {
  state: RequestState = 'held';
  slotQueue: SlotQueue | undefined;
  /** Its place in the session's order; 0 while it is held. */
  sequence = 0;
  readonly kind: 'read' | 'write';
  allowFollowerRead: boolean;
  readonly body: Payload;
  readonly blockingPart: number | undefined;
  readonly expectedRange: Interval | undefined;
  trace: SlotRequestTrace | undefined;
  /** Whether it was made to take a rerouted command, or a part of one, to its new slot. */
  readonly isReplacement: boolean;
  /** The leader that it was last sent to. */
  leader = NOT_SENT;
  /** The epoch of this node's topology at that time. */
  epoch = 0;
  deadlineMs = Number.POSITIVE_INFINITY;
  /** When to give up finding a leader; undefined until a leader is first missing or refuses. */
  noLeaderDeadlineMs: number | undefined;
  /** A read whose reply was lost is retried until this time. */
  retryUntilMs: number | undefined;

  constructor(
    private readonly queue: SessionQueue,
    readonly groupId: number,
    readonly arrival: number,
    readonly session: string,
    readonly trackingNodeId: number | undefined,
    readonly source: RouteRequest,
  ) {
    this.kind = source.kind;
    this.allowFollowerRead = source.allowFollowerRead;
    this.body = source.body;
    this.blockingPart = source.waits;
    this.expectedRange = source.expectedRange;
    this.isReplacement = source.command?.rerouteDeadlineMs !== undefined;
  }

  transitionTo(next: RequestState): void {
    const { state, groupId, sequence } = this;
    invariant(isValidTransition(next, state), 'invalid request state transition', {
      state,
      next,
      groupId,
      sequence,
    });
    this.state = next;
  }

  /** Called by a slot of this node. */
  done(outcome: Outcome<Reply>): void {
    this.queue.onLocalOutcome(this, outcome);
  }

  onForwardOutcome(outcome: ForwardOutcome): void {
    this.queue.onAttemptOutcome(this, outcome);
  }
}

/** A session's requests to one group. */
class SlotQueue {
  /** Requests in state `retry`, then those in state `queued`. */
  requests: QueuedRequest[] = [];
  /** Number of requests in state `sent`. All of them went to `target`. */
  inFlight = 0;
  target: Leadership | undefined;
  readonly moved: QueuedRequest[] = [];
  /** Sequence numbers of the newest read and write that ran, or may have. */
  readonly executed: LatestSequences = { ...NO_SEQUENCES };
  /** `ran` as it was when the first of `moved` came back, and the requests that ran since. */
  executedBeforeMoved = NO_SEQUENCES;
  readonly executedSinceMoved: QueuedRequest[] = [];
  /** Set while the lane waits for a leader. */
  leaderTimer: Timer | undefined;

  constructor(readonly groupId: number) {}
}

function isIdle({ requests, inFlight, moved }: SlotQueue): boolean {
  return requests.length === 0 && inFlight === 0 && moved.length === 0;
}

function isReroutable({ source }: QueuedRequest): boolean {
  return source.command !== undefined || source.retryAsDistTxn !== undefined;
}

/** Whether an earlier request has moved. This one must then wait: it may need the same keys, wherever they are now. */
function isBehindMoved({ moved }: SlotQueue, { sequence }: QueuedRequest): boolean {
  return moved.length > 0 && moved.some((other) => other.sequence < sequence);
}

function markMoved(slotQueue: SlotQueue, request: QueuedRequest): void {
  request.transitionTo('moved');
  if (slotQueue.moved.length === 0) slotQueue.executedBeforeMoved = { ...slotQueue.executed };
  slotQueue.moved.push(request);
}

function markRetry(slotQueue: SlotQueue, request: QueuedRequest): void {
  request.transitionTo('retry');
  slotQueue.requests.unshift(request);
}

function recordExecuted(slotQueue: SlotQueue, request: QueuedRequest): void {
  slotQueue.executed[request.kind] = Math.max(slotQueue.executed[request.kind], request.sequence);
  if (slotQueue.moved.length > 0) slotQueue.executedSinceMoved.push(request);
}

/** Queues the retries in their original order, before all newer requests. Returns those that were overtaken and must be refused instead. */
function queueRetries(slotQueue: SlotQueue): readonly QueuedRequest[] {
  const retries = takeFromQueue(slotQueue, ({ state }) => state === 'retry').sort(bySequence);
  const inOrder = retries.filter((request) => !isOvertaken(request, slotQueue.executed));
  for (const request of inOrder) request.transitionTo('queued');
  slotQueue.requests = [...inOrder, ...slotQueue.requests];
  return retries.filter(({ state }) => state === 'retry');
}

function takeFromQueue(
  slotQueue: SlotQueue,
  predicate: (request: QueuedRequest) => boolean,
): QueuedRequest[] {
  const removed = slotQueue.requests.filter(predicate);
  slotQueue.requests = slotQueue.requests.filter((request) => !predicate(request));
  return removed;
}

function bySequence(a: QueuedRequest, b: QueuedRequest): number {
  return a.sequence - b.sequence;
}

/** The outcome that the session sees: a final `notLeader` becomes `noLeader`, and a read of unknown outcome becomes a timeout. */
function finalOutcome({ kind }: QueuedRequest, outcome: ForwardOutcome): RouteOutcome {
  if (outcome.kind === 'unknown' && kind === 'read') return { kind: 'refused', reason: 'timeout' };
  if (outcome.kind !== 'refused') return outcome;
  return { kind: 'refused', reason: outcome.reason === 'notLeader' ? 'noLeader' : outcome.reason };
}

// Sends one request to a group's slot, and returns its outcome as a promise.

export function sendToSlot(
  queue: Pick<SessionQueue, 'execute'>,
  groupId: number,
  kind: 'read' | 'write',
  body: Payload,
  expectedRange?: RouteRequest['expectedRange'],
): Promise<RouteOutcome> {
  return new Promise((done) =>
    queue.execute(groupId, { kind, allowFollowerRead: false, body, expectedRange, done }),
  );
}
