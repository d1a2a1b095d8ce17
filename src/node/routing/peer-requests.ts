/**
 * Queues the requests that peers forward to this node's slots, and runs them in arrival order, as many as a turn of the event loop has time for.
 *
 * A peer with too many large replies unsent must wait until some have drained; other peers go on. So do that peer's writes, whose replies are
 * short, unless a read of the same session is queued before them.
 */
import { Queue } from '../../queue.js';
import type { FairScheduler } from '../../resp/fair-scheduler.js';
import type { NodeId } from '../../rpc/transport.js';

interface Asked {
  readonly session: string;
  readonly access: 'read' | 'write';
}

export class PeerRequests<Request extends Asked> {
  private readonly queues = new Map<NodeId, PeerQueue<Request>>();
  private isDue = false;

  constructor(
    private readonly turns: Pick<FairScheduler, 'defer' | 'isTimeUp'>,
    private readonly execute: (from: NodeId, request: Request) => void,
    private readonly hasRoom: (from: NodeId) => boolean,
  ) {}

  add(from: NodeId, request: Request): void {
    let queue = this.queues.get(from);
    if (queue === undefined) {
      if (this.hasRoom(from) && !this.turns.isTimeUp()) return this.execute(from, request);
      queue = new PeerQueue();
      this.queues.set(from, queue);
    }
    queue.add(request);
    this.goOn();
  }

  /** Schedules a run if any request may go on. Also to be called when a peer's replies have drained. */
  goOn(): void {
    if (this.isDue || ![...this.queues].some(([from, queue]) => queue.mayGoOn(this.hasRoom(from)))) return;
    this.isDue = true;
    this.turns.defer(() => this.run());
  }

  private run(): void {
    this.isDue = false;
    for (const [from, queue] of [...this.queues]) {
      if (this.turns.isTimeUp()) break;
      for (let hasRoom = this.hasRoom(from); queue.mayGoOn(hasRoom); hasRoom = this.hasRoom(from)) {
        if (this.turns.isTimeUp()) break;
        this.execute(from, queue.next(hasRoom));
      }
      // Move this peer behind those that had no turn.
      this.queues.delete(from);
      if (!queue.isEmpty) this.queues.set(from, queue);
    }
    this.goOn();
  }
}

/** One peer's waiting requests. Invariant: the requests of a session leave in the order in which they came. */
class PeerQueue<Request extends Asked> {
  private readonly writes = new Queue<Placed<Request>>();
  private readonly others = new Queue<Placed<Request>>();
  /** Number of requests that each session has in `others`. */
  private readonly sessions = new Map<string, number>();
  private added = 0;

  get isEmpty(): boolean {
    return this.writes.length + this.others.length === 0;
  }

  mayGoOn(hasRoom: boolean): boolean {
    return this.writes.length > 0 || (hasRoom && this.others.length > 0);
  }

  add(request: Request): void {
    const { access, session } = request;
    const before = this.sessions.get(session) ?? 0;
    const at = this.added++;
    if (access === 'write' && before === 0) return this.writes.push({ at, request });
    this.sessions.set(session, before + 1);
    this.others.push({ at, request });
  }

  /** Takes the oldest request that may run. */
  next(hasRoom: boolean): Request {
    if (!hasRoom || placeOf(this.writes) < placeOf(this.others)) return this.writes.shift()!.request;
    const { request } = this.others.shift()!;
    const left = this.sessions.get(request.session)! - 1;
    if (left > 0) this.sessions.set(request.session, left);
    else this.sessions.delete(request.session);
    return request;
  }
}

interface Placed<Request> {
  /** Position in the order of arrival. */
  readonly at: number;
  readonly request: Request;
}

function placeOf({ first }: Queue<Placed<unknown>>): number {
  return first?.at ?? Number.POSITIVE_INFINITY;
}
