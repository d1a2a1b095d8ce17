/**
 * The data structures of a session's request queue (`node/routing/session-queue.ts`): a request with its state,
 * and the session's requests to one Raft group.
 */
import type { Reply } from '../../resp/reply.js';
import type { Timer } from '../../runtime/env.js';
import type { Interval } from '../../slot/model/position.js';
import type { Outcome } from '../../slot/requests/request.js';
import { invariant } from '../../util/assert.js';
import type { SlotRequestTrace } from '../stats/tracer.js';
import type { ForwardedRequest, ForwardOutcome } from './attempt.js';
import { isOvertaken, type LatestSequences, NO_SEQUENCES } from './overtaken.js';
import type { Payload } from './payload.js';
import type { Leadership, RouteRequest } from './route.js';

type RequestState =
  /**
   * Waiting for the session's earlier requests to complete, because keys have moved since they were sent or
   * one of them runs exclusively.
   */
  | 'held'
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
  /** Its keys have moved to another slot. Waiting until its slot queue has no requests in flight. */
  | 'moved'
  /** Waiting for its turn to be rerouted. */
  | 'rerouting'
  /** Waiting for its replacement requests to complete. */
  | 'rerouted'
  | 'completed';

/**
 * Returns whether a request may go from `state` to `next`. This is a switch rather than a table so that,
 * where `next` is a constant, it compiles to one or two comparisons.
 */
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
    case 'completed':
      return state !== 'held' && state !== 'rerouting' && state !== 'completed';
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
  state: RequestState = 'held';
  slotQueue: SlotQueue | undefined;
  /** The request's position in the session's order, or 0 while it is held. */
  sequence = 0;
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
  /** Whether this request was created to send a rerouted command, or part of one, to its new slot. */
  readonly isReplacement: boolean;
  /** The command's place among the session's rerouted commands, which it keeps if it is rerouted again. */
  rerouteOrder = 0;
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

  constructor(
    private readonly queue: AttemptListener,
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
    this.slotQueue!.target = undefined;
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
  /** How the latest request was sent, and whether it bypassed the session's hold. */
  kind: 'read' | 'write' = 'read';
  skippedHold = false;
  loggedReadsInFlight = 0;
  /**
   * The limit on `loggedReadsInFlight`. A declined read wastes everything that was sent behind it, so the limit
   * then starts again at 1 and grows with each success, like TCP's congestion window.
   */
  loggedReadsWindow = Number.POSITIVE_INFINITY;
  readonly moved: QueuedRequest[] = [];
  /** The sequence numbers of the newest read and write that have run or may have run. */
  readonly executed: LatestSequences = { ...NO_SEQUENCES };
  /** The value of `executed` when the first request in `moved` was rejected. */
  executedBeforeMoved = NO_SEQUENCES;
  /** The requests that have run since the first request in `moved` was rejected. */
  readonly executedSinceMoved: QueuedRequest[] = [];
  /** Set while this queue is waiting for a leader. */
  leaderTimer: Timer | undefined;

  constructor(readonly groupId: number) {}
}

export function isIdle({ requests, inFlight, moved }: SlotQueue): boolean {
  return requests.length === 0 && inFlight === 0 && moved.length === 0;
}

export function isReroutable({ source }: QueuedRequest): boolean {
  return source.command !== undefined || source.retryAsDistTxn !== undefined;
}

/**
 * Returns whether an earlier request has moved. If so, this request must wait, because it may need the same
 * keys in their new slot.
 */
export function isBehindMoved({ moved }: SlotQueue, { sequence }: QueuedRequest): boolean {
  return moved.length > 0 && moved.some((other) => other.sequence < sequence);
}

export function markMoved(slotQueue: SlotQueue, request: QueuedRequest): void {
  request.transitionTo('moved');
  if (slotQueue.moved.length === 0) slotQueue.executedBeforeMoved = { ...slotQueue.executed };
  slotQueue.moved.push(request);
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
  // A full disk rejects a logged read, but not an ordinary one.
  if (outcome.reason === 'diskFull') request.mayBeLogged = false;
  return !request.mayBeLogged;
}

export function recordExecuted(slotQueue: SlotQueue, request: QueuedRequest): void {
  slotQueue.executed[request.kind] = Math.max(slotQueue.executed[request.kind], request.sequence);
  if (slotQueue.moved.length > 0) slotQueue.executedSinceMoved.push(request);
}

/**
 * Queues the retries in their original order, ahead of all newer requests. Returns the retries that were
 * overtaken and must be rejected instead.
 */
export function queueRetries(slotQueue: SlotQueue): readonly QueuedRequest[] {
  const retries = takeFromQueue(slotQueue, ({ state }) => state === 'retry').sort(bySequence);
  const inOrder = retries.filter((request) => !isOvertaken(request, slotQueue.executed));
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

export function bySequence(a: QueuedRequest, b: QueuedRequest): number {
  return a.sequence - b.sequence;
}
