/**
 * The `cmsgpack` library for Lua scripts, compatible with the MessagePack library in Redis. This file has the
 * encoder, and `scripting/libraries/message-unpack.ts` has the decoder.
 */
import type { LuaHost, LuaLibrary } from '../lua-host.js';
import { type LuaState, TYPE } from '../vm/lua-vm.js';
import { Unpacker } from './message-unpack.js';
import { OutputBuffer } from './output-buffer.js';

/** Tables that are nested deeper than this are encoded as nil. */
const NESTING_MAX = 16;
const INT_MAX = 2147483647;
const out = new OutputBuffer();

export function messagePackLibrary(host: LuaHost): LuaLibrary {
  const unpack = (state: LuaState, limit: number, offset: number): number =>
    new Unpacker(host, state).unpack(limit, offset);
  return {
    pack(state) {
      const { vm } = host;
      const count = vm.lua.lua_gettop(state);
      if (count === 0) vm.argumentError(state, 0, 'MessagePack pack needs input.');
      out.reset();
      vm.lua.luaL_checkstack(state, 1, vm.cString('in function mp_check'));
      for (let index = 1; index <= count; index++) {
        vm.lua.lua_pushvalue(state, index);
        new Packer(host, state).value(0);
      }
      vm.pushBytes(state, out.bytes);
      return 1;
    },
    unpack: (state) => unpack(state, 0, 0),
    unpack_one(state) {
      const offset = host.vm.lua.luaL_optinteger(state, 2, 0);
      host.vm.lua.lua_settop(state, 1);
      return unpack(state, 1, offset);
    },
    unpack_limit(state) {
      const limit = host.vm.lua.luaL_checkinteger(state, 2);
      const offset = host.vm.lua.luaL_optinteger(state, 3, 0);
      host.vm.lua.lua_settop(state, 1);
      return unpack(state, limit, offset);
    },
  };
}

class Packer {
  constructor(
    private readonly host: LuaHost,
    private readonly state: LuaState,
  ) {}

  /** Encodes the value on top of the stack and pops it. */
  value(depth: number): void {
    const { vm } = this.host;
    const { lua } = vm;
    const type = lua.lua_type(this.state, -1);
    vm.charge(8);
    if (type === TYPE.string) this.packString();
    else if (type === TYPE.number) this.number(lua.lua_tonumber(this.state, -1));
    else if (type === TYPE.boolean) out.byte(lua.lua_toboolean(this.state, -1) === 1 ? 0xc3 : 0xc2);
    else if (type === TYPE.table && depth < NESTING_MAX) this.packTable(depth);
    else out.byte(0xc0);
    lua.lua_settop(this.state, -2);
  }

  private packString(): void {
    const { vm } = this.host;
    const from = vm.textAt(this.state, -1);
    const length = vm.lengthOf(from);
    if (length < 32) out.byte(0xa0 | length);
    else this.length(length, [0xd9, 0xda, 0xdb]);
    out.copyFromVm(vm, from, from + length);
  }

  /** Writes a type tag and a length. The tuple holds the tags for lengths of one, two and four bytes. */
  private length(length: number, [tag8, tag16, tag32]: readonly [number | undefined, number, number]): void {
    if (tag8 !== undefined && length <= 0xff) {
      out.byte(tag8);
      out.byte(length);
    } else {
      out.byte(length <= 0xffff ? tag16 : tag32);
      out.bigEndian(length, length <= 0xffff ? 2 : 4);
    }
  }

  private number(value: number): void {
    const isLong = Number.isInteger(value) && value >= -(2 ** 63) && value < 2 ** 63;
    if (!isLong) {
      const isFloat = Math.fround(value) === value;
      out.byte(isFloat ? 0xca : 0xcb);
      if (isFloat) out.float(value, false);
      else out.double(value, false);
    } else if (value >= 0) {
      this.packUnsigned(value);
    } else {
      this.packNegative(value);
    }
  }

  private packUnsigned(value: number): void {
    if (value <= 127) return out.byte(value);
    const size = UNSIGNED_FORMATS.find(([, max]) => value <= max);
    if (size === undefined) return this.packInt64(0xcf, value);
    out.byte(size[0]);
    out.bigEndian(value, size[2]);
  }

  private packNegative(value: number): void {
    if (value >= -32) return out.byte(value & 255);
    const size = SIGNED_FORMATS.find(([, min]) => value >= min);
    if (size === undefined) return this.packInt64(0xd3, value);
    out.byte(size[0]);
    out.bigEndian(value + 2 ** (size[2] * 8), size[2]);
  }

  private packInt64(tag: number, value: number): void {
    out.byte(tag);
    out.long(BigInt.asUintN(64, BigInt(value)), false);
  }

  private packTable(depth: number): void {
    const { vm } = this.host;
    const { lua } = vm;
    const { state } = this;
    lua.luaL_checkstack(state, 4, vm.cString('in function mp_encode_lua_table_as_map'));
    const { count, isArray } = this.inspectTable();
    if (isArray) {
      if (count <= 15) out.byte(0x90 | count);
      else this.length(count, [undefined, 0xdc, 0xdd]);
      for (let at = 1; at <= count; at++) {
        lua.lua_rawgeti(state, -1, at);
        this.value(depth + 1);
      }
      return;
    }
    if (count <= 15) out.byte(0x80 | count);
    else this.length(count, [undefined, 0xde, 0xdf]);
    lua.lua_pushnil(state);
    while (lua.lua_next(state, -2) !== 0) {
      lua.lua_pushvalue(state, -2);
      this.value(depth + 1);
      this.value(depth + 1);
    }
  }

  /**
   * Counts the table's entries and checks whether it is an array, which means that its keys are exactly 1 to
   * n.
   */
  private inspectTable(): { readonly count: number; readonly isArray: boolean } {
    const { lua } = this.host.vm;
    const { state } = this;
    let count = 0;
    let highest = 0;
    lua.lua_pushnil(state);
    while (lua.lua_next(state, -2) !== 0) {
      lua.lua_settop(state, -2);
      const key = lua.lua_type(state, -1) === TYPE.number ? lua.lua_tonumber(state, -1) : 0;
      const isIndex = Number.isInteger(key) && key > 0 && key <= INT_MAX;
      highest = Math.max(highest, isIndex ? key : Number.POSITIVE_INFINITY);
      count++;
    }
    return { count, isArray: highest === count };
  }
}

const UNSIGNED_FORMATS = [
  [0xcc, 0xff, 1],
  [0xcd, 0xffff, 2],
  [0xce, 0xffffffff, 4],
] as const;
const SIGNED_FORMATS = [
  [0xd0, -0x80, 1],
  [0xd1, -0x8000, 2],
  [0xd2, -0x80000000, 4],
] as const;
