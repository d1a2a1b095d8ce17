/**
 * Decides when the local commands of a transaction run. The commands that access keys form one atomic *batch*, so a
 * local command such as FT.SEARCH has to run either before or after all of them. The result equals that of the
 * client's order as long as no local command is moved past a command with which it conflicts.
 */
import type { TableInfo } from '../../cluster/topology.js';
import type { Ordering } from '../../commands/core/command-spec.js';
import { isLocal, type Request } from '../../commands/core/command-table.js';
import { error, type Reply } from '../../resp/reply.js';
import { mayWrite } from './pause.js';

export interface QueuedCommand {
  readonly request: Request;
  /** May be undefined for a local command. */
  readonly table: TableInfo | undefined;
  readonly ordering: Ordering | undefined;
}

/** Returns whether any index of the table may cover the key. */
export type MayBeIndexed = (tableId: number, key: Buffer) => boolean;

/** The positions of the first and last commands of the batch that conflict with a local command, or -1. */
type Conflicts = readonly [first: number, last: number];

/**
 * Returns the position at which the batch runs, so that the local commands before it run first. It is as low as
 * possible, because those commands cannot be undone if the batch fails. Returns an error if there is no such position.
 */
export function placeBatch(
  commands: readonly QueuedCommand[],
  isWatching: boolean,
  mayBeIndexed: MayBeIndexed = () => true,
): number | Reply {
  const findConflicts = conflictFinder(commands, mayBeIndexed);
  let position = 0;
  /** Why no further local command can run before the batch. */
  let obstacle: string | undefined;
  for (const [at, command] of commands.entries()) {
    const { request, ordering } = command;
    if (!isLocal(request.spec) || alwaysFollowsBatch(request)) continue;
    const [first, last] = findConflicts(command, ordering?.conflictsWith);
    if (first >= 0 && first < at) obstacle ??= 'in the middle of a transaction';
    if (isWatching && ordering?.isReadOnly !== true) obstacle ??= 'in a transaction that uses WATCH';
    if (ordering?.affectsQueuing) obstacle ??= 'in the same transaction';
    if (last > at && obstacle !== undefined) return orderError(command, commands[last]!, obstacle);
    const [firstObserved] = findConflicts(command, ordering?.observes);
    if (obstacle === undefined && (last > at || firstObserved > at)) position = at + 1;
  }
  return position;
}

/** A subscriber that receives a message must find the writes of the transaction that published it. */
export function alwaysFollowsBatch({ spec }: Request): boolean {
  return spec.group === 'pubsub';
}

function conflictFinder(
  commands: readonly QueuedCommand[],
  mayBeIndexed: MayBeIndexed,
): (command: QueuedCommand, kind: Ordering['conflictsWith']) => Conflicts {
  const cache = new Map<string, Conflicts>();
  return ({ request, table }, kind) => {
    if (kind === undefined) return [-1, -1];
    const searchedTable = request.spec.group === 'search' ? table?.tableId : undefined;
    const isConflict = (other: QueuedCommand): boolean =>
      isOfKind(other.request, kind) &&
      (searchedTable === undefined || mayAccessDocuments(other, searchedTable, mayBeIndexed));
    const name = `${kind} ${searchedTable}`;
    if (!cache.has(name))
      cache.set(name, [commands.findIndex(isConflict), commands.findLastIndex(isConflict)]);
    return cache.get(name)!;
  };
}

function isOfKind(request: Request, kind: NonNullable<Ordering['conflictsWith']>): boolean {
  if (isLocal(request.spec)) return false;
  if (kind === 'flushes') return request.spec.isFlush === true;
  return kind === 'all' || mayWrite(request);
}

function mayAccessDocuments(
  { request, table }: QueuedCommand,
  tableId: number,
  mayBeIndexed: MayBeIndexed,
): boolean {
  const { spec, keys } = request;
  if (spec.otherDatabase !== undefined || spec.routing === 'databases') return true;
  const hasUnknownKeys = keys.length === 0 || spec.scripts !== undefined || spec.keyPatterns !== undefined;
  return table?.tableId === tableId && (hasUnknownKeys || keys.some((key) => mayBeIndexed(tableId, key)));
}

function orderError(local: QueuedCommand, later: QueuedCommand, obstacle: string): Reply {
  const [name, laterName] = [local, later].map(({ request }) =>
    request.spec.name.replace('|', ' ').toUpperCase(),
  );
  return error(
    `EXECABORT Transaction discarded because ${name} cannot run before ${laterName} ${obstacle}; send ${name} separately, or use a pipeline without MULTI`,
  );
}
