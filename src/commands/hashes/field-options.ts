/**
 * Parses the arguments of hash commands that take a `FIELDS numfields field ...` clause.
 *
 * Redis added these commands in three batches that validate the clause differently. The error messages are
 * those of Redis 8.
 */
import { INT64_MAX, integerArgument, isKeyword } from '../core/arguments.js';
import { type Args, CommandError } from '../core/command-spec.js';
import { quoteArg, wrongArity } from '../core/errors.js';
import { parseExpireAt, type TimeUnit } from '../keys/expire-time.js';
import { CONDITIONS, type Condition } from '../keys/expiry.js';
import { type ExpiryOption, parseExpiryUnit } from '../strings/string.js';

/** Parses `key FIELDS numfields field ...` with no other options, and returns the fields. */
export function parseFieldsClause(args: Args): readonly Buffer[] {
  if (!isKeyword(args[2]!, 'fields')) {
    throw new CommandError('ERR Mandatory argument FIELDS is missing or not at the right position');
  }
  const count = parseFieldCount(args[3]!, 'Number of fields must be a positive integer');
  const fields = args.slice(4);
  if (count !== fields.length) {
    throw new CommandError('ERR The `numfields` parameter must match the number of arguments');
  }
  return fields;
}

/**
 * Parses the clause whose FIELDS keyword is at index `at`. If `argsPerField` is 2, each field is followed by
 * a value.
 */
function parseCountedFields(args: Args, at: number, argsPerField: 1 | 2, message: string): readonly Buffer[] {
  const count = parseFieldCount(args[at + 1]!, message);
  const fields = args.slice(at + 2, at + 2 + count * argsPerField);
  if (fields.length < count * argsPerField) throw new CommandError('ERR wrong number of arguments');
  return fields;
}

function parseFieldCount(bytes: Buffer, message: string): number {
  const count = integerArgument(bytes, `ERR ${message}`);
  if (count < 1 || count > INT64_MAX) throw new CommandError(`ERR ${message}`);
  return Number(count);
}

/** Parses an expiry time, which may be in the past but must not be negative. */
export function parseFieldExpireAt(time: Buffer, unit: TimeUnit, nowMs: number, command: string): number {
  if (integerArgument(time) < 0) throw new CommandError('ERR invalid expire time, must be >= 0');
  return parseExpireAt(time, unit, nowMs, command);
}

export interface ExpireOptions {
  readonly fields: readonly Buffer[];
  readonly condition: Condition | undefined;
}

/**
 * Parses `key time [NX | XX | GT | LT] FIELDS numfields field ...`. The options after `time` can be in any
 * order.
 */
export function parseExpireOptions(args: Args): ExpireOptions {
  let fields: readonly Buffer[] | undefined;
  const conditions = new Set<Condition>();
  for (let at = 3; at < args.length; at++) {
    const keyword = args[at]!;
    const condition = CONDITIONS.find((name) => isKeyword(keyword, name));
    if (condition !== undefined) {
      conditions.add(condition);
      continue;
    }
    if (!isKeyword(keyword, 'fields')) throw new CommandError(`ERR unknown argument: ${quoteArg(keyword)}`);
    if (fields !== undefined) throw new CommandError(DUPLICATE_FIELDS);
    if (at >= args.length - 2) {
      throw new CommandError('ERR FIELDS requires at least numfields and one field argument');
    }
    fields = parseCountedFields(args, at, 1, 'Parameter `numFields` should be greater than 0');
    at += 1 + fields.length;
  }
  if (fields === undefined) throw new CommandError(MISSING_FIELDS);
  if (conditions.size > 1) throw new CommandError('ERR Multiple condition flags specified');
  return { fields, condition: [...conditions][0] };
}

const DUPLICATE_FIELDS = 'ERR FIELDS keyword specified multiple times';
const MISSING_FIELDS = 'ERR missing FIELDS argument';

export interface AccessOptions {
  /** The field names. For HSETEX, each name is followed by its value. */
  readonly fields: readonly Buffer[];
  readonly expiry: ExpiryOption | undefined;
  /** True if PERSIST (HGETEX, removes expiries) or KEEPTTL (HSETEX, keeps them) was given. */
  readonly hasTtlFlag: boolean;
  readonly condition: 'fnx' | 'fxx' | undefined;
}

/**
 * Parses `key [EX | PX | EXAT | PXAT time | PERSIST] FIELDS numfields field ...`. The options can be in any
 * order.
 */
export function parseHgetexOptions(args: Args): AccessOptions {
  return parseAccessOptions(args, 'persist', 1);
}

/**
 * Parses `key [FNX | FXX] [EX | PX | EXAT | PXAT time | KEEPTTL] FIELDS numfields field value ...`. The
 * options can be in any order.
 */
export function parseHsetexOptions(args: Args): AccessOptions {
  return parseAccessOptions(args, 'keepttl', 2);
}

function parseAccessOptions(args: Args, ttlFlag: 'persist' | 'keepttl', argsPerField: 1 | 2): AccessOptions {
  let options: AccessOptions = { fields: [], expiry: undefined, hasTtlFlag: false, condition: undefined };
  const checkNoExpiryOption = (): void => {
    if (options.expiry === undefined && !options.hasTtlFlag) return;
    const keyword = ttlFlag.toUpperCase();
    throw new CommandError(`ERR Only one of EX, PX, EXAT, PXAT or ${keyword} arguments can be specified`);
  };
  for (let at = 2; at < args.length; at++) {
    const keyword = args[at]!;
    const unit = parseExpiryUnit(keyword);
    const time = args[at + 1];
    if (isKeyword(keyword, 'fields')) {
      if (options.fields.length > 0) throw new CommandError(DUPLICATE_FIELDS);
      if (time === undefined) throw new CommandError(wrongArity(argsPerField === 1 ? 'hgetex' : 'hsetex'));
      const fields = parseCountedFields(args, at, argsPerField, 'invalid number of fields');
      options = { ...options, fields };
      at += 1 + fields.length;
    } else if (unit !== undefined) {
      checkNoExpiryOption();
      if (time === undefined) throw new CommandError('ERR missing expire time');
      options = { ...options, expiry: { unit, time } };
      at++;
    } else if (isKeyword(keyword, ttlFlag)) {
      checkNoExpiryOption();
      options = { ...options, hasTtlFlag: true };
    } else {
      options = { ...options, condition: parseCondition(keyword, options, argsPerField) };
    }
  }
  if (options.fields.length === 0) throw new CommandError(MISSING_FIELDS);
  return options;
}

function parseCondition(keyword: Buffer, { condition }: AccessOptions, argsPerField: 1 | 2): 'fnx' | 'fxx' {
  const given = (['fnx', 'fxx'] as const).find((name) => argsPerField === 2 && isKeyword(keyword, name));
  if (given === undefined) throw new CommandError(`ERR unknown argument: ${quoteArg(keyword)}`);
  if (condition !== undefined) {
    throw new CommandError('ERR Only one of FXX or FNX arguments can be specified');
  }
  return given;
}
