/**
 * DUMP and RESTORE. Values use Redis' RDB serialization (src/rdb), so they can be moved between Talus and
 * Redis in both directions.
 */
import { NEW_DUMP_FORMATS_LEVEL } from '../../cluster/features.js';
import { type DumpPayload, decodeDumpPayload, encodeDumpPayload } from '../../rdb/dump-payload.js';
import { Input, MalformedValue, ShortInput, ValueTooLarge } from '../../rdb/input.js';
import { ElementReader } from '../../rdb/module-element-reader.js';
import { estimateElementCount, readValue } from '../../rdb/read-value.js';
import { FIELD_EXPIRY_MS_MAX, type Field, type Value, type ValuePart } from '../../rdb/value.js';
import { writeValue } from '../../rdb/write-value.js';
import { bulk, NULL, OK } from '../../resp/reply.js';
import { decodeSortableScore, encodeSortableScore } from '../../slot/model/key-encoding.js';
import type { EditableFields, Fields, KeyAccess, KeyRecord, Pair, Txn, View } from '../../slot/model/txn.js';
import { hasExpired, putUnlessExpired, withExpiry } from '../../slot/state/keyspace.js';
import { MODULE_TYPES, type ModuleKind } from '../../util/data-types.js';
import { mapIterable } from '../collections/collection.js';
import { integerArgument, isKeyword } from '../core/arguments.js';
import { flagsAndCategories } from '../core/command-flags.js';
import { type Args, CommandError, type ReadCommand, type WriteCommand } from '../core/command-spec.js';
import { syntaxError } from '../core/errors.js';
import { usesRedis74Behavior } from '../core/feature-levels.js';
import { READ_KEY, REPLACE_KEY } from '../core/key-specs.js';
import { moduleTypes } from '../core/module-types.js';
import { storeStream, streamToRdbValue } from '../streams/serialization.js';
import { checkValueLength, stringRecordBytes } from '../strings/value.js';
import { MILLISECONDS, MILLISECONDS_AT, parseExpireAt } from './expire-time.js';

/**
 * Maximum size of a restored value in memory, which equals the maximum size of a request. A compressed
 * payload can expand to 80 times its length.
 */
const RESTORED_BYTES_MAX = 128 * 1024 * 1024;

const EMPTY = Buffer.alloc(0);

const dump = {
  name: 'dump',
  summary: "Returns a key's value in Redis' serialization format.",
  since: '2.6.0',
  level: 2,
  group: 'generic',
  complexity: 'O(N) where N is the size of the value.',
  arity: 2,
  ...flagsAndCategories('keyspace', ['readonly']),
  keys: READ_KEY,
  read(view, args, ctx) {
    const record = view.get(args[1]!);
    if (record === undefined) return NULL;
    const latestFieldMs = usesRedis74Behavior(ctx) ? FIELD_EXPIRY_MS_MAX : Number.POSITIVE_INFINITY;
    return bulk(encodeDumpPayload(writeValue(toRdbValue(view, args[1]!, record, latestFieldMs))));
  },
} as const satisfies ReadCommand;

/**
 * Returns the value at `key` in the form that the RDB writer takes. Field expiries are capped at
 * `latestFieldMs`, because Redis rejects the entire value or file if one is much later.
 */
function toRdbValue(view: View, key: Buffer, record: KeyRecord, latestFieldMs: number): Value {
  switch (record.kind) {
    case 'string':
      return { kind: 'string', bytes: stringRecordBytes(view, key, record) };
    case 'list': {
      const items = view.items(key);
      return { kind: 'list', count: items.count, elements: items.iterateFrom(0, 'up', items.count) };
    }
    case 'set': {
      const members = view.fields(key);
      return { kind: 'set', count: members.count, elements: mapIterable(members.all(), (pair) => pair.key) };
    }
    case 'hash': {
      const fields = view.fields(key);
      const { count, nextExpiryMs } = fields;
      if (nextExpiryMs === undefined) return { kind: 'hash', count, fields: fields.all() };
      const firstExpiryMs = Math.min(nextExpiryMs, latestFieldMs);
      return { kind: 'hash', count, firstExpiryMs, fields: withExpiries(fields, latestFieldMs) };
    }
    case 'zset': {
      const { members } = view.sorted(key);
      const scored = mapIterable(members.all(), ({ key: member, value }) => ({
        member,
        score: decodeSortableScore(value),
      }));
      return { kind: 'zset', count: members.count, members: scored };
    }
    case 'stream':
      return streamToRdbValue(view.stream(key));
    default:
      return moduleValue(view, key, record.kind);
  }
}

function moduleValue(view: View, key: Buffer, module: ModuleKind): Value {
  const { version, serialize } = moduleTypes[module];
  return { kind: 'module', module, version, elements: serialize(view, key) };
}

function withExpiries(fields: Fields, latestMs: number): Field[] {
  const pairs = [...fields.all()];
  const expiries = fields.expiries(pairs.map(({ key }) => key));
  return pairs.map((pair, i) =>
    expiries[i] === undefined ? pair : { ...pair, expireAtMs: Math.min(expiries[i], latestMs) },
  );
}

type ModulePart = Extract<ValuePart, { kind: 'module' }>;

interface RestoreOptions {
  readonly replace: boolean;
  readonly absolute: boolean;
  readonly access: Partial<KeyAccess>;
}

function parseRestoreOptions(args: Args): RestoreOptions {
  let replace = false;
  let absolute = false;
  let access: Partial<KeyAccess> = {};
  for (let at = 4; at < args.length; at++) {
    const arg = args[at]!;
    const next = args[at + 1];
    if (isKeyword(arg, 'replace')) replace = true;
    else if (isKeyword(arg, 'absttl')) absolute = true;
    else if (isKeyword(arg, 'idletime') && next !== undefined && access.frequency === undefined) {
      access = { idleMs: 1000 * Number(integerArgument(next)) };
      if (integerArgument(next) < 0) throw new CommandError('ERR Invalid IDLETIME value, must be >= 0');
      at++;
    } else if (isKeyword(arg, 'freq') && next !== undefined && access.idleMs === undefined) {
      const frequency = Number(integerArgument(next));
      access = { frequency };
      if (frequency < 0 || frequency > 255) {
        throw new CommandError('ERR Invalid FREQ value, must be >= 0 and <= 255');
      }
      at++;
    } else throw syntaxError();
  }
  return { replace, absolute, access };
}

const restore = {
  name: 'restore',
  summary: 'Creates a key from a serialized value, as returned by DUMP.',
  since: '2.6.0',
  level: 2,
  group: 'generic',
  complexity: 'O(N*log(N)) where N is the size of the value.',
  arity: -4,
  ...flagsAndCategories(['keyspace', 'dangerous'], ['write', 'denyoom']),
  keys: REPLACE_KEY,
  validate: (args: Args) => void parseRestoreOptions(args),
  weight: (args: Args) => estimateElementCount(args[3]!),
  write(txn, args, { nowMs, featureLevel }) {
    const key = args[1]!;
    const { replace, absolute, access } = parseRestoreOptions(args);
    if (!replace && txn.get(key) !== undefined) {
      throw new CommandError('BUSYKEY Target key name already exists.');
    }
    const expireAtMs = parseExpiry(args[2]!, absolute, nowMs);
    const payload = decodeDumpPayload(args[3]!);
    if (payload === undefined) throw new CommandError('ERR DUMP payload version or checksum are wrong');
    const parts = decodeParts(payload, featureLevel < NEW_DUMP_FORMATS_LEVEL);
    if (parts[0]!.kind === 'module' && featureLevel < MODULE_TYPES[parts[0]!.module].level) throw badFormat();
    txn.delete(key);
    storeValue(txn, key, parts, nowMs, featureLevel);
    const record = expireAtMs === undefined ? undefined : txn.get(key);
    if (record !== undefined) putUnlessExpired(txn, key, withExpiry(record, expireAtMs), nowMs);
    txn.restoreAccess?.(key, access);
    return OK;
  },
} as const satisfies WriteCommand;

function parseExpiry(ttl: Buffer, absolute: boolean, nowMs: number): number | undefined {
  const value = integerArgument(ttl);
  if (value < 0) throw new CommandError('ERR Invalid TTL value, must be >= 0');
  if (value === 0) return undefined;
  return parseExpireAt(ttl, absolute ? MILLISECONDS_AT : MILLISECONDS, nowMs, 'restore');
}

/**
 * Decodes all parts of a payload up front, because inserting elements into a collection in bulk is much
 * cheaper than inserting them one by one.
 */
function decodeParts({ value, isValkey }: DumpPayload, useLegacyRules: boolean): ValuePart[] {
  const input = new Input(value, { bytes: RESTORED_BYTES_MAX }, useLegacyRules);
  const parts: ValuePart[] = [];
  try {
    const next = readValue(input, isValkey);
    for (let part = next(); part !== undefined; part = next()) parts.push(part);
  } catch (error) {
    if (error instanceof ValueTooLarge) {
      throw new CommandError('ERR the value is larger than one request may make it');
    }
    throw error instanceof MalformedValue || error instanceof ShortInput ? badFormat() : error;
  }
  if (input.remaining > 0 || parts.length === 0) throw badFormat();
  return parts;
}

function badFormat(): CommandError {
  return new CommandError('ERR Bad data format');
}

function storeModule(
  txn: Txn,
  key: Buffer,
  { module, version }: ModulePart,
  parts: readonly ValuePart[],
): void {
  const elements = parts.flatMap((part) => (part.kind === 'module' ? part.elements : []));
  try {
    moduleTypes[module].restore(txn, key, new ElementReader(elements), version);
  } catch (error) {
    throw error instanceof MalformedValue ? badFormat() : error;
  }
}

function storeValue(
  txn: Txn,
  key: Buffer,
  parts: readonly ValuePart[],
  nowMs: number,
  featureLevel: number,
): void {
  const [first] = parts;
  if (first!.kind === 'string') {
    checkValueLength(first!.bytes.length);
    txn.put(key, { kind: 'string', value: first!.bytes, expireAtMs: undefined });
    return;
  }
  if (first!.kind === 'stream') {
    if (!storeStream(txn, key, parts, nowMs, featureLevel)) throw badFormat();
    return;
  }
  if (first!.kind === 'module') return storeModule(txn, key, first!, parts);
  const pairs = parts.flatMap(toPairs);
  if (addAll(txn, key, first!.kind, pairs) !== pairs.length) throw badFormat();
  if (first!.kind === 'hash') expireFields(txn.editFields(key, 'hash'), parts, nowMs);
}

/**
 * Sets the expiry of restored hash fields. Fields that have already expired are deleted immediately, and the
 * key is deleted if none remain.
 */
function expireFields(hash: EditableFields, parts: readonly ValuePart[], nowMs: number): void {
  const volatile = parts
    .flatMap((part) => (part.kind === 'hash' ? part.fields : []))
    .filter(({ expireAtMs }) => expireAtMs !== undefined);
  const [expired, live] = [true, false].map((isExpired) =>
    volatile.filter(({ expireAtMs }) => hasExpired(expireAtMs, nowMs) === isExpired),
  );
  if (live!.length > 0) hash.expire(live!.map(({ key, expireAtMs }) => ({ name: key, atMs: expireAtMs })));
  if (expired!.length > 0) hash.deleteAll(expired!.map(({ key }) => key));
}

/**
 * Inserts the elements and returns how many were added. The result is less than `pairs.length` if there were
 * duplicates.
 */
function addAll(
  txn: Txn,
  key: Buffer,
  kind: Exclude<ValuePart['kind'], 'module' | 'string' | 'stream'>,
  pairs: readonly Pair[],
): number {
  switch (kind) {
    case 'list':
      txn.editItems(key).insert(
        0,
        pairs.map((pair) => pair.key),
      );
      return pairs.length;
    case 'zset':
      return txn.editSorted(key).putAll(pairs);
    default:
      return txn.editFields(key, kind).putAll(pairs);
  }
}

function toPairs(part: ValuePart): readonly Pair[] {
  switch (part.kind) {
    case 'module':
    case 'string':
    case 'stream':
      return [];
    case 'hash':
      return part.fields;
    case 'zset':
      return part.members.map(({ member, score }) => ({ key: member, value: encodeSortableScore(score) }));
    default:
      return part.elements.map((element) => ({ key: element, value: EMPTY }));
  }
}

/** The variant of RESTORE that MIGRATE sends in a Redis Cluster. */
const restoreAsking = {
  ...restore,
  name: 'restore-asking',
  since: '3.0.0',
  level: 2,
  group: 'server',
  ...flagsAndCategories(['keyspace', 'dangerous'], ['write', 'denyoom', 'asking']),
} as const satisfies WriteCommand;

export const dumpCommands = [dump, restore, restoreAsking] as const;
