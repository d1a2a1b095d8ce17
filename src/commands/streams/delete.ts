/**
 * XDELEX and XACKDEL (Redis 8.2), which delete stream entries with control over the consumer groups that
 * still have them pending:
 * - KEEPREF deletes the entries and leaves them in the groups' pending entries lists.
 * - DELREF deletes the entries and also removes them from every pending entries list.
 * - ACKED deletes only the entries that every group has read and acknowledged.
 */

import { XDELEX_PENDING_LEVEL } from '../../cluster/features.js';
import { array, integer, type Reply } from '../../resp/reply.js';
import type { Txn } from '../../slot/model/txn.js';
import { BigIntSet } from '../../util/bigint-map.js';
import { existsAs } from '../collections/collection.js';
import { integerArgument, isKeyword } from '../core/arguments.js';
import { flagsAndCategories } from '../core/command-flags.js';
import { type Args, CommandError, type WriteCommand } from '../core/command-spec.js';
import { syntaxError } from '../core/errors.js';
import { DELETE_KEY } from '../core/key-specs.js';
import { type ConsumerGroup, listGroups, PendingEdits } from './group-rows.js';
import { idArgument, type StreamId } from './id.js';
import { entryKey } from './storage-format.js';
import { deleteEntries } from './stream.js';
import { REFERENCE_MODES, type ReferenceMode } from './trim.js';

const NO_ENTRY = integer(-1);
const DONE = integer(1);
const STILL_PENDING = integer(2);

interface Options {
  readonly ids: readonly StreamId[];
  readonly mode: ReferenceMode;
}

/**
 * Parses `[KEEPREF | DELREF | ACKED] IDS numids id ...`, starting at index `first`. The options can be in any
 * order.
 */
function parseOptions(first: number, args: Args): Options {
  let ids: readonly StreamId[] | undefined;
  let mode: ReferenceMode | undefined;
  for (let at = first; at < args.length; at++) {
    const keyword = args[at]!;
    const given = REFERENCE_MODES.find((name) => isKeyword(keyword, name));
    if (given !== undefined && mode === undefined) mode = given;
    else if (isKeyword(keyword, 'ids') && ids === undefined && at + 1 < args.length) {
      ids = parseCountedIds(args, at + 1);
      at += 1 + ids.length;
    } else throw syntaxError();
  }
  if (ids === undefined) throw syntaxError();
  return { ids, mode: mode ?? 'keepref' };
}

function parseCountedIds(args: Args, at: number): readonly StreamId[] {
  const message = 'ERR Number of IDs must be a positive integer';
  const count = Number(integerArgument(args[at]!, message));
  if (count < 1) throw new CommandError(message);
  const ids = args.slice(at + 1, at + 1 + count);
  if (ids.length < count) {
    throw new CommandError('ERR The `numids` parameter must match the number of arguments');
  }
  return ids.map((id) => idArgument(id));
}

interface GroupEdits extends ConsumerGroup {
  readonly pending: PendingEdits;
}

/**
 * Deletes entries according to `mode`. For XACKDEL, `ackGroupName` is the group that acknowledges them, and
 * entries that are not pending in that group are skipped.
 */
function deleteWithMode(
  txn: Txn,
  key: Buffer,
  { ids, mode }: Options,
  featureLevel: number,
  ackGroupName?: Buffer,
): Reply {
  const notFoundReply = array(ids.map(() => NO_ENTRY));
  if (!existsAs(txn, key, 'stream')) return notFoundReply;
  const stream = txn.editStream(key);
  const groups = listGroups(stream).map((group): GroupEdits => {
    const pending = new PendingEdits(stream.rows, group.name);
    pending.load(ids);
    return { ...group, pending };
  });
  const ackGroup = ackGroupName && groups.find(({ name }) => name.equals(ackGroupName));
  if (ackGroupName !== undefined && ackGroup === undefined) return notFoundReply;
  const values = stream.rows.getAll(ids.map(entryKey));
  const existing = new BigIntSet(ids.filter((_, i) => values[i] !== undefined));
  const toDelete: StreamId[] = [];
  const replies = ids.map((id) => {
    if (ackGroup !== undefined && ackGroup.pending.get(id) === undefined) return NO_ENTRY;
    ackGroup?.pending.set(id, undefined);
    if (mode === 'delref') for (const { pending } of groups) pending.set(id, undefined);
    const isKnown = existing.has(id) || ackGroup !== undefined;
    if (mode === 'acked' && groups.some((group) => isUnacknowledged(group, id)))
      return isKnown || featureLevel >= XDELEX_PENDING_LEVEL ? STILL_PENDING : NO_ENTRY;
    if (existing.delete(id)) toDelete.push(id);
    return isKnown ? DONE : NO_ENTRY;
  });
  stream.write(groups.flatMap(({ pending }) => pending.changes()));
  deleteEntries(txn, key, toDelete);
  return array(replies);
}

/** Returns whether the group has not yet read the entry, or has read it without acknowledging it. */
function isUnacknowledged({ lastId, pending }: GroupEdits, id: StreamId): boolean {
  return lastId < id || pending.get(id) !== undefined;
}

const COMMON = {
  since: '8.2.0',
  level: 2,
  group: 'stream',
  complexity: 'O(log(N)) for each entry and each consumer group of the stream.',
  ...flagsAndCategories('stream', ['write', 'fast']),
  keys: DELETE_KEY,
} as const;

const xdelex = {
  ...COMMON,
  name: 'xdelex',
  summary: 'Deletes entries from a stream, with control over the consumer groups that have them pending.',
  arity: -5,
  validate: (args: Args) => void parseOptions(2, args),
  write: (txn, args, { featureLevel }) => deleteWithMode(txn, args[1]!, parseOptions(2, args), featureLevel),
} as const satisfies WriteCommand;

const xackdel = {
  ...COMMON,
  name: 'xackdel',
  summary: 'Acknowledges entries for a consumer group and deletes them from the stream.',
  arity: -6,
  validate: (args: Args) => void parseOptions(3, args),
  write: (txn, args, { featureLevel }) =>
    deleteWithMode(txn, args[1]!, parseOptions(3, args), featureLevel, args[2]!),
} as const satisfies WriteCommand;

export const streamDeleteCommands = [xdelex, xackdel] as const;
