/** Executes the commands that MULTI has queued, in the order that `node/clients/exec-order.ts` determines. */
import type { LocalCommand } from '../../commands/core/command-spec.js';
import { isLocal, validateRequest } from '../../commands/core/command-table.js';
import { runLocal } from '../../commands/server/local.js';
import type { Session } from '../../commands/server/session.js';
import { array, NULL_ARRAY, type Reply } from '../../resp/reply.js';
import type { TableSearch } from '../../search/service.js';
import { outcomeToReply } from '../routing/error-replies.js';
import type { Pipeline } from '../routing/pipeline.js';
import type { RouteOutcome } from '../routing/route.js';
import type { UnitCommand } from '../routing/unit.js';
import { alwaysFollowsBatch, type MayBeIndexed, placeBatch, type QueuedCommand } from './exec-order.js';
import type { ScriptManager } from './script-manager.js';
import type { SlotRequests } from './slot-requests.js';
import type { QueuedTransaction } from './transaction.js';

export interface ExecSession extends Session {
  readonly deps: { readonly scripts: ScriptManager };
  readonly queue: Pipeline;
  readonly slots: SlotRequests;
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

  const batch: UnitCommand[] = [];
  for (const command of commands.filter(isInBatch)) {
    const { request } = command;
    batch.push(command);
    for (const table of queued.otherTables?.get(request) ?? []) batch.push({ request, table });
  }
  const isEmpty = batch.length + queued.watched.length === 0;
  const outcome: RouteOutcome = isEmpty
    ? { kind: 'done', replies: [] }
    : await session.slots.runAtomically(batch, queued.watched);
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

function isInBatch(command: QueuedCommand): command is QueuedCommand & UnitCommand {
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
