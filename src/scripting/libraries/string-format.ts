/**
 * Implements `string.format` for Lua scripts. Integers are formatted here, because they have 64 bits in Redis
 * but only 32 in the VM's build. Floating-point numbers are passed to the VM's own printf.
 */
import type { LuaHost } from '../lua-host.js';
import type { LuaState } from '../vm/lua-vm.js';
import { formatWithPrintf, toInt64, toUint64 } from './numbers.js';

const SPECIFIER = /%([-+ #0]*)(\d*)(?:(\.)(\d*))?([\s\S]?)/g;

interface Specifier {
  readonly flags: string;
  readonly width: number;
  /** Undefined if no precision was specified. */
  readonly precision: number | undefined;
  readonly conversion: string;
  /** The specifier as it appears in the format string. */
  readonly text: string;
}

export function stringFormat(host: LuaHost, state: LuaState): number {
  const { vm } = host;
  vm.lua.luaL_checklstring(state, 1, 0);
  const text = vm.text(state, 1)!;
  const argumentCount = vm.lua.lua_gettop(state);
  let argument = 1;
  let output = '';
  let at = 0;
  while (at < text.length) {
    const percentAt = text.indexOf('%', at);
    if (percentAt === -1) break;
    output += text.slice(at, percentAt);
    if (text[percentAt + 1] === '%') {
      output += '%';
      at = percentAt + 2;
      continue;
    }
    if (++argument > argumentCount) vm.argumentError(state, argument, 'no value');
    const specifier = parseSpecifier(host, state, text, percentAt);
    output += formatArgument(host, state, specifier, argument);
    at = percentAt + specifier.text.length;
  }
  vm.pushText(state, output + text.slice(at));
  return 1;
}

function parseSpecifier({ vm }: LuaHost, state: LuaState, text: string, percentAt: number): Specifier {
  SPECIFIER.lastIndex = percentAt;
  const [all, flags, width, point, precision, conversion] = SPECIFIER.exec(text)!;
  if (flags!.length > 5) vm.fail(state, 'invalid format (repeated flags)');
  if (width!.length > 2 || (precision ?? '').length > 2)
    vm.fail(state, 'invalid format (width or precision too long)');
  return {
    flags: flags!,
    width: Number(width),
    precision: point === undefined ? undefined : Number(precision),
    conversion: conversion!,
    text: all,
  };
}

function formatArgument(host: LuaHost, state: LuaState, specifier: Specifier, argument: number): string {
  const { vm } = host;
  const { lua } = vm;
  switch (specifier.conversion) {
    case 'c':
      return formatCharacter(specifier, lua.luaL_checknumber(state, argument) & 255);
    case 'd':
    case 'i':
    case 'o':
    case 'u':
    case 'x':
    case 'X':
      return formatInteger(specifier, lua.luaL_checknumber(state, argument));
    case 'e':
    case 'E':
    case 'f':
    case 'g':
    case 'G':
      return formatWithPrintf(host, state, specifier.text, lua.luaL_checknumber(state, argument));
    case 'q':
      return quote(checkString(host, state, argument));
    case 's':
      return formatString(specifier, checkString(host, state, argument));
    default:
      return vm.fail(state, `invalid option '%${specifier.conversion}' to 'format'`);
  }
}

function checkString({ vm }: LuaHost, state: LuaState, argument: number): string {
  vm.lua.luaL_checklstring(state, argument, 0);
  return vm.text(state, argument)!;
}

function formatInteger(specifier: Specifier, number: number): string {
  const { conversion, flags, precision } = specifier;
  const hasSign = conversion === 'd' || conversion === 'i';
  const value = hasSign ? toInt64(number) : toUint64(number);
  const magnitude = value < 0n ? -value : value;
  const base = conversion === 'o' ? 8 : conversion === 'x' || conversion === 'X' ? 16 : 10;
  let digits =
    precision === 0 && magnitude === 0n ? '' : magnitude.toString(base).padStart(precision ?? 1, '0');
  let sign = '';
  if (hasSign) sign = value < 0n ? '-' : flags.includes('+') ? '+' : flags.includes(' ') ? ' ' : '';
  else if (flags.includes('#') && base === 16 && magnitude !== 0n) sign = '0x';
  else if (flags.includes('#') && base === 8 && !digits.startsWith('0')) digits = `0${digits}`;
  if (flags.includes('0') && !flags.includes('-') && precision === undefined)
    digits = digits.padStart(specifier.width - sign.length, '0');
  const all = pad(specifier, sign + digits);
  return conversion === 'X' ? all.toUpperCase() : all;
}

/**
 * Formats `%s`. As in Lua, a long string without a precision is copied unchanged, including NUL bytes. Any
 * other string ends at its first NUL byte.
 */
function formatString(specifier: Specifier, text: string): string {
  if (specifier.precision === undefined && text.length >= 100) return text;
  const end = text.indexOf('\0');
  return pad(specifier, (end === -1 ? text : text.slice(0, end)).slice(0, specifier.precision));
}

/** Formats `%c`. As in C, the result ends at a NUL byte. */
function formatCharacter(specifier: Specifier, code: number): string {
  const text = pad(specifier, String.fromCharCode(code));
  return code === 0 ? text.slice(0, text.indexOf('\0')) : text;
}

function pad({ flags, width }: Specifier, text: string): string {
  return flags.includes('-') ? text.padEnd(width) : text.padStart(width);
}

function quote(text: string): string {
  return `"${text.replace(/["\\\n\r\0]/g, (match) => (match === '\r' ? '\\r' : match === '\0' ? '\\000' : `\\${match}`))}"`;
}
