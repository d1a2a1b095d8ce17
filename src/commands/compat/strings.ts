/** String commands from Kvrocks (CAS and CAD) and Pika (PKSETEXAT). */

import { integer, OK } from '../../resp/reply.js';
import type { View } from '../../slot/model/txn.js';
import { putUnlessExpired } from '../../slot/state/keyspace.js';
import { flagsAndCategories } from '../core/command-flags.js';
import type { Args, WriteCommand } from '../core/command-spec.js';
import { syntaxError } from '../core/errors.js';
import { READ_DELETE_KEY, READ_UPDATE_KEY, REPLACE_KEY } from '../core/key-specs.js';
import { parseExpireAt, parsePositiveExpireAt, SECONDS_AT } from '../keys/expire-time.js';
import { comparisonHolds } from '../strings/comparison.js';
import { parseSetOptions } from '../strings/string.js';
import { checkValueLength } from '../strings/value.js';

const [MISSING, DIFFERENT, EQUAL] = [-1, 0, 1];

const STRING_WRITE = { since: '1.0.0', level: 7, group: 'string' } as const;

/** Returns the reply of CAS and CAD, which expect the value in argument 2. */
function compareValue(view: View, args: Args): number {
  if (view.get(args[1]!) === undefined) return MISSING;
  return comparisonHolds(view, args[1]!, { keyword: 'ifeq', value: args[2]! }) ? EQUAL : DIFFERENT;
}

/** CAS accepts the expiry options of SET, and no others. */
function parseCasExpiry(args: Args, nowMs: number): number | undefined {
  const { expiry, condition, keepExpiry, returnOld, comparison } = parseSetOptions(args.slice(1));
  if (condition !== 'none' || keepExpiry || returnOld || comparison !== undefined) throw syntaxError();
  return expiry && parsePositiveExpireAt(expiry.time, expiry.unit, nowMs, 'cas');
}

const cas = {
  name: 'cas',
  summary: 'Replaces the string value of a key if it equals the given one (from Kvrocks).',
  complexity: 'O(N) where N is the length of the value.',
  arity: -4,
  ...STRING_WRITE,
  ...flagsAndCategories('string', ['write', 'denyoom', 'fast']),
  keys: READ_UPDATE_KEY,
  validate(args: Args) {
    parseCasExpiry(args, 0);
    checkValueLength(args[3]!.length);
  },
  write(txn, args, { nowMs }) {
    const expireAtMs = parseCasExpiry(args, nowMs);
    const result = compareValue(txn, args);
    if (result === EQUAL)
      putUnlessExpired(txn, args[1]!, { kind: 'string', value: args[3]!, expireAtMs }, nowMs);
    return integer(result);
  },
} as const satisfies WriteCommand;

const cad = {
  name: 'cad',
  summary: 'Deletes a key if its string value equals the given one (from Kvrocks).',
  complexity: 'O(N) where N is the length of the value.',
  arity: 3,
  ...STRING_WRITE,
  ...flagsAndCategories('string', ['write', 'fast']),
  keys: READ_DELETE_KEY,
  write(txn, args) {
    const result = compareValue(txn, args);
    if (result === EQUAL) txn.delete(args[1]!);
    return integer(result);
  },
} as const satisfies WriteCommand;

const pksetexat = {
  name: 'pksetexat',
  summary: 'Sets the string value of a key, and its expiration time as a Unix timestamp (from Pika).',
  complexity: 'O(1)',
  arity: 4,
  ...STRING_WRITE,
  ...flagsAndCategories('string', ['write', 'denyoom']),
  keys: REPLACE_KEY,
  validate(args: Args) {
    parsePositiveExpireAt(args[2]!, SECONDS_AT, 0, 'pksetexat');
    checkValueLength(args[3]!.length);
  },
  write(txn, args, { nowMs }) {
    const expireAtMs = parseExpireAt(args[2]!, SECONDS_AT, nowMs, 'pksetexat');
    putUnlessExpired(txn, args[1]!, { kind: 'string', value: args[3]!, expireAtMs }, nowMs);
    return OK;
  },
} as const satisfies WriteCommand;

export const compatStringCommands = [cas, cad, pksetexat] as const;
