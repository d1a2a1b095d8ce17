/** A *unit* is what takes effect as a whole: a command, a script or a MULTI block. This file decides where one runs. */
import { PARTS_LEVEL } from '../../cluster/features.js';
import type { TableInfo } from '../../cluster/topology.js';
import type { CommandSpec } from '../../commands/core/command-spec.js';
import { isWrite, type Request } from '../../commands/core/command-table.js';
import { keyInOtherDatabase } from '../../commands/keys/databases.js';
import type { CommandBatch } from '../../slot/model/request-body.js';
import { expectedRangeOfGroup } from '../../slot/model/table-layout.js';
import type { ScriptUser } from '../../slot/model/txn.js';
import type { OpenSpan } from '../stats/tracer.js';
import type { TopologyView } from '../topology/topology-view.js';
import type { Watched } from './dist-txn.js';
import type { RouteOutcome, RouteRequest } from './route.js';
import { planRequest } from './scatter-gather.js';

export interface UnitCommand {
  readonly table: TableInfo;
  readonly request: Request;
}

/** Returns the user whose permissions a script runs with, or undefined if that user is unrestricted. */
export type ScriptUserOf = (spec: CommandSpec, table: TableInfo) => ScriptUser | undefined;

/** The settings of a connection that routing needs. */
export interface PipelineClient {
  /** Whether a script may use only one slot, as on the cluster port. */
  readonly isConfined: boolean;
  /** Whether the client has sent READONLY, which lets a follower serve its reads. */
  readonly allowFollowerRead: boolean;
  /** Whether the user may access only certain tables. */
  readonly hasTableList?: boolean;
  readonly scriptUser: ScriptUserOf;
}

type Topology = Pick<TopologyView, 'layout' | 'featureLevel' | 'tableById'>;

const NO_WATCHES: readonly Watched[] = [];

export class Unit {
  readonly kind: 'read' | 'write';
  /** The slot that can run it by itself, or undefined if it needs a transaction. */
  groupId: number | undefined;
  /** The topology's `layout` for which `groupId` and the tables are valid. */
  layout = -1;
  /** Its position in the connection's order. */
  sequence = 0;
  needsTxn = false;
  /** Set once a batch with this unit has failed, or if it spans tables, because a batch has the scripts of only one. */
  isAlone: boolean;
  hasTriedReadNow = false;
  rerouteUntilMs: number | undefined;
  /** Set if the client's request is traced. */
  span: OpenSpan | undefined;

  constructor(
    public commands: readonly UnitCommand[],
    readonly done: (outcome: RouteOutcome) => void,
    /** True for a MULTI block. */
    readonly isAtomic = false,
    readonly watched = NO_WATCHES,
  ) {
    // Watched keys are checked in log order, so a transaction with WATCH is a write even if it only reads.
    this.kind =
      watched.length > 0 || commands.some(({ request }) => isWrite(request.spec)) ? 'write' : 'read';
    this.isAlone =
      commands.length > 1 && commands.some(({ table }) => table.tableId !== commands[0]!.table.tableId);
  }
}

/** Updates the unit for this topology. */
export function planUnit(unit: Unit, topology: Topology, client: PipelineClient): Unit {
  unit.layout = topology.layout;
  unit.hasTriedReadNow = false;
  if (unit.commands.some(({ table }) => topology.tableById(table.tableId) !== table))
    unit.commands = unit.commands.map(({ table, request }) => ({
      table: topology.tableById(table.tableId) ?? table,
      request,
    }));
  unit.groupId = unit.needsTxn ? undefined : onlyGroupOf(unit, topology, client);
  return unit;
}

function onlyGroupOf(
  { commands, watched }: Unit,
  topology: Topology,
  client: PipelineClient,
): number | undefined {
  let only = watched[0]?.groupId;
  for (const command of commands) {
    const groupId = groupOfCommand(command, topology, client);
    only ??= groupId;
    if (groupId === undefined || groupId !== only) return undefined;
  }
  return watched.every(({ groupId }) => groupId === only) ? only : undefined;
}

function groupOfCommand(
  { table, request }: UnitCommand,
  { featureLevel }: Topology,
  client: PipelineClient,
): number | undefined {
  if (keyInOtherDatabase(request.argv) !== undefined) return undefined;
  // In a mixed cluster, a transaction takes several rounds, so a script is logged if it cannot need other slots.
  const mayLogScript =
    featureLevel < PARTS_LEVEL && (client.isConfined || (table.slots === 1 && table.starts === undefined));
  if (request.spec.scripts?.kind === 'call' && !mayLogScript) return undefined;
  if (request.spec.scripts?.kind === 'libraries' && featureLevel >= PARTS_LEVEL) return undefined;
  if (table.slots === 1) return table.groups[0]!.groupId;
  const plan = planRequest(request, table);
  return plan.kind === 'one' ? table.groups[plan.slot]!.groupId : undefined;
}

/** A WATCH token is valid only in the slot that issued it, so keys that have moved count as modified. */
export function withWatchConflict({ watched }: Unit, outcome: RouteOutcome): RouteOutcome {
  const hasMoved = watched.length > 0 && outcome.kind === 'rejected' && outcome.reason === 'moved';
  return hasMoved ? { kind: 'rejected', reason: 'watchConflict' } : outcome;
}

/** Returns the request with which a unit is sent to its only slot. */
export function slotRequestOf(unit: Unit, client: PipelineClient, done: RouteRequest['done']): RouteRequest {
  const { commands, kind, isAtomic, watched } = unit;
  const [first] = commands;
  const hasScript = commands.some(({ request }) => request.spec.scripts !== undefined);
  const users = hasScript
    ? commands.map(({ table, request }) => client.scriptUser(request.spec, table))
    : undefined;
  let body: CommandBatch = {
    kind: isAtomic ? 'atomic' : 'pipelined',
    commands: commands.map(({ request }) => request.argv),
  };
  if (users?.some((user) => user !== undefined)) body = { ...body, users };
  if (watched.length > 0) body = { ...body, watched };
  return {
    kind,
    allowFollowerRead: client.allowFollowerRead && kind === 'read' && !isAtomic,
    body,
    expectedRange: first && expectedRangeOfGroup(first.table, unit.groupId!),
    spec: isAtomic ? undefined : first!.request.spec,
    done,
  };
}
