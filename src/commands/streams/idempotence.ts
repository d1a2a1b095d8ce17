/**
 * Idempotent producers, as in Redis 8.6: the options IDMP and IDMPAUTO of XADD, and the commands XCFGSET and
 * XIDMPRECORD.
 *
 * A producer that retries XADD after a lost reply must not create a second entry. It therefore identifies
 * each message by a producer ID and an idempotent ID. The stream remembers that pair for a limited time, and
 * a repeated XADD returns the ID of the original entry.
 */
import { OK } from '../../resp/reply.js';
import type { EditableStream, Txn } from '../../slot/model/txn.js';
import { xxh3 } from '../../util/hashes.js';
import { existsAs } from '../collections/collection.js';
import { integerArgument, isKeyword } from '../core/arguments.js';
import { flagsAndCategories } from '../core/command-flags.js';
import { type Args, CommandError, type WriteCommand } from '../core/command-spec.js';
import { syntaxError } from '../core/errors.js';
import { UPDATE_KEY } from '../core/key-specs.js';
import { idArgument } from './id.js';
import {
  findMessage,
  type IdempotentMessage,
  PRODUCER_LIMITS_MAX,
  type ProducerLimits,
  producerLimits,
  rememberMessage,
  setProducerLimits,
} from './producer-rows.js';
import { encodeEntryFields, entryKey } from './storage-format.js';

export interface Idempotence {
  readonly producer: Buffer;
  /** The message's idempotent ID. Undefined for IDMPAUTO, which derives it from the entry's content. */
  readonly name: Buffer | undefined;
}

/**
 * Parses `IDMP producer name` or `IDMPAUTO producer` at index `at`. Returns undefined if neither option is
 * there.
 */
export function parseIdempotence(args: Args, at: number, isRepeated: boolean): Idempotence | undefined {
  const isNamed = at + 2 < args.length && isKeyword(args[at]!, 'idmp');
  if (!isNamed && !(at + 1 < args.length && isKeyword(args[at]!, 'idmpauto'))) return undefined;
  if (isRepeated) throw new CommandError('ERR syntax error, IDMP/IDMPAUTO specified multiple times');
  const option = { producer: args[at + 1]!, name: isNamed ? args[at + 2]! : undefined };
  const requires = `ERR syntax error, ${isNamed ? 'IDMP' : 'IDMPAUTO'} requires a non-empty`;
  if (option.producer.length === 0) throw new CommandError(`${requires} producer ID`);
  if (option.name?.length === 0) throw new CommandError(`${requires} idempotent ID`);
  return option;
}

/** Returns the producer and idempotent ID that identify a message. */
export function identifyMessage({ producer, name }: Idempotence, fieldsAndValues: Args): IdempotentMessage {
  return { producer, name: name ?? hashContent(fieldsAndValues) };
}

/**
 * Computes a 128-bit hash that ignores the order of the fields. Hashes are stored, so this function must
 * never change.
 */
function hashContent(fieldsAndValues: Args): Buffer {
  const pairs: Buffer[] = [];
  for (let at = 0; at < fieldsAndValues.length; at += 2)
    pairs.push(encodeEntryFields(fieldsAndValues.slice(at, at + 2)));
  const salted = Buffer.concat([Buffer.of(0), Buffer.concat(pairs.sort(Buffer.compare))]);
  const hash = Buffer.allocUnsafe(16);
  hash.writeBigUInt64BE(xxh3(salted), 0);
  hash.writeBigUInt64BE(xxh3(salted.subarray(1)), 8);
  return hash;
}

function editExistingStream(txn: Txn, key: Buffer): EditableStream {
  if (!existsAs(txn, key, 'stream')) throw new CommandError('ERR no such key');
  return txn.editStream(key);
}

const SETTINGS = [
  { option: 'idmp-duration', limit: 'seconds', unit: 'seconds' },
  { option: 'idmp-maxsize', limit: 'messages', unit: 'entries' },
] as const;

function parseLimits(args: Args): Partial<ProducerLimits> {
  if (args.length === 2) throw new CommandError('ERR At least one parameter must be specified');
  const limits: { seconds?: number; messages?: number } = {};
  for (let at = 2; at < args.length; at += 2) {
    const setting = SETTINGS.find(({ option }) => isKeyword(args[at]!, option));
    if (setting === undefined || at + 1 === args.length) throw syntaxError();
    const { limit, unit } = setting;
    const max = PRODUCER_LIMITS_MAX[limit];
    const option = setting.option.toUpperCase();
    if (limit in limits) throw new CommandError(`ERR ${option} specified multiple times`);
    const value = Number(integerArgument(args[at + 1]!));
    if (value < 1 || value > max)
      throw new CommandError(`ERR ${option} must be between 1 and ${max} ${unit}`);
    limits[limit] = value;
  }
  return limits;
}

const xcfgset = {
  name: 'xcfgset',
  summary: 'Sets how long a stream remembers idempotent messages, and how many it remembers per producer.',
  since: '8.6.0',
  level: 7,
  group: 'stream',
  complexity: 'O(N) where N is the number of messages that the stream remembers.',
  arity: -2,
  ...flagsAndCategories('stream', ['write', 'fast']),
  keys: UPDATE_KEY,
  write(txn, args) {
    const stream = editExistingStream(txn, args[1]!);
    setProducerLimits(stream, { ...producerLimits(stream), ...parseLimits(args) });
    return OK;
  },
} as const satisfies WriteCommand;

const xidmprecord = {
  name: 'xidmprecord',
  summary:
    'Records the producer and idempotent ID of an existing entry. Intended for tools that copy streams.',
  since: '8.6.2',
  level: 7,
  group: 'stream',
  complexity: 'O(log(N))',
  arity: 5,
  ...flagsAndCategories('stream', ['write', 'denyoom', 'fast']),
  keys: UPDATE_KEY,
  validate(args: Args) {
    idArgument(args[4]!);
    if (args[2]!.length === 0) throw new CommandError('ERR producer ID must be non-empty');
    if (args[3]!.length === 0) throw new CommandError('ERR idempotent ID must be non-empty');
  },
  write(txn, args, { nowMs }) {
    const stream = editExistingStream(txn, args[1]!);
    const message = { producer: args[2]!, name: args[3]!, id: idArgument(args[4]!) };
    if (stream.rows.get(entryKey(message.id)) === undefined)
      throw new CommandError('ERR No such message in stream');
    const knownId = findMessage(stream, message, nowMs);
    if (knownId === undefined) rememberMessage(stream, message, nowMs);
    else if (knownId !== message.id)
      throw new CommandError('ERR IID already exists for this producer with a different stream ID');
    return OK;
  },
} as const satisfies WriteCommand;

export const streamIdempotenceCommands = [xcfgset, xidmprecord] as const;
