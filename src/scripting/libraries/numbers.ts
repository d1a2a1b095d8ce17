/**
 * Prints and reads numbers as C does.
 *
 * Most are printed here: where the shortest text that tells a number has few enough digits, `%.14g` prints the same. The others are left to
 * the VM's own C library, whose last digit may differ from JavaScript's.
 */
import type { Host } from '../lua-host.js';
import { type LuaState, REGISTRY } from '../vm/lua-vm.js';

/** The registry's index of the original `string.format`. */
export const FORMAT_REF = 1;
/** Lua's own way to print a number. */
const DIGITS = 14;

/** Prints a number as `%.14g` does, or with fewer digits. */
export function printed(host: Host, state: LuaState, value: number, digits = DIGITS): string {
  if (digits === DIGITS) {
    if (Number.isInteger(value) && Math.abs(value) < 1e14 && !Object.is(value, -0)) return String(value);
    const size = Math.abs(value);
    if (size >= 1e-4 && size < 1e14) {
      const text = String(value);
      // Digits, a point, perhaps a sign and a zero before the point.
      if (text.length <= DIGITS + 1) return text;
    }
  }
  return formatted(host, state, `%.${digits}g`, value);
}

/** Formats a number as C's printf does. */
export function formatted({ vm }: Host, state: LuaState, format: string, value: number): string {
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

/** Converts a double into 64 bits as x86-64 does: towards zero, and what doesn't fit becomes the smallest number. */
export function longOf(value: number): bigint {
  return value >= -(2 ** 63) && value < 2 ** 63 ? BigInt(Math.trunc(value)) : LONG_MIN;
}

/** The same without a sign: what is too large becomes 0. */
export function unsignedLongOf(value: number): bigint {
  if (value >= 2 ** 63) return value < 2 ** 64 ? BigInt(value) : 0n;
  return BigInt.asUintN(64, longOf(value));
}

export interface ScannedNumber {
  readonly value: number;
  /** The place behind the number, or its beginning if there is none. */
  readonly end: number;
}

const DECIMAL = /^[+-]?(\d+\.?\d*|\.\d+)([eE][+-]?\d+)?/;
const HEXADECIMAL = /^([+-]?)0[xX]([\da-fA-F]*)\.?([\da-fA-F]*)(?:[pP]([+-]?\d+))?/;
const WORD = /^([+-]?)(inf(?:inity)?|nan(?:\(\w*\))?)/i;
const NUMBER_BYTES_MAX = 1100;

/** C's strtod. */
export function scanNumber(memory: Buffer, at: number): ScannedNumber {
  let value = 0;
  let end = at;
  for (let digit = memory[end]! - 48; digit >= 0 && digit <= 9; digit = memory[++end]! - 48)
    value = value * 10 + digit;
  const isPlain = end > at && end - at <= 15 && !CONTINUES.has(memory[end]!);
  return isPlain ? { value, end } : scanText(memory.toString('latin1', at, at + NUMBER_BYTES_MAX), at);
}

/** Characters that may continue a number after its first digits. */
const CONTINUES: ReadonlySet<number> = new Set([...Buffer.from('.eExX0123456789')]);

function scanText(text: string, at: number): ScannedNumber {
  const hexadecimal = HEXADECIMAL.exec(text);
  if (hexadecimal !== null && hexadecimal[2]! + hexadecimal[3]! !== '') {
    const [all, sign, whole = '', fraction = '', power = '0'] = hexadecimal;
    const size = Number(`0x${whole}${fraction}`) * 2 ** (Number(power) - fraction.length * 4);
    return { value: sign === '-' ? -size : size, end: at + all.length };
  }
  const decimal = DECIMAL.exec(text);
  if (decimal !== null) return { value: Number(decimal[0]), end: at + decimal[0].length };
  const word = WORD.exec(text);
  if (word === null) return { value: 0, end: at };
  const size = /^i/i.test(word[2]!) ? Number.POSITIVE_INFINITY : Number.NaN;
  return { value: word[1] === '-' ? -size : size, end: at + word[0].length };
}
