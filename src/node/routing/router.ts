/**
 * Takes a session's commands to the leaders of their slots. One lane for each slot (lane.ts) keeps the session's order there.
 *
 * A read of a slot led by this node is answered synchronously where possible, if the session has nothing else under way on that slot.
 *
 * When a slot is split, keys change lanes. The session's earlier requests may still have to follow their keys to the new slot, so its later
 * requests are held until those are answered.
 */
import type { Env } from '../../env.js';
import type { LogPlace } from '../../slot/apply/applier.js';
import type { Group } from '../../slot/model/group.js';
import { HASH_SLOTS } from '../../slot/model/hash.js';
import type { Interval } from '../../slot/model/position.js';
import type { Tracer } from '../measures/tracer.js';
import type { RouterSettings } from '../world/settings.js';
import type { TopologyView } from '../world/topology.js';
import type { Forwarder, LocalSlots, ReadReplies } from './forwarder.js';
import { Lane, Routed } from './lane.js';
import type { Leaders } from './leaders.js';
import type { RouteOutcome, RouteRequest } from './route.js';
import { nameOfReader } from './session-name.js';
import { SharedWalks } from './shared-walks.js';

export type { RouteOutcome, RouteRequest };

/** The node whose clients' commands are routed. */
export interface RoutingNode {
  readonly nodeId: number;
  topology(): Pick<TopologyView, 'layout' | 'isGone'>;
}

export class Router {
  readonly walks = new SharedWalks();

  constructor(
    readonly env: Env,
    private readonly node: RoutingNode,
    readonly local: LocalSlots,
    readonly forwarder: Forwarder,
    readonly leaders: Leaders,
    readonly settings: RouterSettings,
    readonly tracer?: Tracer,
  ) {}

  get nodeId(): number {
    return this.node.nodeId;
  }

  /** A number that changes whenever keys may have moved to other slots. */
  get layout(): number {
    return this.node.topology().layout;
  }

  isGone(groupId: number): boolean {
    return this.node.topology().isGone(groupId);
  }

  /** `name` must be unique in the cluster and through restarts. */
  session(name: string): RouterSession {
    return new RouterSession(this, name);
  }
}

/** The part of a session that sends requests to slots' leaders. */
export type SlotWay = Pick<RouterSession, 'execute' | 'whenAnswered'>;

export class RouterSession {
  /** Log position of the session's newest write in each group, for WAIT. Bounded by the number of groups that the largest table can have. */
  readonly writes = new Map<number, LogPlace>();
  private readonly lanes = new Map<number, Lane>();
  private sequence = 0;
  /** Number of requests so far, including those answered synchronously. */
  asked = 0;
  private unanswered = 0;
  /** This node's id, if the session's client uses client tracking. */
  private reader: number | undefined;
  private layout: number;
  /** Requests made since keys last moved. They wait until all earlier ones are answered, which may still have to go to the new slots. */
  private held: (() => void)[] | undefined;
  /** Sends requests past the hold. It is for requests that the held ones wait for, which would otherwise deadlock. */
  readonly ahead: SlotWay = {
    execute: (groupId, request) => this.execute(groupId, { ...request, isAnew: true }),
    whenAnswered: (next) => next(),
  };
  /** Callbacks of `whenAnswered`: each waits for `left` more answers to requests numbered up to `upTo`. */
  private readonly waiting: { readonly upTo: number; left: number; readonly run: () => void }[] = [];

  constructor(
    private readonly router: Router,
    private ownName: string,
  ) {
    this.layout = router.layout;
  }

  /** The name by which slots' leaders know the session. */
  get name(): string {
    return this.ownName;
  }

  /** Makes replicas track the keys that the session reads. Call it only while no request is under way: it changes the session's name. */
  rememberReads(): void {
    if (this.reader !== undefined) return;
    this.reader = this.router.nodeId;
    this.ownName = nameOfReader(this.reader, this.ownName);
  }

  execute(groupId: number, request: RouteRequest): void {
    const { kind, waits, group, meant } = request;
    const mayBeNow = kind === 'read' && waits === undefined && group.kind !== 'unit';
    const replies = mayBeNow ? this.readNow(groupId, group, meant) : undefined;
    if (replies !== undefined) request.done({ kind: 'done', replies });
    else this.send(groupId, request);
  }

  /** Answers a read synchronously; undefined unless this node leads the slot, the session's lane to it is idle, and the read need not wait. */
  readNow(groupId: number, group: Group, meant: Interval | undefined): ReadReplies {
    if (this.layout !== this.router.layout) this.layoutChanged();
    const lane = this.lanes.get(groupId);
    if (this.held !== undefined || (lane !== undefined && !lane.idle)) return undefined;
    const replies = this.router.local.readNow(groupId, this.name, group, 0, meant, this.reader);
    if (replies !== undefined) this.asked++;
    return replies;
  }

  /** Puts a request into its group's lane, or holds it until earlier requests are answered. */
  send(groupId: number, request: RouteRequest): void {
    if (request.isAnew !== true) this.asked++;
    if (this.layout !== this.router.layout) this.layoutChanged();
    this.unanswered++;
    const sequence = ++this.sequence;
    if (this.held === undefined || request.isAnew) this.submit(groupId, request, sequence);
    else this.held.push(() => this.submit(groupId, request, sequence));
  }

  private submit(groupId: number, request: RouteRequest, sequence: number): void {
    let lane = this.lanes.get(groupId);
    if (lane === undefined) {
      if (this.lanes.size >= LANES_MAX) this.dropIdleLanes();
      lane = new Lane(this.router, this, groupId);
      this.lanes.set(groupId, lane);
    }
    const { kind, here, group, waits, meant, anew, done } = request;
    const followed = this.router.tracer?.asksSlot(groupId);
    lane.submit(
      new Routed(
        lane,
        this.name,
        this.reader,
        kind,
        here,
        group,
        sequence,
        waits,
        meant,
        anew,
        done,
        followed,
      ),
    );
  }

  private layoutChanged(): void {
    this.layout = this.router.layout;
    if (this.unanswered > 0) this.hold();
  }

  /** Holds future requests until all earlier ones are answered, including those that an earlier hold still holds. */
  hold(): void {
    const held: (() => void)[] = [];
    this.held = held;
    this.whenAnswered(() => {
      if (this.held === held) this.held = undefined;
      for (const submit of held) submit();
    });
  }

  /**
   * Calls `run` once all earlier requests are answered, and holds later ones until it resolves. `run` must send its own requests through `own`,
   * which skips the hold. The whole counts as one request.
   */
  async apart(run: (own: SlotWay) => Promise<void>): Promise<void> {
    const held: (() => void)[] = [];
    this.held = held;
    const earlier = new Promise<void>((resolve) => this.whenAnswered(resolve));
    const sequence = ++this.sequence;
    this.unanswered++;
    await earlier;
    await run(this.ahead);
    if (this.held === held) this.held = undefined;
    for (const submit of held) submit();
    this.answered(sequence);
  }

  /** A token for the current hold while no request waits in it, else undefined. An unchanged token shows that nothing was asked since. */
  get end(): object | undefined {
    return this.held?.length === 0 ? this.held : undefined;
  }

  /** Whether new requests are held behind earlier ones. */
  get isHeld(): boolean {
    return this.held !== undefined;
  }

  /** Delivers a request's final outcome. */
  settle(groupId: number, request: Routed, outcome: RouteOutcome): void {
    if (outcome.kind === 'done' && outcome.at !== undefined) this.wrote(groupId, outcome.at);
    request.followed?.ended(outcome.kind);
    request.answer(outcome, request.leader);
    this.answered(request.sequence);
  }

  private answered(sequence: number): void {
    this.unanswered--;
    if (this.waiting.length > 0) this.letGoOn(sequence);
  }

  /** Calls `run` when all requests made so far are answered; later ones don't delay it. Callbacks run in the order of these calls. */
  whenAnswered(run: () => void): void {
    if (this.unanswered === 0) run();
    else this.waiting.push({ upTo: this.sequence, left: this.unanswered, run });
  }

  private wrote(groupId: number, at: LogPlace): void {
    this.writes.set(groupId, at);
    if (this.writes.size <= HASH_SLOTS) return;
    for (const oldest of this.writes.keys()) {
      this.writes.delete(oldest);
      return;
    }
  }

  private letGoOn(answered: number): void {
    for (const one of this.waiting) if (answered <= one.upTo) one.left--;
    while (this.waiting[0]?.left === 0) this.waiting.shift()!.run();
  }

  private dropIdleLanes(): void {
    for (const [groupId, lane] of this.lanes) if (lane.idle) this.lanes.delete(groupId);
  }
}

/** With this many lanes, a session drops its idle ones before it opens another. */
const LANES_MAX = 256;
