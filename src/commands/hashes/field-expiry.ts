/**
 * Fields of hashes that expire, as Redis 7.4 and 8 have them: HEXPIRE and HTTL with their relatives, HPERSIST, HGETEX, HSETEX, HGETDEL.
 *
 * A field whose time has come is not there, for any command. A moment that is past already deletes the field at once. A field that is
 * named twice is handled twice, as if by two commands.
 */

import { LATEST_FIELD_MS } from '../../rdb/value.js';
import { array, integer, NULL, type Reply } from '../../resp/reply.js';
import type { EditableFields, Pair, ReadContext, Txn, WriteContext } from '../../slot/model/txn.js';
import { packed, unpacked } from '../../util/bytes.js';
import { traits } from '../core/command-flags.js';
import type { Args, ReadRow, WriteRow } from '../core/command-spec.js';
import { invalidExpireTime } from '../core/errors.js';
import { followsRedis74 } from '../core/feature-levels.js';
import { CHANGE_KEY, READ_KEY, TAKE_KEY, UPDATE_KEY } from '../core/key-specs.js';
import { MILLISECONDS, MILLISECONDS_AT, SECONDS, SECONDS_AT, type TimeUnit } from '../keys/expire-time.js';
import { holds } from '../keys/expiry.js';
import {
  type AccessOptions,
  expireOptions,
  fieldExpireAt,
  fieldsAfterKey,
  hgetexOptions,
  hsetexOptions,
} from './field-options.js';
import { editHash, hashAt, valueReply } from './hash.js';

const SHARED = {
  group: 'hash',
  complexity: 'O(M*log(N)) with M being the number of fields given.',
} as const;

const NO_FIELD = integer(-2);
const NO_EXPIRY = integer(-1);
const REFUSED = integer(0);
const DONE = integer(1);
const DELETED = integer(2);

/** Each name once. */
function distinct(names: readonly Buffer[]): Buffer[] {
  return [...new Set(names.map(packed))].map(unpacked);
}

/** Fields that are there get another expiry, or go where it is past. */
function expireFields(hash: EditableFields, names: readonly Buffer[], atMs: number, nowMs: number): void {
  if (names.length === 0) return;
  if (atMs <= nowMs) hash.deleteAll(distinct(names));
  else hash.expire(distinct(names).map((name) => ({ name, atMs })));
}

/** Redis rejects later times, and so could not load an export that contains one. */
function checkLimit(atMs: number | undefined, ctx: WriteContext, command: string): void {
  if (atMs !== undefined && atMs > LATEST_FIELD_MS && followsRedis74(ctx)) throw invalidExpireTime(command);
}

function expireRow(name: string, summary: string, unit: TimeUnit): WriteRow {
  return {
    name,
    summary,
    since: '7.4.0',
    level: 2,
    ...SHARED,
    arity: -6,
    ...traits('hash', ['write', 'denyoom', 'fast']),
    keys: UPDATE_KEY,
    validate(args) {
      fieldExpireAt(args[2]!, unit, 0, name);
      expireOptions(args);
    },
    write(txn, args, ctx) {
      const atMs = fieldExpireAt(args[2]!, unit, ctx.nowMs, name);
      checkLimit(atMs, ctx, name);
      return runExpire(txn, args, atMs, ctx.nowMs);
    },
  };
}

function runExpire(txn: Txn, args: Args, atMs: number, nowMs: number): Reply {
  const { fields, condition } = expireOptions(args);
  const hash = editHash(txn, args[1]!);
  const values = hash.getAll(fields);
  const expiries = hash.expiries(fields);
  const changed = new Set<string>();
  const chosen: Buffer[] = [];
  const replies = fields.map((field, i) => {
    const isSecond = changed.has(packed(field));
    if (values[i] === undefined || (isSecond && atMs <= nowMs)) return NO_FIELD;
    const current = isSecond ? atMs : expiries[i];
    if (condition !== undefined && !holds(condition, current, atMs)) return REFUSED;
    changed.add(packed(field));
    chosen.push(field);
    return atMs <= nowMs ? DELETED : DONE;
  });
  expireFields(hash, chosen, atMs, nowMs);
  return array(replies);
}

type Measure = (atMs: number, ctx: ReadContext) => number;

function timeRow(name: string, summary: string, measure: Measure): ReadRow {
  return {
    name,
    summary,
    since: '7.4.0',
    level: 2,
    ...SHARED,
    arity: -5,
    ...traits('hash', ['readonly', 'fast']),
    keys: READ_KEY,
    validate: (args) => void fieldsAfterKey(args),
    read(view, args, ctx) {
      const fields = fieldsAfterKey(args);
      const hash = hashAt(view, args[1]!);
      const values = hash?.getAll(fields);
      const expiries = hash?.expiries(fields);
      return array(
        fields.map((_, i) => {
          const atMs = expiries?.[i];
          if (values?.[i] === undefined) return NO_FIELD;
          return atMs === undefined ? NO_EXPIRY : integer(measure(atMs, ctx));
        }),
      );
    },
  };
}

const remainingMs: Measure = (atMs, { nowMs }) => atMs - nowMs;
/** Rounded up, unlike those of keys. */
const inSeconds = (ms: number): number => Math.ceil(ms / 1000);

const hpersist = {
  name: 'hpersist',
  summary: 'Removes the expiration time of each given field.',
  since: '7.4.0',
  level: 2,
  ...SHARED,
  arity: -5,
  ...traits('hash', ['write', 'fast']),
  keys: UPDATE_KEY,
  validate: (args: Args) => void fieldsAfterKey(args),
  write(txn, args) {
    const fields = fieldsAfterKey(args);
    const hash = editHash(txn, args[1]!);
    const values = hash.getAll(fields);
    const expiries = hash.expiries(fields);
    const persisted = new Set<string>();
    const replies = fields.map((field, i) => {
      if (values[i] === undefined) return NO_FIELD;
      if (expiries[i] === undefined || persisted.has(packed(field))) return NO_EXPIRY;
      persisted.add(packed(field));
      return DONE;
    });
    persist(hash, [...persisted].map(unpacked));
    return array(replies);
  },
} as const satisfies WriteRow;

function persist(hash: EditableFields, names: readonly Buffer[]): void {
  if (names.length > 0) hash.expire(names.map((name) => ({ name, atMs: undefined })));
}

function givenExpireAt({ expiry }: AccessOptions, nowMs: number, command: string): number | undefined {
  return expiry && fieldExpireAt(expiry.time, expiry.unit, nowMs, command);
}

const hgetex = {
  name: 'hgetex',
  summary: 'Returns the values of fields, and sets or removes their expiration.',
  since: '8.0.0',
  level: 2,
  ...SHARED,
  arity: -5,
  ...traits('hash', ['write', 'fast']),
  keys: CHANGE_KEY,
  validate: (args: Args) => void givenExpireAt(hgetexOptions(args), 0, 'hgetex'),
  write(txn, args, ctx) {
    const { nowMs } = ctx;
    const options = hgetexOptions(args);
    const { fields } = options;
    const hash = editHash(txn, args[1]!);
    const values = hash.getAll(fields);
    const there = fields.filter((_, i) => values[i] !== undefined);
    const atMs = givenExpireAt(options, nowMs, 'hgetex');
    checkLimit(atMs, ctx, 'hgetex');
    if (atMs !== undefined) expireFields(hash, there, atMs, nowMs);
    if (options.isWordGiven) {
      const expiries = hash.expiries(there);
      persist(hash, distinct(there.filter((_, i) => expiries[i] !== undefined)));
    }
    return array(values.map(valueReply));
  },
} as const satisfies WriteRow;

const hsetex = {
  name: 'hsetex',
  summary: 'Sets fields with one expiration, optionally only if all or none of them exist.',
  since: '8.0.0',
  level: 2,
  ...SHARED,
  arity: -6,
  ...traits('hash', ['write', 'denyoom', 'fast']),
  keys: UPDATE_KEY,
  validate: (args: Args) => void givenExpireAt(hsetexOptions(args), 0, 'hsetex'),
  write(txn, args, ctx) {
    const { nowMs } = ctx;
    const options = hsetexOptions(args);
    // An invalid time is an error even if the condition fails. Entries of lower levels check the condition first.
    if (followsRedis74(ctx)) checkLimit(givenExpireAt(options, nowMs, 'hsetex'), ctx, 'hsetex');
    const pairs: Pair[] = [];
    for (let at = 0; at < options.fields.length; at += 2) {
      pairs.push({ key: options.fields[at]!, value: options.fields[at + 1]! });
    }
    const names = distinct(pairs.map(({ key }) => key));
    const hash = editHash(txn, args[1]!);
    if (!mayBeSet(hash, names, options.condition)) return REFUSED;
    const kept = options.isWordGiven ? hash.expiries(names) : [];
    hash.putAll(pairs);
    const atMs = givenExpireAt(options, nowMs, 'hsetex');
    if (atMs !== undefined) expireFields(hash, names, atMs, nowMs);
    const keeping = names.map((name, i) => ({ name, atMs: kept[i] })).filter((one) => one.atMs !== undefined);
    if (keeping.length > 0) hash.expire(keeping);
    return DONE;
  },
} as const satisfies WriteRow;

function mayBeSet(
  hash: EditableFields,
  names: readonly Buffer[],
  condition: AccessOptions['condition'],
): boolean {
  if (condition === undefined) return true;
  return hash.getAll(names).every((value) => (value !== undefined) === (condition === 'fxx'));
}

const hgetdel = {
  name: 'hgetdel',
  summary: 'Returns the values of fields and deletes them. Deletes the hash if no fields remain.',
  since: '8.0.0',
  level: 2,
  ...SHARED,
  arity: -5,
  ...traits('hash', ['write', 'fast']),
  keys: TAKE_KEY,
  validate: (args: Args) => void fieldsAfterKey(args),
  write(txn, args) {
    const fields = fieldsAfterKey(args);
    const hash = editHash(txn, args[1]!);
    const values = hash.getAll(fields);
    const taken = new Set<string>();
    const replies = fields.map((field, i) => {
      if (taken.has(packed(field))) return NULL;
      taken.add(packed(field));
      return valueReply(values[i]);
    });
    hash.deleteAll([...taken].map(unpacked));
    return array(replies);
  },
} as const satisfies WriteRow;

export const hashExpiryRows = [
  expireRow('hexpire', 'Sets the expiration time of fields in seconds.', SECONDS),
  expireRow('hpexpire', 'Sets the expiration time of fields in milliseconds.', MILLISECONDS),
  expireRow('hexpireat', 'Sets the expiration time of fields to a Unix timestamp.', SECONDS_AT),
  expireRow(
    'hpexpireat',
    'Sets the expiration time of fields to a Unix milliseconds timestamp.',
    MILLISECONDS_AT,
  ),
  timeRow('httl', 'Returns the expiration times of fields in seconds.', (at, ctx) =>
    inSeconds(remainingMs(at, ctx)),
  ),
  timeRow('hpttl', 'Returns the expiration times of fields in milliseconds.', remainingMs),
  timeRow('hexpiretime', 'Returns the expiration times of fields as Unix timestamps.', (at) => inSeconds(at)),
  timeRow(
    'hpexpiretime',
    'Returns the expiration times of fields as Unix milliseconds timestamps.',
    (at) => at,
  ),
  hpersist,
  hgetex,
  hsetex,
  hgetdel,
] as const;
