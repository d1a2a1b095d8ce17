/**
 * Counter commands on strings: INCR, DECR, INCRBY, DECRBY and INCRBYFLOAT.
 *
 * Integers are signed, 64-bit and exact. They are added as doubles while the sum is in the safe range, and as
 * BigInt otherwise. INCRBYFLOAT uses the 80-bit format of Redis' `long double` (see
 * `commands/util/long-double.ts`), so its results match Redis to the last digit and are the same on every
 * host.
 */
import { bulk, integer, type Reply } from '../../resp/reply.js';
import type { StringRecord, Txn } from '../../slot/model/txn.js';
import { INT64_MIN, type Integer, integerArgument, narrowInt64 } from '../core/arguments.js';
import { flagsAndCategories } from '../core/command-flags.js';
import { type Args, CommandError, type WriteCommand } from '../core/command-spec.js';
import { NOT_A_FLOAT, OVERFLOW } from '../core/errors.js';
import { READ_UPDATE_KEY } from '../core/key-specs.js';
import {
  addLongDoubles,
  formatLongDouble,
  type LongDouble,
  parseLongDouble,
  ZERO,
} from '../util/long-double.js';
import { plainString } from './string.js';
import { getStringRecord, numericBytes } from './value.js';

const COMMON = {
  ...flagsAndCategories('string', ['write', 'denyoom', 'fast']),
  keys: READ_UPDATE_KEY,
} as const;
const SUMMARY_SUFFIX = "Uses 0 as initial value if the key doesn't exist.";

const incr = {
  name: 'incr',
  summary: `Increments the integer value of a key by one. ${SUMMARY_SUFFIX}`,
  since: '1.0.0',
  level: 1,
  group: 'string',
  complexity: 'O(1)',
  arity: 2,
  ...COMMON,
  write: (txn, args) => increment(txn, args[1]!, 1),
} as const satisfies WriteCommand;

const decr = {
  name: 'decr',
  summary: `Decrements the integer value of a key by one. ${SUMMARY_SUFFIX}`,
  since: '1.0.0',
  level: 1,
  group: 'string',
  complexity: 'O(1)',
  arity: 2,
  ...COMMON,
  write: (txn, args) => increment(txn, args[1]!, -1),
} as const satisfies WriteCommand;

const incrby = {
  name: 'incrby',
  summary: `Increments the integer value of a key by a number. ${SUMMARY_SUFFIX}`,
  since: '1.0.0',
  level: 1,
  group: 'string',
  complexity: 'O(1)',
  arity: 3,
  ...COMMON,
  validate: (args: Args) => void integerArgument(args[2]!),
  write: (txn, args) => increment(txn, args[1]!, integerArgument(args[2]!)),
} as const satisfies WriteCommand;

const decrby = {
  name: 'decrby',
  summary: `Decrements a number from the integer value of a key. ${SUMMARY_SUFFIX}`,
  since: '1.0.0',
  level: 1,
  group: 'string',
  complexity: 'O(1)',
  arity: 3,
  ...COMMON,
  validate: (args: Args) => void negatedDecrement(args),
  write: (txn, args) => increment(txn, args[1]!, negatedDecrement(args)),
} as const satisfies WriteCommand;

/** Returns the negated argument of DECRBY. The smallest 64-bit integer cannot be negated. */
function negatedDecrement(args: Args): Integer {
  const delta = integerArgument(args[2]!);
  if (delta === INT64_MIN) throw new CommandError('ERR decrement would overflow');
  return -delta;
}

function increment(txn: Txn, key: Buffer, delta: Integer): Reply {
  const old = getStringRecord(txn, key);
  const sum = addIntegers(old === undefined ? 0 : integerArgument(numericBytes(old)), delta);
  txn.put(key, numberRecord(old, String(sum)));
  return integer(sum);
}

export function addIntegers(left: Integer, right: Integer): Integer {
  if (typeof left === 'number' && typeof right === 'number' && Number.isSafeInteger(left + right)) {
    return left + right;
  }
  const sum = narrowInt64(BigInt(left) + BigInt(right));
  if (sum === undefined) throw new CommandError(OVERFLOW);
  return sum;
}

const incrbyfloat = {
  name: 'incrbyfloat',
  summary: `Increment the floating point value of a key by a number. ${SUMMARY_SUFFIX}`,
  since: '2.6.0',
  level: 1,
  group: 'string',
  complexity: 'O(1)',
  arity: 3,
  ...COMMON,
  // There is no `validate`, because Redis checks the key's type before it parses the increment.
  write: runIncrbyfloat,
} as const satisfies WriteCommand;

function runIncrbyfloat(txn: Txn, args: Args): Reply {
  const old = getStringRecord(txn, args[1]!);
  const sum = addFloats(old && numericBytes(old), floatArgument(args[2]!), NOT_A_FLOAT);
  txn.put(args[1]!, old === undefined ? plainString(sum) : { ...old, value: sum });
  return bulk(sum);
}

/**
 * Adds `delta` to a stored value (0 if it is missing) and returns the formatted sum. Throws `message` if the
 * stored value is not a number.
 */
export function addFloats(old: Buffer | undefined, delta: LongDouble, message: string): Buffer {
  const value = old === undefined ? ZERO : floatArgument(old, message);
  const sum = addLongDoubles(value, delta);
  if (sum === undefined) throw new CommandError('ERR increment would produce NaN or Infinity');
  return Buffer.from(formatLongDouble(sum));
}

export function floatArgument(bytes: Buffer, message = NOT_A_FLOAT): LongDouble {
  const value = parseLongDouble(bytes);
  if (value === undefined) throw new CommandError(message);
  return value;
}

function numberRecord(old: StringRecord | undefined, text: string): StringRecord {
  const value = Buffer.from(text);
  return old === undefined ? plainString(value) : { ...old, value };
}

export const incrementCommands = [incr, decr, incrby, decrby, incrbyfloat] as const;
