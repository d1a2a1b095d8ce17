/**
 * Queues the requests that peers forward to this node's slots, and runs them in arrival order, as many as a turn of the event loop has time for.
 *
 * While too many large replies to a peer are unsent, its reads wait. Other peers are still served, and so are that peer's writes, whose replies
 * are short, unless a read of the same session is queued before them.
 */

import type { FairScheduler } from '../../resp/fair-scheduler.js';
import type { NodeId } from '../../rpc/transport/transport.js';
import { invariant } from '../../util/assert.js';
import { Queue } from '../../util/queue.js';

/**
 * Memory that one peer's waiting requests may hold; further ones are refused. The peer's own limits don't bound it: a peer that stops taking
 * replies gives up on its requests after their timeout, and its clients send more.
 */
export const WAITING_BYTES_MAX = 268_435_456;
/** About what the objects of a decoded request take, besides its message. */
const REQUEST_OVERHEAD_BYTES = 512;

interface SessionRequest {
  readonly session: string;
  readonly access: 'read' | 'write';
}

export class PeerRequests<Request extends SessionRequest> {
  private readonly queues = new Map<NodeId, PeerQueue<Request>>();
  private isScheduled = false;

  constructor(
    private readonly scheduler: Pick<FairScheduler, 'defer' | 'isTimeUp'>,
    private readonly execute: (from: NodeId, request: Request) => void,
    private readonly hasReplyCapacity: (from: NodeId) => boolean,
    private readonly waitingBytesMax = WAITING_BYTES_MAX,
  ) {}

  /** Runs or queues a request that came in a message of this size. False: the peer's queue is full, and the request must be refused. */
  add(from: NodeId, request: Request, messageBytes: number): boolean {
    let queue = this.queues.get(from);
    if (queue === undefined) {
      if (this.hasReplyCapacity(from) && !this.scheduler.isTimeUp()) {
        this.execute(from, request);
        return true;
      }
      queue = new PeerQueue();
      this.queues.set(from, queue);
    }
    if (queue.bytes >= this.waitingBytesMax) return false;
    queue.add(request, messageBytes + REQUEST_OVERHEAD_BYTES);
    this.scheduleRun();
    return true;
  }

  /** Schedules a run if any request may go on. Also to be called when a peer's replies have drained. */
  scheduleRun(): void {
    if (
      this.isScheduled ||
      ![...this.queues].some(([from, queue]) => queue.hasRunnable(this.hasReplyCapacity(from)))
    )
      return;
    this.isScheduled = true;
    this.scheduler.defer(() => this.run());
  }

  private run(): void {
    this.isScheduled = false;
    for (const [from, queue] of [...this.queues]) {
      if (this.scheduler.isTimeUp()) break;
      for (
        let hasReplyCapacity = this.hasReplyCapacity(from);
        queue.hasRunnable(hasReplyCapacity);
        hasReplyCapacity = this.hasReplyCapacity(from)
      ) {
        if (this.scheduler.isTimeUp()) break;
        this.execute(from, queue.next(hasReplyCapacity));
      }
      // Move this peer behind those that had no turn.
      this.queues.delete(from);
      if (!queue.isEmpty) this.queues.set(from, queue);
      else
        invariant(queue.bytes === 0, "a peer's request queue is empty but its byte count is not zero", {
          from,
          bytes: queue.bytes,
        });
    }
    this.scheduleRun();
  }
}

/** One peer's waiting requests. Invariant: the requests of a session leave in the order in which they came. */
class PeerQueue<Request extends SessionRequest> {
  private readonly writes = new Queue<Waiting<Request>>();
  /** Reads, and the writes that must stay behind a read of their session. */
  private readonly others = new Queue<Waiting<Request>>();
  /** Number of requests that each session has in `others`. */
  private readonly sessions = new Map<string, number>();
  private arrivalCount = 0;
  bytes = 0;

  get isEmpty(): boolean {
    return this.writes.length + this.others.length === 0;
  }

  hasRunnable(hasReplyCapacity: boolean): boolean {
    return this.writes.length > 0 || (hasReplyCapacity && this.others.length > 0);
  }

  add(request: Request, bytes: number): void {
    const { access, session } = request;
    const queuedCount = this.sessions.get(session) ?? 0;
    const entry = { arrival: this.arrivalCount++, bytes, request };
    this.bytes += bytes;
    if (access === 'write' && queuedCount === 0) return this.writes.push(entry);
    this.sessions.set(session, queuedCount + 1);
    this.others.push(entry);
  }

  /** Takes the oldest request that may run. */
  next(hasReplyCapacity: boolean): Request {
    const isWrite = !hasReplyCapacity || firstArrival(this.writes) < firstArrival(this.others);
    const { request, bytes } = (isWrite ? this.writes : this.others).shift()!;
    this.bytes -= bytes;
    if (isWrite) return request;
    const remaining = (this.sessions.get(request.session) ?? 0) - 1;
    invariant(remaining >= 0, "a queued request is missing from its session's count", {
      left: remaining,
      bytes,
    });
    if (remaining > 0) this.sessions.set(request.session, remaining);
    else this.sessions.delete(request.session);
    return request;
  }
}

interface Waiting<Request> {
  /** Position in the order of arrival. */
  readonly arrival: number;
  readonly bytes: number;
  readonly request: Request;
}

function firstArrival({ first }: Queue<Waiting<unknown>>): number {
  return first?.arrival ?? Number.POSITIVE_INFINITY;
}
