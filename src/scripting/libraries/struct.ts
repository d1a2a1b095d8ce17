/**
 * The `struct` library for Lua scripts: packs C structures into strings and unpacks them, using the type
 * sizes of x86-64.
 */
import type { LuaHost, LuaLibrary } from '../lua-host.js';
import { type LuaState, TYPE } from '../vm/lua-vm.js';
import { toUint64 } from './numbers.js';
import { OutputBuffer } from './output-buffer.js';

const INTEGER_BYTES_MAX = 32;
const INT_MAX = 2147483647;
const INT_BYTES = 4;
const ALIGNMENT = 8;
const SIZES: Readonly<Record<string, number>> = {
  B: 1,
  b: 1,
  H: 2,
  h: 2,
  L: 8,
  l: 8,
  T: 8,
  f: 4,
  d: 8,
  x: 1,
};
const out = new OutputBuffer();

/** Parses a format string one option at a time, and tracks the byte order and alignment that it selects. */
class FormatParser {
  private at = 0;
  isLittleEndian = true;
  private alignment = 1;

  constructor(
    private readonly host: LuaHost,
    private readonly state: LuaState,
    private readonly text: string,
  ) {}

  /** Returns the next format option and its size in bytes, or undefined at the end. */
  next(): { readonly letter: string; readonly size: number } | undefined {
    const letter = this.text[this.at++];
    if (letter === undefined || letter === '\0') return undefined;
    return { letter, size: this.sizeOf(letter) };
  }

  private sizeOf(letter: string): number {
    if (letter === 'c') return this.readCount(1);
    if (letter !== 'i' && letter !== 'I') return SIZES[letter] ?? 0;
    const size = this.readCount(INT_BYTES);
    if (size > INTEGER_BYTES_MAX)
      this.host.vm.fail(this.state, `integral size ${size} is larger than limit of ${INTEGER_BYTES_MAX}`);
    return size;
  }

  private readCount(defaultValue: number): number {
    const digits = /^\d*/.exec(this.text.slice(this.at, this.at + 12))![0];
    if (digits === '') return defaultValue;
    this.at += digits.length;
    if (Number(digits) > INT_MAX) this.host.vm.fail(this.state, 'integral size overflow');
    return Number(digits);
  }

  /** Returns the number of padding bytes before an element of this size. */
  padding(position: number, letter: string, size: number): number {
    if (size === 0 || letter === 'c') return 0;
    const step = Math.min(size, this.alignment);
    return (step - (position & (step - 1))) & (step - 1);
  }

  /**
   * Applies an option that is not an element, but changes the byte order or alignment of the elements after
   * it.
   */
  applyOption(letter: string): void {
    const { vm } = this.host;
    if (letter === ' ') return;
    if (letter === '>' || letter === '<') {
      this.isLittleEndian = letter === '<';
    } else if (letter === '!') {
      const step = this.readCount(ALIGNMENT);
      if (step <= 0 || (step & (step - 1)) !== 0)
        vm.fail(this.state, `alignment ${step} is not a power of 2`);
      this.alignment = step;
    } else {
      vm.argumentError(this.state, 1, `invalid format option '${letter}'`);
    }
  }
}

export function structLibrary(host: LuaHost): LuaLibrary {
  const readFormat = (state: LuaState): FormatParser => {
    host.vm.lua.luaL_checklstring(state, 1, 0);
    return new FormatParser(host, state, host.vm.text(state, 1)!);
  };
  return {
    pack(state) {
      pack(host, state, readFormat(state));
      host.vm.pushBytes(state, out.bytes);
      return 1;
    },
    unpack: (state) => new StructUnpacker(host, state, readFormat(state)).unpackAll(),
    size(state) {
      const format = readFormat(state);
      let position = 0;
      for (let option = format.next(); option !== undefined; option = format.next()) {
        const { letter, size } = option;
        position += format.padding(position, letter, size);
        if (letter === 's') host.vm.argumentError(state, 1, "option 's' has no fixed size");
        if (letter === 'c' && size === 0) host.vm.argumentError(state, 1, "option 'c0' has no fixed size");
        if (!/[\dA-Za-z]/.test(letter)) format.applyOption(letter);
        position += size;
      }
      host.vm.lua.lua_pushnumber(state, position);
      return 1;
    },
  };
}

function pack(host: LuaHost, state: LuaState, format: FormatParser): void {
  const { lua } = host.vm;
  out.reset();
  // As in Redis, a missing argument is treated as nil.
  lua.lua_pushnil(state);
  let argument = 2;
  for (let option = format.next(); option !== undefined; option = format.next()) {
    const { letter, size } = option;
    for (let left = format.padding(out.length, letter, size); left > 0; left--) out.byte(0);
    if ('bBhHlLTiI'.includes(letter)) {
      packInteger(lua.luaL_checknumber(state, argument++), size, format.isLittleEndian);
    } else if (letter === 'x') {
      out.byte(0);
    } else if (letter === 'f') {
      out.float(lua.luaL_checknumber(state, argument++), format.isLittleEndian);
    } else if (letter === 'd') {
      out.double(lua.luaL_checknumber(state, argument++), format.isLittleEndian);
    } else if (letter === 'c' || letter === 's') {
      packString(host, state, argument++, size);
      if (letter === 's') out.byte(0);
    } else {
      format.applyOption(letter);
    }
  }
}

function packInteger(value: number, size: number, isLittleEndian: boolean): void {
  let remaining = toUint64(value);
  const bytes = Array.from({ length: size }, () => {
    const low = Number(remaining & 255n);
    remaining >>= 8n;
    return low;
  });
  for (const byte of isLittleEndian ? bytes : bytes.reverse()) out.byte(byte);
}

/** Packs the first `size` bytes of a string, or all of it if `size` is 0. */
function packString({ vm }: LuaHost, state: LuaState, argument: number, size: number): void {
  vm.lua.luaL_checklstring(state, argument, 0);
  const from = vm.textAt(state, argument);
  const length = vm.lengthOf(from);
  if (length < size) vm.argumentError(state, argument + 1, 'string too short');
  out.copyFromVm(vm, from, from + (size === 0 ? length : size));
}

class StructUnpacker {
  private readonly from: number;
  private readonly length: number;
  private position: number;
  private results = 0;

  constructor(
    private readonly host: LuaHost,
    private readonly state: LuaState,
    private readonly format: FormatParser,
  ) {
    const { vm } = host;
    vm.lua.luaL_checklstring(state, 2, 0);
    this.from = vm.textAt(state, 2);
    this.length = vm.lengthOf(this.from);
    const first = vm.lua.luaL_optinteger(state, 3, 1);
    if (first <= 0) vm.argumentError(state, 3, 'offset must be 1 or greater');
    this.position = first - 1;
  }

  unpackAll(): number {
    const { format, state } = this;
    const { lua } = this.host.vm;
    for (let option = format.next(); option !== undefined; option = format.next()) {
      const { letter, size } = option;
      this.position += format.padding(this.position, letter, size);
      this.requireBytes(size);
      lua.luaL_checkstack(state, 2, this.host.vm.cString('too many results'));
      this.position += this.unpackElement(letter, size);
    }
    lua.lua_pushnumber(state, this.position + 1);
    return this.results + 1;
  }

  /** Unpacks one element and returns the number of bytes that it consumed. */
  private unpackElement(letter: string, size: number): number {
    const { memory, lua } = this.host.vm;
    const at = this.from + this.position;
    const { isLittleEndian } = this.format;
    if ('bBhHlLTiI'.includes(letter)) {
      this.push(readInteger(memory, at, size, { isLittleEndian, hasSign: letter >= 'a' }));
    } else if (letter === 'f') {
      this.push(isLittleEndian ? memory.readFloatLE(at) : memory.readFloatBE(at));
    } else if (letter === 'd') {
      this.push(isLittleEndian ? memory.readDoubleLE(at) : memory.readDoubleBE(at));
    } else if (letter === 'c') {
      const length = size === 0 ? this.popPreviousSize() : size;
      lua.lua_pushlstring(this.state, at, length);
      this.results++;
      return length;
    } else if (letter === 's') {
      const length = memory.subarray(at, this.from + this.length).indexOf(0);
      if (length === -1) this.host.vm.fail(this.state, 'unfinished string in data');
      lua.lua_pushlstring(this.state, at, length);
      this.results++;
      return length + 1;
    } else if (letter !== 'x') {
      this.format.applyOption(letter);
    }
    return size;
  }

  /** Pops the previous result, which `c0` uses as its size. */
  private popPreviousSize(): number {
    const { lua } = this.host.vm;
    if (this.results === 0 || lua.lua_type(this.state, -1) !== TYPE.number)
      this.host.vm.fail(this.state, "format 'c0' needs a previous size");
    const size = Math.trunc(lua.lua_tonumber(this.state, -1));
    lua.lua_settop(this.state, -2);
    this.results--;
    this.requireBytes(size);
    return size;
  }

  private push(value: number): void {
    this.host.vm.lua.lua_pushnumber(this.state, value);
    this.results++;
  }

  private requireBytes(size: number): void {
    if (size < 0 || this.position + size > this.length)
      this.host.vm.argumentError(this.state, 2, 'data string too short');
  }
}

/** Reads an integer. Integers wider than 64 bits are truncated to their low 64 bits. */
function readInteger(
  memory: Buffer,
  at: number,
  size: number,
  { isLittleEndian, hasSign }: { readonly isLittleEndian: boolean; readonly hasSign: boolean },
): number {
  let value = 0n;
  for (let step = 0; step < size; step++) {
    const byte = memory[isLittleEndian ? at + size - 1 - step : at + step]!;
    value = BigInt.asUintN(64, (value << 8n) | BigInt(byte));
  }
  return Number(hasSign ? BigInt.asIntN(Math.min(size, 8) * 8, value) : value);
}
