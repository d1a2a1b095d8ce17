/**
 * Formats and parses numbers as the C library does, for the Lua libraries.
 *
 * Most numbers are formatted in JavaScript: if the shortest representation has few enough digits, `%.14g`
 * produces the same text. The rest are passed to the VM's C library, whose last digit may differ from
 * JavaScript's.
 */
import type { LuaHost } from '../lua-host.js';
import { type LuaState, REGISTRY } from '../vm/lua-vm.js';

/** The registry reference of the original `string.format`. */
export const FORMAT_REF = 1;
/** The precision of Lua's default number format, `%.14g`. */
const DEFAULT_DIGITS = 14;

/** Formats a number like `%g` with the given number of significant digits. */
export function formatNumber(host: LuaHost, state: LuaState, value: number, digits = DEFAULT_DIGITS): string {
  if (digits === DEFAULT_DIGITS) {
    if (Number.isInteger(value) && Math.abs(value) < 1e14 && !Object.is(value, -0)) return String(value);
    const magnitude = Math.abs(value);
    if (magnitude >= 1e-4 && magnitude < 1e14) {
      const text = String(value);
      // The text also contains a decimal point, so at this length it has at most 14 digits.
      if (text.length <= DEFAULT_DIGITS + 1) return text;
    }
  }
  return formatWithPrintf(host, state, `%.${digits}g`, value);
}

/** Formats a number with the VM's printf. */
export function formatWithPrintf({ vm }: LuaHost, state: LuaState, format: string, value: number): string {
  const { lua } = vm;
  lua.lua_checkstack(state, 3);
  lua.lua_rawgeti(state, REGISTRY, FORMAT_REF);
  vm.pushText(state, format);
  lua.lua_pushnumber(state, value);
  lua.lua_call(state, 2, 1);
  const text = vm.text(state, -1)!;
  lua.lua_settop(state, -2);
  return text;
}

const LONG_MIN = -(2n ** 63n);

/**
 * Converts a double to a signed 64-bit integer as x86-64 does: truncates toward zero, and returns the minimum
 * value if the number is out of range.
 */
export function toInt64(value: number): bigint {
  return value >= -(2 ** 63) && value < 2 ** 63 ? BigInt(Math.trunc(value)) : LONG_MIN;
}

/** Like `toInt64`, but unsigned. A number that is too large becomes 0. */
export function toUint64(value: number): bigint {
  if (value >= 2 ** 63) return value < 2 ** 64 ? BigInt(value) : 0n;
  return BigInt.asUintN(64, toInt64(value));
}

export interface ScannedNumber {
  readonly value: number;
  /** The address after the number, or the start address if no number was found. */
  readonly end: number;
}

const DECIMAL = /^[+-]?(\d+\.?\d*|\.\d+)([eE][+-]?\d+)?/;
const HEXADECIMAL = /^([+-]?)0[xX]([\da-fA-F]*)\.?([\da-fA-F]*)(?:[pP]([+-]?\d+))?/;
const INF_OR_NAN = /^([+-]?)(inf(?:inity)?|nan(?:\(\w*\))?)/i;
const NUMBER_BYTES_MAX = 1100;

/** Parses a number like C's `strtod`. */
export function scanNumber(memory: Buffer, at: number): ScannedNumber {
  let value = 0;
  let end = at;
  for (let digit = memory[end]! - 48; digit >= 0 && digit <= 9; digit = memory[++end]! - 48)
    value = value * 10 + digit;
  const isPlain = end > at && end - at <= 15 && !NUMBER_CONTINUATIONS.has(memory[end]!);
  return isPlain ? { value, end } : scanNumberText(memory.toString('latin1', at, at + NUMBER_BYTES_MAX), at);
}

/** Characters that can continue a number after its initial digits. */
const NUMBER_CONTINUATIONS: ReadonlySet<number> = new Set([...Buffer.from('.eExX0123456789')]);

function scanNumberText(text: string, at: number): ScannedNumber {
  const hexadecimal = HEXADECIMAL.exec(text);
  if (hexadecimal !== null && hexadecimal[2]! + hexadecimal[3]! !== '') {
    const [all, sign, integerPart = '', fraction = '', exponent = '0'] = hexadecimal;
    const magnitude = Number(`0x${integerPart}${fraction}`) * 2 ** (Number(exponent) - fraction.length * 4);
    return { value: sign === '-' ? -magnitude : magnitude, end: at + all.length };
  }
  const decimal = DECIMAL.exec(text);
  if (decimal !== null) return { value: Number(decimal[0]), end: at + decimal[0].length };
  const special = INF_OR_NAN.exec(text);
  if (special === null) return { value: 0, end: at };
  const magnitude = /^i/i.test(special[2]!) ? Number.POSITIVE_INFINITY : Number.NaN;
  return { value: special[1] === '-' ? -magnitude : magnitude, end: at + special[0].length };
}
