/**
 * Sends a cross-slot transaction (one whose keys are in several shards) from a client's session to the node
 * that will run it, and retries it when that is safe. That node is the leader of the coordinator slot,
 * normally the slot with most of the keys. The commit protocol is in `node/txn/coordinator.ts`.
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

/** One command of a cross-slot transaction. */
export interface DistTxnCommand {
  readonly table: TableInfo;
  readonly request: Request;
}

/**
 * Returns the user whose permissions a script runs with, or undefined if the user is unrestricted or the
 * command is not a script.
 */
export type ScriptUserOf = (spec: CommandSpec, table: TableInfo) => ScriptUser | undefined;

/**
 * Maximum number of attempts for a read-only transaction whose reply is lost. Retrying is safe because the
 * transaction changes nothing.
 */
const READ_ATTEMPTS_MAX = 3;

/** The components of the client's node that are needed to send a transaction. */
export interface SendDistTxnDeps {
  readonly router: Pick<Router, 'env' | 'settings' | 'nodeId' | 'leaders'>;
  topology(): Pick<TopologyView, 'tableById'>;
}

/** Delay before a rejected transaction is sent again. */
const RETRY_DELAY_MS = 20;

/**
 * Sends the transaction after all earlier requests of the session have completed. The caller must hold back
 * later requests until this resolves.
 *
 * A transaction that was rejected as `moved` (after a split or merge) or `timeout` had no effect, so it is
 * retried with the current topology until the deadline. After an unknown outcome, only a read-only
 * transaction is retried.
 */
export async function sendDistTxn(
  deps: SendDistTxnDeps,
  queue: RequestSender,
  txnCommands: readonly DistTxnCommand[],
  scriptUser: ScriptUserOf,
  watched: readonly Watched[] = [],
): Promise<RouteOutcome> {
  await new Promise<void>((resolve) => queue.afterPendingRequests(resolve));
  queue.onDistTxn?.(txnCommands.map(({ request }) => request));
  const { env, settings } = deps.router;
  const deadlineMs = env.monotonicMs() + settings.noLeaderTimeoutMs;
  const isReadOnly = !txnCommands.some(({ request }) => isWrite(request.spec));
  const isLedLocally = (groupId: number): boolean =>
    isReadOnly && deps.router.leaders.get(groupId)?.nodeId === deps.router.nodeId;
  for (let attempt = 1; ;) {
    const currentCommands = txnCommands.map((command) => ({
      ...command,
      table: deps.topology().tableById(command.table.tableId) ?? command.table,
    }));
    const outcome = await sendToCoordinator(queue, currentCommands, scriptUser, watched, isLedLocally);
    const reason = outcome.kind === 'rejected' ? outcome.reason : undefined;
    // A WATCH token is valid only in the slot that issued it, so keys that have moved count as modified.
    if (reason === 'moved' && watched.length > 0) return { kind: 'rejected', reason: 'watchConflict' };
    // Do not retry if a table was dropped.
    if (
      reason === 'moved' &&
      currentCommands.some(({ table }) => deps.topology().tableById(table.tableId) === undefined)
    )
      return outcome;
    // The transaction had no effect: one of its slots changed its leader, or was split or merged.
    if ((reason === 'moved' || reason === 'timeout') && env.monotonicMs() < deadlineMs) {
      await pause(env, RETRY_DELAY_MS);
      continue;
    }
    if (outcome.kind !== 'unknown' || !isReadOnly) return outcome;
    if (attempt++ === READ_ATTEMPTS_MAX) return { kind: 'rejected', reason: 'timeout' };
  }
}

function sendToCoordinator(
  queue: RequestSender,
  txnCommands: readonly DistTxnCommand[],
  scriptUser: ScriptUserOf,
  watched: readonly Watched[],
  isLedLocally: (groupId: number) => boolean,
): Promise<RouteOutcome> {
  // Scripts and functions are looked up in the coordinator slot, so the coordinator must belong to the
  // script's table. Otherwise a quorum table is preferred to an async one, because it can hide a failover.
  const scriptTable = txnCommands.find(({ request }) => request.spec.group === 'scripting')?.table;
  const preferred = txnCommands.filter(({ table }) =>
    scriptTable === undefined ? table.mode !== 'async' : table === scriptTable,
  );
  const candidates = preferred.length > 0 ? preferred : txnCommands;
  const isUnrestricted = scriptTable === undefined && candidates.length === txnCommands.length;
  const groupIds = [
    ...candidates.flatMap(({ table, request }) => request.keys.map((key) => groupIdOfKey(table, key))),
    ...(isUnrestricted ? watched.flatMap(({ groupId, keys }) => keys.map(() => groupId)) : []),
  ];
  const coordinator = chooseCoordinator(groupIds, isLedLocally) ?? candidates[0]!.table.groups[0]!.groupId;
  const commands = txnCommands.map(({ table, request: { spec, argv } }) => {
    return { tableId: table.tableId, argv, user: scriptUser(spec, table) };
  });
  return sendToSlot(queue, coordinator, 'write', { kind: 'distTxn', watched, commands });
}
