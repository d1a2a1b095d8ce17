/**
 * DUMP and RESTORE: values in Redis' own serialization (src/rdb), so that they travel between Talus and Redis both ways.
 *
 * Nothing is evicted here, so IDLETIME and FREQ are checked and forgotten.
 */
import { VALUES_LEVEL } from '../../cluster/features.js';
import { openPayload, type Payload, sealPayload } from '../../rdb/dump-payload.js';
import { Input, MalformedValue, ShortInput, ValueTooLarge } from '../../rdb/input.js';
import { ElementReader } from '../../rdb/module-element-reader.js';
import { countAbout, readValue } from '../../rdb/read-value.js';
import { type Field, LATEST_FIELD_MS, type Part, type Value } from '../../rdb/value.js';
import { writeValue } from '../../rdb/write-value.js';
import { bulk, NULL, OK } from '../../resp/reply.js';
import { scoreOfSortKey, sortKeyOf } from '../../slot/model/key-encoding.js';
import type { EditableFields, Fields, KeyRecord, Pair, Txn, View } from '../../slot/model/txn.js';
import { isDue, putLive, withExpiry } from '../../slot/state/keyspace.js';
import type { ModuleKind } from '../../util/module-kinds.js';
import { mapped } from '../collections/collection.js';
import { integerArgument, isWord } from '../core/arguments.js';
import { traits } from '../core/command-flags.js';
import { type Args, CommandError, type ReadRow, type WriteRow } from '../core/command-spec.js';
import { syntaxError } from '../core/errors.js';
import { followsRedis74 } from '../core/feature-levels.js';
import { READ_KEY, REPLACE_KEY } from '../core/key-specs.js';
import { moduleTypes } from '../core/module-types.js';
import { storeStream, streamValue } from '../streams/serialization.js';
import { checkValueLength, wholeString } from '../strings/value.js';
import { expireAt, MILLISECONDS, MILLISECONDS_AT } from './expire-time.js';

/** What a restored value may take in memory: as much as one request. Packed bytes may unpack to eighty times their length. */
const RESTORED_BYTES_MAX = 128 * 1024 * 1024;

const EMPTY = Buffer.alloc(0);

const dump = {
  name: 'dump',
  summary: "Returns a key's value in the serialization of Redis.",
  since: '2.6.0',
  level: 2,
  group: 'generic',
  complexity: 'O(N) where N is the size of the value.',
  arity: 2,
  ...traits('keyspace', ['readonly']),
  keys: READ_KEY,
  read(view, args, ctx) {
    const record = view.get(args[1]!);
    if (record === undefined) return NULL;
    const latestFieldMs = followsRedis74(ctx) ? LATEST_FIELD_MS : Number.POSITIVE_INFINITY;
    return bulk(sealPayload(writeValue(valueAt(view, args[1]!, record, latestFieldMs))));
  },
} as const satisfies ReadRow;

/** Field expiries are capped at `latestFieldMs`, because Redis rejects a whole value or file with a much later one. */
function valueAt(view: View, key: Buffer, record: KeyRecord, latestFieldMs: number): Value {
  switch (record.kind) {
    case 'string':
      return { kind: 'string', bytes: wholeString(view, key, record) };
    case 'list': {
      const items = view.items(key);
      return { kind: 'list', count: items.count, elements: items.from(0, 'up', items.count) };
    }
    case 'set': {
      const members = view.fields(key);
      return { kind: 'set', count: members.count, elements: mapped(members.all(), (pair) => pair.key) };
    }
    case 'hash': {
      const fields = view.fields(key);
      const { count, nextDeathMs } = fields;
      if (nextDeathMs === undefined) return { kind: 'hash', count, fields: fields.all() };
      const firstDeathMs = Math.min(nextDeathMs, latestFieldMs);
      return { kind: 'hash', count, firstDeathMs, fields: withExpiries(fields, latestFieldMs) };
    }
    case 'zset': {
      const { members } = view.sorted(key);
      const scored = mapped(members.all(), ({ key: member, value }) => ({
        member,
        score: scoreOfSortKey(value),
      }));
      return { kind: 'zset', count: members.count, members: scored };
    }
    case 'stream':
      return streamValue(view.stream(key));
    default:
      return moduleValue(view, key, record.kind);
  }
}

function moduleValue(view: View, key: Buffer, module: ModuleKind): Value {
  const { version, elementsOf } = moduleTypes[module];
  return { kind: 'module', module, version, elements: elementsOf(view, key) };
}

function withExpiries(fields: Fields, latestMs: number): Field[] {
  const pairs = [...fields.all()];
  const expiries = fields.expiries(pairs.map(({ key }) => key));
  return pairs.map((pair, i) =>
    expiries[i] === undefined ? pair : { ...pair, expireAtMs: Math.min(expiries[i], latestMs) },
  );
}

type ModulePart = Extract<Part, { kind: 'module' }>;

interface Options {
  readonly replace: boolean;
  readonly absolute: boolean;
}

function optionsOf(args: Args): Options {
  let replace = false;
  let absolute = false;
  let counted: 'idletime' | 'freq' | undefined;
  for (let at = 4; at < args.length; at++) {
    const word = args[at]!;
    const next = args[at + 1];
    if (isWord(word, 'replace')) replace = true;
    else if (isWord(word, 'absttl')) absolute = true;
    else if (isWord(word, 'idletime') && next !== undefined && counted !== 'freq') {
      counted = 'idletime';
      if (integerArgument(next) < 0) throw new CommandError('ERR Invalid IDLETIME value, must be >= 0');
      at++;
    } else if (isWord(word, 'freq') && next !== undefined && counted !== 'idletime') {
      counted = 'freq';
      const frequency = integerArgument(next);
      if (frequency < 0 || frequency > 255) {
        throw new CommandError('ERR Invalid FREQ value, must be >= 0 and <= 255');
      }
      at++;
    } else throw syntaxError();
  }
  return { replace, absolute };
}

const restore = {
  name: 'restore',
  summary: 'Creates a key from the serialization of a value, as DUMP gives it.',
  since: '2.6.0',
  level: 2,
  group: 'generic',
  complexity: 'O(N*log(N)) where N is the size of the value.',
  arity: -4,
  ...traits(['keyspace', 'dangerous'], ['write', 'denyoom']),
  keys: REPLACE_KEY,
  validate: (args: Args) => void optionsOf(args),
  weight: (args: Args) => countAbout(args[3]!),
  write(txn, args, { nowMs, rules }) {
    const key = args[1]!;
    const { replace, absolute } = optionsOf(args);
    if (!replace && txn.get(key) !== undefined) {
      throw new CommandError('BUSYKEY Target key name already exists.');
    }
    const expireAtMs = expiryOf(args[2]!, absolute, nowMs);
    const payload = openPayload(args[3]!);
    if (payload === undefined) throw new CommandError('ERR DUMP payload version or checksum are wrong');
    const parts = partsOf(payload, rules < VALUES_LEVEL);
    txn.delete(key);
    store(txn, key, parts, nowMs, rules);
    const record = expireAtMs === undefined ? undefined : txn.get(key);
    if (record !== undefined) putLive(txn, key, withExpiry(record, expireAtMs), nowMs);
    return OK;
  },
} as const satisfies WriteRow;

function expiryOf(ttl: Buffer, absolute: boolean, nowMs: number): number | undefined {
  const value = integerArgument(ttl);
  if (value < 0) throw new CommandError('ERR Invalid TTL value, must be >= 0');
  if (value === 0) return undefined;
  return expireAt(ttl, absolute ? MILLISECONDS_AT : MILLISECONDS, nowMs, 'restore');
}

/** All of them: elements that go into a collection together cost a fraction of what they cost one after the other. */
function partsOf({ value, isValkeys }: Payload, asBefore: boolean): Part[] {
  const input = new Input(value, { bytes: RESTORED_BYTES_MAX }, asBefore);
  const parts: Part[] = [];
  try {
    const next = readValue(input, isValkeys);
    for (let part = next(); part !== undefined; part = next()) parts.push(part);
  } catch (thrown) {
    if (thrown instanceof ValueTooLarge) {
      throw new CommandError('ERR the value is larger than one request may make it');
    }
    throw thrown instanceof MalformedValue || thrown instanceof ShortInput ? badFormat() : thrown;
  }
  if (input.left > 0 || parts.length === 0) throw badFormat();
  return parts;
}

function badFormat(): CommandError {
  return new CommandError('ERR Bad data format');
}

function storeModule(txn: Txn, key: Buffer, { module, version }: ModulePart, parts: readonly Part[]): void {
  const elements = parts.flatMap((part) => (part.kind === 'module' ? part.elements : []));
  try {
    moduleTypes[module].restore(txn, key, new ElementReader(elements), version);
  } catch (thrown) {
    throw thrown instanceof MalformedValue ? badFormat() : thrown;
  }
}

function store(txn: Txn, key: Buffer, parts: readonly Part[], nowMs: number, rules: number): void {
  const [first] = parts;
  if (first!.kind === 'string') {
    checkValueLength(first!.bytes.length);
    txn.put(key, { kind: 'string', value: first!.bytes, expireAtMs: undefined });
    return;
  }
  if (first!.kind === 'stream') {
    if (!storeStream(txn, key, parts, nowMs, rules)) throw badFormat();
    return;
  }
  if (first!.kind === 'module') return storeModule(txn, key, first!, parts);
  const pairs = parts.flatMap(pairsOf);
  if (addAll(txn, key, first!.kind, pairs) !== pairs.length) throw badFormat();
  if (first!.kind === 'hash') expireFields(txn.editFields(key, 'hash'), parts, nowMs);
}

/** Those whose time has come go at once, and the key with the last one. */
function expireFields(hash: EditableFields, parts: readonly Part[], nowMs: number): void {
  const mortal = parts
    .flatMap((part) => (part.kind === 'hash' ? part.fields : []))
    .filter(({ expireAtMs }) => expireAtMs !== undefined);
  const [dead, living] = [true, false].map((isDead) =>
    mortal.filter(({ expireAtMs }) => isDue(expireAtMs, nowMs) === isDead),
  );
  if (living!.length > 0)
    hash.expire(living!.map(({ key, expireAtMs }) => ({ name: key, atMs: expireAtMs })));
  if (dead!.length > 0) hash.deleteAll(dead!.map(({ key }) => key));
}

/** How many elements are there afterwards: fewer than came where one came twice. */
function addAll(
  txn: Txn,
  key: Buffer,
  kind: Exclude<Part['kind'], 'module' | 'string' | 'stream'>,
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

function pairsOf(part: Part): readonly Pair[] {
  switch (part.kind) {
    case 'module':
    case 'string':
    case 'stream':
      return [];
    case 'hash':
      return part.fields;
    case 'zset':
      return part.members.map(({ member, score }) => ({ key: member, value: sortKeyOf(score) }));
    default:
      return part.elements.map((element) => ({ key: element, value: EMPTY }));
  }
}

/** What MIGRATE of a Redis Cluster sends. */
const restoreAsking = {
  ...restore,
  name: 'restore-asking',
  since: '3.0.0',
  level: 2,
  group: 'server',
  ...traits(['keyspace', 'dangerous'], ['write', 'denyoom', 'asking']),
} as const satisfies WriteRow;

export const dumpRows = [dump, restore, restoreAsking] as const;
