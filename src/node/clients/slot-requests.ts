/**
 * How a session's commands on keys get to the slots of a table: to one, in parts to several, or as a unit over them.
 */
import { UNITS_LEVEL, UNLOGGED_READS_LEVEL } from '../../cluster/features.js';
import type { TableInfo } from '../../cluster/topology.js';
import type { Args, CommandRow } from '../../commands/core/command-spec.js';
import { isRead, isWrite, type Request } from '../../commands/core/command-table.js';
import { error, type Reply } from '../../resp/reply.js';
import type { CommandGroup } from '../../slot/model/request-body.js';
import { isByRange, meantBy } from '../../slot/model/table-layout.js';
import { CROSS_SLOT, replyTo } from '../routing/error-replies.js';
import { walkRange } from '../routing/range-scan.js';
import { type CommandSender, MOVED, type RouteOutcome } from '../routing/route.js';
import { scanFrom } from '../routing/scan-routing.js';
import { type Plan, planOf, planOverTables, runParts, type SendPart } from '../routing/scatter-gather.js';
import { type ScriptUserOf, sendUnit } from '../routing/send-dist-txn.js';
import type { SessionQueue } from '../routing/session-queue.js';
import { UnitLine } from './dist-txn-pipeline.js';
import { clusterPlan, slotsHere } from './redis-cluster/cluster-plan.js';
import type { Port, SessionHost } from './session-deps.js';
import { SEVERAL } from './transaction.js';

/** Usually the request's `Answer` (resp/handler.ts), which leads to `Connection.answer`. */
type OnReply = (reply: Reply) => void;

const SEND_AGAIN = error('TRYAGAIN the script needs keys of several slots: it was not run, send it again');

/** The session, as far as its requests need it. */
export interface Client {
  readonly port: Port;
  readonly readsHere: boolean;
  readonly scriptUser: ScriptUserOf;
}

export class SlotRequests implements CommandSender {
  private readonly units: UnitLine;

  constructor(
    private readonly host: SessionHost,
    private readonly queue: SessionQueue,
    private readonly client: Client,
  ) {
    this.units = new UnitLine(host, queue, client.scriptUser);
  }

  /** Answers a read synchronously from a local slot. undefined: that was not possible and had no effect; the caller must use `run`. */
  readNow(table: TableInfo, request: Request): Reply | undefined {
    const { row, argv } = request;
    if (!isRead(row) || row.scripts !== undefined) return undefined;
    const plan = this.planIn(table, request);
    if ('redirect' in plan || plan.kind !== 'one') return undefined;
    const group: CommandGroup = { kind: 'lone', commands: [argv] };
    return this.queue.readNow(table.groups[plan.slot]!.groupId, group, meantBy(table, plan.slot))?.[0];
  }

  /** Runs a command on the slots that it needs. `isTried`: the caller has already tried `readNow`. */
  run(table: TableInfo, request: Request, answer: OnReply, isTried = false): 'go' | 'hold' {
    const plan = this.planIn(table, request);
    if ('redirect' in plan) answer(plan.redirect);
    else if (plan.kind === 'one') this.runOnOne(table, plan.slot, request, answer, isTried);
    else if (plan.kind === 'crossSlot') this.runOverSlots(table, request, answer);
    else this.runPlan(table, plan, request, answer);
    return 'go';
  }

  /**
   * Runs a script on the slot of its declared keys. If it uses keys of other slots it runs again as a unit, and later calls go straight to a
   * unit. The client's next request is held until a call has shown whether the script needs a unit; an error such as NOSCRIPT doesn't show that.
   */
  runScript(table: TableInfo, asked: Request, answer: OnReply): 'go' | 'hold' {
    if (!this.maySpread || isWholeTable(asked)) {
      this.host.scripts.run(asked, table, (one, done) => void this.run(table, one, done), answer);
      return 'go';
    }
    const { roads } = this.host.scripts;
    // Nothing is remembered for a table that has always had one slot: a script meets other slots there only during the first split.
    const name = isUndivided(table) ? undefined : nameOfRoad(table, asked);
    const road = name === undefined ? 'narrow' : roads.get(name);
    let askedBy = 0;
    const onSlots = (request: Request, done: OnReply): void => {
      if (road === 'wide') return this.runOverSlots(table, request, done);
      this.run(table, request, (reply) => {
        const isForeign = reply.kind === 'error' && reply.why === 'foreignKeys';
        if (name !== undefined && (isForeign || reply.kind !== 'error'))
          roads.set(name, isForeign ? 'wide' : 'narrow');
        if (!isForeign) return done(reply);
        if (road !== 'narrow') return this.runOverSlots(table, request, done);
        // Later requests of the client have been sent, so a second run would be out of order.
        if (this.queue.requestCount !== askedBy || this.queue.isHeld) return done(SEND_AGAIN);
        this.runOverSlots(table, request, done);
      });
      askedBy = this.queue.requestCount;
    };
    this.host.scripts.run(asked, table, onSlots, answer);
    return road === undefined ? 'hold' : 'go';
  }

  /** The group that has the keys of a command in a transaction, or why the command can't be a part of one. */
  placeOf(table: TableInfo, request: Request): number | typeof SEVERAL | Reply {
    const plan = this.planIn(table, request);
    if ('redirect' in plan) return plan.redirect;
    const mayBeWide = request.row.group === 'scripting' && !isUndivided(table) && !isWholeTable(request);
    if (this.maySpread && mayBeWide) return SEVERAL;
    if (plan.kind === 'one') return table.groups[plan.slot]!.groupId;
    if (this.maySpread && (request.keys.length > 1 || this.readsWholeSlots(request, plan))) return SEVERAL;
    return table.slots === 1 && plan.kind !== 'crossSlot' ? table.groups[0]!.groupId : CROSS_SLOT;
  }

  /** Whether the command reads whole slots, like KEYS and DBSIZE, and all nodes support that in a unit. */
  private readsWholeSlots({ row, keys }: Request, plan: Plan): boolean {
    const isKnown = this.host.topology().featureLevel >= UNLOGGED_READS_LEVEL;
    return isKnown && keys.length === 0 && plan.kind !== 'one' && row.group !== 'scripting';
  }

  runOverSlots(table: TableInfo, request: Request, answer: OnReply): void {
    if (this.maySpread) this.units.add({ table, request, answer });
    else answer(CROSS_SLOT);
  }

  /** Runs a command whose keys a split has put into several slots. It skips the session's hold, because the held requests wait for it. */
  async runAsUnit(table: TableInfo, request: Request): Promise<RouteOutcome> {
    if (!this.maySpread) return MOVED;
    return sendUnit(this.host, this.queue.pastHold, [{ table, request }], this.client.scriptUser);
  }

  /** Whether a command may use keys of several slots: only on the plain port, and if all nodes support units. */
  get maySpread(): boolean {
    return this.client.port === 'plain' && this.host.topology().featureLevel >= UNITS_LEVEL;
  }

  private runOnOne(
    table: TableInfo,
    slot: number,
    { row, argv }: Request,
    answer: OnReply,
    isTried: boolean,
  ): void {
    const done = (outcome: RouteOutcome): void => answer(replyTo(outcome));
    if (!isTried) return this.route(table, slot, row, argv, done);
    this.send(table, slot, row, argv, this.groupOf(row, argv), done);
  }

  private runPlan(table: TableInfo, plan: Plan, request: Request, answer: OnReply): void {
    const { row, argv } = request;
    switch (plan.kind) {
      case 'scan':
        return scanFrom(plan.slot, argv, answer, {
          table,
          isHere: this.speaksOfNodes(table) ? slotsHere(this.host, table) : () => true,
          ask: (slot, args, done) => this.route(table, slot, row, args, done),
        });
      case 'range':
        return walkRange(table, plan.interval, argv, {
          ask: (slot, args, done) => this.route(table, slot, row, args, done),
          done: (outcome) => answer(replyTo(outcome)),
        });
      case 'parts':
        if (row.way === 'names') return this.walk(table, plan, request, answer);
        return this.runParts(
          row,
          plan,
          () => table,
          answer,
          () => this.runAgain(table, request, answer),
        );
    }
  }

  /** Runs KEYS. It first waits for the client's earlier requests, since the walk is shared and may run in another client's session. */
  private walk(
    table: TableInfo,
    plan: Plan & { kind: 'parts' },
    { row, argv }: Request,
    answer: OnReply,
  ): void {
    const { port, readsHere } = this.client;
    const what = [table.tableId, port, readsHere, argv[1]!.toString('latin1')].join(' ');
    const begin = (done: OnReply): void => this.runParts(row, plan, () => table, done);
    this.queue.whenAnswered(() => this.host.router.walks.take(what, begin, answer));
  }

  planIn(table: TableInfo, request: Request): Plan | { readonly redirect: Reply } {
    if (this.speaksOfNodes(table)) return clusterPlan(this.host, table, request, this.client.readsHere);
    return planOf(request, table);
  }

  /** Whether Redis Cluster routing applies: on the cluster port, except in a table by range, where any node serves any key. */
  private speaksOfNodes(table: TableInfo): boolean {
    return this.client.port === 'cluster' && !isByRange(table);
  }

  /**
   * Runs a command in several tables (FLUSHALL) with one answer; success in only some of them is an unknown outcome. On the cluster port a client
   * asks each master of its own table, so a node that leads all of that table covers all slots of the other tables too.
   */
  runInTables(own: TableInfo, tables: readonly TableInfo[], request: Request, answer: OnReply): void {
    const here = this.planIn(own, request);
    if ('redirect' in here) return answer(here.redirect);
    const isWhole = here.kind === 'parts' && here.parts.length === own.slots;
    const { plan, tableOf } = planOverTables(tables, request, (table) =>
      isWhole ? planOf(request, table) : this.planIn(table, request),
    );
    this.runParts(request.row, plan, tableOf, answer);
  }

  /** Sends a command to one slot. `untilMs`: set if the command is being rerouted. */
  route(
    table: TableInfo,
    slot: number,
    row: CommandRow,
    argv: Args,
    done: (outcome: RouteOutcome) => void,
    untilMs?: number,
  ): void {
    const group = this.groupOf(row, argv);
    const replies = isWrite(row)
      ? undefined
      : this.queue.readNow(table.groups[slot]!.groupId, group, meantBy(table, slot));
    if (replies !== undefined) done({ kind: 'done', replies });
    else this.send(table, slot, row, argv, group, done, untilMs);
  }

  /** The command as a CommandGroup (not a Raft group). A script carries its user if that user's rights are limited. */
  private groupOf(row: CommandRow, argv: Args): CommandGroup {
    const user = row.scripts && this.client.scriptUser(row);
    return user === undefined
      ? { kind: 'lone', commands: [argv] }
      : { kind: 'lone', commands: [argv], users: [user] };
  }

  /** Sends a command to a slot without trying `readNow`. */
  private send(
    table: TableInfo,
    slot: number,
    row: CommandRow,
    argv: Args,
    group: CommandGroup,
    done: (outcome: RouteOutcome) => void,
    untilMs?: number,
  ): void {
    const kind = isWrite(row) ? 'write' : 'read';
    const here = this.client.readsHere && kind === 'read';
    const meant = meantBy(table, slot);
    this.queue.add(table.groups[slot]!.groupId, {
      kind,
      here,
      group,
      meant,
      command: { sender: this, table, slot, row, argv, untilMs },
      skipsHold: untilMs !== undefined,
      done,
    });
  }

  /** Runs the command again with the current topology. False: the table is gone or its slots are unchanged, so it was not run. */
  private runAgain(table: TableInfo, request: Request, answer: OnReply): boolean {
    const now = this.host.topology().tableById(table.tableId);
    if (now === undefined || now.groups === table.groups) return false;
    this.run(now, request, answer);
    return true;
  }

  private runParts(
    row: CommandRow,
    plan: Plan & { kind: 'parts' },
    tableOf: (part: number) => TableInfo,
    answer: OnReply,
    restart: () => boolean = () => false,
  ): void {
    const { random } = this.host.router.env;
    const ask: SendPart = (at, argv, done) => this.route(tableOf(at), plan.parts[at]!.slot, row, argv, done);
    runParts(row, plan, random, ask, answer, (at) => isByRange(tableOf(at)), restart);
  }
}

/** Whether the table was made with one slot and was never split. A slot that got all keys by merges doesn't let a script see them as a whole. */
function isUndivided({ slots, starts }: TableInfo): boolean {
  return slots === 1 && starts === undefined;
}

/** The script's key in ScriptRoads. Tables of one slot have separate entries, because a script rarely needs a unit there. */
function nameOfRoad({ slots }: TableInfo, { argv }: Request): string {
  return `${slots === 1 ? 1 : 'n'}${argv[1]!.toString('latin1')}`;
}

/** Whether this is a SCRIPT or FUNCTION command that goes to all slots of the table. */
function isWholeTable({ row }: Request): boolean {
  return row.policy !== undefined;
}
