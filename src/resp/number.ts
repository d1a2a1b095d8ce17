/**
 * Parses and formats the numbers of the RESP protocol.
 *
 * Integers are parsed as strictly as by Redis' `string2ll`: they must fit in 64 bits, and may have no `+`
 * sign, no leading zeros and no `-0`. Doubles are formatted as by `d2string` in Redis 7.2. Integral values up
 * to 2^62 are written in full. Other values use the digits from Grisu2 (resp/grisu.ts), with an exponent only
 * where that is shorter.
 */
import { grisuDigits } from './grisu.js';

const ZERO = 48;
const MINUS = 45;
/** Numbers with at most this many digits are always safe integers, and need no bigint. */
const SAFE_DIGITS_MAX = 15;
const INT64_DIGITS_MAX = 19;
const INT64_MAX = 9223372036854775807n;
const INT64_MIN = -9223372036854775808n;
/** Redis prints an integral double as an integer if it is within +-LLONG_MAX / 2. */
const INTEGRAL_DOUBLE_MAX = 2 ** 62;

const DOUBLE_SYNTAX = /^[+-]?(\d+(\.\d*)?|\.\d+)([eE][+-]?\d+)?$/;

/**
 * Parses `bytes[start, end)` as a signed 64-bit integer. Returns a bigint only outside the safe integer
 * range, and undefined if the text is invalid.
 */
export function parseInteger(bytes: Buffer, start: number, end: number): number | bigint | undefined {
  const negative = bytes[start] === MINUS && start < end;
  const first = negative ? start + 1 : start;
  const digits = end - first;
  if (digits < 1 || digits > INT64_DIGITS_MAX) return undefined;
  if (bytes[first] === ZERO) return digits === 1 && !negative ? 0 : undefined;
  let value = 0;
  for (let at = first; at < end; at++) {
    const digit = bytes[at]! - ZERO;
    if (digit < 0 || digit > 9) return undefined;
    value = value * 10 + digit;
  }
  if (digits <= SAFE_DIGITS_MAX) return negative ? -value : value;
  return parseLongInteger(bytes.toString('latin1', start, end));
}

function parseLongInteger(text: string): number | bigint | undefined {
  const exact = BigInt(text);
  if (exact > INT64_MAX || exact < INT64_MIN) return undefined;
  const approximate = Number(exact);
  return Number.isSafeInteger(approximate) ? approximate : exact;
}

/**
 * Parses the output of `formatDouble` and any other decimal or exponent form. Returns undefined for anything
 * else.
 */
export function parseDouble(text: string): number | undefined {
  switch (text) {
    case 'inf':
    case '+inf':
      return Number.POSITIVE_INFINITY;
    case '-inf':
      return Number.NEGATIVE_INFINITY;
    case 'nan':
    case '-nan':
      return Number.NaN;
  }
  return DOUBLE_SYNTAX.test(text) ? Number(text) : undefined;
}

export function formatDouble(value: number): string {
  if (Number.isNaN(value)) return 'nan';
  if (value === Number.POSITIVE_INFINITY) return 'inf';
  if (value === Number.NEGATIVE_INFINITY) return '-inf';
  if (value === 0) return Object.is(value, -0) ? '-0' : '0';
  if (Number.isSafeInteger(value)) return String(value);
  if (Number.isInteger(value) && Math.abs(value) <= INTEGRAL_DOUBLE_MAX) return String(BigInt(value));
  return formatShortest(value);
}

/** Formats a double by the rules of `fpconv_dtoa`, which Redis uses. */
function formatShortest(value: number): string {
  const sign = value < 0 ? '-' : '';
  const { digits, power } = grisuDigits(Math.abs(value));
  const exponent = power + digits.length - 1;
  if (power >= 0 && exponent < digits.length + 7) return sign + digits + '0'.repeat(power);
  if (power < 0 && (power > -7 || Math.abs(exponent) < 4)) return sign + insertDecimalPoint(digits, power);
  const fraction = digits.length > 1 ? `.${digits.slice(1)}` : '';
  return `${sign}${digits[0]}${fraction}e${exponent < 0 ? '-' : '+'}${Math.abs(exponent)}`;
}

function insertDecimalPoint(digits: string, power: number): string {
  const integerDigits = digits.length + power;
  if (integerDigits <= 0) return `0.${'0'.repeat(-integerDigits)}${digits}`;
  return `${digits.slice(0, integerDigits)}.${digits.slice(integerDigits)}`;
}
