/**
 * Key expiry commands: EXPIRE, TTL, their millisecond and absolute variants, and PERSIST.
 *
 * Setting an expiry in the past deletes the key and returns 1. Handlers use only the slot time in their
 * context, never the wall clock.
 */
import { integer, type Reply } from '../../resp/reply.js';
import type { ReadContext, Txn, WriteContext } from '../../slot/model/txn.js';
import { putUnlessExpired, withExpiry } from '../../slot/state/keyspace.js';
import { isKeyword } from '../core/arguments.js';
import { flagsAndCategories } from '../core/command-flags.js';
import { type Args, CommandError, type ReadCommand, type WriteCommand } from '../core/command-spec.js';
import { quoteArg } from '../core/errors.js';
import { READ_KEY, UPDATE_KEY } from '../core/key-specs.js';
import {
  MILLISECONDS,
  MILLISECONDS_AT,
  parseExpireAt,
  SECONDS,
  SECONDS_AT,
  type TimeUnit,
} from './expire-time.js';

export const CONDITIONS = ['nx', 'xx', 'gt', 'lt'] as const;
export type Condition = (typeof CONDITIONS)[number];

function expireCommand(name: string, since: string, summary: string, unit: TimeUnit): WriteCommand {
  return {
    name,
    summary,
    since,
    level: 1,
    group: 'generic',
    complexity: 'O(1)',
    arity: -3,
    ...flagsAndCategories('keyspace', ['write', 'fast']),
    keys: UPDATE_KEY,
    validate(args) {
      parseConditions(args);
      parseExpireAt(args[2]!, unit, 0, name);
    },
    write: (txn, args, ctx) => runExpire(txn, args, ctx, parseExpireAt(args[2]!, unit, ctx.nowMs, name)),
  };
}

function runExpire(txn: Txn, args: Args, ctx: WriteContext, newExpiryMs: number): Reply {
  const record = txn.get(args[1]!);
  if (record === undefined) return integer(0);
  const required = parseConditions(args);
  if (!required.every((condition) => conditionHolds(condition, record.expireAtMs, newExpiryMs)))
    return integer(0);
  putUnlessExpired(txn, args[1]!, withExpiry(record, newExpiryMs), ctx.nowMs);
  return integer(1);
}

function parseConditions(args: Args): readonly Condition[] {
  if (args.length === 3) return [];
  const required = args.slice(3).map((arg) => {
    const condition = CONDITIONS.find((name) => isKeyword(arg, name));
    if (condition === undefined) throw new CommandError(`ERR Unsupported option ${quoteArg(arg)}`);
    return condition;
  });
  const given = new Set(required);
  if (given.has('nx') && given.size > 1) {
    throw new CommandError('ERR NX and XX, GT or LT options at the same time are not compatible');
  }
  if (given.has('gt') && given.has('lt')) {
    throw new CommandError('ERR GT and LT options at the same time are not compatible');
  }
  return required;
}

/**
 * Returns whether an NX, XX, GT or LT condition allows the new expiry. Having no expiry counts as an
 * infinitely late one.
 */
export function conditionHolds(
  condition: Condition,
  currentMs: number | undefined,
  newExpiryMs: number,
): boolean {
  switch (condition) {
    case 'nx':
      return currentMs === undefined;
    case 'xx':
      return currentMs !== undefined;
    case 'gt':
      return currentMs !== undefined && newExpiryMs > currentMs;
    case 'lt':
      return currentMs === undefined || newExpiryMs < currentMs;
  }
}

type ExpiryFormat = (expireAtMs: number, ctx: ReadContext) => number;

const NO_KEY = integer(-2);
const NO_EXPIRY = integer(-1);

function ttlCommand(name: string, since: string, summary: string, format: ExpiryFormat): ReadCommand {
  return {
    name,
    summary,
    since,
    level: 1,
    group: 'generic',
    complexity: 'O(1)',
    arity: 2,
    touches: 'never',
    ...flagsAndCategories('keyspace', ['readonly', 'fast']),
    keys: READ_KEY,
    isBlind: () => true,
    read(view, args, ctx) {
      const record = view.head(args[1]!);
      if (record === undefined) return NO_KEY;
      return record.expireAtMs === undefined ? NO_EXPIRY : integer(format(record.expireAtMs, ctx));
    },
  };
}

const remainingMs: ExpiryFormat = (expireAtMs, ctx) => Math.max(0, expireAtMs - ctx.nowMs);
/** Rounds to the nearest second, as Redis does. */
const toSeconds = (ms: number): number => Math.floor((ms + 500) / 1000);

const persist = {
  name: 'persist',
  summary: 'Removes the expiration time of a key.',
  since: '2.2.0',
  level: 1,
  group: 'generic',
  complexity: 'O(1)',
  arity: 2,
  ...flagsAndCategories('keyspace', ['write', 'fast']),
  keys: UPDATE_KEY,
  write(txn, args) {
    const record = txn.get(args[1]!);
    if (record?.expireAtMs === undefined) return integer(0);
    txn.put(args[1]!, withExpiry(record, undefined));
    return integer(1);
  },
} as const satisfies WriteCommand;

export const expiryCommands = [
  expireCommand('expire', '1.0.0', 'Sets the expiration time of a key in seconds.', SECONDS),
  expireCommand('pexpire', '2.6.0', 'Sets the expiration time of a key in milliseconds.', MILLISECONDS),
  expireCommand('expireat', '1.2.0', 'Sets the expiration time of a key to a Unix timestamp.', SECONDS_AT),
  expireCommand(
    'pexpireat',
    '2.6.0',
    'Sets the expiration time of a key to a Unix milliseconds timestamp.',
    MILLISECONDS_AT,
  ),
  ttlCommand('ttl', '1.0.0', 'Returns the expiration time in seconds of a key.', (at, ctx) =>
    toSeconds(remainingMs(at, ctx)),
  ),
  ttlCommand('pttl', '2.6.0', 'Returns the expiration time in milliseconds of a key.', remainingMs),
  ttlCommand('expiretime', '7.0.0', 'Returns the expiration time of a key as a Unix timestamp.', (at) =>
    toSeconds(at),
  ),
  ttlCommand(
    'pexpiretime',
    '7.0.0',
    'Returns the expiration time of a key as a Unix milliseconds timestamp.',
    (at) => at,
  ),
  persist,
] as const;
