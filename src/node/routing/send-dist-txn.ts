/**
 * Takes a unit over several slots from a client's session to the leader of its home.
 */
import type { TableInfo } from '../../cluster/topology.js';
import type { CommandRow } from '../../commands/core/command-spec.js';
import { isWrite, type Request } from '../../commands/core/command-table.js';
import { pause } from '../../runtime/env.js';
import { groupOfKey } from '../../slot/model/table-layout.js';
import type { ScriptUser } from '../../slot/model/txn.js';
import type { TopologyView } from '../topology/topology-view.js';
import { homeOf, type Watched } from './dist-txn.js';
import type { RouteOutcome } from './route.js';
import type { Router } from './router.js';
import type { RequestSender } from './session-queue.js';
import { sendToSlot } from './session-queue.js';

/** One command of a unit. */
export interface UnitCommand {
  readonly table: TableInfo;
  readonly request: Request;
}

/** The user whose rights a script runs with; undefined if they are unlimited, or the command is no script. */
export type ScriptUserOf = (row: CommandRow) => ScriptUser | undefined;

/** Attempts at a read-only unit whose reply is lost. Retrying is safe, since it changes nothing. */
const READ_ATTEMPTS_MAX = 3;

/** The part of the client's node that is needed here. */
export interface UnitHost {
  readonly router: Pick<Router, 'env' | 'settings' | 'nodeId' | 'leaders'>;
  topology(): Pick<TopologyView, 'tableById'>;
}

/** Pause before a refused unit is sent again. */
const AGAIN_MS = 20;

/** Sends the unit once all earlier requests of the session are answered. The caller must hold later ones until this resolves. */
export async function sendUnit(
  host: UnitHost,
  queue: RequestSender,
  unitCommands: readonly UnitCommand[],
  scriptUser: ScriptUserOf,
  watched: readonly Watched[] = [],
): Promise<RouteOutcome> {
  await new Promise<void>((resolve) => queue.whenAnswered(resolve));
  const { env, settings } = host.router;
  const untilMs = env.monotonicMs() + settings.noLeaderTimeoutMs;
  const onlyReads = !unitCommands.some(({ request }) => isWrite(request.row));
  const isNear = (groupId: number): boolean =>
    onlyReads && host.router.leaders.of(groupId)?.nodeId === host.router.nodeId;
  for (let attempt = 1; ; ) {
    const now = unitCommands.map((one) => ({
      ...one,
      table: host.topology().tableById(one.table.tableId) ?? one.table,
    }));
    const outcome = await sendToHome(queue, now, scriptUser, watched, isNear);
    const why = outcome.kind === 'refused' ? outcome.why : undefined;
    // A WATCH token is valid only in the slot that issued it, so keys that moved count as changed.
    if (why === 'moved' && watched.length > 0) return { kind: 'refused', why: 'touched' };
    // A table that was dropped won't come back.
    if (why === 'moved' && now.some(({ table }) => host.topology().tableById(table.tableId) === undefined))
      return outcome;
    // The unit had no effect: a slot that it needs has changed its leader, or was split or merged.
    if ((why === 'moved' || why === 'timeout') && env.monotonicMs() < untilMs) {
      await pause(env, AGAIN_MS);
      continue;
    }
    if (outcome.kind !== 'unknown' || !onlyReads) return outcome;
    if (attempt++ === READ_ATTEMPTS_MAX) return { kind: 'refused', why: 'timeout' };
  }
}

function sendToHome(
  queue: RequestSender,
  unitCommands: readonly UnitCommand[],
  scriptUser: ScriptUserOf,
  watched: readonly Watched[],
  isNear: (groupId: number) => boolean,
): Promise<RouteOutcome> {
  // A script's functions are looked up in the home slot, so the home must be in the script's table.
  const scripted = unitCommands.find(({ request }) => request.row.group === 'scripting')?.table;
  const atHome =
    scripted === undefined ? unitCommands : unitCommands.filter(({ table }) => table === scripted);
  const groupIds = [
    ...atHome.flatMap(({ table, request }) => request.keys.map((key) => groupOfKey(table, key))),
    ...(scripted === undefined ? watched.flatMap(({ groupId, keys }) => keys.map(() => groupId)) : []),
  ];
  const home = homeOf(groupIds, isNear) ?? atHome[0]!.table.groups[0]!.groupId;
  const commands = unitCommands.map(({ table: { tableId }, request: { row, argv } }) => {
    return { tableId, argv, user: scriptUser(row) };
  });
  return sendToSlot(queue, home, 'write', { kind: 'unit', watched, commands });
}
