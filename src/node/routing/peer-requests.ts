/**
 * Queues the requests that peers forward to this node's slots, and executes them in arrival order, as many
 * per event-loop iteration as its time budget allows.
 *
 * While too many large replies to a peer are unsent, that peer's reads wait. Other peers are still served. So
 * are that peer's writes, whose replies are short, and its queries, which have a deadline and their own limits, unless
 * a read from the same session is queued ahead of them.
 */

import type { FairScheduler } from '../../resp/fair-scheduler.js';
import type { NodeId } from '../../rpc/transport/transport.js';
import { type MemoryAccount, Reservation } from '../../runtime/memory/account.js';
import { invariant } from '../../util/assert.js';
import { Queue } from '../../util/queue.js';
import { isSearch, type Payload } from './payload.js';

/** Approximate memory used by the objects of a decoded request, in addition to its message. */
const REQUEST_OVERHEAD_BYTES = 512;

interface SessionRequest {
  readonly session: string;
  readonly access: 'read' | 'write';
  readonly body?: Payload;
}

export class PeerRequests<Request extends SessionRequest> {
  private readonly queues = new Map<NodeId, PeerQueue<Request>>();
  private isScheduled = false;

  constructor(
    private readonly scheduler: Pick<FairScheduler, 'defer' | 'isTimeUp'>,
    private readonly execute: (from: NodeId, request: Request) => void,
    private readonly hasReplyCapacity: (from: NodeId) => boolean,
    /**
     * The peers' own limits are not enough: a peer that stops reading replies times out its requests, and its clients
     * then send more.
     */
    private readonly account: MemoryAccount,
  ) {}

  /**
   * Executes or queues a request that arrived in a message of `messageBytes`. Returns false if the peer's
   * queue is full and the request must be rejected.
   */
  add(from: NodeId, request: Request, messageBytes: number): boolean {
    let queue = this.queues.get(from);
    if (queue === undefined) {
      if (this.hasReplyCapacity(from) && !this.scheduler.isTimeUp()) {
        this.execute(from, request);
        return true;
      }
      queue = new PeerQueue(new Reservation(this.account));
      this.queues.set(from, queue);
    }
    // A peer with a short queue is still served while another has filled the account.
    if (queue.memory.bytes > this.account.guaranteedBytes && !this.account.hasRoom(0)) {
      this.account.rejections++;
      return false;
    }
    queue.add(request, messageBytes + REQUEST_OVERHEAD_BYTES);
    this.scheduleRun();
    return true;
  }

  /**
   * Schedules a run if any queued request can execute. Must also be called when the replies to a peer have
   * drained.
   */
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
      // Move this peer behind the peers that have not been served yet.
      this.queues.delete(from);
      if (!queue.isEmpty) this.queues.set(from, queue);
      else
        invariant(
          queue.memory.bytes === 0,
          "a peer's request queue is empty but its byte count is not zero",
          {
            from,
            bytes: queue.memory.bytes,
          },
        );
    }
    this.scheduleRun();
  }
}

/**
 * The queued requests of one peer. Invariant: the requests of a session are dequeued in the order in which
 * they arrived.
 */
class PeerQueue<Request extends SessionRequest> {
  /** Writes and queries. */
  private readonly writes = new Queue<Waiting<Request>>();
  /** Reads, and the writes that must stay behind a read from the same session. */
  private readonly others = new Queue<Waiting<Request>>();
  /** Number of requests that each session has in `others`. */
  private readonly sessions = new Map<string, number>();
  private arrivalCount = 0;

  constructor(readonly memory: Reservation) {}

  get isEmpty(): boolean {
    return this.writes.length + this.others.length === 0;
  }

  hasRunnable(hasReplyCapacity: boolean): boolean {
    return this.writes.length > 0 || (hasReplyCapacity && this.others.length > 0);
  }

  add(request: Request, bytes: number): void {
    const { access, session, body } = request;
    const queuedCount = this.sessions.get(session) ?? 0;
    const entry = { arrival: this.arrivalCount++, bytes, request };
    this.memory.resize(this.memory.bytes + bytes);
    if ((access === 'write' || isSearch(body)) && queuedCount === 0) return this.writes.push(entry);
    this.sessions.set(session, queuedCount + 1);
    this.others.push(entry);
  }

  /** Removes and returns the oldest request that can execute. */
  next(hasReplyCapacity: boolean): Request {
    const isWrite = !hasReplyCapacity || firstArrival(this.writes) < firstArrival(this.others);
    const { request, bytes } = (isWrite ? this.writes : this.others).shift()!;
    this.memory.resize(this.memory.bytes - bytes);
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
