/**
 * Parses command arguments the way Redis does: integers are exact to 64 bits, and keywords are
 * case-insensitive.
 *
 * An `Integer` is a `number` within JavaScript's safe integer range and a `bigint` outside it, so it is never
 * rounded.
 */
import { CommandError } from './command-spec.js';
import { NOT_AN_INTEGER } from './errors.js';

export type Integer = number | bigint;

export const INT64_MAX = 9223372036854775807n;
export const INT64_MIN = -9223372036854775808n;

/** Any integer with at most this many digits is a safe integer. */
const SAFE_DIGITS = 15;
const INT64_DIGITS = 19;

/**
 * Parses a 64-bit integer like Redis' `string2ll`: an optional minus sign followed by digits, with no plus
 * sign, spaces or leading zeros. Returns undefined for anything else.
 *
 * A stored value such as `010` is therefore not a number, so INCR never silently reformats a value.
 */
export function parseInteger(bytes: Buffer): Integer | undefined {
  const negative = bytes[0] === 45;
  const first = negative ? 1 : 0;
  const digits = bytes.length - first;
  if (digits < 1 || digits > INT64_DIGITS) return undefined;
  if (bytes[first] === 48) return digits === 1 && !negative ? 0 : undefined;
  let value = 0;
  for (let at = first; at < bytes.length; at++) {
    const digit = bytes[at]! - 48;
    if (digit < 0 || digit > 9) return undefined;
    value = value * 10 + digit;
  }
  if (digits <= SAFE_DIGITS) return negative ? -value : value;
  return narrowInt64(BigInt(bytes.toString('latin1')));
}

/**
 * Converts `value` to a `number` if that is exact. Returns undefined if it does not fit in a signed 64-bit
 * integer.
 */
export function narrowInt64(value: bigint): Integer | undefined {
  if (value > INT64_MAX || value < INT64_MIN) return undefined;
  const number = Number(value);
  return Number.isSafeInteger(number) ? number : value;
}

/** Parses a 64-bit integer argument. Throws a `CommandError` with `message` if it is invalid. */
export function integerArgument(bytes: Buffer, message = NOT_AN_INTEGER): Integer {
  const value = parseInteger(bytes);
  if (value === undefined) throw new CommandError(message);
  return value;
}

/**
 * Parses an index argument as a `number`. Values beyond the safe range are rounded, which is harmless because
 * indexes are limited by a length anyway.
 */
export function indexArgument(bytes: Buffer): number {
  return Number(integerArgument(bytes));
}

/** Parses a timeout in milliseconds. A timeout of 0 means no limit and is returned as infinity. */
export function timeoutArgument(bytes: Buffer): number {
  const timeout = Number(integerArgument(bytes, 'ERR timeout is not an integer or out of range'));
  if (timeout < 0) throw new CommandError('ERR timeout is negative');
  return timeout === 0 ? Number.POSITIVE_INFINITY : timeout;
}

/** Returns whether `bytes` equals `keyword`, ignoring case. `keyword` must be in lower case. */
export function isKeyword(bytes: Buffer, keyword: string): boolean {
  if (bytes.length !== keyword.length) return false;
  for (let at = 0; at < bytes.length; at++) {
    if (lowerByte(bytes[at]!) !== keyword.charCodeAt(at)) return false;
  }
  return true;
}

/** Converts an ASCII letter to lower case, like `tolower` in the C locale that Redis uses. */
export function lowerByte(byte: number): number {
  return byte >= 65 && byte <= 90 ? byte + 32 : byte;
}
