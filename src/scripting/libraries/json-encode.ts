/**
 * Implements `cjson.encode`. The encoder is iterative, so a table that contains itself hits the nesting limit
 * instead of overflowing the stack.
 */
import type { LuaHost } from '../lua-host.js';
import { type LuaState, TYPE } from '../vm/lua-vm.js';
import type { JsonSettings } from './json-settings.js';
import { formatNumber } from './numbers.js';
import { OutputBuffer } from './output-buffer.js';

const out = new OutputBuffer();

/**
 * A table that is being encoded. The table is on the Lua stack and, for an object, its current key is above
 * it.
 */
interface OpenTable {
  /** The length of an array, or -1 for an object. */
  readonly length: number;
  written: number;
}

/** Encodes the value on top of the Lua stack without popping it. */
export function encodeJson(host: LuaHost, state: LuaState, settings: JsonSettings): Buffer {
  out.reset();
  const encoder = new Encoder(host, state, settings);
  encoder.value();
  return out.bytes;
}

class Encoder {
  private readonly openTables: OpenTable[] = [];

  constructor(
    private readonly host: LuaHost,
    private readonly state: LuaState,
    private readonly settings: JsonSettings,
  ) {}

  value(): void {
    this.writeValue();
    while (this.openTables.length > 0) {
      if (this.pushNextValue()) this.writeValue();
      else this.endTable();
    }
  }

  /** Writes the value on top of the stack. For a table, writes only the opening bracket. */
  private writeValue(): void {
    const { host, state } = this;
    const { lua } = host.vm;
    const type = lua.lua_type(state, -1);
    switch (type) {
      case TYPE.string:
        return this.writeString(-1);
      case TYPE.number:
        return this.writeNumber(-1);
      case TYPE.boolean:
        return out.text(lua.lua_toboolean(state, -1) === 1 ? 'true' : 'false');
      case TYPE.nil:
        return out.text('null');
      case TYPE.table:
        return this.beginTable();
      case TYPE.light:
        if (lua.lua_touserdata(state, -1) === 0) return out.text('null');
        break;
    }
    this.failToSerialize(-1, 'type not supported');
  }

  private beginTable(): void {
    const { host, state, openTables, settings } = this;
    const { vm } = host;
    const depth = openTables.length + 1;
    if (depth > settings.encodeDepthMax || vm.lua.lua_checkstack(state, 6) === 0)
      vm.fail(state, `Cannot serialise, excessive nesting (${depth})`);
    const length = this.arrayLength();
    out.byte(length > 0 ? SQUARE : CURLY);
    openTables.push({ length: length > 0 ? length : -1, written: 0 });
    if (length <= 0) vm.lua.lua_pushnil(state);
  }

  /** Pushes the next value of the innermost table. Returns false if there are no more values. */
  private pushNextValue(): boolean {
    const { state, host } = this;
    const { lua } = host.vm;
    const table = this.openTables[this.openTables.length - 1]!;
    // Pop the previous value.
    if (table.written > 0) lua.lua_settop(state, -2);
    if (table.length >= 0) {
      if (table.written === table.length) return false;
      if (table.written++ > 0) out.byte(COMMA);
      lua.lua_rawgeti(state, -1, table.written);
      return true;
    }
    if (lua.lua_next(state, -2) === 0) return false;
    if (table.written++ > 0) out.byte(COMMA);
    this.key();
    return true;
  }

  private endTable(): void {
    out.byte(this.openTables.pop()!.length >= 0 ? SQUARE_END : CURLY_END);
  }

  private key(): void {
    const type = this.host.vm.lua.lua_type(this.state, -2);
    if (type === TYPE.string) {
      this.writeString(-2);
    } else if (type === TYPE.number) {
      out.byte(QUOTE);
      this.writeNumber(-2);
      out.byte(QUOTE);
    } else {
      this.failToSerialize(-2, 'table key must be a number or string');
    }
    out.byte(COLON);
  }

  /**
   * Returns the length of the table on top of the stack if it is an array, or -1 if it must be encoded as an
   * object.
   */
  private arrayLength(): number {
    const { state, host, settings } = this;
    const { lua } = host.vm;
    let highest = 0;
    let items = 0;
    lua.lua_pushnil(state);
    while (lua.lua_next(state, -2) !== 0) {
      const key = lua.lua_type(state, -2) === TYPE.number ? lua.lua_tonumber(state, -2) : 0;
      if (key < 1 || !Number.isInteger(key)) {
        lua.lua_settop(state, -3);
        return -1;
      }
      highest = Math.max(highest, key);
      items++;
      lua.lua_settop(state, -2);
    }
    const { sparseRatio, sparseSafe } = settings;
    const isSparse = sparseRatio > 0 && highest > items * sparseRatio && highest > sparseSafe;
    if (isSparse && !settings.convertsSparse) this.failToSerialize(-1, 'excessively sparse array');
    return isSparse ? -1 : highest;
  }

  private writeNumber(index: number): void {
    const { host, state, settings } = this;
    const value = host.vm.lua.lua_tonumber(state, index);
    if (Number.isFinite(value)) return out.text(formatNumber(host, state, value, settings.digits));
    if (settings.encodesInvalid === 'off') this.failToSerialize(index, 'must not be NaN or Inf');
    if (settings.encodesInvalid === 'null') return out.text('null');
    out.text(Number.isNaN(value) ? 'nan' : value > 0 ? 'inf' : '-inf');
  }

  private writeString(index: number): void {
    const { vm } = this.host;
    const from = vm.textAt(this.state, index);
    const to = from + vm.lengthOf(from);
    const { memory } = vm;
    out.byte(QUOTE);
    let copied = from;
    for (let at = from; at < to; at++) {
      const escaped = ESCAPES[memory[at]!];
      if (escaped === undefined) continue;
      out.copyFromVm(vm, copied, at);
      out.text(escaped);
      copied = at + 1;
    }
    out.copyFromVm(vm, copied, to);
    out.byte(QUOTE);
    vm.charge(to - from);
  }

  private failToSerialize(index: number, reason: string): never {
    const { vm } = this.host;
    const name = vm.lua.lua_typename(this.state, vm.lua.lua_type(this.state, index));
    const end = vm.memory.indexOf(0, name);
    return vm.fail(this.state, `Cannot serialise ${vm.memory.toString('latin1', name, end)}: ${reason}`);
  }
}

const QUOTE = 0x22;
const COMMA = 0x2c;
const COLON = 0x3a;
const SQUARE = 0x5b;
const SQUARE_END = 0x5d;
const CURLY = 0x7b;
const CURLY_END = 0x7d;

/** The escape sequence for each byte, or undefined if the byte needs no escaping. */
const ESCAPES: readonly (string | undefined)[] = Array.from({ length: 256 }, (_, byte) => {
  const short: Readonly<Record<number, string>> = {
    8: '\\b',
    9: '\\t',
    10: '\\n',
    12: '\\f',
    13: '\\r',
    [QUOTE]: '\\"',
    ['/'.charCodeAt(0)]: '\\/',
    ['\\'.charCodeAt(0)]: '\\\\',
  };
  const isControl = byte < 32 || byte === 127;
  return short[byte] ?? (isControl ? `\\u${byte.toString(16).padStart(4, '0')}` : undefined);
});
