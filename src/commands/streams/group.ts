/**
 * XGROUP and XACK. XGROUP manages consumer groups, whose consumers divide a stream's entries among
 * themselves. XACK acknowledges entries that have been processed.
 */

import { error, integer, OK } from '../../resp/reply.js';
import type { EditableStream, Txn } from '../../slot/model/txn.js';
import { existsAs } from '../collections/collection.js';
import { integerArgument, isKeyword } from '../core/arguments.js';
import { flagsAndCategories } from '../core/command-flags.js';
import { type Args, CommandError, type LocalCommand, type WriteCommand } from '../core/command-spec.js';
import { quoteArg, SYNTAX_ERROR } from '../core/errors.js';
import { keyAt, keys, UPDATE_KEY } from '../core/key-specs.js';
import { helpReply } from '../core/text-replies.js';
import { clampEntriesRead } from './group-lag.js';
import {
  consumerKey,
  consumerRow,
  findConsumer,
  findGroup,
  groupKey,
  groupRow,
  groupRowRanges,
  ownedRange,
  PendingEdits,
  rangeLength,
  UNKNOWN_ENTRIES_READ,
} from './group-rows.js';
import { boundArgument, idArgument } from './id.js';
import { EMPTY_STREAM_HEADER, encodeStreamHeader, readStreamHeader, rowEntryId } from './storage-format.js';

/** Returns Redis' error for a subcommand with invalid arguments. */
export function subcommandError(args: Args): CommandError {
  const [container, name] = [args[0]!.toString('latin1').toUpperCase(), quoteArg(args[1]!)];
  return new CommandError(
    `ERR unknown subcommand or wrong number of arguments for '${name}'. Try ${container} HELP.`,
  );
}

export function noGroupForKeyError(group: Buffer, key: Buffer): CommandError {
  return new CommandError(
    `NOGROUP No such consumer group '${quoteArg(group)}' for key name '${quoteArg(key)}'`,
  );
}

const NO_KEY =
  'ERR The XGROUP subcommand requires the key to exist. Note that for CREATE you may want to use the MKSTREAM option to create an empty stream automatically.';

function editExistingStream(txn: Txn, key: Buffer): EditableStream {
  if (!existsAs(txn, key, 'stream')) throw new CommandError(NO_KEY);
  return txn.editStream(key);
}

/** Opens a stream for editing. Throws unless both the stream and the group exist. */
function editStreamWithGroup(txn: Txn, key: Buffer, group: Buffer): EditableStream {
  const stream = editExistingStream(txn, key);
  if (findGroup(stream, group) === undefined) throw noGroupForKeyError(group, key);
  return stream;
}

interface GroupOptions {
  readonly createsStream: boolean;
  readonly entriesRead: bigint;
}

function parseGroupOptions(args: Args, allowsMkstream: boolean): GroupOptions {
  let options: GroupOptions = { createsStream: false, entriesRead: UNKNOWN_ENTRIES_READ };
  for (let at = 5; at < args.length; at++) {
    if (allowsMkstream && isKeyword(args[at]!, 'mkstream')) options = { ...options, createsStream: true };
    else if (isKeyword(args[at]!, 'entriesread') && at + 1 < args.length) {
      const entriesRead = BigInt(integerArgument(args[++at]!));
      if (entriesRead < UNKNOWN_ENTRIES_READ)
        throw new CommandError('ERR value for ENTRIESREAD must be positive or -1');
      options = { ...options, entriesRead };
    } else throw subcommandError(args);
  }
  return options;
}

const COMMON = { group: 'stream', since: '5.0.0', complexity: 'O(log(N))' } as const;

const create = {
  ...COMMON,
  name: 'xgroup|create',
  summary: 'Creates a consumer group.',
  level: 2,
  arity: -5,
  ...flagsAndCategories('stream', ['write', 'denyoom']),
  keys: keys(keyAt(2, 'RW', 'insert')),
  validate: (args: Args) => void parseGroupOptions(args, true),
  write(txn, args, { featureLevel }) {
    const [, , key, name, start] = args as [Buffer, Buffer, Buffer, Buffer, Buffer];
    const { createsStream, entriesRead } = parseGroupOptions(args, true);
    const isNew = !existsAs(txn, key, 'stream');
    if (isNew && !createsStream) throw new CommandError(NO_KEY);
    const stream = txn.editStream(key);
    const lastId = isKeyword(start, '$') ? readStreamHeader(stream).lastId : idArgument(start);
    if (findGroup(stream, name) !== undefined) {
      throw new CommandError('BUSYGROUP Consumer Group name already exists');
    }
    const group = {
      name,
      lastId,
      entriesRead: clampEntriesRead(readStreamHeader(stream), entriesRead, featureLevel),
    };
    stream.write([groupRow(group)], isNew ? encodeStreamHeader(EMPTY_STREAM_HEADER) : undefined);
    return OK;
  },
} as const satisfies WriteCommand;

const setId = {
  ...COMMON,
  name: 'xgroup|setid',
  summary: 'Sets the last-delivered ID of a consumer group.',
  level: 2,
  arity: -5,
  ...flagsAndCategories('stream', ['write']),
  keys: keys(keyAt(2, 'RW', 'update')),
  validate: (args: Args) => void parseGroupOptions(args, false),
  write(txn, args, { featureLevel }) {
    const [, , key, name, start] = args as [Buffer, Buffer, Buffer, Buffer, Buffer];
    const { entriesRead } = parseGroupOptions(args, false);
    const stream = editStreamWithGroup(txn, key, name);
    const lastId = isKeyword(start, '$') ? readStreamHeader(stream).lastId : boundArgument(start, 0n);
    stream.write([
      groupRow({
        name,
        lastId,
        entriesRead: clampEntriesRead(readStreamHeader(stream), entriesRead, featureLevel),
      }),
    ]);
    return OK;
  },
} as const satisfies WriteCommand;

const destroy = {
  ...COMMON,
  name: 'xgroup|destroy',
  summary: 'Destroys a consumer group.',
  level: 2,
  complexity: "O(N) where N is the number of entries in the group's pending entries list (PEL).",
  arity: 4,
  ...flagsAndCategories('stream', ['write']),
  keys: keys(keyAt(2, 'RW', 'delete')),
  write(txn, args) {
    const stream = editExistingStream(txn, args[2]!);
    if (findGroup(stream, args[3]!) === undefined) return integer(0);
    // A stream is stored as a sorted map of rows, and these ranges are row indexes. Delete them from last to
    // first, so that the indexes of the remaining ranges stay valid.
    for (const { from, to } of groupRowRanges(stream, args[3]!).toReversed()) stream.deleteRange(from, to);
    stream.write([{ key: groupKey(args[3]!), value: undefined }]);
    return integer(1);
  },
} as const satisfies WriteCommand;

const createConsumer = {
  ...COMMON,
  name: 'xgroup|createconsumer',
  summary: 'Creates a consumer in a consumer group.',
  since: '6.2.0',
  level: 2,
  arity: 5,
  ...flagsAndCategories('stream', ['write', 'denyoom']),
  keys: keys(keyAt(2, 'RW', 'insert')),
  write(txn, args, { nowMs }) {
    const [, , key, group, name] = args as [Buffer, Buffer, Buffer, Buffer, Buffer];
    const stream = editStreamWithGroup(txn, key, group);
    if (findConsumer(stream, group, name) !== undefined) return integer(0);
    stream.write([consumerRow(group, { name, seenMs: nowMs, activeMs: undefined })]);
    return integer(1);
  },
} as const satisfies WriteCommand;

const deleteConsumer = {
  ...COMMON,
  name: 'xgroup|delconsumer',
  summary: 'Deletes a consumer from a consumer group.',
  level: 2,
  complexity: 'O(N*log(M)) where N is the number of pending entries that the consumer owns.',
  arity: 5,
  ...flagsAndCategories('stream', ['write']),
  keys: keys(keyAt(2, 'RW', 'delete')),
  write(txn, args) {
    const [, , key, group, name] = args as [Buffer, Buffer, Buffer, Buffer, Buffer];
    const stream = editStreamWithGroup(txn, key, group);
    const owned = ownedRange(stream, group, name);
    const ownedCount = rangeLength(owned);
    const ids =
      ownedCount === 0 ? [] : [...stream.rows.iterateFrom(owned.from, 'up', ownedCount)].map(rowEntryId);
    const edits = new PendingEdits(stream.rows, group);
    edits.setAll(ids, undefined);
    stream.write([...edits.changes(), { key: consumerKey(group, name), value: undefined }]);
    return integer(ownedCount);
  },
} as const satisfies WriteCommand;

const help = {
  ...COMMON,
  name: 'xgroup|help',
  summary: 'Returns helpful text about the different subcommands.',
  complexity: 'O(1)',
  arity: 2,
  ...flagsAndCategories('stream', ['loading', 'stale']),
  local: () =>
    helpReply('xgroup', [
      'CREATE <key> <group> <id|$> [MKSTREAM] [ENTRIESREAD <count>]',
      '    Create a group that reads the entries after <id>. MKSTREAM creates the stream if needed.',
      'CREATECONSUMER <key> <group> <consumer>',
      '    Create a consumer in the group.',
      'DELCONSUMER <key> <group> <consumer>',
      '    Remove a consumer and discard its pending entries.',
      'DESTROY <key> <group>',
      '    Remove the group.',
      'SETID <key> <group> <id|$> [ENTRIESREAD <count>]',
      "    Set the group's last delivered ID.",
    ]),
} as const satisfies LocalCommand;

const xgroup = {
  ...COMMON,
  name: 'xgroup',
  summary: 'A container for consumer groups commands.',
  complexity: 'Depends on subcommand.',
  arity: -2,
  ...flagsAndCategories([], []),
  subcommands: [create, createConsumer, deleteConsumer, destroy, help, setId],
  local: () => error(SYNTAX_ERROR),
} as const satisfies LocalCommand;

const xack = {
  ...COMMON,
  name: 'xack',
  summary:
    'Returns the number of messages that were successfully acknowledged by the consumer group member of a stream.',
  level: 2,
  complexity: 'O(log(N)) for each message ID processed.',
  arity: -4,
  ...flagsAndCategories('stream', ['write', 'fast']),
  keys: UPDATE_KEY,
  write(txn, args) {
    const [, key, group] = args as [Buffer, Buffer, Buffer];
    if (!existsAs(txn, key, 'stream')) return integer(0);
    const stream = txn.editStream(key);
    if (findGroup(stream, group) === undefined) return integer(0);
    const ids = args.slice(3).map((bytes) => idArgument(bytes));
    const edits = new PendingEdits(stream.rows, group);
    const acknowledged = edits.setAll(ids, undefined);
    stream.write(edits.changes());
    return integer(acknowledged);
  },
} as const satisfies WriteCommand;

export const streamGroupCommands = [xgroup, xack] as const;
