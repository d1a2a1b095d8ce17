/**
 * string.format: integers have 64 bits in Redis and 32 in the VM's build, so they are written here. Floating-point numbers are left to the
 * VM's own printf.
 */
import type { Host } from '../lua-host.js';
import type { LuaState } from '../vm/lua-vm.js';
import { formatted, longOf, unsignedLongOf } from './numbers.js';

const ITEM = /%([-+ #0]*)(\d*)(?:(\.)(\d*))?([\s\S]?)/g;

interface Item {
  readonly flags: string;
  readonly width: number;
  /** Undefined when none was given. */
  readonly precision: number | undefined;
  readonly letter: string;
  /** The item as it was written. */
  readonly text: string;
}

export function format(host: Host, state: LuaState): number {
  const { vm } = host;
  vm.lua.luaL_checklstring(state, 1, 0);
  const text = vm.text(state, 1)!;
  const given = vm.lua.lua_gettop(state);
  let argument = 1;
  let done = '';
  let at = 0;
  while (at < text.length) {
    const mark = text.indexOf('%', at);
    if (mark === -1) break;
    done += text.slice(at, mark);
    if (text[mark + 1] === '%') {
      done += '%';
      at = mark + 2;
      continue;
    }
    if (++argument > given) vm.refuseArgument(state, argument, 'no value');
    const item = itemAt(host, state, text, mark);
    done += written(host, state, item, argument);
    at = mark + item.text.length;
  }
  vm.pushText(state, done + text.slice(at));
  return 1;
}

function itemAt({ vm }: Host, state: LuaState, text: string, mark: number): Item {
  ITEM.lastIndex = mark;
  const [all, flags, width, point, precision, letter] = ITEM.exec(text)!;
  if (flags!.length > 5) vm.fail(state, 'invalid format (repeated flags)');
  if (width!.length > 2 || (precision ?? '').length > 2)
    vm.fail(state, 'invalid format (width or precision too long)');
  return {
    flags: flags!,
    width: Number(width),
    precision: point === undefined ? undefined : Number(precision),
    letter: letter!,
    text: all,
  };
}

function written(host: Host, state: LuaState, item: Item, argument: number): string {
  const { vm } = host;
  const { lua } = vm;
  switch (item.letter) {
    case 'c':
      return character(item, lua.luaL_checknumber(state, argument) & 255);
    case 'd':
    case 'i':
    case 'o':
    case 'u':
    case 'x':
    case 'X':
      return integer(item, lua.luaL_checknumber(state, argument));
    case 'e':
    case 'E':
    case 'f':
    case 'g':
    case 'G':
      return formatted(host, state, item.text, lua.luaL_checknumber(state, argument));
    case 'q':
      return quoted(textOf(host, state, argument));
    case 's':
      return string(item, textOf(host, state, argument));
    default:
      return vm.fail(state, `invalid option '%${item.letter}' to 'format'`);
  }
}

function textOf({ vm }: Host, state: LuaState, argument: number): string {
  vm.lua.luaL_checklstring(state, argument, 0);
  return vm.text(state, argument)!;
}

function integer(item: Item, number: number): string {
  const { letter, flags, precision } = item;
  const hasSign = letter === 'd' || letter === 'i';
  const value = hasSign ? longOf(number) : unsignedLongOf(number);
  const size = value < 0n ? -value : value;
  const base = letter === 'o' ? 8 : letter === 'x' || letter === 'X' ? 16 : 10;
  let digits = precision === 0 && size === 0n ? '' : size.toString(base).padStart(precision ?? 1, '0');
  let sign = '';
  if (hasSign) sign = value < 0n ? '-' : flags.includes('+') ? '+' : flags.includes(' ') ? ' ' : '';
  else if (flags.includes('#') && base === 16 && size !== 0n) sign = '0x';
  else if (flags.includes('#') && base === 8 && !digits.startsWith('0')) digits = `0${digits}`;
  if (flags.includes('0') && !flags.includes('-') && precision === undefined)
    digits = digits.padStart(item.width - sign.length, '0');
  const all = padded(item, sign + digits);
  return letter === 'X' ? all.toUpperCase() : all;
}

/** A long text without a precision is left as it is, zero bytes included; C ends others at the first one. */
function string(item: Item, text: string): string {
  if (item.precision === undefined && text.length >= 100) return text;
  const end = text.indexOf('\0');
  return padded(item, (end === -1 ? text : text.slice(0, end)).slice(0, item.precision));
}

/** C ends the text at a zero byte. */
function character(item: Item, code: number): string {
  const text = padded(item, String.fromCharCode(code));
  return code === 0 ? text.slice(0, text.indexOf('\0')) : text;
}

function padded({ flags, width }: Item, text: string): string {
  return flags.includes('-') ? text.padEnd(width) : text.padStart(width);
}

function quoted(text: string): string {
  return `"${text.replace(/["\\\n\r\0]/g, (one) => (one === '\r' ? '\\r' : one === '\0' ? '\\000' : `\\${one}`))}"`;
}
