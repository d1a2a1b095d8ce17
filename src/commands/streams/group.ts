/**
 * XGROUP and XACK: groups of consumers, who share a stream's entries among them, and what they say is done.
 */

import { error, integer, OK } from '../../resp/reply.js';
import type { EditableStream, Txn } from '../../slot/model/txn.js';
import { isThere } from '../collections/collection.js';
import { integerArgument, isWord } from '../core/arguments.js';
import { traits } from '../core/command-flags.js';
import { type Args, CommandError, type LocalRow, type WriteRow } from '../core/command-spec.js';
import { quoted, SYNTAX_ERROR } from '../core/errors.js';
import { keyAt, keys, UPDATE_KEY } from '../core/key-specs.js';
import { helpReply } from '../core/text-replies.js';
import { limitRead } from './group-lag.js';
import {
  consumerAt,
  consumerKey,
  consumerRow,
  countOf,
  groupAt,
  groupKey,
  groupRow,
  ownedRange,
  PendingEdits,
  rowsOfGroup,
  UNKNOWN,
} from './group-rows.js';
import { edgeArgument, idArgument } from './id.js';
import { encodeHead, headOf, idOfRow, NEW_HEAD } from './storage-format.js';

/** What Redis says to a subcommand whose arguments make no sense. */
export function subcommandError(args: Args): CommandError {
  const [container, name] = [args[0]!.toString('latin1').toUpperCase(), quoted(args[1]!)];
  return new CommandError(
    `ERR unknown subcommand or wrong number of arguments for '${name}'. Try ${container} HELP.`,
  );
}

export function noGroupForKey(group: Buffer, key: Buffer): CommandError {
  return new CommandError(`NOGROUP No such consumer group '${quoted(group)}' for key name '${quoted(key)}'`);
}

const NO_KEY =
  'ERR The XGROUP subcommand requires the key to exist. Note that for CREATE you may want to use the MKSTREAM option to create an empty stream automatically.';

function streamOf(txn: Txn, key: Buffer): EditableStream {
  if (!isThere(txn, key, 'stream')) throw new CommandError(NO_KEY);
  return txn.editStream(key);
}

/** The stream of a group, which must exist. */
function streamWith(txn: Txn, key: Buffer, group: Buffer): EditableStream {
  const stream = streamOf(txn, key);
  if (groupAt(stream, group) === undefined) throw noGroupForKey(group, key);
  return stream;
}

interface GroupOptions {
  readonly makesStream: boolean;
  readonly entriesRead: bigint;
}

function groupOptions(args: Args, mayMake: boolean): GroupOptions {
  let options: GroupOptions = { makesStream: false, entriesRead: UNKNOWN };
  for (let at = 5; at < args.length; at++) {
    if (mayMake && isWord(args[at]!, 'mkstream')) options = { ...options, makesStream: true };
    else if (isWord(args[at]!, 'entriesread') && at + 1 < args.length) {
      const entriesRead = BigInt(integerArgument(args[++at]!));
      if (entriesRead < UNKNOWN) throw new CommandError('ERR value for ENTRIESREAD must be positive or -1');
      options = { ...options, entriesRead };
    } else throw subcommandError(args);
  }
  return options;
}

const SHARED = { group: 'stream', since: '5.0.0', complexity: 'O(log(N))' } as const;

const create = {
  ...SHARED,
  name: 'xgroup|create',
  summary: 'Creates a consumer group.',
  level: 2,
  arity: -5,
  ...traits('stream', ['write', 'denyoom']),
  keys: keys(keyAt(2, 'RW', 'insert')),
  validate: (args: Args) => void groupOptions(args, true),
  write(txn, args, { rules }) {
    const [, , key, name, start] = args as [Buffer, Buffer, Buffer, Buffer, Buffer];
    const { makesStream, entriesRead } = groupOptions(args, true);
    const isNew = !isThere(txn, key, 'stream');
    if (isNew && !makesStream) throw new CommandError(NO_KEY);
    const stream = txn.editStream(key);
    const lastId = isWord(start, '$') ? headOf(stream).lastId : idArgument(start);
    if (groupAt(stream, name) !== undefined) {
      throw new CommandError('BUSYGROUP Consumer Group name already exists');
    }
    const group = { name, lastId, entriesRead: limitRead(headOf(stream), entriesRead, rules) };
    stream.write([groupRow(group)], isNew ? encodeHead(NEW_HEAD) : undefined);
    return OK;
  },
} as const satisfies WriteRow;

const setId = {
  ...SHARED,
  name: 'xgroup|setid',
  summary: 'Sets the last-delivered ID of a consumer group.',
  level: 2,
  arity: -5,
  ...traits('stream', ['write']),
  keys: keys(keyAt(2, 'RW', 'update')),
  validate: (args: Args) => void groupOptions(args, false),
  write(txn, args, { rules }) {
    const [, , key, name, start] = args as [Buffer, Buffer, Buffer, Buffer, Buffer];
    const { entriesRead } = groupOptions(args, false);
    const stream = streamWith(txn, key, name);
    const lastId = isWord(start, '$') ? headOf(stream).lastId : edgeArgument(start, 0n);
    stream.write([groupRow({ name, lastId, entriesRead: limitRead(headOf(stream), entriesRead, rules) })]);
    return OK;
  },
} as const satisfies WriteRow;

const destroy = {
  ...SHARED,
  name: 'xgroup|destroy',
  summary: 'Destroys a consumer group.',
  level: 2,
  complexity: "O(N) where N is the number of entries in the group's pending entries list (PEL).",
  arity: 4,
  ...traits('stream', ['write']),
  keys: keys(keyAt(2, 'RW', 'delete')),
  write(txn, args) {
    const stream = streamOf(txn, args[2]!);
    if (groupAt(stream, args[3]!) === undefined) return integer(0);
    // From the last on, so that the ranks of the others stay what they are.
    for (const { from, to } of rowsOfGroup(stream, args[3]!).toReversed()) stream.deleteRange(from, to);
    stream.write([{ key: groupKey(args[3]!), value: undefined }]);
    return integer(1);
  },
} as const satisfies WriteRow;

const createConsumer = {
  ...SHARED,
  name: 'xgroup|createconsumer',
  summary: 'Creates a consumer in a consumer group.',
  since: '6.2.0',
  level: 2,
  arity: 5,
  ...traits('stream', ['write', 'denyoom']),
  keys: keys(keyAt(2, 'RW', 'insert')),
  write(txn, args, { nowMs }) {
    const [, , key, group, name] = args as [Buffer, Buffer, Buffer, Buffer, Buffer];
    const stream = streamWith(txn, key, group);
    if (consumerAt(stream, group, name) !== undefined) return integer(0);
    stream.write([consumerRow(group, { name, seenMs: nowMs, activeMs: undefined })]);
    return integer(1);
  },
} as const satisfies WriteRow;

const deleteConsumer = {
  ...SHARED,
  name: 'xgroup|delconsumer',
  summary: 'Deletes a consumer from a consumer group.',
  level: 2,
  complexity: 'O(N*log(M)) where N is the number of entries that it has not acknowledged.',
  arity: 5,
  ...traits('stream', ['write']),
  keys: keys(keyAt(2, 'RW', 'delete')),
  write(txn, args) {
    const [, , key, group, name] = args as [Buffer, Buffer, Buffer, Buffer, Buffer];
    const stream = streamWith(txn, key, group);
    const owned = ownedRange(stream, group, name);
    const held = countOf(owned);
    const ids = held === 0 ? [] : [...stream.rows.from(owned.from, 'up', held)].map(idOfRow);
    const edits = new PendingEdits(stream.rows, group);
    edits.load(ids);
    for (const id of ids) edits.set(id, undefined);
    stream.write([...edits.changes(), { key: consumerKey(group, name), value: undefined }]);
    return integer(held);
  },
} as const satisfies WriteRow;

const help = {
  ...SHARED,
  name: 'xgroup|help',
  summary: 'Returns helpful text about the different subcommands.',
  complexity: 'O(1)',
  arity: 2,
  ...traits('stream', ['loading', 'stale']),
  local: () =>
    helpReply('xgroup', [
      'CREATE <key> <group> <id|$> [MKSTREAM] [ENTRIESREAD <count>]',
      '    Create a group that reads what comes after <id>; MKSTREAM also makes the stream.',
      'CREATECONSUMER <key> <group> <consumer>',
      '    Create a consumer in the group.',
      'DELCONSUMER <key> <group> <consumer>',
      '    Remove a consumer, and forget what it has not acknowledged.',
      'DESTROY <key> <group>',
      '    Remove the group.',
      'SETID <key> <group> <id|$> [ENTRIESREAD <count>]',
      '    Let the group go on after <id>.',
    ]),
} as const satisfies LocalRow;

const xgroup = {
  ...SHARED,
  name: 'xgroup',
  summary: 'A container for consumer groups commands.',
  complexity: 'Depends on subcommand.',
  arity: -2,
  ...traits([], []),
  subcommands: [create, createConsumer, deleteConsumer, destroy, help, setId],
  local: () => error(SYNTAX_ERROR),
} as const satisfies LocalRow;

const xack = {
  ...SHARED,
  name: 'xack',
  summary:
    'Returns the number of messages that were successfully acknowledged by the consumer group member of a stream.',
  level: 2,
  complexity: 'O(log(N)) for each message ID processed.',
  arity: -4,
  ...traits('stream', ['write', 'fast']),
  keys: UPDATE_KEY,
  write(txn, args) {
    const [, key, group] = args as [Buffer, Buffer, Buffer];
    if (!isThere(txn, key, 'stream')) return integer(0);
    const stream = txn.editStream(key);
    if (groupAt(stream, group) === undefined) return integer(0);
    const ids = args.slice(3).map((bytes) => idArgument(bytes));
    const edits = new PendingEdits(stream.rows, group);
    edits.load(ids);
    const known = [...new Set(ids)].filter((id) => edits.get(id) !== undefined);
    for (const id of known) edits.set(id, undefined);
    stream.write(edits.changes());
    return integer(known.length);
  },
} as const satisfies WriteRow;

export const streamGroupRows = [xgroup, xack] as const;
