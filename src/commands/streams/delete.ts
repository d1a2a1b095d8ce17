/**
 * XDELEX and XACKDEL, as Redis 8.2 has them: entries removed with regard to the groups that still have them pending.
 *
 *   KEEPREF  entries go, groups keep what they had pending of them
 *   DELREF   entries go, and out of every group, too
 *   ACKED    entries go only where every group has read and acknowledged them
 */

import { array, integer, type Reply } from '../../resp/reply.js';
import type { Txn } from '../../slot/model/txn.js';
import { isThere } from '../collections/collection.js';
import { integerArgument, isWord } from '../core/arguments.js';
import { traits } from '../core/command-flags.js';
import { type Args, CommandError, type WriteRow } from '../core/command-spec.js';
import { syntaxError } from '../core/errors.js';
import { DELETE_KEY } from '../core/key-specs.js';
import { type Group, groupsOf, PendingEdits } from './group-rows.js';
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

/** [KEEPREF | DELREF | ACKED] IDS COUNT ID ..., in any order. */
function optionsFrom(first: number, args: Args): Options {
  let ids: readonly StreamId[] | undefined;
  let mode: ReferenceMode | undefined;
  for (let at = first; at < args.length; at++) {
    const word = args[at]!;
    const given = REFERENCE_MODES.find((name) => isWord(word, name));
    if (given !== undefined && mode === undefined) mode = given;
    else if (isWord(word, 'ids') && ids === undefined && at + 1 < args.length) {
      ids = countedIds(args, at + 1);
      at += 1 + ids.length;
    } else throw syntaxError();
  }
  if (ids === undefined) throw syntaxError();
  return { ids, mode: mode ?? 'keepref' };
}

function countedIds(args: Args, at: number): readonly StreamId[] {
  const mistake = 'ERR Number of IDs must be a positive integer';
  const count = Number(integerArgument(args[at]!, mistake));
  if (count < 1) throw new CommandError(mistake);
  const ids = args.slice(at + 1, at + 1 + count);
  if (ids.length < count) {
    throw new CommandError('ERR The `numids` parameter must match the number of arguments');
  }
  return ids.map((id) => idArgument(id));
}

interface GroupEdits extends Group {
  readonly pending: PendingEdits;
}

/** `acking`: the group that is done with them; an entry that it doesn't have pending is left alone. */
function run(txn: Txn, key: Buffer, { ids, mode }: Options, acking?: Buffer): Reply {
  const nothing = array(ids.map(() => NO_ENTRY));
  if (!isThere(txn, key, 'stream')) return nothing;
  const stream = txn.editStream(key);
  const groups = groupsOf(stream).map((group): GroupEdits => {
    const pending = new PendingEdits(stream.rows, group.name);
    pending.load(ids);
    return { ...group, pending };
  });
  const own = acking && groups.find(({ name }) => name.equals(acking));
  if (acking !== undefined && own === undefined) return nothing;
  const values = stream.rows.getAll(ids.map(entryKey));
  const there = new Set(ids.filter((_, i) => values[i] !== undefined));
  const going: StreamId[] = [];
  const replies = ids.map((id) => {
    if (own !== undefined && own.pending.get(id) === undefined) return NO_ENTRY;
    own?.pending.set(id, undefined);
    if (mode === 'delref') for (const { pending } of groups) pending.set(id, undefined);
    const isKnown = there.has(id) || own !== undefined;
    if (mode === 'acked' && groups.some((group) => isOwed(group, id)))
      return isKnown ? STILL_PENDING : NO_ENTRY;
    if (there.delete(id)) going.push(id);
    return isKnown ? DONE : NO_ENTRY;
  });
  stream.write(groups.flatMap(({ pending }) => pending.changes()));
  deleteEntries(txn, key, going);
  return array(replies);
}

/** Not read yet, or not acknowledged. */
function isOwed({ lastId, pending }: GroupEdits, id: StreamId): boolean {
  return lastId < id || pending.get(id) !== undefined;
}

const SHARED = {
  since: '8.2.0',
  level: 2,
  group: 'stream',
  complexity: 'O(log(N)) for each entry and each group of the stream.',
  ...traits('stream', ['write', 'fast']),
  keys: DELETE_KEY,
} as const;

const xdelex = {
  ...SHARED,
  name: 'xdelex',
  summary: 'Removes entries from a stream, with regard to the groups that have them pending.',
  arity: -5,
  validate: (args: Args) => void optionsFrom(2, args),
  write: (txn, args) => run(txn, args[1]!, optionsFrom(2, args)),
} as const satisfies WriteRow;

const xackdel = {
  ...SHARED,
  name: 'xackdel',
  summary: 'Acknowledges entries for a group, and removes them from the stream.',
  arity: -6,
  validate: (args: Args) => void optionsFrom(3, args),
  write: (txn, args) => run(txn, args[1]!, optionsFrom(3, args), args[2]!),
} as const satisfies WriteRow;

export const streamDeleteRows = [xdelex, xackdel] as const;
