/**
 * The MessagePack decoder of the `cmsgpack` library. It reads from a string in the VM's memory, and is
 * iterative because the input can be nested to any depth.
 */
import type { LuaHost } from '../lua-host.js';
import type { LuaState } from '../vm/lua-vm.js';

interface OpenTable {
  readonly isMap: boolean;
  /** The number of items left to read. In a map, keys and values count separately. */
  remaining: number;
  index: number;
}

type Failure = 'Missing bytes in input.' | 'Bad data format in input.';
const TRUNCATED: Failure = 'Missing bytes in input.';
const BAD_FORMAT: Failure = 'Bad data format in input.';
const TOO_MANY = 'too many return values at once; use unpack_one or unpack_limit instead.';

export class Unpacker {
  private at = 0;
  private end = 0;
  /** The address of `TOO_MANY`. Decoding writes no other C string. */
  private tooManyAt = 0;
  private readonly openTables: OpenTable[] = [];

  constructor(
    private readonly host: LuaHost,
    private readonly state: LuaState,
  ) {}

  /**
   * Decodes the string at stack index 1, entirely if `limit` and `offset` are both 0. Returns the number of
   * values pushed.
   */
  unpack(limit: number, offset: number): number {
    const { vm } = this.host;
    const { lua } = vm;
    const { state } = this;
    lua.luaL_checklstring(state, 1, 0);
    const from = vm.textAt(state, 1);
    const length = vm.lengthOf(from);
    if (offset < 0 || limit < 0)
      vm.fail(state, `Invalid request to unpack with offset of ${offset} and limit of ${length}.`);
    if (offset > length) vm.fail(state, `Start offset ${offset} greater than input length ${length}.`);
    const isAll = limit === 0 && offset === 0;
    this.at = from + offset;
    this.end = from + length;
    this.tooManyAt = vm.cString(TOO_MANY);
    let count = 0;
    for (; this.at < this.end && (isAll || count < limit); count++) this.unpackValue();
    if (isAll) return count;
    lua.luaL_checkstack(state, 1, vm.cString('in function mp_unpack_full'));
    lua.lua_pushnumber(state, this.at === this.end ? -1 : this.at - from);
    lua.lua_insert(state, 2);
    return count + 1;
  }

  private unpackValue(): void {
    this.unpackItem();
    while (this.openTables.length > 0) {
      const current = this.openTables[this.openTables.length - 1]!;
      if (current.remaining > 0) {
        current.remaining--;
        this.unpackItem();
      } else {
        this.openTables.pop();
        this.storeInParent();
      }
    }
  }

  /** Stores a complete value in the enclosing table, if there is one. */
  private storeInParent(): void {
    const parent = this.openTables[this.openTables.length - 1];
    if (parent === undefined) return;
    const { lua } = this.host.vm;
    if (!parent.isMap) return lua.lua_rawseti(this.state, -2, ++parent.index);
    // A key stays on the stack until its value has been read.
    if (parent.remaining % 2 === 0) lua.lua_settable(this.state, -3);
  }

  /** Decodes the next scalar value, or the header of a table. */
  private unpackItem(): void {
    const { vm } = this.host;
    const { state } = this;
    vm.charge(8);
    vm.lua.luaL_checkstack(state, 3, this.tooManyAt);
    this.requireBytes(1);
    const tag = vm.memory[this.at++]!;
    if (tag < 0x80 || tag >= 0xe0) vm.lua.lua_pushnumber(state, (tag << 24) >> 24);
    else if (tag >= 0xa0 && tag < 0xc0) this.unpackString(tag & 31);
    else if (tag < 0xa0) return this.beginTable(tag < 0x90, tag & 15);
    else if (tag >= 0xdc) return this.beginTable(tag >= 0xde, this.readUnsigned(tag % 2 === 0 ? 2 : 4));
    else this.unpackScalar(tag);
    this.storeInParent();
  }

  private unpackScalar(tag: number): void {
    const { lua, memory } = this.host.vm;
    const { state } = this;
    if (tag >= 0xd9) return this.unpackString(this.readUnsigned(2 ** (tag - 0xd9)));
    if (tag >= 0xcc && tag <= 0xd3) return lua.lua_pushnumber(state, this.readInteger(tag));
    if (tag === 0xca || tag === 0xcb) {
      const bytes = tag === 0xca ? 4 : 8;
      this.requireBytes(bytes);
      lua.lua_pushnumber(state, bytes === 4 ? memory.readFloatBE(this.at) : memory.readDoubleBE(this.at));
      this.at += bytes;
    } else if (tag === 0xc2 || tag === 0xc3) {
      lua.lua_pushboolean(state, tag & 1);
    } else if (tag === 0xc0) {
      lua.lua_pushnil(state);
    } else {
      this.fail(BAD_FORMAT);
    }
  }

  /** Reads an integer. Tags 0xcc to 0xcf are unsigned, and 0xd0 to 0xd3 are signed. */
  private readInteger(tag: number): number {
    const bytes = 2 ** (tag & 3);
    const hasSign = tag >= 0xd0;
    if (bytes < 8) {
      const value = this.readUnsigned(bytes);
      const range = 2 ** (bytes * 8);
      return hasSign && value >= range / 2 ? value - range : value;
    }
    this.requireBytes(8);
    const { memory } = this.host.vm;
    this.at += 8;
    // The library in Redis reads both 64-bit formats as signed.
    return Number(memory.readBigInt64BE(this.at - 8));
  }

  private readUnsigned(bytes: number): number {
    this.requireBytes(bytes);
    this.at += bytes;
    return this.host.vm.memory.readUIntBE(this.at - bytes, bytes);
  }

  private unpackString(length: number): void {
    this.requireBytes(length);
    this.host.vm.lua.lua_pushlstring(this.state, this.at, length);
    this.at += length;
  }

  private beginTable(isMap: boolean, length: number): void {
    this.host.vm.lua.lua_createtable(this.state, 0, 0);
    this.openTables.push({ isMap, remaining: isMap ? length * 2 : length, index: 0 });
  }

  private requireBytes(bytes: number): void {
    if (this.end - this.at < bytes) this.fail(TRUNCATED);
  }

  private fail(message: Failure): never {
    return this.host.vm.fail(this.state, message);
  }
}
