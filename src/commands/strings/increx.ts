/**
 * INCREX, which increments a number within bounds and can set the key's expiry. It is intended for
 * rate-limiting counters.
 *
 * The reply is the new value and the increment that was applied. A result outside the bounds changes nothing,
 * unless SATURATE is given, which clamps it to the bound.
 */
import { array, integer, NULL, type Reply } from '../../resp/reply.js';
import type { StringRecord, Txn, WriteContext } from '../../slot/model/txn.js';
import { INT64_MAX, INT64_MIN, integerArgument, isKeyword, narrowInt64 } from '../core/arguments.js';
import { flagsAndCategories } from '../core/command-flags.js';
import { type Args, CommandError, type WriteCommand } from '../core/command-spec.js';
import { syntaxError } from '../core/errors.js';
import { usesRedis74Behavior } from '../core/feature-levels.js';
import { READ_UPDATE_KEY } from '../core/key-specs.js';
import { parsePositiveExpireAt } from '../keys/expire-time.js';
import {
  addLongDoubles,
  formatLongDouble,
  LARGEST,
  type LongDouble,
  longDoubleSign,
  negative,
} from '../util/long-double.js';
import { floatArgument } from './increment.js';
import { type ExpiryOption, parseExpiryOption } from './string.js';
import { getStringRecord, numericBytes } from './value.js';

interface IncrexOptions {
  readonly condition: 'none' | 'absent' | 'present';
  readonly byFloat: boolean;
  readonly by: Buffer;
  readonly lowerBound: Buffer | undefined;
  readonly upperBound: Buffer | undefined;
  readonly saturate: boolean;
  readonly expiry: ExpiryOption | undefined;
  readonly persist: boolean;
  /** If true, sets the expiry only if the key has none (ENX). */
  readonly onlyWithoutExpiry: boolean;
}

const ONE = Buffer.from('1');
const ZERO_TEXT = Buffer.from('0');

const DEFAULT_OPTIONS: IncrexOptions = {
  condition: 'none',
  byFloat: false,
  by: ONE,
  lowerBound: undefined,
  upperBound: undefined,
  saturate: false,
  expiry: undefined,
  persist: false,
  onlyWithoutExpiry: false,
};

export function parseIncrexOptions(args: Args): IncrexOptions {
  let options = DEFAULT_OPTIONS;
  for (let at = 2; at < args.length; at++) {
    const expiry = parseExpiryOption(args, at, options.expiry, options.persist);
    const withValue =
      expiry === undefined ? applyValueOption(args[at]!, args[at + 1], options) : { ...options, expiry };
    if (withValue !== undefined) at++;
    options = withValue ?? applyFlag(args[at]!, options);
  }
  if (options.onlyWithoutExpiry && options.expiry === undefined) {
    if (options.persist) throw syntaxError();
    throw new CommandError('ERR ENX flag requires an expiration');
  }
  return options;
}

function applyValueOption(
  keyword: Buffer,
  value: Buffer | undefined,
  options: IncrexOptions,
): IncrexOptions | undefined {
  if (value === undefined) return undefined;
  const { by, lowerBound, upperBound } = options;
  if (isKeyword(keyword, 'byint') && by === ONE) return { ...options, by: value };
  if (isKeyword(keyword, 'byfloat') && by === ONE) return { ...options, by: value, byFloat: true };
  if (isKeyword(keyword, 'lbound') && lowerBound === undefined) return { ...options, lowerBound: value };
  if (isKeyword(keyword, 'ubound') && upperBound === undefined) return { ...options, upperBound: value };
  return undefined;
}

function applyFlag(keyword: Buffer, options: IncrexOptions): IncrexOptions {
  if (isKeyword(keyword, 'saturate')) return { ...options, saturate: true };
  if (isKeyword(keyword, 'enx')) return { ...options, onlyWithoutExpiry: true };
  if (isKeyword(keyword, 'persist') && options.expiry === undefined) return { ...options, persist: true };
  if (isKeyword(keyword, 'nx') && options.condition !== 'present') return { ...options, condition: 'absent' };
  if (isKeyword(keyword, 'xx') && options.condition !== 'absent') return { ...options, condition: 'present' };
  throw syntaxError();
}

/** The operations on a number type: 64-bit integers, or the 80-bit floats that INCRBYFLOAT uses. */
interface Arithmetic<Value> {
  read(bytes: Buffer): Value;
  /** Returns the sum, or undefined on overflow. */
  add(a: Value, b: Value): Value | undefined;
  /** Returns the difference, which is the increment that was applied. Throws a `CommandError` on overflow. */
  subtract(a: Value, b: Value): Value;
  isLess(a: Value, b: Value): boolean;
  /** Returns the type's limit in the direction of the increment. */
  limit(by: Value): Value | undefined;
  text(value: Value): string;
  reply(value: Value): Reply;
}

const INTEGERS: Arithmetic<bigint> = {
  read: (bytes) => BigInt(integerArgument(bytes)),
  add(a, b) {
    const sum = a + b;
    return sum > INT64_MAX || sum < INT64_MIN ? undefined : sum;
  },
  subtract(a, b) {
    if (narrowInt64(a - b) === undefined) throw new CommandError('ERR applied increment would overflow');
    return a - b;
  },
  isLess: (a, b) => a < b,
  limit: (by) => (by > 0n ? INT64_MAX : INT64_MIN),
  text: String,
  reply: (value) => integer(narrowInt64(value)!),
};

const FLOATS: Arithmetic<LongDouble> = {
  read(bytes) {
    const value = floatArgument(bytes);
    if (value.kind === 'infinite') throw new CommandError('ERR value is NaN or Infinity');
    return value;
  },
  add: addLongDoubles,
  subtract(a, b) {
    const difference = addLongDoubles(a, negative(b));
    if (difference === undefined) throw new CommandError('ERR applied increment would be Infinity');
    return difference;
  },
  // The difference overflows only if the signs differ.
  isLess: (a, b) => longDoubleSign(addLongDoubles(a, negative(b)) ?? a) < 0,
  limit: (by) => (longDoubleSign(by) > 0 ? LARGEST : negative(LARGEST)),
  text: formatLongDouble,
  reply(value) {
    const text = formatLongDouble(value);
    return { kind: 'double', value: Number(text), text };
  },
};

/**
 * Log entries below `REDIS_74_LEVEL` apply an increment that exceeds 64 bits, and reply with the nearest one
 * that fits.
 */
const LEGACY_INTEGERS: Arithmetic<bigint> = {
  ...INTEGERS,
  subtract: (a, b) => BigInt(narrowInt64(a - b) ?? (a > b ? INT64_MAX : INT64_MIN)),
};

/**
 * Log entries below `REDIS_74_LEVEL` never saturate at the type's limit, and fail with an internal error if a
 * difference overflows.
 */
const LEGACY_FLOATS: Arithmetic<LongDouble> = {
  ...FLOATS,
  subtract: (a, b) => addLongDoubles(a, negative(b))!,
  isLess: (a, b) => longDoubleSign(addLongDoubles(a, negative(b))!) < 0,
  limit: () => undefined,
};

const increx = {
  name: 'increx',
  summary:
    "Increments the number at a key within bounds, and sets its expiration. Uses 0 as initial value if the key doesn't exist.",
  since: '8.8.0',
  level: 2,
  group: 'string',
  complexity: 'O(1)',
  arity: -2,
  ...flagsAndCategories('string', ['write', 'denyoom', 'fast']),
  keys: READ_UPDATE_KEY,
  validate(args: Args) {
    const options = parseIncrexOptions(args);
    if (options.expiry !== undefined)
      parsePositiveExpireAt(options.expiry.time, options.expiry.unit, 0, 'increx');
    if (options.byFloat) checkBounds(FLOATS, options);
    else checkBounds(INTEGERS, options);
  },
  write(txn, args, ctx) {
    const options = parseIncrexOptions(args);
    const isCurrent = usesRedis74Behavior(ctx);
    // `validate` accepts bounds whose difference overflows, but log entries with a lower feature level must
    // still fail on them.
    if (options.byFloat && !isCurrent) checkBounds(LEGACY_FLOATS, options);
    const old = getStringRecord(txn, args[1]!);
    if (options.condition !== 'none' && (old !== undefined) !== (options.condition === 'present'))
      return NULL;
    return options.byFloat
      ? increment(isCurrent ? FLOATS : LEGACY_FLOATS, txn, args[1]!, old, options, ctx)
      : increment(isCurrent ? INTEGERS : LEGACY_INTEGERS, txn, args[1]!, old, options, ctx);
  },
} as const satisfies WriteCommand;

function checkBounds<Value>(
  arithmetic: Arithmetic<Value>,
  { by, lowerBound, upperBound }: IncrexOptions,
): void {
  arithmetic.read(by);
  const low = lowerBound && arithmetic.read(lowerBound);
  const high = upperBound && arithmetic.read(upperBound);
  if (low !== undefined && high !== undefined && arithmetic.isLess(high, low)) {
    throw new CommandError("ERR LBOUND can't be greater than UBOUND");
  }
}

function increment<Value>(
  arithmetic: Arithmetic<Value>,
  txn: Txn,
  key: Buffer,
  old: StringRecord | undefined,
  options: IncrexOptions,
  ctx: WriteContext,
): Reply {
  const before = arithmetic.read(old === undefined ? ZERO_TEXT : numericBytes(old));
  const next = boundedSum(arithmetic, before, options);
  if (next === undefined)
    return array([arithmetic.reply(before), arithmetic.reply(arithmetic.read(ZERO_TEXT))]);
  const expireAtMs = expiryAfter(old, options, ctx.nowMs);
  const applied = arithmetic.subtract(next, before);
  if (expireAtMs !== undefined && expireAtMs <= ctx.nowMs) txn.delete(key);
  else txn.put(key, { kind: 'string', value: Buffer.from(arithmetic.text(next)), expireAtMs });
  return array([arithmetic.reply(next), arithmetic.reply(applied)]);
}

/** Returns the incremented value, or undefined if it is out of bounds and cannot be saturated. */
function boundedSum<Value>(
  arithmetic: Arithmetic<Value>,
  before: Value,
  options: IncrexOptions,
): Value | undefined {
  const by = arithmetic.read(options.by);
  const sum = arithmetic.add(before, by);
  const next = sum ?? (options.saturate ? arithmetic.limit(by) : undefined);
  if (next === undefined) return undefined;
  const low = options.lowerBound && arithmetic.read(options.lowerBound);
  const high = options.upperBound && arithmetic.read(options.upperBound);
  const bound =
    low !== undefined && arithmetic.isLess(next, low)
      ? low
      : high !== undefined && arithmetic.isLess(high, next)
        ? high
        : undefined;
  if (bound === undefined) return next;
  return options.saturate ? bound : undefined;
}

function expiryAfter(
  old: StringRecord | undefined,
  options: IncrexOptions,
  nowMs: number,
): number | undefined {
  const { expiry, persist, onlyWithoutExpiry } = options;
  if (persist) return undefined;
  if (expiry === undefined || (onlyWithoutExpiry && old?.expireAtMs !== undefined)) return old?.expireAtMs;
  return parsePositiveExpireAt(expiry.time, expiry.unit, nowMs, 'increx');
}

export const increxCommands = [increx] as const;
