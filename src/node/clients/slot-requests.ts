/**
 * Routes one client's commands to the slots of a table. A command with keys, a script and a MULTI block become units of the
 * connection's pipeline (`node/routing/pipeline.ts`). A command without keys is a task there, which asks each slot that it
 * concerns.
 *
 * Routing depends on the port that the client connected to. On the standalone port (`'plain'`), any node
 * accepts any keys. On the cluster port, Redis Cluster's rules apply, so a command may get a MOVED redirect
 * or a CROSSSLOT error.
 */
import { PARTS_LEVEL } from '../../cluster/features.js';
import type { TableInfo } from '../../cluster/topology.js';
import type { Args, CommandSpec } from '../../commands/core/command-spec.js';
import { isRead, isWrite, type Request, resolveCommand } from '../../commands/core/command-table.js';
import type { Reply } from '../../resp/reply.js';
import type { CommandBatch } from '../../slot/model/request-body.js';
import { expectedRangeOfSlot, isByRange, slotOfKey } from '../../slot/model/table-layout.js';
import type { Watched } from '../routing/dist-txn.js';
import { CROSS_SLOT, outcomeToReply, TABLE_DROPPED } from '../routing/error-replies.js';
import type { Pipeline } from '../routing/pipeline.js';
import { scanRange } from '../routing/range-scan.js';
import { MOVED, REROUTE_PAUSE_MS, type RouteOutcome } from '../routing/route.js';
import { scanFrom } from '../routing/scan-routing.js';
import {
  type Plan,
  planOverTables,
  planRequest,
  type SendPart,
  scatterGather,
} from '../routing/scatter-gather.js';
import { type PipelineClient, planUnit, Unit, type UnitCommand } from '../routing/unit.js';
import { planClusterRequest } from './redis-cluster/cluster-plan.js';
import { scanOnClusterPort } from './redis-cluster/cluster-scan.js';
import type { Port, SessionDeps } from './session-deps.js';

/** Usually the request's `ReplyCallback` (resp/handler.ts), which passes the reply to the connection. */
type OnReply = (reply: Reply) => void;

/** The part of the session that routing needs. */
export interface RoutingClient extends PipelineClient {
  readonly port: Port;
}

export class SlotRequests {
  constructor(
    private readonly deps: SessionDeps,
    private readonly queue: Pipeline,
    private readonly client: RoutingClient,
  ) {}

  /**
   * Serves a read synchronously, which is possible if it needs one slot, this node leads that slot, and the
   * read does not have to wait. Otherwise returns undefined without any effect, and the caller must use
   * `run`.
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

  /** Tells the local replica about a read of one value, before the read is validated and run. */
  expect(table: TableInfo, request: Request): Promise<void> | undefined {
    const { spec } = request;
    if (!isRead(spec) || spec.isBlind !== undefined || request.keys.length !== 1) return undefined;
    const key = request.keys[0]!;
    return this.deps.router.local.expectRead?.(table.groups[slotOfKey(table, key)]!.groupId, key);
  }

  /** Runs a command on the slots that it needs. `triedReadNow` is set if the caller has already tried `readNow`. */
  run(table: TableInfo, request: Request, respond: OnReply, triedReadNow = false): void {
    const { spec } = request;
    if (spec.delegate !== undefined) {
      const { argv, convertReply } = spec.delegate(request.argv, table.by === 'range');
      return this.run(table, resolveCommand(argv) as Request, (reply) => respond(convertReply(reply)));
    }
    const plan = this.planRequest(table, request);
    if ('redirect' in plan) return respond(plan.redirect);
    const kind = spec.scripts?.kind;
    const isUnit =
      kind === 'call' || (kind === 'libraries' && this.deps.topology().featureLevel >= PARTS_LEVEL);
    if (request.keys.length === 0 && !isUnit) return this.runKeyless([table], request, respond);
    if (plan.kind === 'crossSlot' && !this.maySpanSlots(table, spec)) return respond(CROSS_SLOT);
    const unit = new Unit([{ table, request }], (outcome) => respond(outcomeToReply(outcome)));
    if (plan.kind !== 'one' || spec.scripts !== undefined || spec.otherDatabase !== undefined)
      return this.add(unit);
    unit.groupId = table.groups[plan.slot]!.groupId;
    unit.layout = this.deps.topology().layout;
    unit.hasTriedReadNow = triedReadNow;
    this.queue.add(unit);
  }

  /** Runs commands as one transaction. */
  runAtomically(commands: readonly UnitCommand[], watched?: readonly Watched[]): Promise<RouteOutcome> {
    return new Promise((done) => this.add(new Unit(commands, done, true, watched)));
  }

  private add(unit: Unit): void {
    this.queue.add(planUnit(unit, this.deps.topology(), this.client));
  }

  /** Runs EVAL, EVALSHA, FCALL, or a SCRIPT or FUNCTION subcommand. `ScriptManager` may rewrite the request first. */
  runScript(table: TableInfo, original: Request, respond: OnReply): void {
    this.deps.scripts.run(original, table, (request, done) => this.run(table, request, done), respond);
  }

  /**
   * Checks a command that is queued after MULTI. On the cluster port, returns the group that holds its keys, or the error
   * with which it is rejected.
   */
  transactionTarget(table: TableInfo, request: Request): number | Reply | undefined {
    if (this.allowsCrossSlot) return undefined;
    if (request.keys.length === 0 && request.spec.scripts?.kind === 'call') return undefined;
    const plan = this.planRequest(table, request);
    if ('redirect' in plan) return plan.redirect;
    if (plan.kind === 'one') return table.groups[plan.slot]!.groupId;
    return table.slots === 1 && plan.kind !== 'crossSlot' ? table.groups[0]!.groupId : CROSS_SLOT;
  }

  /** Whether a command may use keys of several slots. */
  get allowsCrossSlot(): boolean {
    return this.client.port === 'plain';
  }

  /** A cluster client cannot compute the slots of a range-partitioned table, so it cannot divide an MGET itself. */
  private maySpanSlots(table: TableInfo, { policy }: CommandSpec): boolean {
    return this.allowsCrossSlot || (isByRange(table) && policy?.request === 'multi_shard');
  }

  /**
   * Runs a command without keys in all of `tables`, and returns one reply. `ownTable` is the table that the client has
   * selected.
   */
  runKeyless(tables: readonly TableInfo[], request: Request, respond: OnReply, ownTable = tables[0]!): void {
    if (this.isAtomicAcrossSlots(tables, request.spec)) {
      const commands = tables.map((table) => ({ table, request }));
      return this.add(new Unit(commands, (outcome) => respond(outcomeToReply(outcome)), tables.length > 1));
    }
    const { env, settings } = this.deps.router;
    const latest = (table: TableInfo): TableInfo | undefined => this.deps.topology().tableById(table.tableId);
    this.queue.runTask((end) => {
      let deadlineMs: number | undefined;
      const onReply = (reply: Reply): void => {
        const isMoved = reply === outcomeToReply(MOVED) && latest(ownTable) !== undefined;
        if (isMoved) deadlineMs ??= env.monotonicMs() + settings.noLeaderTimeoutMs;
        if (isMoved && env.monotonicMs() < deadlineMs!) return void env.after(REROUTE_PAUSE_MS, attempt);
        // Some slots may have run the write.
        respond(isMoved && isWrite(request.spec) ? outcomeToReply({ kind: 'unknown' }) : reply);
        end();
      };
      const attempt = (): void => {
        const table = latest(ownTable) ?? ownTable;
        if (request.spec.routing !== 'databases') this.runInSlots(table, request, onReply);
        else
          this.runInTables(
            table,
            tables.flatMap((other) => latest(other) ?? []),
            request,
            onReply,
          );
      };
      attempt();
    });
  }

  /** Returns true for DBSIZE and flushes that concern several slots. In a mixed cluster, those would be limited in size. */
  private isAtomicAcrossSlots(tables: readonly TableInfo[], spec: CommandSpec): boolean {
    const coversTable = spec.policy?.request === 'all_shards' && spec.group !== 'scripting';
    const isScan = spec.routing === 'listKeys' || spec.routing === 'randomKey';
    const hasSeveralSlots = tables.length > 1 || tables[0]!.slots > 1;
    return (
      coversTable &&
      !isScan &&
      hasSeveralSlots &&
      this.allowsCrossSlot &&
      this.deps.topology().featureLevel >= PARTS_LEVEL
    );
  }

  private runInSlots(table: TableInfo, request: Request, respond: OnReply): void {
    const { spec, argv } = request;
    const plan = this.planRequest(table, request);
    if ('redirect' in plan) return respond(plan.redirect);
    const send = (slot: number, args: Args, done: (outcome: RouteOutcome) => void): void =>
      this.route(table, slot, spec, args, done);
    const done = (outcome: RouteOutcome): void => respond(outcomeToReply(outcome));
    switch (plan.kind) {
      case 'one':
        return send(plan.slot, argv, done);
      case 'scan':
        return this.usesClusterRouting(table)
          ? scanOnClusterPort(this.deps, table, argv, send, respond)
          : scanFrom(plan.slot, argv, respond, { table, includesSlot: () => true, send });
      case 'range':
        return scanRange(table, plan.interval, argv, { send, done });
      case 'parts': {
        if (spec.routing !== 'listKeys') return this.runParts(spec, plan, () => table, respond);
        // Clients that send the same KEYS command share one scan, which may run in another client's session.
        const { port, allowFollowerRead } = this.client;
        const scanKey = [table.tableId, port, allowFollowerRead, argv[1]!.toString('latin1')].join(' ');
        const scan = (onReply: OnReply): void => this.listKeys(table, request, onReply);
        return this.deps.router.keysScans.enqueue(scanKey, scan, respond);
      }
    }
  }

  /** Plans the KEYS again, because it may have waited for others. */
  private listKeys(known: TableInfo, request: Request, respond: OnReply): void {
    const topology = this.deps.topology();
    const table = topology.tableById(known.tableId);
    if (table === undefined) return respond(TABLE_DROPPED);
    const plan = this.planRequest(table, request) as Plan & { kind: 'parts' };
    if (topology.featureLevel < PARTS_LEVEL) return this.runParts(request.spec, plan, () => table, respond);
    const groupIds = plan.parts.map(({ slot }) => table.groups[slot]!.groupId);
    this.deps.distTxns!.listKeys(groupIds, request.argv[1]!, (outcome) => respond(outcomeToReply(outcome)));
  }

  planRequest(table: TableInfo, request: Request): Plan | { readonly redirect: Reply } {
    if (this.usesClusterRouting(table))
      return planClusterRequest(this.deps, table, request, this.client.allowFollowerRead);
    return planRequest(request, table);
  }

  /**
   * Returns whether Redis Cluster routing applies, as it normally does on the cluster port. The exception is
   * a range-partitioned table, which is sharded by key name rather than by hash. Redis Cluster clients cannot
   * compute the slot of a key there, so any node serves any key.
   */
  private usesClusterRouting(table: TableInfo): boolean {
    return this.client.port === 'cluster' && !isByRange(table);
  }

  /**
   * On the cluster port, the client sends a flush to every master (leader node) of `ownTable`, and each node normally
   * runs it only on the slots that it leads. If this node leads all slots of `ownTable`, no other node receives the
   * command, so this node runs it on all slots of the other tables too.
   */
  private runInTables(
    ownTable: TableInfo,
    tables: readonly TableInfo[],
    request: Request,
    respond: OnReply,
  ): void {
    const ownPlan = this.planRequest(ownTable, request);
    if ('redirect' in ownPlan) return respond(ownPlan.redirect);
    const coversAllSlots = ownPlan.kind === 'parts' && ownPlan.parts.length === ownTable.slots;
    const { plan, tableOf } = planOverTables(tables, request, (table) =>
      coversAllSlots ? planRequest(request, table) : this.planRequest(table, request),
    );
    this.runParts(request.spec, plan, tableOf, respond);
  }

  /** Runs a command that this node has composed. One without keys goes to the given slot. */
  runOnSlot(table: TableInfo, slot: number, spec: CommandSpec, argv: Args, respond: OnReply): void {
    const request = resolveCommand(argv);
    const done = (outcome: RouteOutcome): void => respond(outcomeToReply(outcome));
    if (request.kind === 'request' && request.keys.length > 0) this.add(new Unit([{ table, request }], done));
    else this.queue.afterPendingRequests(() => this.route(table, slot, spec, argv, done));
  }

  /** Sends a command of the current task to one slot. */
  private route(
    table: TableInfo,
    slot: number,
    spec: CommandSpec,
    argv: Args,
    done: (outcome: RouteOutcome) => void,
  ): void {
    const kind = isWrite(spec) ? 'write' : 'read';
    this.queue.slots.execute(table.groups[slot]!.groupId, {
      kind,
      allowFollowerRead: this.client.allowFollowerRead && kind === 'read',
      body: { kind: 'pipelined', commands: [argv] },
      expectedRange: expectedRangeOfSlot(table, slot),
      done,
    });
  }

  private runParts(
    spec: CommandSpec,
    plan: Plan & { kind: 'parts' },
    tableOf: (part: number) => TableInfo,
    respond: OnReply,
  ): void {
    const { env, forwarder } = this.deps.router;
    const deps = { random: env.random, scheduler: forwarder.scheduler };
    const sendPart: SendPart = (at, argv, done) =>
      this.route(tableOf(at), plan.parts[at]!.slot, spec, argv, done);
    scatterGather(spec, plan, deps, sendPart, respond, (at) => isByRange(tableOf(at)));
  }
}
