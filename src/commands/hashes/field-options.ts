/**
 * The arguments of commands that name fields of a hash behind the word FIELDS and a count.
 *
 * Three generations of them check differently; the texts are those of Redis 8.
 */
import { INT64_MAX, integerArgument, isWord } from '../core/arguments.js';
import { type Args, CommandError } from '../core/command-spec.js';
import { quoted, wrongArity } from '../core/errors.js';
import { expireAt, type TimeUnit } from '../keys/expire-time.js';
import { CONDITIONS, type Condition } from '../keys/expiry.js';
import { type GivenExpiry, unitNamed } from '../strings/string.js';

/** KEY FIELDS COUNT FIELD ..., and nothing else. */
export function fieldsAfterKey(args: Args): readonly Buffer[] {
  if (!isWord(args[2]!, 'fields')) {
    throw new CommandError('ERR Mandatory argument FIELDS is missing or not at the right position');
  }
  const count = positive(args[3]!, 'Number of fields must be a positive integer');
  const fields = args.slice(4);
  if (count !== fields.length) {
    throw new CommandError('ERR The `numfields` parameter must match the number of arguments');
  }
  return fields;
}

/** Behind the word FIELDS, which is at `at`; `width` 2: each with its value. */
function countedFields(args: Args, at: number, width: 1 | 2, mistake: string): readonly Buffer[] {
  const count = positive(args[at + 1]!, mistake);
  const fields = args.slice(at + 2, at + 2 + count * width);
  if (fields.length < count * width) throw new CommandError('ERR wrong number of arguments');
  return fields;
}

function positive(bytes: Buffer, mistake: string): number {
  const count = integerArgument(bytes, `ERR ${mistake}`);
  if (count < 1 || count > INT64_MAX) throw new CommandError(`ERR ${mistake}`);
  return Number(count);
}

/** A moment that may be past, but not before the beginning. */
export function fieldExpireAt(time: Buffer, unit: TimeUnit, nowMs: number, command: string): number {
  if (integerArgument(time) < 0) throw new CommandError('ERR invalid expire time, must be >= 0');
  return expireAt(time, unit, nowMs, command);
}

export interface ExpireOptions {
  readonly fields: readonly Buffer[];
  readonly condition: Condition | undefined;
}

/** KEY TIME [NX | XX | GT | LT] FIELDS COUNT FIELD ..., in any order from TIME on. */
export function expireOptions(args: Args): ExpireOptions {
  let fields: readonly Buffer[] | undefined;
  const conditions = new Set<Condition>();
  for (let at = 3; at < args.length; at++) {
    const word = args[at]!;
    const condition = CONDITIONS.find((name) => isWord(word, name));
    if (condition !== undefined) {
      conditions.add(condition);
      continue;
    }
    if (!isWord(word, 'fields')) throw new CommandError(`ERR unknown argument: ${quoted(word)}`);
    if (fields !== undefined) throw new CommandError(TWICE);
    if (at >= args.length - 2) {
      throw new CommandError('ERR FIELDS requires at least numfields and one field argument');
    }
    fields = countedFields(args, at, 1, 'Parameter `numFields` should be greater than 0');
    at += 1 + fields.length;
  }
  if (fields === undefined) throw new CommandError(MISSING);
  if (conditions.size > 1) throw new CommandError('ERR Multiple condition flags specified');
  return { fields, condition: [...conditions][0] };
}

const TWICE = 'ERR FIELDS keyword specified multiple times';
const MISSING = 'ERR missing FIELDS argument';

export interface AccessOptions {
  /** The fields; for HSETEX with their values. */
  readonly fields: readonly Buffer[];
  readonly expiry: GivenExpiry | undefined;
  /** PERSIST of HGETEX, which removes expiries; KEEPTTL of HSETEX, which keeps them. */
  readonly isWordGiven: boolean;
  readonly condition: 'fnx' | 'fxx' | undefined;
}

/** KEY [EX | PX | EXAT | PXAT TIME | PERSIST] FIELDS COUNT FIELD ..., in any order. */
export function hgetexOptions(args: Args): AccessOptions {
  return accessOptions(args, 'persist', 1);
}

/** KEY [FNX | FXX] [EX | PX | EXAT | PXAT TIME | KEEPTTL] FIELDS COUNT FIELD VALUE ..., in any order. */
export function hsetexOptions(args: Args): AccessOptions {
  return accessOptions(args, 'keepttl', 2);
}

function accessOptions(args: Args, ownWord: 'persist' | 'keepttl', width: 1 | 2): AccessOptions {
  let options: AccessOptions = { fields: [], expiry: undefined, isWordGiven: false, condition: undefined };
  const checkAlone = (): void => {
    if (options.expiry === undefined && !options.isWordGiven) return;
    const word = ownWord.toUpperCase();
    throw new CommandError(`ERR Only one of EX, PX, EXAT, PXAT or ${word} arguments can be specified`);
  };
  for (let at = 2; at < args.length; at++) {
    const word = args[at]!;
    const unit = unitNamed(word);
    const time = args[at + 1];
    if (isWord(word, 'fields')) {
      if (options.fields.length > 0) throw new CommandError(TWICE);
      if (time === undefined) throw new CommandError(wrongArity(width === 1 ? 'hgetex' : 'hsetex'));
      const fields = countedFields(args, at, width, 'invalid number of fields');
      options = { ...options, fields };
      at += 1 + fields.length;
    } else if (unit !== undefined) {
      checkAlone();
      if (time === undefined) throw new CommandError('ERR missing expire time');
      options = { ...options, expiry: { unit, time } };
      at++;
    } else if (isWord(word, ownWord)) {
      checkAlone();
      options = { ...options, isWordGiven: true };
    } else {
      options = { ...options, condition: conditionOf(word, options, width) };
    }
  }
  if (options.fields.length === 0) throw new CommandError(MISSING);
  return options;
}

function conditionOf(word: Buffer, { condition }: AccessOptions, width: 1 | 2): 'fnx' | 'fxx' {
  const given = (['fnx', 'fxx'] as const).find((name) => width === 2 && isWord(word, name));
  if (given === undefined) throw new CommandError(`ERR unknown argument: ${quoted(word)}`);
  if (condition !== undefined) {
    throw new CommandError('ERR Only one of FXX or FNX arguments can be specified');
  }
  return given;
}
