/**
 * Conditional string commands from Redis 8 and Valkey 9: DELIFEQ, DELEX, DIGEST and MSETEX. Where the two
 * products differ, Talus accepts both forms.
 *
 * These commands release a lock or guard an update in a single step, which previously required a script.
 */
import { bulk, integer, NULL } from '../../resp/reply.js';
import type { Txn } from '../../slot/model/txn.js';
import { integerArgument } from '../core/arguments.js';
import { flagsAndCategories } from '../core/command-flags.js';
import { type Args, CommandError, type ReadCommand, type WriteCommand } from '../core/command-spec.js';
import { wrongArity } from '../core/errors.js';
import { countedKeys, DELETE_KEY, keys, READ_KEY } from '../core/key-specs.js';
import { parsePositiveExpireAt } from '../keys/expire-time.js';
import { type Comparison, comparisonHolds, hexDigest, parseComparison } from './comparison.js';
import { parseSetOptions, type SetOptions } from './string.js';
import { checkValueLength, readString } from './value.js';

const DELETE_SPEC = {
  group: 'string',
  ...flagsAndCategories('string', ['write', 'fast']),
  keys: DELETE_KEY,
} as const;

function deleteIf(txn: Txn, key: Buffer, comparison: Comparison | undefined): number {
  if (txn.get(key) === undefined) return 0;
  if (comparison !== undefined && !comparisonHolds(txn, key, comparison)) return 0;
  return txn.delete(key) ? 1 : 0;
}

const delifeq = {
  name: 'delifeq',
  summary: 'Deletes a key if its string value equals the given one.',
  since: '9.0.0',
  level: 2,
  complexity: 'O(N) where N is the length of the value.',
  arity: 3,
  ...DELETE_SPEC,
  write: (txn, args) => integer(deleteIf(txn, args[1]!, { keyword: 'ifeq', value: args[2]! })),
} as const satisfies WriteCommand;

const delex = {
  name: 'delex',
  summary:
    'Deletes a key, optionally only if its string value or digest matches or does not match the given one.',
  since: '8.4.0',
  level: 2,
  complexity: 'O(1) without a condition, otherwise O(N) where N is the length of the value.',
  arity: -2,
  ...DELETE_SPEC,
  validate: (args: Args) => void parseDeleteCondition(args),
  write: (txn, args) => integer(deleteIf(txn, args[1]!, parseDeleteCondition(args))),
} as const satisfies WriteCommand;

function parseDeleteCondition(args: Args): Comparison | undefined {
  if (args.length === 2) return undefined;
  if (args.length !== 4) throw new CommandError(wrongArity('delex'));
  const comparison = parseComparison(args[2]!, args[3]);
  if (comparison === undefined) {
    throw new CommandError('ERR Invalid condition. Use IFEQ, IFNE, IFDEQ, or IFDNE');
  }
  return comparison;
}

const digest = {
  name: 'digest',
  summary: 'Returns the XXH3 digest of a string value.',
  since: '8.4.0',
  level: 2,
  group: 'string',
  complexity: 'O(N) where N is the length of the value.',
  arity: 2,
  ...flagsAndCategories('string', ['readonly', 'fast']),
  keys: READ_KEY,
  read(view, args) {
    const bytes = readString(view, args[1]!);
    return bytes === undefined ? NULL : bulk(hexDigest(bytes));
  },
} as const satisfies ReadCommand;

const msetex = {
  name: 'msetex',
  summary:
    'Atomically sets the string values of several keys with one expiration, optionally only if all or none exist.',
  since: '8.4.0',
  level: 2,
  group: 'string',
  complexity: 'O(N) where N is the number of keys to set.',
  arity: -4,
  ...flagsAndCategories('string', ['write', 'denyoom']),
  keys: keys(countedKeys(1, ['OW', 'update'], 2)),
  validate: (args: Args) => void parseMsetexArguments(args),
  write(txn, args, { nowMs }) {
    const { pairs, options } = parseMsetexArguments(args);
    const { condition, expiry } = options;
    txn.prefetch(pairs.map(([key]) => key));
    const meetsCondition = ([key]: readonly [Buffer, Buffer]): boolean =>
      (txn.get(key) !== undefined) === (condition === 'present');
    if (condition !== 'none' && !pairs.every(meetsCondition)) return integer(0);
    const requestedExpiryMs = expiry && parsePositiveExpireAt(expiry.time, expiry.unit, nowMs, 'msetex');
    for (const [key, value] of pairs) {
      const expireAtMs = options.keepExpiry ? txn.get(key)?.expireAtMs : requestedExpiryMs;
      if (expireAtMs !== undefined && expireAtMs <= nowMs) txn.delete(key);
      else txn.put(key, { kind: 'string', value, expireAtMs });
    }
    return integer(1);
  },
} as const satisfies WriteCommand;

interface MsetexArguments {
  readonly pairs: readonly (readonly [key: Buffer, value: Buffer])[];
  readonly options: SetOptions;
}

/**
 * Parses `numkeys key value ...` followed by the options of SET, except those that refer to a single old
 * value.
 */
export function parseMsetexArguments(args: Args): MsetexArguments {
  const count = Number(integerArgument(args[1]!, 'ERR invalid numkeys value'));
  if (count < 1) throw new CommandError('ERR invalid numkeys value');
  const end = 2 + count * 2;
  if (end > args.length) throw new CommandError('ERR wrong number of key-value pairs');
  const options = parseSetOptions([...args.slice(0, 3), ...args.slice(end)], 'many');
  if (options.expiry !== undefined)
    parsePositiveExpireAt(options.expiry.time, options.expiry.unit, 0, 'msetex');
  const pairs = Array.from({ length: count }, (_, at) => [args[2 + at * 2]!, args[3 + at * 2]!] as const);
  for (const [, value] of pairs) checkValueLength(value.length);
  return { pairs, options };
}

export const stringConditionalCommands = [delifeq, delex, digest, msetex] as const;
