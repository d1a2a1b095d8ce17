/**
 * Commands on entire string values: GET, SET and their variants.
 *
 * SET and GETSET remove the key's expiry by default. If a command sets an expiry that has already passed, the
 * key is deleted, but the reply is the same as for a normal write.
 */

import { bulk, integer, latin1, NULL, OK, type Reply } from '../../resp/reply.js';
import type { StringRecord, Txn, View, WriteContext } from '../../slot/model/txn.js';
import { putUnlessExpired, withExpiry } from '../../slot/state/keyspace.js';
import { isKeyword } from '../core/arguments.js';
import { flagsAndCategories } from '../core/command-flags.js';
import type { Args, ReadCommand, WriteCommand } from '../core/command-spec.js';
import { syntaxError } from '../core/errors.js';
import {
  CREATE_KEY,
  INSPECT_KEY,
  type KeyFlags,
  keyByOption,
  READ_DELETE_KEY,
  READ_KEY,
  READ_UPDATE_KEY,
  REPLACE_KEY,
} from '../core/key-specs.js';
import {
  MILLISECONDS,
  MILLISECONDS_AT,
  parsePositiveExpireAt,
  SECONDS,
  SECONDS_AT,
  type TimeUnit,
} from '../keys/expire-time.js';
import { type Comparison, comparisonHolds, parseComparison } from './comparison.js';
import { checkValueLength, getStringRecord, openString, readString } from './value.js';

const WRITE = flagsAndCategories('string', ['write', 'denyoom']);
const FAST_WRITE = flagsAndCategories('string', ['write', 'denyoom', 'fast']);
const READ_UPDATE_FLAGS: KeyFlags = ['RW', 'access', 'update'];
const REPLACE_FLAGS: KeyFlags = ['OW', 'update'];

const get = {
  name: 'get',
  summary: 'Returns the string value of a key.',
  since: '1.0.0',
  level: 1,
  group: 'string',
  complexity: 'O(1)',
  arity: 2,
  ...flagsAndCategories('string', ['readonly', 'fast']),
  keys: READ_KEY,
  read: (view, args) => cachedStringReply(view, args[1]!) ?? valueReply(readString(view, args[1]!)),
} as const satisfies ReadCommand;

const set = {
  name: 'set',
  summary: "Sets the string value of a key, ignoring its type. The key is created if it doesn't exist.",
  since: '1.0.0',
  level: 1,
  group: 'string',
  complexity: 'O(1)',
  arity: -3,
  ...WRITE,
  optionsLevel: (args: Args) => (parseSetOptions(args).comparison === undefined ? 1 : 2),
  keys: keyByOption(1, (args) =>
    args.slice(3).some((keyword) => isKeyword(keyword, 'get')) ? READ_UPDATE_FLAGS : REPLACE_FLAGS,
  ),
  validate(args: Args) {
    const { expiry } = parseSetOptions(args);
    if (expiry !== undefined) parsePositiveExpireAt(expiry.time, expiry.unit, 0, 'set');
    checkValueLength(args[2]!.length);
  },
  isBlind(args: Args) {
    const options = parseSetOptions(args);
    return !needsOldRecord(options) && options.comparison === undefined;
  },
  write: runSet,
} as const satisfies WriteCommand;

function runSet(txn: Txn, args: Args, ctx: WriteContext): Reply {
  const options = parseSetOptions(args);
  const key = args[1]!;
  const requestedExpiryMs = requestedExpiry(options, ctx.nowMs);
  const old = needsOldRecord(options) ? txn.get(key) : undefined;
  const reply = options.returnOld ? valueReply(readString(txn, key)) : OK;
  const comparisonPasses = options.comparison === undefined || comparisonHolds(txn, key, options.comparison);
  if (!comparisonPasses || !conditionHolds(options, old !== undefined))
    return options.returnOld ? reply : NULL;
  const expireAtMs = options.keepExpiry ? old?.expireAtMs : requestedExpiryMs;
  putUnlessExpired(txn, key, { kind: 'string', value: args[2]!, expireAtMs }, ctx.nowMs);
  return reply;
}

function requestedExpiry(
  { expiry }: SetOptions | GetexOptions,
  nowMs: number,
  name = 'set',
): number | undefined {
  return expiry && parsePositiveExpireAt(expiry.time, expiry.unit, nowMs, name);
}

/**
 * Returns whether SET has to read the old record. A plain SET is a blind write, and must not wait for a
 * record to be loaded from disk only to replace it.
 */
function needsOldRecord(options: SetOptions): boolean {
  return options.returnOld || options.keepExpiry || options.condition !== 'none';
}

function conditionHolds({ condition }: SetOptions, exists: boolean): boolean {
  return condition === 'none' || exists === (condition === 'present');
}

const setnx = {
  name: 'setnx',
  summary: "Set the string value of a key only when the key doesn't exist.",
  since: '1.0.0',
  level: 1,
  group: 'string',
  complexity: 'O(1)',
  arity: 3,
  ...FAST_WRITE,
  keys: CREATE_KEY,
  validate: (args: Args) => checkValueLength(args[2]!.length),
  write(txn, args) {
    if (txn.get(args[1]!) !== undefined) return integer(0);
    txn.put(args[1]!, plainString(args[2]!));
    return integer(1);
  },
} as const satisfies WriteCommand;

const setex = {
  name: 'setex',
  summary: "Sets the string value and expiration time of a key. Creates the key if it doesn't exist.",
  since: '2.0.0',
  level: 1,
  group: 'string',
  complexity: 'O(1)',
  arity: 4,
  ...WRITE,
  keys: REPLACE_KEY,
  isBlind: () => true,
  ...setWithExpiry('setex', SECONDS),
} as const satisfies WriteCommand;

const psetex = {
  name: 'psetex',
  summary:
    "Sets both string value and expiration time in milliseconds of a key. The key is created if it doesn't exist.",
  since: '2.6.0',
  level: 1,
  group: 'string',
  complexity: 'O(1)',
  arity: 4,
  ...WRITE,
  keys: REPLACE_KEY,
  isBlind: () => true,
  ...setWithExpiry('psetex', MILLISECONDS),
} as const satisfies WriteCommand;

function setWithExpiry(name: string, unit: TimeUnit): Required<Pick<WriteCommand, 'validate' | 'write'>> {
  return {
    validate(args) {
      parsePositiveExpireAt(args[2]!, unit, 0, name);
      checkValueLength(args[3]!.length);
    },
    write(txn, args, ctx) {
      const expireAtMs = parsePositiveExpireAt(args[2]!, unit, ctx.nowMs, name);
      txn.put(args[1]!, { kind: 'string', value: args[3]!, expireAtMs });
      return OK;
    },
  };
}

const getset = {
  name: 'getset',
  summary: 'Returns the previous string value of a key after setting it to a new value.',
  since: '1.0.0',
  level: 1,
  group: 'string',
  complexity: 'O(1)',
  arity: 3,
  ...FAST_WRITE,
  keys: READ_UPDATE_KEY,
  validate: (args: Args) => checkValueLength(args[2]!.length),
  write(txn, args) {
    const reply = valueReply(readString(txn, args[1]!));
    txn.put(args[1]!, plainString(args[2]!));
    return reply;
  },
} as const satisfies WriteCommand;

const getdel = {
  name: 'getdel',
  summary: 'Returns the string value of a key after deleting the key.',
  since: '6.2.0',
  level: 1,
  group: 'string',
  complexity: 'O(1)',
  arity: 2,
  ...flagsAndCategories('string', ['write', 'fast']),
  keys: READ_DELETE_KEY,
  write(txn, args) {
    const reply = valueReply(readString(txn, args[1]!));
    txn.delete(args[1]!);
    return reply;
  },
} as const satisfies WriteCommand;

const getex = {
  name: 'getex',
  summary: 'Returns the string value of a key after setting its expiration time.',
  since: '6.2.0',
  level: 1,
  group: 'string',
  complexity: 'O(1)',
  arity: -2,
  ...flagsAndCategories('string', ['write', 'fast']),
  keys: READ_UPDATE_KEY,
  validate: (args: Args) => void parseGetexOptions(args),
  mayOnlyRead: (args: Args) => args.length === 2,
  write: runGetex,
} as const satisfies WriteCommand;

/** Runs GETEX. As in Redis, the expiry time is validated only if the key exists. */
function runGetex(txn: Txn, args: Args, ctx: WriteContext): Reply {
  const options = parseGetexOptions(args);
  const key = args[1]!;
  const record = getStringRecord(txn, key);
  if (record === undefined) return NULL;
  const reply = valueReply(readString(txn, key));
  const requestedExpiryMs = requestedExpiry(options, ctx.nowMs, 'getex');
  if (requestedExpiryMs !== undefined)
    putUnlessExpired(txn, key, withExpiry(record, requestedExpiryMs), ctx.nowMs);
  else if (options.persist && record.expireAtMs !== undefined) txn.put(key, withExpiry(record, undefined));
  return reply;
}

const strlen = {
  name: 'strlen',
  summary: 'Returns the length of a string value.',
  since: '2.2.0',
  level: 1,
  group: 'string',
  complexity: 'O(1)',
  arity: 2,
  ...flagsAndCategories('string', ['readonly', 'fast']),
  keys: INSPECT_KEY,
  read: (view: View, args: Args) => integer(openString(view, args[1]!)?.length ?? 0),
} as const satisfies ReadCommand;

/**
 * The fast path for a short string that is in memory: returns its reply without copying. Returns undefined if
 * the key needs a normal lookup.
 */
export function cachedStringReply(view: View, key: Buffer): Reply | undefined {
  const text = view.shortText(key);
  return text === undefined ? undefined : latin1(text);
}

function valueReply(bytes: Buffer | undefined): Reply {
  return bytes === undefined ? NULL : bulk(bytes);
}

export function plainString(value: Buffer): StringRecord {
  return { kind: 'string', value, expireAtMs: undefined };
}

export const stringCommands = [get, set, setnx, setex, psetex, getset, getdel, getex, strlen] as const;

// The options of SET and GETEX. They are parsed once for validation, and again each time the command runs,
// because a handler receives only its arguments.
//
// As in Redis, an option may be repeated (the last occurrence wins), but mutually exclusive options are a
// syntax error.

export interface ExpiryOption {
  readonly unit: TimeUnit;
  /** The time as the client wrote it. It is resolved against the slot time when the command runs. */
  readonly time: Buffer;
}

export interface SetOptions {
  readonly condition: 'none' | 'absent' | 'present';
  readonly keepExpiry: boolean;
  readonly returnOld: boolean;
  readonly expiry: ExpiryOption | undefined;
  /** A condition on the current value. Cannot be combined with NX or XX. */
  readonly comparison?: Comparison;
}

const PLAIN_SET: SetOptions = {
  condition: 'none',
  keepExpiry: false,
  returnOld: false,
  expiry: undefined,
};

/**
 * Parses SET's options, which start at the fourth argument. With `'many'` (MSETEX), options that compare or
 * return the old value are rejected.
 */
export function parseSetOptions(args: Args, keyCount: 'one' | 'many' = 'one'): SetOptions {
  if (args.length === 3) return PLAIN_SET;
  let options = PLAIN_SET;
  for (let at = 3; at < args.length; at++) {
    const next = parseExpiryOption(args, at, options.expiry, options.keepExpiry);
    if (next !== undefined) {
      options = { ...options, expiry: next };
      at++;
      continue;
    }
    const comparison = keyCount === 'one' ? parseComparison(args[at]!, args[at + 1]) : undefined;
    if (comparison === undefined) {
      options = applySetFlag(args[at]!, options);
    } else {
      if (options.comparison !== undefined) throw syntaxError();
      options = { ...options, comparison };
      at++;
    }
  }
  if (keyCount === 'many' && options.returnOld) throw syntaxError();
  if (options.comparison !== undefined && options.condition !== 'none') throw syntaxError();
  return options;
}

function applySetFlag(keyword: Buffer, options: SetOptions): SetOptions {
  if (isKeyword(keyword, 'nx') && options.condition !== 'present') return { ...options, condition: 'absent' };
  if (isKeyword(keyword, 'xx') && options.condition !== 'absent') return { ...options, condition: 'present' };
  if (isKeyword(keyword, 'get')) return { ...options, returnOld: true };
  if (isKeyword(keyword, 'keepttl') && options.expiry === undefined) return { ...options, keepExpiry: true };
  throw syntaxError();
}

export interface GetexOptions {
  readonly persist: boolean;
  readonly expiry: ExpiryOption | undefined;
}

function parseGetexOptions(args: Args): GetexOptions {
  let persist = false;
  let expiry: ExpiryOption | undefined;
  for (let at = 2; at < args.length; at++) {
    const next = parseExpiryOption(args, at, expiry, persist);
    if (next !== undefined) {
      expiry = next;
      at++;
    } else if (isKeyword(args[at]!, 'persist') && expiry === undefined) {
      persist = true;
    } else {
      throw syntaxError();
    }
  }
  return { persist, expiry };
}

/**
 * Parses the EX, PX, EXAT or PXAT option at index `at`. Returns undefined if there is none, its time is
 * missing, or it conflicts with an earlier option.
 */
export function parseExpiryOption(
  args: Args,
  at: number,
  previous: ExpiryOption | undefined,
  excluded: boolean,
): ExpiryOption | undefined {
  const unit = parseExpiryUnit(args[at]!);
  const time = args[at + 1];
  if (unit === undefined || time === undefined || excluded) return undefined;
  if (previous !== undefined && previous.unit !== unit) return undefined;
  return { unit, time };
}

export function parseExpiryUnit(keyword: Buffer): TimeUnit | undefined {
  if (isKeyword(keyword, 'ex')) return SECONDS;
  if (isKeyword(keyword, 'px')) return MILLISECONDS;
  if (isKeyword(keyword, 'exat')) return SECONDS_AT;
  if (isKeyword(keyword, 'pxat')) return MILLISECONDS_AT;
  return undefined;
}
