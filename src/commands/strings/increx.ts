/**
 * INCREX: an increment that keeps within bounds and may set the key's expiration, for counters that limit a rate.
 *
 * It answers the value and what was added to it. A result out of bounds changes nothing, unless SATURATE takes the bound instead.
 */
import { array, integer, NULL, type Reply } from '../../resp/reply.js';
import type { StringRecord, Txn, WriteContext } from '../../slot/model/txn.js';
import { INT64_MAX, INT64_MIN, inInt64, integerArgument, isWord } from '../core/arguments.js';
import { traits } from '../core/command-flags.js';
import { type Args, CommandError, type WriteRow } from '../core/command-spec.js';
import { syntaxError } from '../core/errors.js';
import { followsRedis74 } from '../core/feature-levels.js';
import { CHANGE_KEY } from '../core/key-specs.js';
import { positiveExpireAt } from '../keys/expire-time.js';
import {
  addLongDoubles,
  formatLongDouble,
  LARGEST,
  type LongDouble,
  negative,
  signOf,
} from '../util/long-double.js';
import { floatArgument } from './increment.js';
import { expiryOption, type GivenExpiry } from './string.js';
import { numberText, stringAt } from './value.js';

interface Options {
  readonly condition: 'none' | 'absent' | 'present';
  readonly byFloat: boolean;
  readonly by: Buffer;
  readonly lowest: Buffer | undefined;
  readonly highest: Buffer | undefined;
  readonly saturate: boolean;
  readonly expiry: GivenExpiry | undefined;
  readonly persist: boolean;
  /** Only where the key has no expiration yet. */
  readonly onlyWithoutExpiry: boolean;
}

const ONE = Buffer.from('1');
const NONE = Buffer.from('0');

const PLAIN: Options = {
  condition: 'none',
  byFloat: false,
  by: ONE,
  lowest: undefined,
  highest: undefined,
  saturate: false,
  expiry: undefined,
  persist: false,
  onlyWithoutExpiry: false,
};

export function increxOptions(args: Args): Options {
  let options = PLAIN;
  for (let at = 2; at < args.length; at++) {
    const expiry = expiryOption(args, at, options.expiry, options.persist);
    const valued =
      expiry === undefined ? withValue(args[at]!, args[at + 1], options) : { ...options, expiry };
    if (valued !== undefined) at++;
    options = valued ?? withWord(args[at]!, options);
  }
  if (options.onlyWithoutExpiry && options.expiry === undefined) {
    if (options.persist) throw syntaxError();
    throw new CommandError('ERR ENX flag requires an expiration');
  }
  return options;
}

function withValue(word: Buffer, value: Buffer | undefined, options: Options): Options | undefined {
  if (value === undefined) return undefined;
  const { by, lowest, highest } = options;
  if (isWord(word, 'byint') && by === ONE) return { ...options, by: value };
  if (isWord(word, 'byfloat') && by === ONE) return { ...options, by: value, byFloat: true };
  if (isWord(word, 'lbound') && lowest === undefined) return { ...options, lowest: value };
  if (isWord(word, 'ubound') && highest === undefined) return { ...options, highest: value };
  return undefined;
}

function withWord(word: Buffer, options: Options): Options {
  if (isWord(word, 'saturate')) return { ...options, saturate: true };
  if (isWord(word, 'enx')) return { ...options, onlyWithoutExpiry: true };
  if (isWord(word, 'persist') && options.expiry === undefined) return { ...options, persist: true };
  if (isWord(word, 'nx') && options.condition !== 'present') return { ...options, condition: 'absent' };
  if (isWord(word, 'xx') && options.condition !== 'absent') return { ...options, condition: 'present' };
  throw syntaxError();
}

/** Integers of 64 bits, or numbers of 80 as INCRBYFLOAT has them. */
interface Arithmetic<Value> {
  read(bytes: Buffer): Value;
  /** undefined beyond what the type holds. */
  add(one: Value, other: Value): Value | undefined;
  /** The increment that was applied. Throws CommandError if the type cannot hold it. */
  subtract(one: Value, other: Value): Value;
  isBelow(one: Value, other: Value): boolean;
  /** The type's own bound, in the direction of the increment. */
  limit(by: Value): Value | undefined;
  text(value: Value): string;
  reply(value: Value): Reply;
}

const INTEGERS: Arithmetic<bigint> = {
  read: (bytes) => BigInt(integerArgument(bytes)),
  add(one, other) {
    const sum = one + other;
    return sum > INT64_MAX || sum < INT64_MIN ? undefined : sum;
  },
  subtract(one, other) {
    if (inInt64(one - other) === undefined) throw new CommandError('ERR applied increment would overflow');
    return one - other;
  },
  isBelow: (one, other) => one < other,
  limit: (by) => (by > 0n ? INT64_MAX : INT64_MIN),
  text: String,
  reply: (value) => integer(inInt64(value)!),
};

const FLOATS: Arithmetic<LongDouble> = {
  read(bytes) {
    const value = floatArgument(bytes);
    if (value.kind === 'infinite') throw new CommandError('ERR value is NaN or Infinity');
    return value;
  },
  add: addLongDoubles,
  subtract(one, other) {
    const difference = addLongDoubles(one, negative(other));
    if (difference === undefined) throw new CommandError('ERR applied increment would be Infinity');
    return difference;
  },
  // The difference overflows only if the signs differ.
  isBelow: (one, other) => signOf(addLongDoubles(one, negative(other)) ?? one) < 0,
  limit: (by) => (signOf(by) > 0 ? LARGEST : negative(LARGEST)),
  text: formatLongDouble,
  reply(value) {
    const text = formatLongDouble(value);
    return { kind: 'double', value: Number(text), text };
  },
};

/** Entries below `REDIS_74_LEVEL` apply an increment that exceeds 64 bits, and reply with the nearest one that fits. */
const LEGACY_INTEGERS: Arithmetic<bigint> = {
  ...INTEGERS,
  subtract: (one, other) => BigInt(inInt64(one - other) ?? (one > other ? INT64_MAX : INT64_MIN)),
};

/** Entries below `REDIS_74_LEVEL` never saturate at the type's limit, and fail with an internal error if a difference overflows. */
const LEGACY_FLOATS: Arithmetic<LongDouble> = {
  ...FLOATS,
  subtract: (one, other) => addLongDoubles(one, negative(other))!,
  isBelow: (one, other) => signOf(addLongDoubles(one, negative(other))!) < 0,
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
  ...traits('string', ['write', 'denyoom', 'fast']),
  keys: CHANGE_KEY,
  validate(args: Args) {
    const options = increxOptions(args);
    if (options.expiry !== undefined) positiveExpireAt(options.expiry.time, options.expiry.unit, 0, 'increx');
    if (options.byFloat) checkBounds(FLOATS, options);
    else checkBounds(INTEGERS, options);
  },
  write(txn, args, ctx) {
    const options = increxOptions(args);
    const isCurrent = followsRedis74(ctx);
    // The check in `validate` passes bounds whose difference overflows; entries of lower levels failed on them.
    if (options.byFloat && !isCurrent) checkBounds(LEGACY_FLOATS, options);
    const old = stringAt(txn, args[1]!);
    if (options.condition !== 'none' && (old !== undefined) !== (options.condition === 'present'))
      return NULL;
    return options.byFloat
      ? increment(isCurrent ? FLOATS : LEGACY_FLOATS, txn, args[1]!, old, options, ctx)
      : increment(isCurrent ? INTEGERS : LEGACY_INTEGERS, txn, args[1]!, old, options, ctx);
  },
} as const satisfies WriteRow;

function checkBounds<Value>(numbers: Arithmetic<Value>, { by, lowest, highest }: Options): void {
  numbers.read(by);
  const low = lowest && numbers.read(lowest);
  const high = highest && numbers.read(highest);
  if (low !== undefined && high !== undefined && numbers.isBelow(high, low)) {
    throw new CommandError("ERR LBOUND can't be greater than UBOUND");
  }
}

function increment<Value>(
  numbers: Arithmetic<Value>,
  txn: Txn,
  key: Buffer,
  old: StringRecord | undefined,
  options: Options,
  ctx: WriteContext,
): Reply {
  const before = numbers.read(old === undefined ? NONE : numberText(old));
  const next = bounded(numbers, before, options);
  if (next === undefined) return array([numbers.reply(before), numbers.reply(numbers.read(NONE))]);
  const expireAtMs = expiryAfter(old, options, ctx.nowMs);
  const applied = numbers.subtract(next, before);
  if (expireAtMs !== undefined && expireAtMs <= ctx.nowMs) txn.delete(key);
  else txn.put(key, { kind: 'string', value: Buffer.from(numbers.text(next)), expireAtMs });
  return array([numbers.reply(next), numbers.reply(applied)]);
}

/** undefined where the result is out of bounds and must not be brought back. */
function bounded<Value>(numbers: Arithmetic<Value>, before: Value, options: Options): Value | undefined {
  const by = numbers.read(options.by);
  const sum = numbers.add(before, by);
  const next = sum ?? (options.saturate ? numbers.limit(by) : undefined);
  if (next === undefined) return undefined;
  const low = options.lowest && numbers.read(options.lowest);
  const high = options.highest && numbers.read(options.highest);
  const bound =
    low !== undefined && numbers.isBelow(next, low)
      ? low
      : high !== undefined && numbers.isBelow(high, next)
        ? high
        : undefined;
  if (bound === undefined) return next;
  return options.saturate ? bound : undefined;
}

function expiryAfter(old: StringRecord | undefined, options: Options, nowMs: number): number | undefined {
  const { expiry, persist, onlyWithoutExpiry } = options;
  if (persist) return undefined;
  if (expiry === undefined || (onlyWithoutExpiry && old?.expireAtMs !== undefined)) return old?.expireAtMs;
  return positiveExpireAt(expiry.time, expiry.unit, nowMs, 'increx');
}

export const increxRows = [increx] as const;
