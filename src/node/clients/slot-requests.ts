/**
 * Routes a session's commands to the slots of a table. A command goes to a single slot, is split into parts
 * for several slots, or runs as a cross-slot transaction.
 */
import { DIST_TXN_LEVEL, READ_VALIDATION_LEVEL } from '../../cluster/features.js';
import type { TableInfo } from '../../cluster/topology.js';
import type { Args, CommandSpec } from '../../commands/core/command-spec.js';
import { isRead, isWrite, type Request } from '../../commands/core/command-table.js';
import { error, type Reply } from '../../resp/reply.js';
import type { CommandBatch } from '../../slot/model/request-body.js';
import { expectedRangeOfSlot, isByRange } from '../../slot/model/table-layout.js';
import { CROSS_SLOT, outcomeToReply } from '../routing/error-replies.js';
import { scanRange } from '../routing/range-scan.js';
import { type CommandSender, MOVED, type RouteOutcome } from '../routing/route.js';
import { scanFrom } from '../routing/scan-routing.js';
import {
  type Plan,
  planOverTables,
  planRequest,
  type SendPart,
  scatterGather,
} from '../routing/scatter-gather.js';
import { type ScriptUserOf, sendDistTxn } from '../routing/send-dist-txn.js';
import type { SessionQueue } from '../routing/session-queue.js';
import { DistTxnPipeline } from './dist-txn-pipeline.js';
import { localSlotFilter, planClusterRequest } from './redis-cluster/cluster-plan.js';
import type { Port, SessionDeps } from './session-deps.js';
import { MULTIPLE_SLOTS } from './transaction.js';

/** Usually the request's `ReplyCallback` (resp/handler.ts), which passes the reply to the connection. */
type OnReply = (reply: Reply) => void;

const RETRY_CROSS_SLOT_SCRIPT = error(
  'TRYAGAIN the script accesses keys in multiple slots and was not run; send it again',
);

/** The part of the session that routing needs. */
export interface RoutingClient {
  readonly port: Port;
  readonly allowFollowerRead: boolean;
  readonly scriptUser: ScriptUserOf;
}

export class SlotRequests implements CommandSender {
  private readonly distTxns: DistTxnPipeline;

  constructor(
    private readonly deps: SessionDeps,
    private readonly queue: SessionQueue,
    private readonly client: RoutingClient,
  ) {
    this.distTxns = new DistTxnPipeline(deps, queue, client.scriptUser);
  }

  /**
   * Serves a read synchronously from a local slot. Returns undefined, without any effect, if that is not
   * possible; the caller must then use `run`.
   */
  readNow(table: TableInfo, request: Request): Reply | undefined {
    const { spec, argv } = request;
    if (!isRead(spec) || spec.scripts !== undefined) return undefined;
    const plan = this.planRequest(table, request);
    if ('redirect' in plan || plan.kind !== 'one') return undefined;
    const body: CommandBatch = { kind: 'pipelined', commands: [argv] };
    return this.queue.readNow(
      table.groups[plan.slot]!.groupId,
      body,
      expectedRangeOfSlot(table, plan.slot),
    )?.[0];
  }

  /**
   * Runs a command on the slots that it needs. `triedReadNow` is set if the caller has already tried
   * `readNow`.
   */
  run(table: TableInfo, request: Request, respond: OnReply, triedReadNow = false): 'resume' | 'hold' {
    const plan = this.planRequest(table, request);
    if ('redirect' in plan) respond(plan.redirect);
    else if (plan.kind === 'one') this.runOnSlot(table, plan.slot, request, respond, triedReadNow);
    else if (plan.kind === 'crossSlot') this.runCrossSlot(table, request, respond);
    else this.runPlan(table, plan, request, respond);
    return 'resume';
  }

  /**
   * Runs a script on the slot of its declared keys. If the script uses keys of other slots, it is rerun as a
   * cross-slot transaction, and later calls take that path directly.
   *
   * Until a call has revealed which path the script needs, the client's next request is held. An error such
   * as NOSCRIPT does not reveal that.
   */
  runScript(table: TableInfo, original: Request, respond: OnReply): 'resume' | 'hold' {
    if (!this.allowsCrossSlot || targetsAllSlots(original)) {
      this.deps.scripts.run(
        original,
        table,
        (rewritten, done) => void this.run(table, rewritten, done),
        respond,
      );
      return 'resume';
    }
    const { routes } = this.deps.scripts;
    // Nothing is cached for a table that has always had one slot, because a script can only encounter other
    // slots there during the first split.
    const name = wasNeverSplit(table) ? undefined : routeCacheKey(table, original);
    const route = name === undefined ? 'singleSlot' : routes.get(name);
    let requestCountAtSend = 0;
    const dispatch = (request: Request, done: OnReply): void => {
      if (route === 'crossSlot') return this.runCrossSlot(table, request, done);
      this.run(table, request, (reply) => {
        const usesOtherSlots = reply.kind === 'error' && reply.why === 'foreignKeys';
        if (name !== undefined && (usesOtherSlots || reply.kind !== 'error'))
          routes.set(name, usesOtherSlots ? 'crossSlot' : 'singleSlot');
        if (!usesOtherSlots) return done(reply);
        if (route !== 'singleSlot') return this.runCrossSlot(table, request, done);
        // Later requests of this client have already been sent, so a second run would be out of order.
        if (this.queue.requestCount !== requestCountAtSend || this.queue.isHeld)
          return done(RETRY_CROSS_SLOT_SCRIPT);
        this.runCrossSlot(table, request, done);
      });
      requestCountAtSend = this.queue.requestCount;
    };
    this.deps.scripts.run(original, table, dispatch, respond);
    return route === undefined ? 'hold' : 'resume';
  }

  /**
   * Returns the Raft group that holds the keys of a command queued after MULTI, `MULTIPLE_SLOTS` if it may
   * need several, or the error that excludes it from the transaction.
   */
  transactionTarget(table: TableInfo, request: Request): number | typeof MULTIPLE_SLOTS | Reply {
    const plan = this.planRequest(table, request);
    if ('redirect' in plan) return plan.redirect;
    const mayBeCrossSlot =
      request.spec.group === 'scripting' && !wasNeverSplit(table) && !targetsAllSlots(request);
    if (this.allowsCrossSlot && mayBeCrossSlot) return MULTIPLE_SLOTS;
    if (plan.kind === 'one') return table.groups[plan.slot]!.groupId;
    if (this.allowsCrossSlot && (request.keys.length > 1 || this.readsEntireSlots(request, plan)))
      return MULTIPLE_SLOTS;
    return table.slots === 1 && plan.kind !== 'crossSlot' ? table.groups[0]!.groupId : CROSS_SLOT;
  }

  /**
   * Returns whether the command reads entire slots, like KEYS and DBSIZE, and all nodes support that in a
   * cross-slot transaction.
   */
  private readsEntireSlots({ spec, keys }: Request, plan: Plan): boolean {
    const isSupported = this.deps.topology().featureLevel >= READ_VALIDATION_LEVEL;
    return isSupported && keys.length === 0 && plan.kind !== 'one' && spec.group !== 'scripting';
  }

  runCrossSlot(table: TableInfo, request: Request, respond: OnReply): void {
    if (this.allowsCrossSlot) this.distTxns.add({ table, request, respond });
    else respond(CROSS_SLOT);
  }

  /**
   * Runs a command whose keys ended up in several slots after a split. It bypasses the session's hold,
   * because the held requests are waiting for this command.
   */
  async runAsDistTxn(table: TableInfo, request: Request): Promise<RouteOutcome> {
    if (!this.allowsCrossSlot) return MOVED;
    return sendDistTxn(this.deps, this.queue.bypassHold, [{ table, request }], this.client.scriptUser);
  }

  /**
   * Whether a command may use keys of several slots. This requires the standalone port, and that all nodes
   * support cross-slot transactions.
   */
  get allowsCrossSlot(): boolean {
    return this.client.port === 'plain' && this.deps.topology().featureLevel >= DIST_TXN_LEVEL;
  }

  private runOnSlot(
    table: TableInfo,
    slot: number,
    { spec, argv }: Request,
    respond: OnReply,
    triedReadNow: boolean,
  ): void {
    const done = (outcome: RouteOutcome): void => respond(outcomeToReply(outcome));
    if (!triedReadNow) return this.route(table, slot, spec, argv, done);
    this.send(table, slot, spec, argv, this.buildBatch(spec, argv), done);
  }

  private runPlan(table: TableInfo, plan: Plan, request: Request, respond: OnReply): void {
    const { spec, argv } = request;
    switch (plan.kind) {
      case 'scan':
        return scanFrom(plan.slot, argv, respond, {
          table,
          includesSlot: this.usesClusterRouting(table) ? localSlotFilter(this.deps, table) : () => true,
          send: (slot, args, done) => this.route(table, slot, spec, args, done),
        });
      case 'range':
        return scanRange(table, plan.interval, argv, {
          send: (slot, args, done) => this.route(table, slot, spec, args, done),
          done: (outcome) => respond(outcomeToReply(outcome)),
        });
      case 'parts':
        if (spec.routing === 'listKeys') return this.runKeysScan(table, plan, request, respond);
        return this.runParts(
          spec,
          plan,
          () => table,
          respond,
          () => this.rerouteIfChanged(table, request, respond),
        );
    }
  }

  /**
   * Runs KEYS. The scan is shared and may run in another client's session, so it first waits for this
   * client's earlier requests.
   */
  private runKeysScan(
    table: TableInfo,
    plan: Plan & { kind: 'parts' },
    { spec, argv }: Request,
    respond: OnReply,
  ): void {
    const { port, allowFollowerRead } = this.client;
    const scanKey = [table.tableId, port, allowFollowerRead, argv[1]!.toString('latin1')].join(' ');
    const startScan = (done: OnReply): void => this.runParts(spec, plan, () => table, done);
    this.queue.afterPendingRequests(() => this.deps.router.keysScans.enqueue(scanKey, startScan, respond));
  }

  planRequest(table: TableInfo, request: Request): Plan | { readonly redirect: Reply } {
    if (this.usesClusterRouting(table))
      return planClusterRequest(this.deps, table, request, this.client.allowFollowerRead);
    return planRequest(request, table);
  }

  /**
   * Returns whether Redis Cluster routing applies. It does on the cluster port, except in a range-partitioned
   * table, where any node serves any key.
   */
  private usesClusterRouting(table: TableInfo): boolean {
    return this.client.port === 'cluster' && !isByRange(table);
  }

  /**
   * Runs a command such as FLUSHALL in several tables and returns one reply. Success in only some of the
   * tables is reported as an unknown outcome.
   *
   * On the cluster port, a client sends the command to each master of its own table. A node that leads all of
   * that table therefore also covers all slots of the other tables.
   */
  runInTables(ownTable: TableInfo, tables: readonly TableInfo[], request: Request, respond: OnReply): void {
    const ownPlan = this.planRequest(ownTable, request);
    if ('redirect' in ownPlan) return respond(ownPlan.redirect);
    const coversAllSlots = ownPlan.kind === 'parts' && ownPlan.parts.length === ownTable.slots;
    const { plan, tableOf } = planOverTables(tables, request, (table) =>
      coversAllSlots ? planRequest(request, table) : this.planRequest(table, request),
    );
    this.runParts(request.spec, plan, tableOf, respond);
  }

  /** Sends a command to one slot. `untilMs` is set if the command is being rerouted. */
  route(
    table: TableInfo,
    slot: number,
    spec: CommandSpec,
    argv: Args,
    done: (outcome: RouteOutcome) => void,
    untilMs?: number,
  ): void {
    const body = this.buildBatch(spec, argv);
    const replies = isWrite(spec)
      ? undefined
      : this.queue.readNow(table.groups[slot]!.groupId, body, expectedRangeOfSlot(table, slot));
    if (replies !== undefined) done({ kind: 'done', replies });
    else this.send(table, slot, spec, argv, body, done, untilMs);
  }

  /**
   * Wraps a command in a `CommandBatch`. A script carries its user if that user's permissions are restricted.
   */
  private buildBatch(spec: CommandSpec, argv: Args): CommandBatch {
    const user = spec.scripts && this.client.scriptUser(spec);
    return user === undefined
      ? { kind: 'pipelined', commands: [argv] }
      : { kind: 'pipelined', commands: [argv], users: [user] };
  }

  /** Sends a command to a slot without trying `readNow`. */
  private send(
    table: TableInfo,
    slot: number,
    spec: CommandSpec,
    argv: Args,
    body: CommandBatch,
    done: (outcome: RouteOutcome) => void,
    rerouteDeadlineMs?: number,
  ): void {
    const kind = isWrite(spec) ? 'write' : 'read';
    const allowFollowerRead = this.client.allowFollowerRead && kind === 'read';
    const expectedRange = expectedRangeOfSlot(table, slot);
    this.queue.add(table.groups[slot]!.groupId, {
      kind,
      allowFollowerRead,
      body,
      expectedRange,
      command: { sender: this, table, slot, spec, argv, rerouteDeadlineMs },
      skipsHold: rerouteDeadlineMs !== undefined,
      done,
    });
  }

  /**
   * Runs the command again with the current topology. Returns false without running it if the table was
   * dropped or its slots are unchanged.
   */
  private rerouteIfChanged(table: TableInfo, request: Request, respond: OnReply): boolean {
    const latest = this.deps.topology().tableById(table.tableId);
    if (latest === undefined || latest.groups === table.groups) return false;
    this.run(latest, request, respond);
    return true;
  }

  private runParts(
    spec: CommandSpec,
    plan: Plan & { kind: 'parts' },
    tableOf: (part: number) => TableInfo,
    respond: OnReply,
    restart: () => boolean = () => false,
  ): void {
    const { random } = this.deps.router.env;
    const sendPart: SendPart = (at, argv, done) =>
      this.route(tableOf(at), plan.parts[at]!.slot, spec, argv, done);
    scatterGather(spec, plan, random, sendPart, respond, (at) => isByRange(tableOf(at)), restart);
  }
}

/**
 * Returns whether the table was created with one slot and has never been split. A slot that acquired all keys
 * through merges does not qualify, because it does not expose them to a script as one keyspace.
 */
function wasNeverSplit({ slots, starts }: TableInfo): boolean {
  return slots === 1 && starts === undefined;
}

/**
 * Returns the script's key in `ScriptRouteCache`. Single-slot tables have separate entries, because a script
 * rarely needs a cross-slot transaction there.
 */
function routeCacheKey({ slots }: TableInfo, { argv }: Request): string {
  return `${slots === 1 ? 1 : 'n'}${argv[1]!.toString('latin1')}`;
}

/** Returns whether this is a SCRIPT or FUNCTION command that goes to all slots of the table. */
function targetsAllSlots({ spec }: Request): boolean {
  return spec.policy !== undefined;
}
