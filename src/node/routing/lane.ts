/**
 * The ordered queue of one session's requests to one group (router.ts).
 *
 * Several requests may be in flight to one (leader, term), because the stream to it keeps their order; none goes to another leader until all of
 * those have ended. A definite "not the leader" is retried for a while, in the original order. A write of unknown outcome is reported as such and
 * never retried. A read changes nothing, so it is retried, and in the end reported as refused.
 *
 * A retry that would run out of order is refused instead: a write overtaken by any later request of the lane, or a read overtaken by a later
 * write. Reads may overtake each other, as they may in a slot. Requests refused after a split or merge may be overtaken by requests for other
 * keys (overtaken.ts). A read marked `here` goes to this node's own replica first, and to the leader if that refuses it.
 *
 * Time in the queue counts toward no timeout: the reply timeout starts when a request is sent, the no-leader timeout when no leader is known or
 * one refuses.
 */
import type { Env, Timer } from '../../env.js';
import type { Reply } from '../../resp/reply.js';
import type { Interval } from '../../slot/model/position.js';
import type { Outcome, SlotRequest } from '../../slot/requests/request.js';
import type { FollowedRequest } from '../measures/tracer.js';
import type { RouterSettings } from '../world/settings.js';
import type { Asked } from './asked.js';
import type { Forwarder, ForwardOutcome, Leadership, LocalSlots } from './forwarder.js';
import { type Leaders, same } from './leaders.js';
import { isPassed, type Newest, NONE, note, overtaken } from './overtaken.js';
import type { RouteOutcome, RouteRequest } from './route.js';

/** What a lane needs of the router. */
export interface LaneParts {
  readonly env: Env;
  readonly nodeId: number;
  readonly local: LocalSlots;
  readonly forwarder: Forwarder;
  readonly leaders: Leaders;
  readonly settings: RouterSettings;
  /** Whether the group no longer exists, because another one has taken over its keys. */
  isGone(groupId: number): boolean;
}

/** The session that owns a lane. */
export interface LaneSession {
  /** Delivers a request's final outcome. */
  settle(groupId: number, request: Routed, outcome: RouteOutcome): void;
  /** Makes the session's future requests wait until all its earlier ones are answered. */
  hold(): void;
}

/** How often a lane without a leader checks whether its group still exists. */
const GONE_LOOK_MS = 200;

const NO_LEADER: Leadership = { nodeId: 0, term: 0 };

/** A request in a lane. A local slot receives this very object, and retries reuse it, so only one attempt may be in flight at a time. */
export class Routed implements SlotRequest<Reply, Asked> {
  /** The leader that it was last sent to. */
  leader = NO_LEADER;
  deadlineMs = Number.POSITIVE_INFINITY;
  /** When to give up finding a leader; undefined until a leader is first missing or refuses. */
  noLeaderAtMs: number | undefined;
  /** A read whose reply was lost is retried until this time. */
  againUntilMs: number | undefined;

  constructor(
    private readonly lane: Lane,
    readonly session: string,
    readonly reader: number | undefined,
    readonly kind: 'read' | 'write',
    public here: boolean,
    readonly group: Asked,
    readonly sequence: number,
    readonly waits: number | undefined,
    readonly meant: Interval | undefined,
    readonly anew: RouteRequest['anew'],
    readonly answer: RouteRequest['done'],
    readonly followed: FollowedRequest | undefined,
  ) {}

  /** Called by a slot of this node. */
  done(outcome: Outcome<Reply>): void {
    this.lane.endedHere(this, outcome);
  }
}

export class Lane {
  private queue: Routed[] = [];
  private target: Leadership | undefined;
  private underWay = 0;
  /** Refused, to be sent again before anything newer. */
  private again: Routed[] = [];
  /** Requests refused because a split or merge has moved their keys to another slot. */
  private moved: Routed[] = [];
  /** Requests that ran, or may have, since the first one entered `moved`; `ranBefore` has the newest sequence numbers before that. */
  private ranBeside: Routed[] = [];
  private ranBefore = NONE;
  /** Sequence numbers of the newest read and write that ran, or may have. */
  private readonly ranUpTo: Newest = { ...NONE };
  private waiting = false;
  private timer: Timer | undefined;

  constructor(
    private readonly router: LaneParts,
    private readonly session: LaneSession,
    private readonly groupId: number,
  ) {}

  get idle(): boolean {
    return this.queue.length === 0 && this.underWay === 0 && this.again.length + this.moved.length === 0;
  }

  submit(request: Routed): void {
    this.queue.push(request);
    this.drain();
  }

  private drain(): void {
    this.sendQueue();
    if (this.underWay === 0 && this.moved.length > 0) this.sendOn();
  }

  private sendQueue(): void {
    while (this.queue.length > 0) {
      // Retries go first, and only once all requests in flight have ended.
      if (this.again.length > 0 || this.isBehindMoved(this.queue[0]!)) return;
      const leader = this.targetOf(this.queue[0]!);
      if (leader === undefined) return this.router.isGone(this.groupId) ? this.leave() : this.wait();
      if (this.underWay > 0 && !same(leader, this.target)) return;
      this.target = leader;
      this.send(this.queue.shift()!, leader);
    }
  }

  /** Whether an earlier request is in `moved`. This one must then wait: it may need the same keys, wherever they are now. */
  private isBehindMoved({ sequence }: Routed): boolean {
    return this.moved.some((one) => one.sequence < sequence);
  }

  /** Where to send the request. Term 0 addresses this node's own replica, leader or not. */
  private targetOf(request: Routed): Leadership | undefined {
    const { leaders, local, nodeId } = this.router;
    const leader = leaders.of(this.groupId);
    const elsewhere = request.here && leader?.nodeId !== nodeId;
    return elsewhere && local.leadership(this.groupId).nodeId !== 0 ? { nodeId, term: 0 } : leader;
  }

  private send(request: Routed, leader: Leadership): void {
    this.underWay++;
    request.leader = leader;
    const { groupId, router } = this;
    request.deadlineMs = router.env.monotonicMs() + router.settings.requestTimeoutMs;
    const { nodeId, term } = leader;
    if (nodeId === router.nodeId) router.local.execute(groupId, request, term);
    else router.forwarder.send(nodeId, groupId, term, request, (outcome) => this.ended(request, outcome));
  }

  /** Called by a slot of this node, which knows the leader if it is another node. */
  endedHere(request: Routed, outcome: Outcome<Reply>): void {
    if (outcome.kind !== 'refused') return this.ended(request, outcome);
    this.ended(request, { ...outcome, leader: this.router.local.leadership(this.groupId) });
  }

  private ended(request: Routed, outcome: ForwardOutcome): void {
    // News of a leader may wake this very lane. The request still counts as in flight then, so that no later one can pass it.
    this.reportLeader(request.leader, outcome);
    this.underWay--;
    if (request.here) this.leaveReplica(request);
    const isMoved = outcome.kind === 'refused' && outcome.why === 'moved' && request.anew !== undefined;
    const retry = !isMoved && this.mayRetry(request, outcome);
    if (isMoved) this.sentBack(request);
    else if (retry) this.again.push(request);
    else if (outcome.kind !== 'refused') this.ran(request);
    const passed = this.underWay === 0 && this.again.length > 0 ? this.takeAgain() : [];
    if (!retry && !isMoved) this.session.settle(this.groupId, request, settled(request, outcome));
    for (const each of passed) this.refuse(each);
    this.drain();
  }

  private ran(request: Routed): void {
    note(this.ranUpTo, request);
    if (this.moved.length > 0) this.ranBeside.push(request);
  }

  private sentBack(request: Routed): void {
    if (this.moved.length === 0) this.ranBefore = { ...this.ranUpTo };
    this.moved.push(request);
  }

  /** The group no longer exists: treats all queued requests as moved. */
  private leave(): void {
    for (const request of this.queue.splice(0)) this.sentBack(request);
  }

  /**
   * Routes the moved requests again, in order, with the queued ones behind them, whose keys may have moved too. Does nothing while an older
   * request is still queued for this group.
   */
  private sendOn(): void {
    const { moved, queue } = this;
    if (queue[0] !== undefined && !this.isBehindMoved(queue[0])) return;
    this.moved = [];
    this.queue = queue.filter(({ anew }) => anew === undefined);
    const all = [...moved, ...queue.filter(({ anew }) => anew !== undefined)];
    const late = overtaken(all, this.ranBeside.splice(0));
    // They get new sequence numbers, so newer requests of the session must wait for them.
    this.session.hold();
    for (const request of all.sort((a, b) => a.sequence - b.sequence)) {
      if (late.has(request) || isPassed(request, this.ranBefore)) {
        this.refuse(request);
        continue;
      }
      if (request.anew === undefined) {
        this.session.settle(this.groupId, request, { kind: 'refused', why: 'moved' });
        continue;
      }
      request.anew((outcome, leader = request.leader) => {
        request.leader = leader;
        this.session.settle(this.groupId, request, outcome);
      });
    }
    this.sendQueue();
  }

  /** A retry goes to the leader, with a fresh no-leader timeout: time spent at the local replica doesn't count. */
  private leaveReplica(request: Routed): void {
    request.here = false;
    request.noLeaderAtMs = undefined;
  }

  /** Puts the retries at the front of the queue. Returns those that were overtaken and must be refused instead. */
  private takeAgain(): readonly Routed[] {
    const again = this.again.sort((a, b) => a.sequence - b.sequence);
    this.again = [];
    this.queue = [...again.filter((request) => !isPassed(request, this.ranUpTo)), ...this.queue];
    return again.filter((request) => isPassed(request, this.ranUpTo));
  }

  /** Tells the node what the outcome says about the leader that the request was sent to. */
  private reportLeader(leader: Leadership, outcome: ForwardOutcome): void {
    const { leaders } = this.router;
    if (outcome.kind === 'unknown') leaders.doubt(this.groupId, leader);
    if (outcome.kind !== 'refused' || outcome.why !== 'notLeader') return;
    leaders.doubt(this.groupId, leader);
    if (outcome.leader !== undefined && !same(outcome.leader, leader))
      leaders.learn(this.groupId, outcome.leader);
  }

  private mayRetry(request: Routed, outcome: ForwardOutcome): boolean {
    if (outcome.kind === 'done') return false;
    const { env, settings } = this.router;
    const nowMs = env.monotonicMs();
    if (outcome.kind === 'unknown') {
      request.againUntilMs ??= nowMs + settings.requestTimeoutMs;
      return request.kind === 'read' && request.againUntilMs > nowMs;
    }
    return outcome.why === 'notLeader' && this.noLeaderLimitMs(request) > nowMs;
  }

  /** No leader is known: waits for one, and refuses what has waited too long. */
  private wait(): void {
    if (this.waiting) return;
    this.waiting = true;
    const woken = (): void => {
      this.waiting = false;
      this.timer?.cancel();
      this.drain();
    };
    this.router.leaders.whenKnown(this.groupId, woken);
    this.timer = this.router.env.after(
      Math.max(0, Math.min(GONE_LOOK_MS, this.oldestLimitMs() - this.router.env.monotonicMs())),
      () => {
        this.router.leaders.stopWaiting(this.groupId, woken);
        this.waiting = false;
        this.refuseLate();
        this.drain();
      },
    );
  }

  /** When the request gives up finding a leader. The first call starts that timeout. */
  private noLeaderLimitMs(request: Routed): number {
    const { env, settings } = this.router;
    const { noLeaderTimeoutMs, requestTimeoutMs } = settings;
    request.noLeaderAtMs ??= env.monotonicMs() + Math.min(noLeaderTimeoutMs, requestTimeoutMs);
    return request.noLeaderAtMs;
  }

  private oldestLimitMs(): number {
    return this.queue.reduce((oldest, request) => Math.min(oldest, this.noLeaderLimitMs(request)), Infinity);
  }

  private refuseLate(): void {
    const nowMs = this.router.env.monotonicMs();
    const late = this.queue.filter((request) => this.noLeaderLimitMs(request) <= nowMs);
    this.queue = this.queue.filter((request) => this.noLeaderLimitMs(request) > nowMs);
    for (const request of late) this.refuse(request);
  }

  private refuse(request: Routed): void {
    this.session.settle(this.groupId, request, { kind: 'refused', why: 'noLeader' });
  }
}

/** The outcome that the session sees: a final `notLeader` becomes `noLeader`, and a read of unknown outcome becomes a timeout. */
function settled({ kind }: Routed, outcome: ForwardOutcome): RouteOutcome {
  if (outcome.kind === 'unknown' && kind === 'read') return { kind: 'refused', why: 'timeout' };
  if (outcome.kind !== 'refused') return outcome;
  return { kind: 'refused', why: outcome.why === 'notLeader' ? 'noLeader' : outcome.why };
}
