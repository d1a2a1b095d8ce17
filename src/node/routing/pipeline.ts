/**
 * Makes the commands of one client connection take effect in order, whatever slots they use
 * (docs/internals/transactions.md). A *unit* is a command, a script or a MULTI block. At any time, one of these is in flight:
 *
 * - Units for a single slot, whose log orders them.
 * - One batch of units for several slots, or with a script. It runs as a transaction, and may complete only a prefix.
 * - One task, which sends its own requests.
 *
 * The rest waits, and is routed with the topology of the time at which it is sent. A unit that a slot rejects after a split
 * or merge goes back to the front. If a batch fails, its first unit is sent alone, so that only those fail that cannot run.
 *
 * The connection's limit on requests in flight bounds the queue (`resp/limits.ts`).
 */
import type { Interval } from '../../slot/model/position.js';
import type { RequestBody } from '../../slot/model/request-body.js';
import { invariant } from '../../util/assert.js';
import { Queue } from '../../util/queue.js';
import { Completions } from './completions.js';
import type { ReadReplies } from './forwarder.js';
import { NO_LEADER, REROUTE_PAUSE_MS, type RouteOutcome, type RouteRequest } from './route.js';
import type { Router } from './router.js';
import { type Patience, sendDistTxn } from './send-dist-txn.js';
import type { SessionQueue } from './session-queue.js';
import type { SessionWrites } from './session-writes.js';
import {
  type PipelineClient,
  planUnit,
  slotRequestOf,
  type Unit,
  type UnitCommand,
  withWatchConflict,
} from './unit.js';

/** A batch takes no more units once their arguments have this size. */
const BATCH_BYTES_TARGET = 1 << 20;

type Rejection = Extract<RouteOutcome, { kind: 'rejected' }>;
/** It must call `end` once. */
type Task = (end: () => void) => void;

export class Pipeline {
  private readonly waiting = new Queue<Unit | Task>();
  /** The number of units in flight to `groupId`, or 1 for a batch or a task. */
  private inFlight = 0;
  private groupId: number | undefined;
  /** The units in flight that were rejected because their keys have moved. */
  private moved: Unit[] = [];
  /** The newest unit that has taken effect, or may have. */
  private executedSequence = 0;
  /** The units up to this one were waiting while another ran out of time. They do not wait that long again. */
  private impatientUpTo = 0;
  /** The slots for whose leader one of those units has waited in vain. */
  private leaderlessSlots: Set<number> | undefined;
  /** A batch that completes only a prefix reduces this limit, so that the rest is not sent once for each unit. */
  private batchUnitsMax = Number.POSITIVE_INFINITY;
  private isAdvancing = false;
  private readonly completions = new Completions();

  constructor(
    /** Only a task may use it directly. */
    readonly slots: SessionQueue,
    private readonly client: PipelineClient,
  ) {}

  get router(): Router {
    return this.slots.router;
  }

  get name(): string {
    return this.slots.name;
  }

  get writes(): SessionWrites {
    return this.slots.writes;
  }

  private get isIdle(): boolean {
    return this.inFlight === 0 && this.waiting.length === 0;
  }

  /** Serves a read synchronously. Returns undefined unless nothing is pending, and the local leader need not wait. */
  readNow(groupId: number, body: RequestBody, expectedRange: Interval | undefined): ReadReplies {
    return this.isIdle ? this.slots.readNow(groupId, body, expectedRange) : undefined;
  }

  add(unit: Unit): void {
    // A script's messages must not overtake a PUBLISH that waits in `whenCompleted`.
    if (this.completions.hasWaiters && unit.commands.some(isScriptCall)) this.runTask((end) => end());
    unit.sequence = this.completions.start();
    unit.span = this.router.tracer?.current;
    const { isIdle } = this;
    const isOnlySlot = unit.groupId !== undefined && unit.commands[0]?.table.slots === 1;
    if (isIdle && isOnlySlot) return this.sendToSlot(unit);
    this.waiting.push(unit);
    if (isIdle) this.batchUnitsMax = Number.POSITIVE_INFINITY;
    // The commands that have arrived together form one batch.
    if (isIdle) queueMicrotask(this.advance);
    else if (this.inFlight > 0 && this.groupId !== undefined) this.advance();
  }

  /** Runs the task after everything earlier has completed, and before anything later. */
  runTask(task: Task): void {
    const sequence = this.completions.start();
    this.waiting.push((end) =>
      task(() => {
        this.completions.end(sequence);
        end();
      }),
    );
    this.advance();
  }

  /** Calls `run` when everything submitted so far has completed. Of the later commands, only scripts wait for it. */
  whenCompleted(run: () => void): void {
    this.completions.afterAll(run);
  }

  /** Like `whenCompleted`, but nothing later is sent before `run` is called. */
  afterPendingRequests(run: () => void): void {
    if (this.isIdle) return run();
    this.runTask((end) => {
      run();
      end();
    });
  }

  /** Sends a request after everything earlier has completed. The caller must hold the connection until it is done. */
  execute(groupId: number, request: RouteRequest): void {
    this.afterPendingRequests(() => this.slots.execute(groupId, request));
  }

  private readonly advance = (): void => {
    if (this.isAdvancing) return;
    this.isAdvancing = true;
    for (
      let next = this.waiting.first;
      next !== undefined && this.moved.length === 0;
      next = this.waiting.first
    ) {
      const groupId = typeof next === 'function' ? undefined : this.replan(next).groupId;
      if (this.inFlight > 0 && (groupId === undefined || groupId !== this.groupId)) break;
      if (typeof next === 'function') this.startTask(this.waiting.shift() as Task);
      else if (this.inFlight > 0 || this.hasFailedSlot(next)) this.sendToSlot(this.waiting.shift() as Unit);
      else this.sendBatch();
    }
    this.isAdvancing = false;
  };

  private startTask(task: Task): void {
    this.inFlight = 1;
    this.groupId = undefined;
    task(() => {
      this.inFlight = 0;
      this.advance();
    });
  }

  private replan(unit: Unit): Unit {
    const topology = this.router.node.topology();
    if (unit.layout !== topology.layout) planUnit(unit, topology, this.client);
    return unit;
  }

  private hasFailedSlot(unit: Unit, groupId = unit.groupId): boolean {
    return (
      unit.sequence <= this.impatientUpTo &&
      groupId !== undefined &&
      this.leaderlessSlots?.has(groupId) === true &&
      this.router.leaders.get(groupId) === undefined
    );
  }

  /** Sends the longest run of units that can go together. */
  private sendBatch(): void {
    const first = this.waiting.first as Unit;
    let [count, bytes, isOneSlot] = [1, sizeOf(first), first.groupId !== undefined];
    while (isBatchable(first) && bytes < BATCH_BYTES_TARGET && count < this.batchUnitsMax) {
      const next = this.waiting.at(count);
      if (next === undefined || typeof next === 'function' || !isBatchable(next)) break;
      if (
        next.commands[0]!.table.tableId !== first.commands[0]!.table.tableId ||
        this.hasFailedSlot(this.replan(next))
      )
        break;
      bytes += sizeOf(next);
      if (bytes > 2 * BATCH_BYTES_TARGET) break;
      isOneSlot &&= next.groupId === first.groupId;
      count++;
    }
    if (isOneSlot) {
      // A local slot may reject the first unit at once, which plans it again.
      const { groupId } = first;
      for (; count > 0 && this.moved.length === 0 && this.groupOfNext === groupId; count--)
        this.sendToSlot(this.waiting.shift() as Unit);
      return;
    }
    const units = Array.from({ length: count }, () => this.waiting.shift() as Unit);
    const send = (): void => this.startTask((end) => void this.runTxn(units).then(end));
    const { tracer } = this.router;
    if (tracer === undefined) send();
    else tracer.resume(units.find(({ span }) => span)?.span, send);
  }

  /** Undefined during a pause, which may begin in the middle of a run. */
  private get groupOfNext(): number | undefined {
    return this.inFlight > 0 && this.groupId === undefined ? undefined : (this.waiting.first as Unit).groupId;
  }

  private async runTxn(units: readonly Unit[]): Promise<void> {
    const first = units[0]!;
    const patience: Patience = {
      waitsForLayout: first.sequence > this.impatientUpTo,
      waitsForLocks: first.sequence > this.impatientUpTo && units.length === 1,
      waitsForLeader: (groupId) => !this.hasFailedSlot(first, groupId),
    };
    const { outcome, anchor, isPrefix } = await sendDistTxn(this.slots, units, this.client, patience);
    if (units.length === 1) return this.complete(first, outcome, anchor);
    if (outcome.kind === 'unknown') {
      for (const unit of units)
        this.complete(unit, unit.kind === 'read' ? { kind: 'rejected', reason: 'timeout' } : outcome);
      return;
    }
    const replies = outcome.kind === 'done' ? outcome.replies : [];
    // In a mixed cluster, a batch succeeds or fails as a whole.
    const isComplete = replies.length === units.reduce((sum, { commands }) => sum + commands.length, 0);
    let [count, at] = [0, 0];
    for (; (isComplete || isPrefix) && at < replies.length; count++) {
      const unit = units[count]!;
      this.complete(unit, { kind: 'done', replies: replies.slice(at, at + unit.commands.length) });
      at += unit.commands.length;
    }
    const isTransient =
      outcome.kind === 'rejected' && (outcome.reason === 'timeout' || outcome.reason === 'noLeader');
    if (count === 0) for (const unit of isTransient ? [first] : units) unit.isAlone = true;
    // After a timeout, the first unit has yet to wait for its keys.
    if (outcome.kind === 'rejected' && outcome.reason !== 'timeout') this.onRejected(first, outcome, anchor);
    this.batchUnitsMax = 2 * (count < units.length ? Math.max(1, count) : this.batchUnitsMax);
    this.putBack(units.slice(count));
  }

  private sendToSlot(unit: Unit): void {
    const { tracer } = this.router;
    if (tracer?.current !== unit.span) return tracer!.resume(unit.span, () => this.sendToSlot(unit));
    const { groupId } = unit;
    if (groupId === undefined) invariant(false, 'a unit that needs a transaction was sent to a slot');
    if (this.hasFailedSlot(unit)) return this.reply(unit, NO_LEADER);
    this.inFlight++;
    this.groupId = groupId;
    const request = slotRequestOf(unit, this.client, (outcome) => this.onSlotOutcome(unit, outcome));
    if (unit.hasTriedReadNow) this.slots.add(groupId, request);
    else this.slots.execute(groupId, request);
  }

  private onSlotOutcome(unit: Unit, outcome: RouteOutcome): void {
    if (this.mustReroute(unit, outcome)) this.moved.push(unit);
    else this.complete(unit, withWatchConflict(unit, outcome));
    if (--this.inFlight > 0) return;
    if (this.moved.length > 0) this.rerouteMoved();
    else if (this.waiting.length > 0) this.advance();
  }

  private mustReroute(unit: Unit, outcome: RouteOutcome): boolean {
    if (outcome.kind !== 'rejected') {
      // In a mixed cluster, a script is logged if its table has one slot.
      const reply = outcome.kind === 'done' ? outcome.replies[0] : undefined;
      const needsTxn =
        reply?.kind === 'error' && reply.why === 'foreignKeys' && unit.kind === 'write' && !unit.isAtomic;
      unit.needsTxn ||= needsTxn && !this.client.isConfined;
      return unit.needsTxn;
    }
    if (outcome.reason !== 'moved' || unit.watched.length > 0) return false;
    const { env, settings, node } = this.router;
    if (unit.sequence <= this.impatientUpTo && unit.layout === node.topology().layout) return false;
    unit.rerouteUntilMs ??= env.monotonicMs() + settings.noLeaderTimeoutMs;
    const hasTables = unit.commands.every(
      ({ table }) => node.topology().tableById(table.tableId) !== undefined,
    );
    return hasTables && env.monotonicMs() < unit.rerouteUntilMs;
  }

  private rerouteMoved(): void {
    const moved = this.moved.sort((a, b) => a.sequence - b.sequence);
    const topology = this.router.node.topology();
    const isSameLayout = moved.some(({ layout, needsTxn }) => layout === topology.layout && !needsTxn);
    const inOrder = moved.filter(({ sequence }) => sequence > this.executedSequence);
    const overtaken = moved.slice(0, moved.length - inOrder.length);
    for (const unit of inOrder) planUnit(unit, topology, this.client);
    this.putBack(inOrder);
    // If this node does not know the new layout yet, it must not send them again at once.
    this.startTask((end) => {
      this.moved = [];
      for (const unit of overtaken) this.reply(unit, NO_LEADER);
      if (isSameLayout) this.router.env.after(REROUTE_PAUSE_MS, end);
      else queueMicrotask(end);
    });
  }

  private putBack(units: readonly Unit[]): void {
    for (const unit of units.toReversed()) this.waiting.unshift(unit);
  }

  /** `groupId` is the slot to which the unit was sent. */
  private complete(unit: Unit, outcome: RouteOutcome, groupId = unit.groupId): void {
    if (outcome.kind === 'rejected') this.onRejected(unit, outcome, groupId);
    else this.executedSequence = Math.max(this.executedSequence, unit.sequence);
    this.reply(unit, outcome);
  }

  private reply(unit: Unit, outcome: RouteOutcome): void {
    unit.done(outcome);
    this.completions.end(unit.sequence);
  }

  private onRejected({ sequence }: Unit, { reason }: Rejection, groupId: number | undefined): void {
    if (reason !== 'noLeader' && reason !== 'timeout' && reason !== 'moved') return;
    if (sequence > this.impatientUpTo) {
      this.impatientUpTo = this.completions.lastSequence;
      this.leaderlessSlots = undefined;
    }
    // A timeout may be due to one locked key.
    if (groupId === undefined || reason !== 'noLeader') return;
    this.leaderlessSlots ??= new Set();
    this.leaderlessSlots.add(groupId);
  }
}

function isBatchable({ isAlone, watched }: Unit): boolean {
  return !isAlone && watched.length === 0;
}

function isScriptCall({ request }: UnitCommand): boolean {
  return request.spec.scripts?.kind === 'call';
}

function sizeOf({ commands }: Unit): number {
  let bytes = 0;
  for (const { request } of commands) for (const { length } of request.argv) bytes += length;
  return bytes;
}
