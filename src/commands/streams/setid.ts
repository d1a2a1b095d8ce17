/**
 * XSETID, which sets a stream's last ID and counters directly. It is used by tools that copy streams from
 * another server.
 */
import { OK } from '../../resp/reply.js';
import { existsAs } from '../collections/collection.js';
import { integerArgument, isKeyword } from '../core/arguments.js';
import { flagsAndCategories } from '../core/command-flags.js';
import { type Args, CommandError, type WriteCommand } from '../core/command-spec.js';
import { syntaxError } from '../core/errors.js';
import { UPDATE_KEY } from '../core/key-specs.js';
import { idArgument, type StreamId } from './id.js';
import { allEntries, encodeStreamHeader, readStreamHeader, rowEntryId } from './storage-format.js';

interface SetIdOptions {
  readonly lastId: StreamId;
  readonly entriesAdded: bigint | undefined;
  /** A value of 0 leaves the current value unchanged. */
  readonly maxDeletedId: StreamId;
}

function parseSetIdOptions(args: Args): SetIdOptions {
  let options: SetIdOptions = { lastId: idArgument(args[2]!), entriesAdded: undefined, maxDeletedId: 0n };
  for (let at = 3; at < args.length; at += 2) {
    const value = args[at + 1];
    if (value === undefined) throw syntaxError();
    if (isKeyword(args[at]!, 'entriesadded')) {
      const entriesAdded = BigInt(integerArgument(value));
      if (entriesAdded < 0n) throw new CommandError('ERR entries_added must be positive');
      options = { ...options, entriesAdded };
    } else if (isKeyword(args[at]!, 'maxdeletedid')) {
      const maxDeletedId = idArgument(value);
      if (options.lastId < maxDeletedId)
        throw new CommandError(idTooSmallMessage('the provided max_deleted_entry_id'));
      options = { ...options, maxDeletedId };
    } else throw syntaxError();
  }
  return options;
}

const idTooSmallMessage = (reference: string): string =>
  `ERR The ID specified in XSETID is smaller than ${reference}`;

const xsetid = {
  name: 'xsetid',
  summary: 'Sets the last ID and the counters of a stream. Intended for tools that copy streams.',
  since: '5.0.0',
  level: 2,
  group: 'stream',
  complexity: 'O(log(N))',
  arity: -3,
  ...flagsAndCategories('stream', ['write', 'denyoom', 'fast']),
  keys: UPDATE_KEY,
  validate: (args: Args) => void parseSetIdOptions(args),
  write(txn, args) {
    const { lastId, entriesAdded, maxDeletedId } = parseSetIdOptions(args);
    if (!existsAs(txn, args[1]!, 'stream')) throw new CommandError('ERR no such key');
    const stream = txn.editStream(args[1]!);
    const head = readStreamHeader(stream);
    if (lastId < head.maxDeletedId) throw new CommandError(idTooSmallMessage('current max_deleted_entry_id'));
    const { from, to } = allEntries(stream);
    if (from < to && lastId < rowEntryId(stream.rows.at(to - 1)!)) {
      throw new CommandError(idTooSmallMessage('the target stream top item'));
    }
    if (from < to && entriesAdded !== undefined && entriesAdded < BigInt(to - from)) {
      throw new CommandError(
        'ERR The entries_added specified in XSETID is smaller than the target stream length',
      );
    }
    const newHeader = {
      lastId,
      entriesAdded: entriesAdded ?? head.entriesAdded,
      maxDeletedId: maxDeletedId || head.maxDeletedId,
    };
    stream.write([], encodeStreamHeader(newHeader));
    return OK;
  },
} as const satisfies WriteCommand;

export const streamSetIdCommands = [xsetid] as const;
