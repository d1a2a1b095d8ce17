/**
 * Hash field expiry, as in Redis 7.4 and 8: HEXPIRE, HTTL and their variants, HPERSIST, HGETEX, HSETEX and
 * HGETDEL.
 *
 * An expired field is invisible to all commands. Setting an expiry in the past deletes the field immediately.
 * A field that is given twice is processed twice, as if by two commands.
 */

import { HGETEX_DELETION_LEVEL } from '../../cluster/features.js';
import { FIELD_EXPIRY_MS_MAX } from '../../rdb/value.js';
import { array, integer, NULL, type Reply } from '../../resp/reply.js';
import type { EditableFields, Pair, ReadContext, Txn, WriteContext } from '../../slot/model/txn.js';
import { fromLatin1, toLatin1 } from '../../util/bytes.js';
import { flagsAndCategories } from '../core/command-flags.js';
import type { Args, ReadCommand, WriteCommand } from '../core/command-spec.js';
import { invalidExpireTime } from '../core/errors.js';
import { usesRedis74Behavior } from '../core/feature-levels.js';
import { READ_DELETE_KEY, READ_KEY, READ_UPDATE_KEY, UPDATE_KEY } from '../core/key-specs.js';
import { MILLISECONDS, MILLISECONDS_AT, SECONDS, SECONDS_AT, type TimeUnit } from '../keys/expire-time.js';
import { conditionHolds } from '../keys/expiry.js';
import {
  type AccessOptions,
  parseExpireOptions,
  parseFieldExpireAt,
  parseFieldsClause,
  parseHgetexOptions,
  parseHsetexOptions,
} from './field-options.js';
import { editHash, openHash, valueReply } from './hash.js';

const COMMON = {
  group: 'hash',
  complexity: 'O(M*log(N)) with M being the number of fields given.',
} as const;

const NO_FIELD = integer(-2);
const NO_EXPIRY = integer(-1);
const CONDITION_NOT_MET = integer(0);
const DONE = integer(1);
const DELETED = integer(2);

/** Removes duplicate names. */
function deduplicate(names: readonly Buffer[]): Buffer[] {
  return [...new Set(names.map(toLatin1))].map(fromLatin1);
}

/** Sets the expiry of existing fields, or deletes them if the time has already passed. */
function expireFields(hash: EditableFields, names: readonly Buffer[], atMs: number, nowMs: number): void {
  if (names.length === 0) return;
  if (atMs <= nowMs) hash.deleteAll(deduplicate(names));
  else hash.expire(deduplicate(names).map((name) => ({ name, atMs })));
}

/**
 * Rejects an expiry after `FIELD_EXPIRY_MS_MAX`. Redis rejects such times, and could not load an export that
 * contained one.
 */
function checkExpiryLimit(atMs: number | undefined, ctx: WriteContext, command: string): void {
  if (atMs !== undefined && atMs > FIELD_EXPIRY_MS_MAX && usesRedis74Behavior(ctx))
    throw invalidExpireTime(command);
}

function expireCommand(name: string, summary: string, unit: TimeUnit): WriteCommand {
  return {
    name,
    summary,
    since: '7.4.0',
    level: 2,
    ...COMMON,
    arity: -6,
    ...flagsAndCategories('hash', ['write', 'denyoom', 'fast']),
    keys: UPDATE_KEY,
    validate(args) {
      parseFieldExpireAt(args[2]!, unit, 0, name);
      parseExpireOptions(args);
    },
    write(txn, args, ctx) {
      const atMs = parseFieldExpireAt(args[2]!, unit, ctx.nowMs, name);
      checkExpiryLimit(atMs, ctx, name);
      return runExpire(txn, args, atMs, ctx.nowMs);
    },
  };
}

function runExpire(txn: Txn, args: Args, atMs: number, nowMs: number): Reply {
  const { fields, condition } = parseExpireOptions(args);
  const hash = editHash(txn, args[1]!);
  const values = hash.getAll(fields);
  const expiries = hash.expiries(fields);
  const changed = new Set<string>();
  const toExpire: Buffer[] = [];
  const replies = fields.map((field, i) => {
    const isRepeat = changed.has(toLatin1(field));
    if (values[i] === undefined || (isRepeat && atMs <= nowMs)) return NO_FIELD;
    const current = isRepeat ? atMs : expiries[i];
    if (condition !== undefined && !conditionHolds(condition, current, atMs)) return CONDITION_NOT_MET;
    changed.add(toLatin1(field));
    toExpire.push(field);
    return atMs <= nowMs ? DELETED : DONE;
  });
  expireFields(hash, toExpire, atMs, nowMs);
  return array(replies);
}

type ExpiryFormat = (atMs: number, ctx: ReadContext) => number;

function ttlCommand(name: string, summary: string, format: ExpiryFormat): ReadCommand {
  return {
    name,
    summary,
    since: '7.4.0',
    level: 2,
    ...COMMON,
    arity: -5,
    ...flagsAndCategories('hash', ['readonly', 'fast']),
    keys: READ_KEY,
    validate: (args) => void parseFieldsClause(args),
    read(view, args, ctx) {
      const fields = parseFieldsClause(args);
      const hash = openHash(view, args[1]!);
      const values = hash?.getAll(fields);
      const expiries = hash?.expiries(fields);
      return array(
        fields.map((_, i) => {
          const atMs = expiries?.[i];
          if (values?.[i] === undefined) return NO_FIELD;
          return atMs === undefined ? NO_EXPIRY : integer(format(atMs, ctx));
        }),
      );
    },
  };
}

const remainingMs: ExpiryFormat = (atMs, { nowMs }) => atMs - nowMs;
/** Rounds up to whole seconds. Key expiries, in contrast, are rounded to the nearest second. */
const toSeconds = (ms: number): number => Math.ceil(ms / 1000);

const hpersist = {
  name: 'hpersist',
  summary: 'Removes the expiration time of each given field.',
  since: '7.4.0',
  level: 2,
  ...COMMON,
  arity: -5,
  ...flagsAndCategories('hash', ['write', 'fast']),
  keys: UPDATE_KEY,
  validate: (args: Args) => void parseFieldsClause(args),
  write(txn, args) {
    const fields = parseFieldsClause(args);
    const hash = editHash(txn, args[1]!);
    const values = hash.getAll(fields);
    const expiries = hash.expiries(fields);
    const persisted = new Set<string>();
    const replies = fields.map((field, i) => {
      if (values[i] === undefined) return NO_FIELD;
      if (expiries[i] === undefined || persisted.has(toLatin1(field))) return NO_EXPIRY;
      persisted.add(toLatin1(field));
      return DONE;
    });
    persist(hash, [...persisted].map(fromLatin1));
    return array(replies);
  },
} as const satisfies WriteCommand;

function persist(hash: EditableFields, names: readonly Buffer[]): void {
  if (names.length > 0) hash.expire(names.map((name) => ({ name, atMs: undefined })));
}

function requestedExpiry({ expiry }: AccessOptions, nowMs: number, command: string): number | undefined {
  return expiry && parseFieldExpireAt(expiry.time, expiry.unit, nowMs, command);
}

/** A field that is given twice no longer exists the second time. */
function deletedValuesReply(fields: readonly Buffer[], values: ReturnType<EditableFields['getAll']>): Reply {
  const deleted = new Set<string>();
  return array(
    fields.map((field, i) => {
      if (deleted.has(toLatin1(field))) return NULL;
      deleted.add(toLatin1(field));
      return valueReply(values[i]);
    }),
  );
}

const hgetex = {
  name: 'hgetex',
  summary: 'Returns the values of fields, and sets or removes their expiration.',
  since: '8.0.0',
  level: 2,
  ...COMMON,
  arity: -5,
  ...flagsAndCategories('hash', ['write', 'fast']),
  keys: READ_UPDATE_KEY,
  validate: (args: Args) => void requestedExpiry(parseHgetexOptions(args), 0, 'hgetex'),
  write(txn, args, ctx) {
    const { nowMs } = ctx;
    const options = parseHgetexOptions(args);
    const { fields } = options;
    const hash = editHash(txn, args[1]!);
    const values = hash.getAll(fields);
    const existing = fields.filter((_, i) => values[i] !== undefined);
    const atMs = requestedExpiry(options, nowMs, 'hgetex');
    checkExpiryLimit(atMs, ctx, 'hgetex');
    if (atMs !== undefined) expireFields(hash, existing, atMs, nowMs);
    if (options.hasTtlFlag) {
      const expiries = hash.expiries(existing);
      persist(hash, deduplicate(existing.filter((_, i) => expiries[i] !== undefined)));
    }
    const deletes = atMs !== undefined && atMs <= nowMs && ctx.featureLevel >= HGETEX_DELETION_LEVEL;
    return deletes ? deletedValuesReply(fields, values) : array(values.map(valueReply));
  },
} as const satisfies WriteCommand;

const hsetex = {
  name: 'hsetex',
  summary: 'Sets fields with one expiration, optionally only if all or none of them exist.',
  since: '8.0.0',
  level: 2,
  ...COMMON,
  arity: -6,
  ...flagsAndCategories('hash', ['write', 'denyoom', 'fast']),
  keys: UPDATE_KEY,
  validate: (args: Args) => void requestedExpiry(parseHsetexOptions(args), 0, 'hsetex'),
  write(txn, args, ctx) {
    const { nowMs } = ctx;
    const options = parseHsetexOptions(args);
    // An invalid time is an error even if the condition fails. Log entries with a lower feature level check
    // the condition first.
    if (usesRedis74Behavior(ctx)) checkExpiryLimit(requestedExpiry(options, nowMs, 'hsetex'), ctx, 'hsetex');
    const pairs: Pair[] = [];
    for (let at = 0; at < options.fields.length; at += 2) {
      pairs.push({ key: options.fields[at]!, value: options.fields[at + 1]! });
    }
    const names = deduplicate(pairs.map(({ key }) => key));
    const hash = editHash(txn, args[1]!);
    if (!conditionAllowsSet(hash, names, options.condition)) return CONDITION_NOT_MET;
    const oldExpiries = options.hasTtlFlag ? hash.expiries(names) : [];
    hash.putAll(pairs);
    const atMs = requestedExpiry(options, nowMs, 'hsetex');
    if (atMs !== undefined) expireFields(hash, names, atMs, nowMs);
    const toRestore = names
      .map((name, i) => ({ name, atMs: oldExpiries[i] }))
      .filter((field) => field.atMs !== undefined);
    if (toRestore.length > 0) hash.expire(toRestore);
    return DONE;
  },
} as const satisfies WriteCommand;

function conditionAllowsSet(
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
  ...COMMON,
  arity: -5,
  ...flagsAndCategories('hash', ['write', 'fast']),
  keys: READ_DELETE_KEY,
  validate: (args: Args) => void parseFieldsClause(args),
  write(txn, args) {
    const fields = parseFieldsClause(args);
    const hash = editHash(txn, args[1]!);
    const values = hash.getAll(fields);
    hash.deleteAll(deduplicate(fields));
    return deletedValuesReply(fields, values);
  },
} as const satisfies WriteCommand;

export const hashExpiryCommands = [
  expireCommand('hexpire', 'Sets the expiration time of fields in seconds.', SECONDS),
  expireCommand('hpexpire', 'Sets the expiration time of fields in milliseconds.', MILLISECONDS),
  expireCommand('hexpireat', 'Sets the expiration time of fields to a Unix timestamp.', SECONDS_AT),
  expireCommand(
    'hpexpireat',
    'Sets the expiration time of fields to a Unix milliseconds timestamp.',
    MILLISECONDS_AT,
  ),
  ttlCommand('httl', 'Returns the expiration times of fields in seconds.', (at, ctx) =>
    toSeconds(remainingMs(at, ctx)),
  ),
  ttlCommand('hpttl', 'Returns the expiration times of fields in milliseconds.', remainingMs),
  ttlCommand('hexpiretime', 'Returns the expiration times of fields as Unix timestamps.', (at) =>
    toSeconds(at),
  ),
  ttlCommand(
    'hpexpiretime',
    'Returns the expiration times of fields as Unix milliseconds timestamps.',
    (at) => at,
  ),
  hpersist,
  hgetex,
  hsetex,
  hgetdel,
] as const;
