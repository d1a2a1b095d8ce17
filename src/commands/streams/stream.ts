/**
 * Streams by themselves: adding entries, reading and removing them. Who reads in groups is in stream-group.ts.
 *
 * An id that the server chooses is made of the entry's slot time, so all replicas choose the same. Where the key's type is looked at before
 * the ids are, as in Redis, ids are not checked at the gate.
 */

import { array, bulk, EMPTY_ARRAY, integer, NULL, NULL_ARRAY, type Reply } from '../../resp/reply.js';
import type { Txn, View } from '../../slot/model/txn.js';
import { isThere, within } from '../collections/collection.js';
import { integerArgument, isWord } from '../core/arguments.js';
import { traits } from '../core/command-flags.js';
import { type Args, CommandError, type ReadRow, type WriteRow } from '../core/command-spec.js';
import { syntaxError, wrongArity } from '../core/errors.js';
import { DELETE_KEY, READ_KEY, SEEN_KEY, UPDATE_KEY } from '../core/key-specs.js';
import {
  ID_MAX,
  idArgument,
  idOf,
  idText,
  msOf,
  newIdArgument,
  type PartialId,
  rangeArguments,
  SEQUENCE_MAX,
  type StreamId,
  sequenceOf,
} from './id.js';
import { type Idempotence, identifyMessage, parseIdempotence } from './idempotence.js';
import { findMessage, rememberMessage } from './producer-rows.js';
import {
  encodeHead,
  encodeWords,
  entriesBetween,
  entryCount,
  entryKey,
  entryReply,
  headOf,
  idOfRow,
  type RowRange,
  streamAt,
} from './storage-format.js';
import { type Trim, TrimOptions, trimOptions, trimStream } from './trim.js';

const xadd = {
  name: 'xadd',
  summary: "Appends a new message to a stream. Creates the key if it doesn't exist.",
  since: '5.0.0',
  level: 2,
  group: 'stream',
  complexity: 'O(log(N)), and O(M) where M entries are trimmed.',
  arity: -5,
  ...traits('stream', ['write', 'denyoom', 'fast']),
  keys: UPDATE_KEY,
  validate: (args: Args) => void addOptions(args),
  optionsLevel: (args: Args) => addOptions(args).level,
  write(txn, args, { nowMs }) {
    const { wanted, firstWord, onlyExisting, trim, idempotence } = addOptions(args);
    if (!isThere(txn, args[1]!, 'stream') && onlyExisting) return NULL;
    const stream = txn.editStream(args[1]!);
    const message = idempotence && identifyMessage(idempotence, args.slice(firstWord));
    const originalId = message && findMessage(stream, message, nowMs);
    if (originalId !== undefined) return bulk(idText(originalId));
    const head = headOf(stream);
    const id = nextId(head.lastId, wanted, nowMs);
    const entry = { key: entryKey(id), value: encodeWords(args.slice(firstWord)) };
    stream.write([entry], encodeHead({ ...head, lastId: id, entriesAdded: head.entriesAdded + 1n }));
    if (message !== undefined) rememberMessage(stream, { ...message, id }, nowMs);
    if (trim !== undefined) trimStream(stream, trim);
    return bulk(idText(id));
  },
} as const satisfies WriteRow;

interface AddOptions {
  /** undefined: `*`. */
  readonly wanted: PartialId | undefined;
  readonly firstWord: number;
  readonly onlyExisting: boolean;
  readonly trim: Trim | undefined;
  readonly idempotence: Idempotence | undefined;
  /** The feature level that these options need. */
  readonly level: number;
}

function addOptions(args: Args): AddOptions {
  const trim = new TrimOptions();
  let onlyExisting = false;
  let idempotence: Idempotence | undefined;
  let at = 2;
  for (;;) {
    const option = parseIdempotence(args, at, idempotence !== undefined);
    if (option !== undefined) {
      idempotence = option;
      at += option.name === undefined ? 2 : 3;
      continue;
    }
    const isForExisting = at < args.length && isWord(args[at]!, 'nomkstream');
    onlyExisting ||= isForExisting;
    const next = isForExisting ? at + 1 : trim.take(args, at);
    if (next === at) break;
    at = next;
  }
  const id = args[at];
  const wanted = id === undefined || isWord(id, '*') ? undefined : newIdArgument(id);
  if (wanted !== undefined && idempotence !== undefined)
    throw new CommandError('ERR syntax error, IDMP/IDMPAUTO can be used only with auto-generated IDs');
  const trimmed = trim.finish();
  const words = args.length - at - 1;
  if (words < 2 || words % 2 === 1) throw new CommandError(wrongArity('xadd'));
  if (wanted?.ms === 0n && (wanted.sequence ?? 0n) === 0n) {
    throw new CommandError('ERR The ID specified in XADD must be greater than 0-0');
  }
  const level = idempotence === undefined && trim.references === undefined ? 2 : 7;
  return { wanted, firstWord: at + 1, onlyExisting, trim: trimmed, idempotence, level };
}

const EXHAUSTED = 'ERR The stream has exhausted the last possible ID, unable to add more items';
const NOT_ABOVE = 'ERR The ID specified in XADD is equal or smaller than the target stream top item';

function nextId(last: StreamId, wanted: PartialId | undefined, nowMs: number): StreamId {
  if (last === ID_MAX) throw new CommandError(EXHAUSTED);
  if (wanted === undefined) {
    const now = idOf(BigInt(nowMs), 0n);
    return msOf(now) > msOf(last) ? now : last + 1n;
  }
  const { ms, sequence } = wanted;
  const follows = sequence === 'next' && ms === msOf(last) && sequenceOf(last) < SEQUENCE_MAX;
  const id = follows ? last + 1n : idOf(ms, typeof sequence === 'bigint' ? sequence : 0n);
  if (id <= last) throw new CommandError(NOT_ABOVE);
  return id;
}

const xlen = {
  name: 'xlen',
  summary: 'Returns the number of messages in a stream.',
  since: '5.0.0',
  level: 2,
  group: 'stream',
  complexity: 'O(log(N))',
  arity: 2,
  ...traits('stream', ['readonly', 'fast']),
  keys: SEEN_KEY,
  read(view, args) {
    const stream = streamAt(view, args[1]!);
    return integer(stream === undefined ? 0 : entryCount(stream));
  },
} as const satisfies ReadRow;

const xrange = {
  name: 'xrange',
  summary: 'Returns the messages from a stream within a range of IDs.',
  since: '5.0.0',
  level: 2,
  group: 'stream',
  complexity: 'O(log(N)+M) with M being the number of elements returned.',
  arity: -4,
  ...traits('stream', ['readonly']),
  keys: READ_KEY,
  validate(args: Args) {
    rangeArguments(args[2]!, args[3]!);
    countOption(args);
  },
  read: (view, args) => readRange(view, args, 'up'),
} as const satisfies ReadRow;

const xrevrange = {
  ...xrange,
  name: 'xrevrange',
  summary: 'Returns the messages from a stream within a range of IDs in reverse order.',
  validate(args: Args) {
    rangeArguments(args[3]!, args[2]!);
    countOption(args);
  },
  read: (view, args) => readRange(view, args, 'down'),
} as const satisfies ReadRow;

function countOption(args: Args): number {
  let count = Number.POSITIVE_INFINITY;
  for (let at = 4; at < args.length; at += 2) {
    if (!isWord(args[at]!, 'count') || at + 1 === args.length) throw syntaxError();
    count = Math.max(0, Number(integerArgument(args[at + 1]!)));
  }
  return count;
}

function readRange(view: View, args: Args, direction: 'up' | 'down'): Reply {
  const [start, end] = direction === 'up' ? [args[2]!, args[3]!] : [args[3]!, args[2]!];
  const range = rangeArguments(start, end);
  const count = countOption(args);
  const stream = streamAt(view, args[1]!);
  if (stream === undefined) return EMPTY_ARRAY;
  if (count === 0) return NULL_ARRAY;
  const found = atMost(entriesBetween(stream, range), count, direction);
  return array([...within(stream.rows, found, direction)].map(entryReply));
}

/** The first ones in this direction. */
function atMost({ from, to }: RowRange, count: number, direction: 'up' | 'down'): RowRange {
  return direction === 'up'
    ? { from, to: Math.min(to, from + count) }
    : { from: Math.max(from, to - count), to };
}

const xdel = {
  name: 'xdel',
  summary: 'Returns the number of messages after removing them from a stream.',
  since: '5.0.0',
  level: 2,
  group: 'stream',
  complexity: 'O(log(N)) for each single item to delete in the stream.',
  arity: -3,
  ...traits('stream', ['write', 'fast']),
  keys: DELETE_KEY,
  write(txn, args) {
    if (!isThere(txn, args[1]!, 'stream')) return integer(0);
    return integer(
      deleteEntries(
        txn,
        args[1]!,
        args.slice(2).map((bytes) => idArgument(bytes)),
      ),
    );
  },
} as const satisfies WriteRow;

/** Answers how many were there. */
export function deleteEntries(txn: Txn, key: Buffer, ids: readonly StreamId[]): number {
  const stream = txn.editStream(key);
  const keys = [...new Set(ids)].map(entryKey);
  const values = stream.rows.getAll(keys);
  const going = keys.filter((_, i) => values[i] !== undefined).map((row) => ({ key: row, value: undefined }));
  if (going.length === 0) return 0;
  const head = headOf(stream);
  const maxDeletedId = going.reduce((most, { key: row }) => {
    const id = idOfRow({ key: row, value: row });
    return id > most ? id : most;
  }, head.maxDeletedId);
  stream.write(going, encodeHead({ ...head, maxDeletedId }));
  return going.length;
}

const xtrim = {
  name: 'xtrim',
  summary: 'Deletes messages from the beginning of a stream.',
  since: '5.0.0',
  level: 2,
  group: 'stream',
  complexity: 'O(log(N)+M), with M being the number of evicted entries.',
  arity: -4,
  ...traits('stream', ['write']),
  keys: DELETE_KEY,
  validate: (args: Args) => void trimOptions(args),
  optionsLevel: (args: Args) => trimOptions(args).level,
  write(txn, args) {
    const trim = trimOptions(args);
    if (!isThere(txn, args[1]!, 'stream')) return integer(0);
    return integer(trimStream(txn.editStream(args[1]!), trim));
  },
} as const satisfies WriteRow;

export const streamRows = [xadd, xlen, xrange, xrevrange, xdel, xtrim] as const;
