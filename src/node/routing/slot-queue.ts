/**
 * The data structures of a session's request queue (`node/routing/session-queue.ts`): a request with its state,
 * and the session's requests to one Raft group.
 */
import type { Reply } from '../../resp/reply.js';
import type { Timer } from '../../runtime/env.js';
import type { Interval } from '../../slot/model/position.js';
import type { Outcome } from '../../slot/requests/request.js';
import { invariant } from '../../util/assert.js';
import { Queue } from '../../util/queue.js';
import type { SlotRequestTrace } from '../stats/tracer.js';
import type { ForwardedRequest, ForwardOutcome } from './attempt.js';
import type { Payload } from './payload.js';
import type { Leadership, RouteRequest } from './route.js';

type RequestState =
  /**
   * Waiting in its slot queue for a leader, or for the requests in flight to a different leader to complete.
   */
  | 'queued'
  /** Waiting for the leader's reply. */
  | 'sent'
  /**
   * Rejected, or a read whose reply was lost. Waiting at the front of its slot queue until that queue has no
   * requests in flight.
   */
  | 'retry'
  | 'completed';

/**
 * Returns whether a request may go from `state` to `next`. This is a switch rather than a table so that,
 * where `next` is a constant, it compiles to one or two comparisons.
 */
function isValidTransition(next: RequestState, state: RequestState): boolean {
  switch (next) {
    case 'queued':
      return state === 'retry';
    case 'sent':
      return state === 'queued';
    case 'retry':
      return state === 'sent';
    case 'completed':
      return state !== 'completed';
  }
}

const NOT_SENT: Leadership = { nodeId: 0, term: 0 };

/** Receives the outcome of each attempt. `SessionQueue` implements it. */
export interface AttemptListener {
  onLocalOutcome(request: QueuedRequest, outcome: Outcome<Reply>): void;
  onAttemptOutcome(request: QueuedRequest, outcome: ForwardOutcome): void;
}

/**
 * A request in a session's queue. The local slot or the forwarder receives this same object, and retries
 * reuse it, so only one attempt may be in flight at a time.
 */
export class QueuedRequest implements ForwardedRequest {
  state: RequestState = 'queued';
  /** How the current attempt is sent. This differs from `source.kind` while a read is being logged. */
  kind: 'read' | 'write';
  mayBeLogged = true;
  followsInFlight = false;
  /** Whether contact with the leader was lost during the latest attempt. */
  isInterrupted = false;
  allowFollowerRead: boolean;
  readonly body: Payload;
  readonly blockingPart: number | undefined;
  readonly expectedRange: Interval | undefined;
  trace: SlotRequestTrace | undefined;
  /** The leader to which the request was last sent. */
  leader = NOT_SENT;
  /** The epoch of this node's topology when the request was last sent. */
  epoch = 0;
  deadlineMs = Number.POSITIVE_INFINITY;
  /**
   * When to stop waiting for a leader. Undefined until the first time that a leader is missing or rejects the
   * request.
   */
  noLeaderDeadlineMs: number | undefined;
  /** A read whose reply was lost is retried until this time. */
  retryUntilMs: number | undefined;
  /** The outcome of a read that has arrived before that of an earlier read. */
  earlyOutcome: ForwardOutcome | undefined;

  constructor(
    private readonly queue: AttemptListener,
    readonly slotQueue: SlotQueue,
    /** The request's position in the session's order. */
    readonly sequence: number,
    readonly session: string,
    readonly trackingNodeId: number | undefined,
    readonly source: RouteRequest,
  ) {
    this.kind = source.kind;
    this.allowFollowerRead = source.allowFollowerRead;
    this.body = source.body;
    this.blockingPart = source.waits;
    this.expectedRange = source.expectedRange;
  }

  get groupId(): number {
    return this.slotQueue.groupId;
  }

  get isLoggedRead(): boolean {
    return this.kind !== this.source.kind;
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

  /** Called by a local slot with the outcome of an attempt. */
  done(outcome: Outcome<Reply>): void {
    this.queue.onLocalOutcome(this, outcome);
  }

  onInterrupted(): void {
    this.isInterrupted = true;
    this.slotQueue.target = undefined;
  }

  onForwardOutcome(outcome: ForwardOutcome): void {
    this.queue.onAttemptOutcome(this, outcome);
  }
}

/** A session's requests to one Raft group. */
export class SlotQueue {
  /** The requests in state `retry`, followed by those in state `queued`. */
  requests: QueuedRequest[] = [];
  /** Number of requests in state `sent`. All of them were sent to `target`. */
  inFlight = 0;
  /** True while the session's queue is sending `requests`. */
  isSending = false;
  /** Undefined after an interruption, which keeps further requests from being sent until `inFlight` is 0. */
  target: Leadership | undefined;
  /** How the latest request was sent. */
  kind: 'read' | 'write' = 'read';
  loggedReadsInFlight = 0;
  /**
   * The limit on `loggedReadsInFlight`. A declined read wastes everything that was sent behind it, so the limit
   * then starts again at 1 and grows with each success, like TCP's congestion window.
   */
  loggedReadsWindow = Number.POSITIVE_INFINITY;
  /** The sequence number of the newest request that has run or may have run. */
  executed = 0;
  /** The first request that was rejected as `moved` since the queue was last idle. No later one may run. */
  movedAt = Number.POSITIVE_INFINITY;
  /** The client's reads in state `sent`, oldest first. Their outcomes are handled in this order. */
  readonly unanswered = new Queue<QueuedRequest>();
  /** Set while this queue is waiting for a leader. */
  leaderTimer: Timer | undefined;

  constructor(readonly groupId: number) {}
}

export function isIdle({ requests, inFlight }: SlotQueue): boolean {
  return requests.length === 0 && inFlight === 0;
}

export function markRetry(slotQueue: SlotQueue, request: QueuedRequest): void {
  request.transitionTo('retry');
  slotQueue.requests.unshift(request);
}

/** Turns a logged read back into a read after an attempt. Returns true if it must be retried as one. */
export function endLoggedRead(
  slotQueue: SlotQueue,
  request: QueuedRequest,
  outcome: ForwardOutcome,
): boolean {
  request.kind = 'read';
  slotQueue.loggedReadsInFlight--;
  if (outcome.kind === 'done') slotQueue.loggedReadsWindow++;
  if (outcome.kind !== 'rejected') return false;
  if (outcome.reason === 'readDeclined') slotQueue.loggedReadsWindow = 1;
  // A full disk or a busy script rejects a logged read, but not an ordinary one.
  if (outcome.reason === 'diskFull' || outcome.reason === 'scriptBusy' || outcome.reason === 'functionBusy')
    request.mayBeLogged = false;
  return !request.mayBeLogged;
}

/**
 * Queues the retries in their original order, ahead of all newer requests. Returns the retries that were
 * overtaken and must be rejected instead.
 */
export function queueRetries(slotQueue: SlotQueue): readonly QueuedRequest[] {
  const retries = takeFromQueue(slotQueue, ({ state }) => state === 'retry').sort(bySequence);
  const inOrder = retries.filter(
    ({ sequence, body }) => sequence > slotQueue.executed || body.kind === 'step',
  );
  for (const request of inOrder) request.transitionTo('queued');
  slotQueue.requests = [...inOrder, ...slotQueue.requests];
  return retries.filter(({ state }) => state === 'retry');
}

export function takeFromQueue(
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
