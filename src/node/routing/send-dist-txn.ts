/**
 * Takes a unit over several slots from a client's session to the leader of its home.
 */
import type { TableInfo } from '../../cluster/topology.js';
import type { CommandSpec } from '../../commands/core/command-spec.js';
import { isWrite, type Request } from '../../commands/core/command-table.js';
import { pause } from '../../runtime/env.js';
import { groupIdOfKey } from '../../slot/model/table-layout.js';
import type { ScriptUser } from '../../slot/model/txn.js';
import type { TopologyView } from '../topology/topology-view.js';
import { chooseCoordinator, type Watched } from './dist-txn.js';
import type { RouteOutcome } from './route.js';
import type { Router } from './router.js';
import type { RequestSender } from './session-queue.js';
import { sendToSlot } from './session-queue.js';

/** One command of a unit. */
export interface DistTxnCommand {
  readonly table: TableInfo;
  readonly request: Request;
}

/** The user whose rights a script runs with; undefined if they are unlimited, or the command is no script. */
export type ScriptUserOf = (spec: CommandSpec) => ScriptUser | undefined;

/** Attempts at a read-only unit whose reply is lost. Retrying is safe, since it changes nothing. */
const READ_ATTEMPTS_MAX = 3;

/** The part of the client's node that is needed here. */
export interface SendDistTxnDeps {
  readonly router: Pick<Router, 'env' | 'settings' | 'nodeId' | 'leaders'>;
  topology(): Pick<TopologyView, 'tableById'>;
}

/** Pause before a refused unit is sent again. */
const RETRY_DELAY_MS = 20;

/** Sends the unit once all earlier requests of the session are answered. The caller must hold later ones until this resolves. */
export async function sendDistTxn(
  deps: SendDistTxnDeps,
  queue: RequestSender,
  txnCommands: readonly DistTxnCommand[],
  scriptUser: ScriptUserOf,
  watched: readonly Watched[] = [],
): Promise<RouteOutcome> {
  await new Promise<void>((resolve) => queue.afterPendingRequests(resolve));
  const { env, settings } = deps.router;
  const deadlineMs = env.monotonicMs() + settings.noLeaderTimeoutMs;
  const isReadOnly = !txnCommands.some(({ request }) => isWrite(request.spec));
  const isLedLocally = (groupId: number): boolean =>
    isReadOnly && deps.router.leaders.get(groupId)?.nodeId === deps.router.nodeId;
  for (let attempt = 1; ; ) {
    const currentCommands = txnCommands.map((command) => ({
      ...command,
      table: deps.topology().tableById(command.table.tableId) ?? command.table,
    }));
    const outcome = await sendToCoordinator(queue, currentCommands, scriptUser, watched, isLedLocally);
    const reason = outcome.kind === 'refused' ? outcome.reason : undefined;
    // A WATCH token is valid only in the slot that issued it, so keys that moved count as changed.
    if (reason === 'moved' && watched.length > 0) return { kind: 'refused', reason: 'touched' };
    // A table that was dropped won't come back.
    if (
      reason === 'moved' &&
      currentCommands.some(({ table }) => deps.topology().tableById(table.tableId) === undefined)
    )
      return outcome;
    // The unit had no effect: a slot that it needs has changed its leader, or was split or merged.
    if ((reason === 'moved' || reason === 'timeout') && env.monotonicMs() < deadlineMs) {
      await pause(env, RETRY_DELAY_MS);
      continue;
    }
    if (outcome.kind !== 'unknown' || !isReadOnly) return outcome;
    if (attempt++ === READ_ATTEMPTS_MAX) return { kind: 'refused', reason: 'timeout' };
  }
}

function sendToCoordinator(
  queue: RequestSender,
  txnCommands: readonly DistTxnCommand[],
  scriptUser: ScriptUserOf,
  watched: readonly Watched[],
  isLedLocally: (groupId: number) => boolean,
): Promise<RouteOutcome> {
  // A script's functions are looked up in the home slot, so the home must be in the script's table.
  const scriptTable = txnCommands.find(({ request }) => request.spec.group === 'scripting')?.table;
  const candidates =
    scriptTable === undefined ? txnCommands : txnCommands.filter(({ table }) => table === scriptTable);
  const groupIds = [
    ...candidates.flatMap(({ table, request }) => request.keys.map((key) => groupIdOfKey(table, key))),
    ...(scriptTable === undefined ? watched.flatMap(({ groupId, keys }) => keys.map(() => groupId)) : []),
  ];
  const coordinator = chooseCoordinator(groupIds, isLedLocally) ?? candidates[0]!.table.groups[0]!.groupId;
  const commands = txnCommands.map(({ table: { tableId }, request: { spec, argv } }) => {
    return { tableId, argv, user: scriptUser(spec) };
  });
  return sendToSlot(queue, coordinator, 'write', { kind: 'unit', watched, commands });
}
