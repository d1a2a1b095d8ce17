/**
 * Delivers the requests of one session to the leaders of their slots, and retries them as needed. It keeps the requests
 * to each slot in order. `node/routing/pipeline.ts` orders a client's requests across slots. A request's state
 * (`node/routing/slot-queue.ts`) shows what it is waiting for:
 *
 *     queued ──▶ sent ──▶ completed
 *        ▲        │
 *        └─ retry ◀┘
 *
 * The session has one `SlotQueue` for each Raft group. Several of its requests may be in flight to the same
 * (leader, term), because the stream preserves their order. No request goes to a different leader until all
 * of those have completed. A definite "not the leader" rejection is retried for a limited time, in the
 * original order. The forwarder turns a write whose reply was lost into either its real reply or such a
 * rejection. If it cannot, the outcome is reported as unknown, and the write is never retried. A read changes
 * nothing, so it is retried, together with the reads behind it, and is eventually reported as rejected. A retry that
 * would run out of order is rejected instead.
 *
 * Once a slot has rejected a request as `moved`, so are those behind it that have not been sent.
 *
 * Time spent in the queue counts toward no timeout. The reply timeout starts when a request is sent, and the
 * no-leader timeout starts when no leader is known or a leader rejects the request. The connection's limit on
 * requests in flight bounds the queue's length (`requestsInFlightMax` in `resp/limits.ts`).
 */

import { lookupCommand, type Request } from '../../commands/core/command-table.js';
import type { Reply } from '../../resp/reply.js';
import type { Interval } from '../../slot/model/position.js';
import type { RequestBody } from '../../slot/model/request-body.js';
import type { Outcome } from '../../slot/requests/request.js';
import { invariant } from '../../util/assert.js';
import type { ForwardOutcome, Leadership, ReadReplies } from './forwarder.js';
import { isSameLeadership } from './leader-cache.js';
import { startsWithReadsToLog } from './logged-reads.js';
import { type Payload, withNoTouch } from './payload.js';
import { MOVED, NO_LEADER, type RouteOutcome, type RouteRequest } from './route.js';
import type { Router } from './router.js';
import { possibleParts, SessionWrites } from './session-writes.js';
import {
  endLoggedRead,
  isIdle,
  markRetry,
  QueuedRequest,
  queueRetries,
  SlotQueue,
  takeFromQueue,
} from './slot-queue.js';
import { trackingSessionName } from './wire.js';

/** A session that has this many slot queues drops the idle ones before it creates another. */
const SLOT_QUEUES_MAX = 256;
/** How often a slot queue without a leader checks whether its group still exists. */
const GROUP_EXISTS_CHECK_MS = 200;
const SLOW_ATTEMPT_MS = 100;

export class SessionQueue {
  readonly writes: SessionWrites;
  /** Tells client tracking about reads that the slots do not track, as in the transactions of a mixed cluster. */
  onUntrackedReads: ((requests: readonly Request[]) => void) | undefined;
  private sequence = 0;
  /** This node's id, if the session's client uses client tracking. */
  private trackingNodeId: number | undefined;
  private readonly slotQueues = new Map<number, SlotQueue>();

  /**
   * `name` identifies the session to slot leaders. It must be unique across the cluster and across restarts.
   */
  constructor(
    readonly router: Router,
    public name: string,
    private readonly client?: { readonly noTouch: boolean; readonly isClosed?: boolean },
  ) {
    this.writes = new SessionWrites(router.asyncCommits);
  }

  /**
   * Makes replicas track the keys that the session reads, for CLIENT TRACKING. This changes the session's
   * name, so call it only while no request is in flight.
   */
  enableTracking(onUntrackedReads: SessionQueue['onUntrackedReads']): void {
    this.onUntrackedReads = onUntrackedReads;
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
    const slotQueue = this.slotQueues.get(groupId);
    if (slotQueue !== undefined && !isIdle(slotQueue)) return undefined;
    const flagged = this.client?.noTouch ? withNoTouch(body) : body;
    return this.router.local.readNow(groupId, this.name, flagged, 0, expectedRange, this.trackingNodeId);
  }

  /** Queues a request without trying `readNow`. */
  add(groupId: number, original: RouteRequest): void {
    const source = this.client?.noTouch ? { ...original, body: withNoTouch(original.body) } : original;
    const slotQueue = this.slotQueues.get(groupId) ?? this.addSlotQueue(groupId);
    if (isIdle(slotQueue)) slotQueue.movedAt = Number.POSITIVE_INFINITY;
    const request = new QueuedRequest(
      this,
      slotQueue,
      ++this.sequence,
      this.name,
      this.trackingNodeId,
      source,
    );
    request.trace = this.router.tracer?.traceSlotRequest(groupId);
    slotQueue.requests.push(request);
    this.advance(slotQueue);
  }

  private addSlotQueue(groupId: number): SlotQueue {
    if (this.slotQueues.size >= SLOT_QUEUES_MAX)
      for (const other of this.slotQueues.values()) if (isIdle(other)) this.slotQueues.delete(other.groupId);
    return this.slotQueues.getOrInsert(groupId, new SlotQueue(groupId));
  }

  private advance(slotQueue: SlotQueue): void {
    // A local slot may reject each request at once. The running loop continues then, so the stack does not grow.
    if (slotQueue.isSending) return;
    slotQueue.isSending = true;
    this.sendQueued(slotQueue);
    slotQueue.isSending = false;
  }

  private sendQueued(slotQueue: SlotQueue): void {
    for (let next = slotQueue.requests[0]; next?.state === 'queued'; next = slotQueue.requests[0]) {
      const leader = this.chooseTarget(next);
      const isBehindMoved = next.sequence > slotQueue.movedAt && next.body.kind !== 'step';
      if (isBehindMoved || (leader === undefined && this.router.isGroupGone(slotQueue.groupId))) {
        this.complete(slotQueue.requests.shift()!, MOVED);
        continue;
      }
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
    request.followsInFlight = slotQueue.inFlight > 0;
    slotQueue.inFlight++;
    if (request.kind === 'read' && request.body.kind !== 'step') slotQueue.unanswered.push(request);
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

  onAttemptOutcome(request: QueuedRequest, outcome: ForwardOutcome): void {
    const { slotQueue, state, sequence } = request;
    invariant(state === 'sent' && request.earlyOutcome === undefined, 'a request attempt completed twice', {
      state,
      sequence,
    });
    if (request.kind === 'write' || request.body.kind === 'step') return this.settle(request, outcome);
    const { unanswered } = slotQueue;
    request.earlyOutcome = outcome;
    for (let next = unanswered.first; next?.earlyOutcome !== undefined; next = unanswered.first) {
      const { earlyOutcome } = unanswered.shift()!;
      next.earlyOutcome = undefined;
      this.settle(next, earlyOutcome!);
    }
  }

  /** Completes the request, or has it wait for a retry. */
  private settle(request: QueuedRequest, outcome: ForwardOutcome): void {
    const { slotQueue, sequence } = request;
    // Updating the leader cache may wake this same slot queue. The request must still count as in flight at
    // that point, so that no later request can overtake it.
    if (outcome.kind !== 'done') this.updateLeaderCache(request, outcome);
    slotQueue.inFlight--;
    const isRead = request.kind === 'read' && request.body.kind !== 'step';
    const mustRetryAsRead = request.isLoggedRead && endLoggedRead(slotQueue, request, outcome);
    if (request.allowFollowerRead) {
      // A retry goes to the leader with a fresh no-leader timeout. Time spent on the local replica does not
      // count.
      request.allowFollowerRead = false;
      request.noLeaderDeadlineMs = undefined;
    }
    if (outcome.kind === 'rejected' && outcome.reason === 'moved') {
      slotQueue.movedAt = Math.min(slotQueue.movedAt, sequence);
      if (outcome.range) this.router.node.rangeReported(request.groupId, outcome.range, request.epoch);
    }
    // A read that has overtaken an earlier request must run again after it.
    const [first] = slotQueue.requests;
    const hasOvertaken =
      isRead &&
      outcome.kind === 'done' &&
      (sequence > slotQueue.movedAt || (first?.state === 'retry' && first.sequence < sequence));
    if (hasOvertaken || mustRetryAsRead || this.mayRetry(request, outcome)) markRetry(slotQueue, request);
    else if (outcome.kind !== 'rejected') slotQueue.executed = Math.max(slotQueue.executed, sequence);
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
    if (outcome.kind === 'done' || this.isAbandonedScript(request)) return false;
    if (outcome.kind === 'rejected' && outcome.reason === 'readDeclined') return true;
    const nowMs = this.router.env.monotonicMs();
    if (outcome.kind === 'rejected')
      return outcome.reason === 'notLeader' && this.noLeaderDeadline(request) > nowMs;
    request.retryUntilMs ??= nowMs + this.router.settings.requestTimeoutMs;
    return request.kind === 'read' && request.retryUntilMs > nowMs;
  }

  /** A script that was slow to fail may be endless, and nobody is left to kill it. */
  private isAbandonedScript({ body, deadlineMs }: QueuedRequest): boolean {
    if (this.client?.isClosed !== true || body.kind !== 'distTxn') return false;
    const { env, settings } = this.router;
    const elapsedMs = env.monotonicMs() - (deadlineMs - settings.requestTimeoutMs);
    return (
      elapsedMs >= SLOW_ATTEMPT_MS &&
      body.commands.some(({ argv }) => lookupCommand(argv)?.scripts?.kind === 'call')
    );
  }

  /** Waits for a leader, and rejects requests that have waited too long. */
  private waitForLeader(slotQueue: SlotQueue): void {
    const { env, leaders } = this.router;
    const { groupId } = slotQueue;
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

  private complete(request: QueuedRequest, outcome: RouteOutcome): void {
    request.transitionTo('completed');
    if (outcome.kind === 'done' && outcome.logPosition !== undefined && this.client !== undefined) {
      const topology = this.router.forwarder.cluster.topology();
      this.writes.add(request.groupId, topology.locate(request.groupId)?.table, outcome.logPosition);
      if (request.body.kind === 'distTxn')
        for (const { groupId, at } of outcome.parts ??
          possibleParts(request.groupId, request.body, this.router.node.topology()))
          this.writes.add(groupId, topology.locate(groupId)?.table, at);
    }
    request.trace?.ended(outcome.kind);
    request.source.done(outcome, request.isInterrupted ? undefined : request.leader);
  }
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
