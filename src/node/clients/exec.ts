/** Executes the commands that MULTI has queued, in the order that `node/clients/exec-order.ts` determines. */
import type { LocalCommand } from '../../commands/core/command-spec.js';
import { isLocal, isWrite, validateRequest } from '../../commands/core/command-table.js';
import { runLocal } from '../../commands/server/local.js';
import type { Session } from '../../commands/server/session.js';
import { array, NULL_ARRAY, type Reply } from '../../resp/reply.js';
import type { TableSearch } from '../../search/service.js';
import type { CommandBatch } from '../../slot/model/request-body.js';
import { expectedRangeOfGroup } from '../../slot/model/table-layout.js';
import { outcomeToReply } from '../routing/error-replies.js';
import type { RouteOutcome } from '../routing/route.js';
import {
  type DistTxnCommand,
  type ScriptUserOf,
  type SendDistTxnDeps,
  sendDistTxn,
} from '../routing/send-dist-txn.js';
import type { SessionQueue } from '../routing/session-queue.js';
import { alwaysFollowsBatch, type MayBeIndexed, placeBatch, type QueuedCommand } from './exec-order.js';
import type { ScriptManager } from './script-manager.js';
import { isCrossSlot, type QueuedTransaction } from './transaction.js';

export interface ExecSession extends Session {
  readonly deps: SendDistTxnDeps & { readonly scripts: ScriptManager };
  readonly queue: SessionQueue;
  readonly scriptUser: ScriptUserOf;
  openSearch(tableId: number): Promise<TableSearch>;
}

/** Returns the reply of EXEC. Without local commands, the transaction is submitted before this function returns. */
export async function execTransaction(session: ExecSession, queued: QueuedTransaction): Promise<Reply> {
  const commands = queued.requests.map((request, at): QueuedCommand => {
    const { spec, argv } = request;
    return {
      request,
      table: queued.tables[at],
      ordering:
        isLocal(spec) && validateRequest(request) === undefined ? spec.ordering?.(argv, session) : undefined,
    };
  });
  const isOrdered = commands.some(({ ordering }) => ordering !== undefined);
  const position = isOrdered ? await findBatchPosition(session, commands, queued.watched.length > 0) : 0;
  if (typeof position !== 'number') return position;
  const run = ({ request }: QueuedCommand) =>
    validateRequest(request) ?? runLocal(request.spec as LocalCommand, session, request.argv);

  const replies: Reply[] = [];
  let hasEffects = false;
  for (const [at, command] of commands.slice(0, position).entries()) {
    if (!isLocal(command.request.spec) || alwaysFollowsBatch(command.request)) continue;
    replies[at] = await run(command);
    hasEffects ||= command.ordering?.isReadOnly !== true;
  }

  const batch: DistTxnCommand[] = [];
  for (const command of commands.filter(isInBatch)) {
    const { request } = command;
    batch.push(command);
    for (const table of queued.otherTables?.get(request) ?? []) batch.push({ request, table });
  }
  const outcome = await runBatch(session, queued, batch);
  if (outcome.kind === 'rejected' && outcome.reason === 'watchConflict') return NULL_ARRAY;
  if (outcome.kind !== 'done' || outcome.replies.length < batch.length) {
    const failure = outcomeToReply(outcome);
    // A single error would tell the client that nothing has been executed.
    return hasEffects && outcome.kind !== 'unknown'
      ? array(commands.map((_, at) => replies[at] ?? failure))
      : failure;
  }

  let next = 0;
  for (const [at, command] of commands.entries()) {
    if (isInBatch(command)) {
      const { request, table } = command;
      const reply = session.deps.scripts.afterTransaction(request, table, outcome.replies[next]!);
      replies[at] = reply instanceof Promise ? await reply : reply;
      next += 1 + (queued.otherTables?.get(request)?.length ?? 0);
    }
    if (replies[at] !== undefined) continue;
    const reply = await run(command);
    replies[at] = reply;
    if (next < batch.length && reply.kind !== 'error') await indexOvertakingWrites(session, command);
  }
  return array(replies);
}

function isInBatch(command: QueuedCommand): command is QueuedCommand & DistTxnCommand {
  return !isLocal(command.request.spec) && command.table !== undefined;
}

/** The indexes are read only if the transaction would otherwise be rejected. */
async function findBatchPosition(
  session: ExecSession,
  commands: readonly QueuedCommand[],
  isWatching: boolean,
): Promise<number | Reply> {
  await new Promise<void>((resolve) => session.queue.afterPendingRequests(resolve));
  const position = placeBatch(commands, isWatching);
  return typeof position === 'number'
    ? position
    : placeBatch(commands, isWatching, await findIndexedKeys(session, commands));
}

async function findIndexedKeys(
  session: ExecSession,
  commands: readonly QueuedCommand[],
): Promise<MayBeIndexed> {
  const filters = new Map<number, (key: Buffer) => boolean>();
  const searches = commands.filter(({ request }) => request.spec.group === 'search');
  for (const [tableId, ofTable] of Map.groupBy(searches, ({ table }) => table?.tableId)) {
    if (tableId === undefined) continue;
    const search = await session.openSearch(tableId);
    filters.set(tableId, await search.indexedKeys(ofTable.map(({ request }) => request)));
  }
  return (tableId, key) => filters.get(tableId)!(key);
}

/** If an index was created after writes that the client sent later, only its backfill adds them to it. */
async function indexOvertakingWrites(
  session: ExecSession,
  { request, table, ordering }: QueuedCommand,
): Promise<void> {
  if (request.spec.group !== 'search' || ordering?.observes === undefined || table === undefined) return;
  await (await session.openSearch(table.tableId)).waitForBackfill(request.argv[1]!);
}

function runBatch(
  { deps, queue, scriptUser }: ExecSession,
  queued: QueuedTransaction,
  batch: readonly DistTxnCommand[],
): RouteOutcome | Promise<RouteOutcome> {
  if (batch.length + queued.watched.length === 0) return { kind: 'done', replies: [] };
  return isCrossSlot(queued)
    ? sendDistTxn(deps, queue, batch, scriptUser, queued.watched)
    : sendToSingleSlot(deps, queued, batch, queue, scriptUser);
}

/**
 * Sends the transaction to its only slot. If a split or merge has changed that slot, it runs as a cross-slot
 * transaction instead.
 */
function sendToSingleSlot(
  deps: SendDistTxnDeps,
  { groupIds, watched }: QueuedTransaction,
  keyCommands: readonly DistTxnCommand[],
  queue: SessionQueue,
  scriptUser: ScriptUserOf,
): Promise<RouteOutcome> {
  const [groupId] = [...groupIds, ...watched.map((one) => one.groupId)] as number[];
  const users = keyCommands.map(({ request, table }) => scriptUser(request.spec, table));
  // Watched keys are checked in log order, so a transaction with WATCH is a write even if it only reads.
  const kind =
    watched.length > 0 || keyCommands.some(({ request }) => isWrite(request.spec)) ? 'write' : 'read';
  const body: CommandBatch = {
    kind: 'atomic',
    commands: keyCommands.map(({ request }) => request.argv),
    ...(users.some((user) => user !== undefined) && { users }),
    ...(watched.length > 0 && { watched }),
  };
  const [firstCommand] = keyCommands;
  // Tell the slot which key range it had when the first command was queued, so that it rejects the
  // transaction if it has been split since. With the current range, FLUSHDB or DBSIZE could succeed and miss
  // the keys that the split has moved.
  const expectedRange = firstCommand && expectedRangeOfGroup(firstCommand.table, groupId!);
  const asDistTxn = (): Promise<RouteOutcome> =>
    sendDistTxn(deps, queue.bypassHold, keyCommands, scriptUser, watched);
  return new Promise((done) =>
    queue.execute(groupId!, {
      kind,
      allowFollowerRead: false,
      body,
      expectedRange,
      retryAsDistTxn: asDistTxn,
      done,
    }),
  );
}
