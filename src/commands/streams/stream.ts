/**
 * Basic stream commands: XADD, XLEN, XRANGE, XREVRANGE, XDEL and XTRIM. Consumer groups are in
 * `commands/streams/group.ts`.
 *
 * A generated ID is based on the timestamp that the leader put in the log entry, so all replicas generate the
 * same ID. Most arguments are checked by `validate`, before the command is logged. XDEL parses its IDs only
 * when it is applied, because Redis checks the key's type first.
 *
 * A stream is stored as a sorted map of key-value pairs, called *rows*, with one row for each entry. A row's
 * *rank* is its index in key order.
 */

import { array, bulk, EMPTY_ARRAY, integer, NULL, NULL_ARRAY, type Reply } from '../../resp/reply.js';
import type { Txn, View } from '../../slot/model/txn.js';
import { BigIntSet } from '../../util/bigint-map.js';
import { elementsInRange, existsAs } from '../collections/collection.js';
import { integerArgument, isKeyword } from '../core/arguments.js';
import { flagsAndCategories } from '../core/command-flags.js';
import { type Args, CommandError, type ReadCommand, type WriteCommand } from '../core/command-spec.js';
import { syntaxError, wrongArity } from '../core/errors.js';
import { DELETE_KEY, INSPECT_KEY, READ_KEY, UPDATE_KEY } from '../core/key-specs.js';
import {
  createId,
  formatId,
  ID_MAX,
  idArgument,
  idMs,
  idSequence,
  newIdArgument,
  type PartialId,
  rangeArguments,
  SEQUENCE_MAX,
  type StreamId,
} from './id.js';
import { type Idempotence, identifyMessage, parseIdempotence } from './idempotence.js';
import { findMessage, rememberMessage } from './producer-rows.js';
import {
  encodeEntryFields,
  encodeStreamHeader,
  entriesBetween,
  entryCount,
  entryKey,
  entryReply,
  openStream,
  type RowRange,
  readStreamHeader,
  rowEntryId,
} from './storage-format.js';
import { parseTrimOptions, TrimOptionsParser, type TrimSpec, trimStream } from './trim.js';

const xadd = {
  name: 'xadd',
  summary: "Appends a new message to a stream. Creates the key if it doesn't exist.",
  since: '5.0.0',
  level: 2,
  group: 'stream',
  complexity: 'O(log(N)), plus O(M) if M entries are trimmed.',
  arity: -5,
  ...flagsAndCategories('stream', ['write', 'denyoom', 'fast']),
  keys: UPDATE_KEY,
  validate: (args: Args) => void parseAddOptions(args),
  optionsLevel: (args: Args) => parseAddOptions(args).level,
  write(txn, args, { nowMs }) {
    const { requestedId, firstFieldIndex, onlyExisting, trim, idempotence } = parseAddOptions(args);
    if (!existsAs(txn, args[1]!, 'stream') && onlyExisting) return NULL;
    const stream = txn.editStream(args[1]!);
    const message = idempotence && identifyMessage(idempotence, args.slice(firstFieldIndex));
    const originalId = message && findMessage(stream, message, nowMs);
    if (originalId !== undefined) return bulk(formatId(originalId));
    const head = readStreamHeader(stream);
    const id = nextId(head.lastId, requestedId, nowMs);
    const entry = { key: entryKey(id), value: encodeEntryFields(args.slice(firstFieldIndex)) };
    stream.write([entry], encodeStreamHeader({ ...head, lastId: id, entriesAdded: head.entriesAdded + 1n }));
    if (message !== undefined) rememberMessage(stream, { ...message, id }, nowMs);
    if (trim !== undefined) trimStream(stream, trim);
    return bulk(formatId(id));
  },
} as const satisfies WriteCommand;

interface AddOptions {
  /** Undefined if the ID is `*`. */
  readonly requestedId: PartialId | undefined;
  readonly firstFieldIndex: number;
  readonly onlyExisting: boolean;
  readonly trim: TrimSpec | undefined;
  readonly idempotence: Idempotence | undefined;
  /** The feature level (cluster version) that all nodes must support for these options. */
  readonly level: number;
}

function parseAddOptions(args: Args): AddOptions {
  const trim = new TrimOptionsParser();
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
    const isNomkstream = at < args.length && isKeyword(args[at]!, 'nomkstream');
    onlyExisting ||= isNomkstream;
    const next = isNomkstream ? at + 1 : trim.parseOption(args, at);
    if (next === at) break;
    at = next;
  }
  const id = args[at];
  const requestedId = id === undefined || isKeyword(id, '*') ? undefined : newIdArgument(id);
  if (requestedId !== undefined && idempotence !== undefined)
    throw new CommandError('ERR syntax error, IDMP/IDMPAUTO can be used only with auto-generated IDs');
  const trimmed = trim.finish();
  const fieldArgCount = args.length - at - 1;
  if (fieldArgCount < 2 || fieldArgCount % 2 === 1) throw new CommandError(wrongArity('xadd'));
  if (requestedId?.ms === 0n && (requestedId.sequence ?? 0n) === 0n) {
    throw new CommandError('ERR The ID specified in XADD must be greater than 0-0');
  }
  const level = idempotence === undefined && trim.references === undefined ? 2 : 7;
  return { requestedId, firstFieldIndex: at + 1, onlyExisting, trim: trimmed, idempotence, level };
}

const EXHAUSTED = 'ERR The stream has exhausted the last possible ID, unable to add more items';
const ID_NOT_GREATER = 'ERR The ID specified in XADD is equal or smaller than the target stream top item';

function nextId(last: StreamId, requestedId: PartialId | undefined, nowMs: number): StreamId {
  if (last === ID_MAX) throw new CommandError(EXHAUSTED);
  if (requestedId === undefined) {
    const now = createId(BigInt(nowMs), 0n);
    return idMs(now) > idMs(last) ? now : last + 1n;
  }
  const { ms, sequence } = requestedId;
  const continuesSequence = sequence === 'next' && ms === idMs(last) && idSequence(last) < SEQUENCE_MAX;
  const id = continuesSequence ? last + 1n : createId(ms, typeof sequence === 'bigint' ? sequence : 0n);
  if (id <= last) throw new CommandError(ID_NOT_GREATER);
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
  ...flagsAndCategories('stream', ['readonly', 'fast']),
  keys: INSPECT_KEY,
  read(view, args) {
    const stream = openStream(view, args[1]!);
    return integer(stream === undefined ? 0 : entryCount(stream));
  },
} as const satisfies ReadCommand;

const xrange = {
  name: 'xrange',
  summary: 'Returns the messages from a stream within a range of IDs.',
  since: '5.0.0',
  level: 2,
  group: 'stream',
  complexity: 'O(log(N)+M) with M being the number of elements returned.',
  arity: -4,
  ...flagsAndCategories('stream', ['readonly']),
  keys: READ_KEY,
  validate(args: Args) {
    rangeArguments(args[2]!, args[3]!);
    parseCountOption(args);
  },
  read: (view, args) => readRange(view, args, 'up'),
} as const satisfies ReadCommand;

const xrevrange = {
  ...xrange,
  name: 'xrevrange',
  summary: 'Returns the messages from a stream within a range of IDs in reverse order.',
  validate(args: Args) {
    rangeArguments(args[3]!, args[2]!);
    parseCountOption(args);
  },
  read: (view, args) => readRange(view, args, 'down'),
} as const satisfies ReadCommand;

function parseCountOption(args: Args): number {
  let count = Number.POSITIVE_INFINITY;
  for (let at = 4; at < args.length; at += 2) {
    if (!isKeyword(args[at]!, 'count') || at + 1 === args.length) throw syntaxError();
    count = Math.max(0, Number(integerArgument(args[at + 1]!)));
  }
  return count;
}

function readRange(view: View, args: Args, direction: 'up' | 'down'): Reply {
  const [start, end] = direction === 'up' ? [args[2]!, args[3]!] : [args[3]!, args[2]!];
  const range = rangeArguments(start, end);
  const count = parseCountOption(args);
  const stream = openStream(view, args[1]!);
  if (stream === undefined) return EMPTY_ARRAY;
  if (count === 0) return NULL_ARRAY;
  const ranks = limitRange(entriesBetween(stream, range), count, direction);
  return array([...elementsInRange(stream.rows, ranks, direction)].map(entryReply));
}

/** Limits a range to its first `count` rows in the given direction. */
function limitRange({ from, to }: RowRange, count: number, direction: 'up' | 'down'): RowRange {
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
  ...flagsAndCategories('stream', ['write', 'fast']),
  keys: DELETE_KEY,
  write(txn, args) {
    if (!existsAs(txn, args[1]!, 'stream')) return integer(0);
    return integer(
      deleteEntries(
        txn,
        args[1]!,
        args.slice(2).map((bytes) => idArgument(bytes)),
      ),
    );
  },
} as const satisfies WriteCommand;

/** Deletes entries by ID. Returns the number of entries that existed. */
export function deleteEntries(txn: Txn, key: Buffer, ids: readonly StreamId[]): number {
  const stream = txn.editStream(key);
  const keys = [...new BigIntSet(ids)].map(entryKey);
  const values = stream.rows.getAll(keys);
  const deletions = keys
    .filter((_, i) => values[i] !== undefined)
    .map((row) => ({ key: row, value: undefined }));
  if (deletions.length === 0) return 0;
  const head = readStreamHeader(stream);
  const maxDeletedId = deletions.reduce((maxId, { key: row }) => {
    const id = rowEntryId({ key: row, value: row });
    return id > maxId ? id : maxId;
  }, head.maxDeletedId);
  stream.write(deletions, encodeStreamHeader({ ...head, maxDeletedId }));
  return deletions.length;
}

const xtrim = {
  name: 'xtrim',
  summary: 'Deletes messages from the beginning of a stream.',
  since: '5.0.0',
  level: 2,
  group: 'stream',
  complexity: 'O(log(N)+M), with M being the number of evicted entries.',
  arity: -4,
  ...flagsAndCategories('stream', ['write']),
  keys: DELETE_KEY,
  validate: (args: Args) => void parseTrimOptions(args),
  optionsLevel: (args: Args) => parseTrimOptions(args).level,
  write(txn, args) {
    const trim = parseTrimOptions(args);
    if (!existsAs(txn, args[1]!, 'stream')) return integer(0);
    return integer(trimStream(txn.editStream(args[1]!), trim));
  },
} as const satisfies WriteCommand;

export const streamCommands = [xadd, xlen, xrange, xrevrange, xdel, xtrim] as const;
