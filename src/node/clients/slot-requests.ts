/**
 * Routes one client's commands to the slots of a table. A table is a Redis database, and a slot is one of its
 * shards, replicated by its own Raft group. A command's `Plan` says which slots it needs. The command then
 * goes to a single slot, is split into independent parts for several slots, or runs as a cross-slot
 * transaction, which is atomic across slots. The session's queue (`node/routing/session-queue.ts`) delivers
 * the resulting requests to the slots' leaders in order.
 *
 * Routing depends on the port that the client connected to. On the standalone port (`'plain'`), any node
 * accepts any keys. On the cluster port, Redis Cluster's rules apply, so a command may get a MOVED redirect
 * or a CROSSSLOT error.
 *
 * Methods that return `'resume' | 'hold'` tell the connection whether it may start the client's next
 * pipelined request now (`'resume'`), or only after this request's reply (`'hold'`).
 */
import type { TableInfo } from '../../cluster/topology.js';
import type { Args, CommandSpec } from '../../commands/core/command-spec.js';
import { isRead, isWrite, type Request, resolveCommand } from '../../commands/core/command-table.js';
import { error, type Reply } from '../../resp/reply.js';
import type { CommandBatch } from '../../slot/model/request-body.js';
import { expectedRangeOfSlot, isByRange, slotOfKey } from '../../slot/model/table-layout.js';
import { CURSOR_DIGITS_MAX, isCursorOfGroup } from '../../slot/state/scan/cursors.js';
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
  'TRYAGAIN the script accesses keys in multiple slots and was not executed; retry the command',
);

/** The part of the session that routing needs. */
export interface RoutingClient {
  readonly port: Port;
  /** Whether the client has sent READONLY, which lets a follower serve its reads. */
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

  /**
   * Runs a command on the slots that it needs. `triedReadNow` is set if the caller has already tried
   * `readNow`.
   */
  run(table: TableInfo, request: Request, respond: OnReply, triedReadNow = false): 'resume' | 'hold' {
    if (request.spec.delegate !== undefined) {
      const { argv, convertReply } = request.spec.delegate(request.argv, table.by === 'range');
      return this.run(table, resolveCommand(argv) as Request, (reply) => respond(convertReply(reply)));
    }
    const plan = this.planRequest(table, request);
    if ('redirect' in plan) respond(plan.redirect);
    else if (plan.kind === 'one') this.runOnSlot(table, plan.slot, request, respond, triedReadNow);
    else if (plan.kind === 'crossSlot') this.runCrossSlot(table, request, respond);
    else this.runPlan(table, plan, request, respond);
    return 'resume';
  }

  /**
   * Runs a scripting command: EVAL, EVALSHA, FCALL, or a SCRIPT or FUNCTION subcommand.
   *
   * A script may access keys that it has not declared, so only running it shows whether one slot is enough.
   * If it accesses a key of another slot, its own slot fails it without effect, with the error kind
   * `foreignKeys` in `reply.why`. The script must then run again as a cross-slot transaction, but the
   * client's later requests must not overtake that second run. The node therefore caches what each script has
   * needed so far, and `route` selects one of three cases:
   * - Undefined (not known yet): the script is tried on the slot of its declared keys, and the client's next
   *   request waits for the reply, so a second run is always in order. The result is cached, unless it is
   *   another error, such as NOSCRIPT, that does not show which keys the script uses.
   * - `crossSlot`: the script runs as a cross-slot transaction from the start.
   * - `singleSlot`: the script is sent to its slot, and the client's pipeline continues. If this call needs
   *   other slots after all, it runs again only if the client has sent nothing since. Otherwise the client
   *   gets TRYAGAIN.
   *
   * None of this applies if cross-slot transactions are not allowed, or if the command only manages scripts.
   * Such a command is routed like any other. In every case, `ScriptManager.run` may first rewrite the
   * `original` request (for example, EVALSHA into EVAL), and then sends it through the given callback.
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
    // Where the script is assumed to be `singleSlot`, the cache is skipped. That assumption can be wrong if the
    // table is split while the call is in flight, or if the script reads a SCAN cursor from a key.
    const name = expectsOneSlot(table, original) ? undefined : routeCacheKey(table, original);
    const route = name === undefined ? 'singleSlot' : routes.get(name);
    const dispatch = (request: Request, done: OnReply): void => {
      if (route === 'crossSlot') return this.runCrossSlot(table, request, done);
      // A local read may reply before this is set.
      let requestCountAtSend: number | undefined;
      this.run(table, request, (reply) => {
        const usesOtherSlots = reply.kind === 'error' && reply.why === 'foreignKeys';
        if (name !== undefined && (usesOtherSlots || reply.kind !== 'error'))
          routes.set(name, usesOtherSlots ? 'crossSlot' : 'singleSlot');
        if (!usesOtherSlots) return done(reply);
        if (route !== 'singleSlot') return this.runCrossSlot(table, request, done);
        // The client's pipeline was not stopped for this call. If a later request has been submitted since,
        // or is waiting in the session's queue, a second run of the script would come after it, out of order.
        const hasSentMore =
          requestCountAtSend !== undefined && this.queue.requestCount !== requestCountAtSend;
        if (hasSentMore || this.queue.isHeld) return done(RETRY_CROSS_SLOT_SCRIPT);
        this.runCrossSlot(table, request, done);
      });
      requestCountAtSend = this.queue.requestCount;
    };
    this.deps.scripts.run(original, table, dispatch, respond);
    return route === undefined ? 'hold' : 'resume';
  }

  /**
   * Determines where a command that is queued after MULTI will run. Returns the id of the Raft group that
   * holds its keys, `MULTIPLE_SLOTS` if it may need several slots (as any script may, through undeclared
   * keys), or the error with which the command is rejected.
   */
  transactionTarget(table: TableInfo, request: Request): number | typeof MULTIPLE_SLOTS | Reply {
    const plan = this.planRequest(table, request);
    if ('redirect' in plan) return plan.redirect;
    const mayBeCrossSlot =
      request.spec.group === 'scripting' && !expectsOneSlot(table, request) && !targetsAllSlots(request);
    if (this.allowsCrossSlot && mayBeCrossSlot) return MULTIPLE_SLOTS;
    if (plan.kind === 'one') return table.groups[plan.slot]!.groupId;
    const hasSeveralKeys = plan.kind === 'crossSlot' || request.keys.length > 1;
    if (this.allowsCrossSlot && (hasSeveralKeys || this.readsEntireSlots(request, plan)))
      return MULTIPLE_SLOTS;
    return table.slots === 1 && plan.kind !== 'crossSlot' ? table.groups[0]!.groupId : CROSS_SLOT;
  }

  /** Returns whether the command reads entire slots, like KEYS and DBSIZE. */
  private readsEntireSlots({ spec, keys }: Request, plan: Plan): boolean {
    return keys.length === 0 && plan.kind !== 'one' && spec.group !== 'scripting';
  }

  runCrossSlot(table: TableInfo, request: Request, respond: OnReply): void {
    if (this.allowsCrossSlot) this.distTxns.add({ table, request, respond });
    else respond(CROSS_SLOT);
  }

  /**
   * Runs a command as a cross-slot transaction because a split has spread its keys over several slots since
   * it was first sent. The session's queue holds back the client's later requests until this command
   * completes, so the transaction is sent through `bypassHold`. Otherwise it would wait for itself.
   */
  async runAsDistTxn(table: TableInfo, request: Request): Promise<RouteOutcome> {
    if (!this.allowsCrossSlot) return MOVED;
    return sendDistTxn(this.deps, this.queue.bypassHold, [{ table, request }], this.client.scriptUser);
  }

  /** Whether a command may use keys of several slots. */
  get allowsCrossSlot(): boolean {
    return this.client.port === 'plain';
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
    this.send(table, slot, spec, argv, this.buildBatch(table, spec, argv), done);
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
   * Runs KEYS. Clients that send the same KEYS command share one scan, which may run in another client's
   * session. This client therefore joins a scan only after its own earlier requests have completed, so that
   * the scan sees its writes.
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
   * Returns whether Redis Cluster routing applies, as it normally does on the cluster port. The exception is
   * a range-partitioned table, which is sharded by key name rather than by hash. Redis Cluster clients cannot
   * compute the slot of a key there, so any node serves any key.
   */
  private usesClusterRouting(table: TableInfo): boolean {
    return this.client.port === 'cluster' && !isByRange(table);
  }

  /**
   * Runs a command such as FLUSHALL in all of `tables` and returns one reply. `ownTable` is the table that
   * the client has selected. Success in only some of the tables is reported as an unknown outcome.
   *
   * On the cluster port, the client sends the command to every master (leader node) of `ownTable`, and each
   * node normally runs it only on the slots that it leads. If this node leads all slots of `ownTable`, no
   * other node receives the command, so this node runs it on all slots of the other tables too.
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

  /**
   * Sends a command to one slot, or serves it synchronously if it is a read that need not wait. `untilMs` is
   * set if the command is being sent again because a split or merge has moved its keys, and is the deadline
   * for such retries.
   */
  route(
    table: TableInfo,
    slot: number,
    spec: CommandSpec,
    argv: Args,
    done: (outcome: RouteOutcome) => void,
    untilMs?: number,
  ): void {
    const body = this.buildBatch(table, spec, argv);
    const replies = isWrite(spec)
      ? undefined
      : this.queue.readNow(table.groups[slot]!.groupId, body, expectedRangeOfSlot(table, slot));
    if (replies !== undefined) done({ kind: 'done', replies });
    else this.send(table, slot, spec, argv, body, done, untilMs);
  }

  /**
   * Wraps a command in a `CommandBatch`. If the client's ACL user is restricted, a script carries that user
   * along, so that the slot can check the commands that the script calls.
   */
  private buildBatch(table: TableInfo, spec: CommandSpec, argv: Args): CommandBatch {
    const user = spec.scripts && this.client.scriptUser(spec, table);
    return user === undefined
      ? { kind: 'pipelined', commands: [argv] }
      : { kind: 'pipelined', commands: [argv], users: [user] };
  }

  /**
   * Queues a command for a slot without trying `readNow`. The request carries the key range that this node
   * believes the slot owns (`expectedRange`), and the information that the queue needs to reroute it if a
   * split or merge has moved its keys (`command`). A rerouted command skips the queue's hold on later
   * requests, because those requests are waiting for it.
   */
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
   * dropped or its slots are unchanged. A command with keys never runs again: its parts have been rerouted
   * until their deadline, and a second run would see the client's later writes.
   */
  private rerouteIfChanged(table: TableInfo, request: Request, respond: OnReply): boolean {
    const latest = this.deps.topology().tableById(table.tableId);
    if (latest === undefined || latest.groups === table.groups || request.keys.length > 0) return false;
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
    const { env, forwarder } = this.deps.router;
    const deps = { random: env.random, scheduler: forwarder.scheduler };
    const sendPart: SendPart = (at, argv, done) =>
      this.route(tableOf(at), plan.parts[at]!.slot, spec, argv, done);
    scatterGather(spec, plan, deps, sendPart, respond, (at) => isByRange(tableOf(at)), restart);
  }
}

/**
 * Returns whether a script is expected to run in one slot. The table must have been created with one slot
 * and never split. (`starts`, the list of slot boundaries, is absent until the first split.) A table that was merged
 * back into one slot does not qualify: its slot has an explicit key range, and so still fails a script that needs the
 * whole table. The slot of a range-partitioned table also fails a script that resumes a SCAN at one of its cursors.
 */
function expectsOneSlot(table: TableInfo, { argv }: Request): boolean {
  if (table.slots > 1 || table.starts !== undefined) return false;
  const isCursor = (arg: Buffer): boolean =>
    arg.length <= CURSOR_DIGITS_MAX &&
    isCursorOfGroup(Number(arg.toString('latin1')), table.groups[0]!.groupId);
  return !isByRange(table) || !argv.some(isCursor);
}

/**
 * Returns the key under which a script's route is cached: `1` or `n` for a table with one or several slots,
 * followed by the script's text, digest or function name. The prefix keeps a script that needs several slots
 * in a sharded table from running as a cross-slot transaction in a single-slot table.
 */
function routeCacheKey({ slots }: TableInfo, { argv }: Request): string {
  return `${slots === 1 ? 1 : 'n'}${argv[1]!.toString('latin1')}`;
}

/**
 * Returns whether this is a SCRIPT or FUNCTION command that applies to the whole table instead of running a
 * script. Among the scripting commands, only these have a routing `policy`.
 */
function targetsAllSlots({ spec }: Request): boolean {
  return spec.policy !== undefined;
}
