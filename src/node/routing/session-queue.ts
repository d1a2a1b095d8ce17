/**
 * The request queue of one client session. It routes each request to the leader of its slot (a shard with its
 * own Raft group), retries and reroutes it as needed, and preserves the session's order until the request
 * completes. No other component on the client's node orders requests. A request's state
 * (`node/routing/slot-queue.ts`) shows what it is waiting for:
 *
 *     held ──▶ queued ──▶ sent ─┬──────────────────────────────────────▶ completed
 *                ▲              ├─▶ moved ──▶ rerouting ──▶ rerouted ──▶ completed
 *                └─── retry ◀───┘
 *
 * The session has one `SlotQueue` for each Raft group. Several of its requests may be in flight to the same
 * (leader, term), because the stream preserves their order. No request goes to a different leader until all
 * of those have completed. A definite "not the leader" rejection is retried for a limited time, in the
 * original order. The forwarder turns a write whose reply was lost into either its real reply or such a
 * rejection. If it cannot, the outcome is reported as unknown, and the write is never retried. A read changes
 * nothing, so it is retried, and is eventually reported as rejected. A retry that would run out of order is
 * rejected instead (`node/routing/overtaken.ts`).
 *
 * A split or merge moves keys to another group. Commands that a slot has rejected for that reason are
 * rerouted in order, as new requests called replacements (`node/routing/reroute.ts`). The session's later
 * requests are held until the replacements have completed.
 *
 * A hold is a list in which new requests wait, without being sent to any slot, until all earlier requests
 * have completed. A barrier is a callback that waits for the earlier requests in the same way, but delays
 * nothing else.
 *
 * Time spent in the queue counts toward no timeout. The reply timeout starts when a request is sent, and the
 * no-leader timeout starts when no leader is known or a leader rejects the request. The connection's limit on
 * requests in flight bounds the queue's length (`requestsInFlightMax` in `resp/limits.ts`).
 */

import type { Request } from '../../commands/core/command-table.js';
import type { Reply } from '../../resp/reply.js';
import type { LogPosition } from '../../slot/apply/applier.js';
import type { Interval } from '../../slot/model/position.js';
import type { RequestBody } from '../../slot/model/request-body.js';
import type { Outcome } from '../../slot/requests/request.js';
import { invariant } from '../../util/assert.js';
import type { ForwardOutcome, Leadership, ReadReplies } from './forwarder.js';
import { isSameLeadership } from './leader-cache.js';
import { startsWithReadsToLog } from './logged-reads.js';
import { findOvertaken, isOvertaken } from './overtaken.js';
import { type Payload, withNoTouch } from './payload.js';
import { findNewRoute, REROUTE_PAUSE_MS } from './reroute.js';
import { MOVED, type RouteOutcome, type RouteRequest } from './route.js';
import type { Router } from './router.js';
import { SessionWrites } from './session-writes.js';
import {
  bySequence,
  endLoggedRead,
  isBehindMoved,
  isIdle,
  isReroutable,
  markMoved,
  markRetry,
  QueuedRequest,
  queueRetries,
  recordExecuted,
  SlotQueue,
  takeFromQueue,
} from './slot-queue.js';
import { trackingSessionName } from './wire.js';

/** A session that has this many slot queues drops the idle ones before it creates another. */
const SLOT_QUEUES_MAX = 256;
/** How often a slot queue without a leader checks whether its group still exists. */
const GROUP_EXISTS_CHECK_MS = 200;
const NO_LEADER: RouteOutcome = { kind: 'rejected', reason: 'noLeader' };

/** The subset of `SessionQueue` that is needed to send requests. */
export type RequestSender = Pick<SessionQueue, 'execute' | 'afterPendingRequests' | 'onDistTxn'>;

export class SessionQueue {
  readonly writes: SessionWrites;
  /**
   * Number of requests so far, including those served synchronously and excluding those that bypass the hold.
   */
  requestCount = 0;
  /**
   * Sends requests that bypass the hold. Use it for requests that the held requests are waiting for, which
   * would otherwise deadlock.
   */
  readonly bypassHold: RequestSender = {
    execute: (groupId, request) => this.execute(groupId, { ...request, skipsHold: true }),
    afterPendingRequests: (run) => run(),
    onDistTxn: (requests) => this.onDistTxn?.(requests),
  };
  /** Tells client tracking which commands run in a cross-slot transaction. */
  onDistTxn: ((requests: readonly Request[]) => void) | undefined;
  /**
   * `arrivals` numbers requests in arrival order, for barriers. `sequence` numbers them as they enter a slot
   * queue, where requests that bypass the hold come first.
   */
  private arrivals = 0;
  private sequence = 0;
  private pendingCount = 0;
  /** This node's id, if the session's client uses client tracking. */
  private trackingNodeId: number | undefined;
  /**
   * The topology's `layout` at the time of the last request. It changes whenever keys may have moved to other
   * slots.
   */
  private layout: number;
  /**
   * Each barrier waits until `remaining` more requests with an arrival number up to `upTo` have completed.
   */
  private readonly barriers: { readonly upTo: number; remaining: number; readonly run: () => void }[] = [];
  /** The requests in the most recent hold, or undefined if new requests are not being held. */
  private held: QueuedRequest[] | undefined;
  private readonly slotQueues = new Map<number, SlotQueue>();
  /**
   * The requests in state `rerouting`, across all slot queues. A request that must wait blocks those behind
   * it.
   */
  private readonly rerouting: QueuedRequest[] = [];
  /**
   * True while `reroute` is running, while its first request is pausing, or while a rerouted command runs as
   * a cross-slot transaction.
   */
  private isReroutingBusy = false;
  /** Number of replacement requests that have not completed and are not being rerouted themselves. */
  private replacementCount = 0;
  /** The topology's `layout` by which those replacements were routed. */
  private replacementLayout = 0;
  /** Number of requests in slot queues that can be rerouted and are not replacements. */
  private originalCount = 0;
  /** The `rerouteOrder` of the request that was rerouted last. Its replacements inherit it. */
  private replacedOrder = 0;

  /**
   * `name` identifies the session to slot leaders. It must be unique across the cluster and across restarts.
   */
  constructor(
    readonly router: Router,
    public name: string,
    private readonly client?: { readonly noTouch: boolean },
  ) {
    this.writes = new SessionWrites(router.asyncCommits);
    this.layout = router.node.topology().layout;
  }

  /**
   * Makes replicas track the keys that the session reads, for CLIENT TRACKING. This changes the session's
   * name, so call it only while no request is in flight.
   */
  enableTracking(onDistTxn: SessionQueue['onDistTxn']): void {
    this.onDistTxn = onDistTxn;
    if (this.trackingNodeId !== undefined) return;
    this.trackingNodeId = this.router.nodeId;
    this.name = trackingSessionName(this.trackingNodeId, this.name);
  }

  /**
   * Sends a request, trying `readNow` first. For a non-atomic command, `expectedRange` defaults to the
   * group's key range in this node's topology.
   */
  execute(groupId: number, request: RouteRequest): void {
    const { kind, waits, body } = request;
    const expectedRange =
      request.expectedRange ??
      (body.kind === 'pipelined' ? this.router.node.topology().expectedRange(groupId) : undefined);
    const mayServeSync = kind === 'read' && waits === undefined && body.kind !== 'distTxn';
    const replies = mayServeSync ? this.readNow(groupId, body, expectedRange) : undefined;
    if (replies !== undefined) request.done({ kind: 'done', replies });
    else this.add(groupId, expectedRange === request.expectedRange ? request : { ...request, expectedRange });
  }

  /**
   * Serves a read synchronously. Returns undefined unless this node leads the slot, the session's queue for
   * the slot is idle, and the read does not have to wait.
   */
  readNow(groupId: number, body: RequestBody, expectedRange: Interval | undefined): ReadReplies {
    this.holdIfKeysMoved();
    const slotQueue = this.slotQueues.get(groupId);
    if (this.held !== undefined || (slotQueue !== undefined && !isIdle(slotQueue))) return undefined;
    const replies = this.router.local.readNow(
      groupId,
      this.name,
      this.client?.noTouch ? withNoTouch(body) : body,
      0,
      expectedRange,
      this.trackingNodeId,
    );
    if (replies !== undefined) this.requestCount++;
    return replies;
  }

  /** Queues a request without trying `readNow`. */
  add(groupId: number, original: RouteRequest): void {
    const source = this.client?.noTouch ? { ...original, body: withNoTouch(original.body) } : original;
    if (!source.skipsHold) this.requestCount++;
    this.holdIfKeysMoved();
    this.pendingCount++;
    const request = new QueuedRequest(this, groupId, ++this.arrivals, this.name, this.trackingNodeId, source);
    if (request.isReplacement) {
      this.replacementCount++;
      request.rerouteOrder = this.replacedOrder;
    }
    if (this.held === undefined || source.skipsHold) this.advance(this.enqueue(request));
    else this.held.push(request);
  }

  // --- held: waiting for the session's earlier requests ---

  /**
   * Calls `run` when all requests submitted so far have completed. Later requests do not delay it. Callbacks
   * run in the order in which they were registered.
   */
  afterPendingRequests(run: () => void): void {
    if (this.pendingCount === 0) run();
    else this.barriers.push({ upTo: this.arrivals, remaining: this.pendingCount, run });
  }

  /**
   * Calls `run` after all earlier requests have completed, and holds later requests until it resolves. `run`
   * must send its own requests through `bypassHold`. The whole operation counts as one request.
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

  /**
   * A token for the current hold if no request is waiting in it, and otherwise undefined. An unchanged token
   * shows that no request has been added since.
   */
  get emptyHold(): object | undefined {
    return this.held?.length === 0 ? this.held : undefined;
  }

  private holdIfKeysMoved(): void {
    const { layout } = this.router.node.topology();
    if (layout === this.layout) return;
    this.layout = layout;
    if (this.pendingCount > 0) this.hold();
  }

  /** Holds future requests until all earlier requests have completed, including those in an earlier hold. */
  private hold(): void {
    const held: QueuedRequest[] = [];
    this.held = held;
    this.afterPendingRequests(() => this.release(held));
  }

  private release(held: readonly QueuedRequest[]): void {
    if (this.held === held) this.held = undefined;
    // Queue all before sending any. A local slot may reject one at once, and the rest must then follow it.
    for (const slotQueue of new Set(held.map((request) => this.enqueue(request)))) this.advance(slotQueue);
  }

  // --- queued, sent, retry: in the slot queue of the request's group ---

  private enqueue(request: QueuedRequest): SlotQueue {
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
    if (isOriginal(request)) this.originalCount++;
    request.trace = this.router.tracer?.traceSlotRequest(groupId);
    slotQueue.requests.push(request);
    return slotQueue;
  }

  private advance(slotQueue: SlotQueue): void {
    // A local slot may reject each request at once. The running loop continues then, so the stack does not grow.
    if (slotQueue.isSending) return;
    slotQueue.isSending = true;
    this.sendQueued(slotQueue);
    slotQueue.isSending = false;
    if (slotQueue.inFlight === 0 && slotQueue.moved.length > 0) this.rerouteMoved(slotQueue);
  }

  private sendQueued(slotQueue: SlotQueue): void {
    for (let next = slotQueue.requests[0]; next?.state === 'queued'; next = slotQueue.requests[0]) {
      if (isBehindMoved(slotQueue, next)) return;
      const leader = this.chooseTarget(next);
      if (leader === undefined) return this.waitForLeader(slotQueue);
      if (slotQueue.inFlight > 0 && !this.mayJoinInFlight(slotQueue, next, leader)) return;
      slotQueue.requests.shift();
      this.send(slotQueue, next, leader);
    }
  }

  /**
   * Returns whether the request may be sent before those in flight have completed. If it is a read that can do so
   * only by being logged, this turns it into a write (`node/routing/logged-reads.ts`).
   */
  private mayJoinInFlight(slotQueue: SlotQueue, request: QueuedRequest, leader: Leadership): boolean {
    if (!isSameLeadership(leader, slotQueue.target)) return false;
    // After a merge, the slot could accept a rerouted request but reject the earlier ones for their stale range.
    if (request.source.skipsHold && !slotQueue.skippedHold) return false;
    if (request.kind === slotQueue.kind || request.body.kind === 'step') return true;
    const { nodeId, forwarder } = this.router;
    if (leader.nodeId === nodeId || !forwarder.cluster.usesWriteIds(slotQueue.groupId)) return true;
    if (request.kind === 'write' || !request.mayBeLogged) return false;
    if (slotQueue.loggedReadsInFlight >= slotQueue.loggedReadsWindow) return false;
    if (!startsWithReadsToLog(slotQueue.requests)) return false;
    request.kind = 'write';
    return true;
  }

  /**
   * Returns where to send the request. Term 0 addresses the local replica, whether or not it is the leader. A
   * read with `allowFollowerRead` goes there first.
   */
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
    // A read that goes to the leader is not a follower read, which any lock on its key would reject.
    request.allowFollowerRead &&= leader.term === 0;
    request.isInterrupted = false;
    request.epoch = node.topology().epoch;
    request.deadlineMs = env.monotonicMs() + settings.requestTimeoutMs;
    slotQueue.target = leader;
    slotQueue.kind = request.kind;
    slotQueue.skippedHold = request.source.skipsHold === true;
    request.followsInFlight = slotQueue.inFlight > 0;
    slotQueue.inFlight++;
    if (request.isLoggedRead) slotQueue.loggedReadsInFlight++;
    if (leader.nodeId === node.nodeId) local.execute(slotQueue.groupId, request, leader.term);
    else forwarder.send(leader.nodeId, slotQueue.groupId, leader.term, request);
  }

  /**
   * Handles the outcome of an attempt on a local replica. Like a peer's rejection, a local rejection includes
   * the leader known to the replica and the replica's key range.
   */
  onLocalOutcome(request: QueuedRequest, outcome: Outcome<Reply>): void {
    if (outcome.kind !== 'rejected') return this.onAttemptOutcome(request, outcome);
    const { local } = this.router;
    const range = outcome.reason === 'moved' ? local.rangeOf(request.groupId) : undefined;
    this.onAttemptOutcome(request, { ...outcome, leader: local.leadership(request.groupId), range });
  }

  /** Handles the outcome of an attempt: the request completes, waits for a retry, or waits to be rerouted. */
  onAttemptOutcome(request: QueuedRequest, outcome: ForwardOutcome): void {
    const { slotQueue, state, sequence } = request;
    invariant(state === 'sent' && slotQueue !== undefined, 'a request attempt completed twice', {
      state,
      sequence,
    });
    // Updating the leader cache may wake this same slot queue. The request must still count as in flight at
    // that point, so that no later request can overtake it.
    if (outcome.kind !== 'done') this.updateLeaderCache(request, outcome);
    slotQueue.inFlight--;
    const mustRetryAsRead = request.isLoggedRead && endLoggedRead(slotQueue, request, outcome);
    if (request.allowFollowerRead) {
      // A retry goes to the leader with a fresh no-leader timeout. Time spent on the local replica does not
      // count.
      request.allowFollowerRead = false;
      request.noLeaderDeadlineMs = undefined;
    }
    const isMoved = outcome.kind === 'rejected' && outcome.reason === 'moved';
    if (isMoved && outcome.range)
      this.router.node.rangeReported(request.groupId, outcome.range, request.epoch);
    if (isMoved && isReroutable(request)) markMoved(slotQueue, request);
    else if (mustRetryAsRead || this.mayRetry(request, outcome)) markRetry(slotQueue, request);
    else if (outcome.kind !== 'rejected') recordExecuted(slotQueue, request);
    const isFinal = request.state === 'sent';
    const overtakenRequests =
      slotQueue.inFlight === 0 && slotQueue.requests[0]?.state === 'retry' ? queueRetries(slotQueue) : [];
    if (isFinal) this.complete(request, finalOutcome(request, outcome));
    for (const other of overtakenRequests) this.complete(other, NO_LEADER);
    this.advance(slotQueue);
  }

  /**
   * Updates the leader cache with what the outcome reveals about the leader to which the request was sent.
   */
  private updateLeaderCache({ groupId, leader }: QueuedRequest, outcome: ForwardOutcome): void {
    const { leaders } = this.router;
    if (outcome.kind === 'unknown') leaders.invalidate(groupId, leader);
    if (outcome.kind !== 'rejected' || outcome.reason !== 'notLeader') return;
    leaders.invalidate(groupId, leader);
    if (outcome.leader !== undefined && !isSameLeadership(outcome.leader, leader))
      leaders.update(groupId, outcome.leader);
  }

  private mayRetry(request: QueuedRequest, outcome: ForwardOutcome): boolean {
    if (outcome.kind === 'done') return false;
    if (outcome.kind === 'rejected' && outcome.reason === 'readDeclined') return true;
    const nowMs = this.router.env.monotonicMs();
    if (outcome.kind === 'rejected')
      return outcome.reason === 'notLeader' && this.noLeaderDeadline(request) > nowMs;
    request.retryUntilMs ??= nowMs + this.router.settings.requestTimeoutMs;
    return request.kind === 'read' && request.retryUntilMs > nowMs;
  }

  /**
   * Waits for a leader, and rejects requests that have waited too long. If the group no longer exists, all
   * its keys have moved.
   */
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

  /** Returns the time at which the request stops waiting for a leader. The first call starts the timeout. */
  private noLeaderDeadline(request: QueuedRequest): number {
    const { env, settings } = this.router;
    request.noLeaderDeadlineMs ??=
      env.monotonicMs() + Math.min(settings.noLeaderTimeoutMs, settings.requestTimeoutMs);
    return request.noLeaderDeadlineMs;
  }

  // --- moved, rerouting, rerouted: after a split or merge ---

  /**
   * Removes the moved requests from their slot queue and reroutes them in order, together with the commands
   * queued behind them, whose keys may also have moved. Does nothing while an older request is still queued
   * for this group.
   */
  private rerouteMoved(slotQueue: SlotQueue): void {
    invariant(slotQueue.requests[0]?.state !== 'retry', 'moved requests would overtake a retry', {
      groupId: slotQueue.groupId,
    });
    if (slotQueue.requests[0] !== undefined && !isBehindMoved(slotQueue, slotQueue.requests[0])) return;
    const all = [...slotQueue.moved.splice(0), ...takeFromQueue(slotQueue, mustFollowMoved)];
    const overtakenRequests = findOvertaken(all, slotQueue.executedSinceMoved.splice(0));
    // The replacements are new requests, so the session's later requests must wait for them.
    this.hold();
    for (const request of all.sort(bySequence)) {
      if (overtakenRequests.has(request) || isOvertaken(request, slotQueue.executedBeforeMoved))
        this.complete(request, NO_LEADER);
      else if (!isReroutable(request)) this.complete(request, MOVED);
      else this.queueRerouting(request);
    }
    this.advance(slotQueue);
  }

  private queueRerouting(request: QueuedRequest): void {
    const { rerouting } = this;
    request.transitionTo('rerouting');
    // If a replacement still counted here, it could deadlock with a cross-slot transaction.
    if (request.isReplacement) this.replacementCount--;
    else {
      request.rerouteOrder = request.sequence;
      this.originalCount--;
    }
    const at = rerouting.findLastIndex(({ rerouteOrder }) => rerouteOrder <= request.rerouteOrder) + 1;
    rerouting.splice(at, 0, request);
    this.reroute();
  }

  /**
   * Sends commands to the slots that now own their keys, in order. A transaction, or a command whose keys now
   * span slots, runs exclusively as a cross-slot transaction.
   *
   * Waits until every slot has accepted or rejected its commands. After a merge, commands from two slot queues
   * meet in one slot, where a script may use the keys of both.
   */
  private reroute(hasPaused = false): void {
    if (this.isReroutingBusy || this.originalCount > 0) return;
    this.isReroutingBusy = true;
    for (let isFirst = true; this.rerouting.length > 0; isFirst = false) {
      const request = this.rerouting[0]!;
      const route = findNewRoute(this.router, request.source, hasPaused && isFirst);
      if (route === undefined)
        return void this.router.env.after(REROUTE_PAUSE_MS, () => this.resumeRerouting(true));
      const { isDistTxn } = route;
      // A replacement that was routed by an older layout may be rejected again, and must not be overtaken.
      const { layout } = this.router.node.topology();
      if ((isDistTxn || layout !== this.replacementLayout) && this.replacementCount > 0) break;
      this.replacementLayout = layout;
      this.rerouting.shift();
      request.transitionTo('rerouted');
      this.replacedOrder = request.rerouteOrder;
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

  // --- completed ---

  private complete(request: QueuedRequest, outcome: RouteOutcome): void {
    const wasRerouted = request.state === 'rerouted';
    request.transitionTo('completed');
    // A rerouted write is in another group's log, and its replacement has already recorded that position.
    if (outcome.kind === 'done' && outcome.logPosition !== undefined && !wasRerouted)
      this.recordWrite(request, outcome.logPosition);
    request.trace?.ended(outcome.kind);
    request.source.done(outcome, request.isInterrupted ? undefined : request.leader);
    if (request.isReplacement && !wasRerouted && --this.replacementCount === 0) this.reroute();
    if (isOriginal(request) && !wasRerouted && --this.originalCount === 0) this.reroute();
    this.releaseBarriers(request.arrival);
  }

  private recordWrite({ groupId, source }: QueuedRequest, at: LogPosition): void {
    const table = source.command?.table ?? this.router.forwarder.cluster.topology().locate(groupId)?.table;
    this.writes.add(groupId, table, at);
  }

  /**
   * Records that the request with this arrival number has completed, and runs the barriers that were waiting
   * only for it.
   */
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

function isOriginal(request: QueuedRequest): boolean {
  return isReroutable(request) && !request.isReplacement;
}

/**
 * Returns whether a queued request must not run ahead of the replacements for earlier requests. If it cannot be
 * rerouted, as a blocking command cannot, it is rejected as `moved`, and its caller sends it again.
 */
function mustFollowMoved(request: QueuedRequest): boolean {
  return isReroutable(request) || (!request.source.skipsHold && request.body.kind !== 'step');
}

/**
 * Returns the outcome that the session sees: a final `notLeader` becomes `noLeader`, and a read with an
 * unknown outcome becomes a timeout.
 */
function finalOutcome({ kind }: QueuedRequest, outcome: ForwardOutcome): RouteOutcome {
  if (outcome.kind === 'unknown' && kind === 'read') return { kind: 'rejected', reason: 'timeout' };
  if (outcome.kind !== 'rejected') return outcome;
  return { kind: 'rejected', reason: outcome.reason === 'notLeader' ? 'noLeader' : outcome.reason };
}

// Sends one request to a group's slot, and resolves to its outcome.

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
