/** Reads MessagePack from a text in the VM's memory, without recursion: input may nest to any depth. */
import type { Host } from '../lua-host.js';
import type { LuaState } from '../vm/lua-vm.js';

interface Open {
  readonly isMap: boolean;
  /** Keys and values, or items, that are still to come. */
  left: number;
  index: number;
}

type Failure = 'Missing bytes in input.' | 'Bad data format in input.';
const MISSING: Failure = 'Missing bytes in input.';
const BAD: Failure = 'Bad data format in input.';
const TOO_MANY = 'too many return values at once; use unpack_one or unpack_limit instead.';

export class Unpacker {
  private at = 0;
  private end = 0;
  private readonly open: Open[] = [];

  constructor(
    private readonly host: Host,
    private readonly state: LuaState,
  ) {}

  /** Unpacks the text at index 1, all of it where both numbers are 0. Answers how many values it has pushed. */
  all(limit: number, offset: number): number {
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
    let count = 0;
    for (; this.at < this.end && (isAll || count < limit); count++) this.whole();
    if (isAll) return count;
    lua.luaL_checkstack(state, 1, vm.cText('in function mp_unpack_full'));
    lua.lua_pushnumber(state, this.at === this.end ? -1 : this.at - from);
    lua.lua_insert(state, 2);
    return count + 1;
  }

  private whole(): void {
    this.one();
    while (this.open.length > 0) {
      const table = this.open[this.open.length - 1]!;
      if (table.left > 0) {
        table.left--;
        this.one();
      } else {
        this.open.pop();
        this.store();
      }
    }
  }

  /** Puts a complete value into the table around it, if there is one. */
  private store(): void {
    const table = this.open[this.open.length - 1];
    if (table === undefined) return;
    const { lua } = this.host.vm;
    if (!table.isMap) return lua.lua_rawseti(this.state, -2, ++table.index);
    // A key waits on the stack for its value.
    if (table.left % 2 === 0) lua.lua_settable(this.state, -3);
  }

  /** The next value, or the beginning of a table. */
  private one(): void {
    const { vm } = this.host;
    const { state } = this;
    vm.charge(8);
    vm.lua.luaL_checkstack(state, 3, vm.cText(TOO_MANY));
    this.need(1);
    const kind = vm.memory[this.at++]!;
    if (kind < 0x80 || kind >= 0xe0) vm.lua.lua_pushnumber(state, (kind << 24) >> 24);
    else if (kind >= 0xa0 && kind < 0xc0) this.text(kind & 31);
    else if (kind < 0xa0) return this.table(kind < 0x90, kind & 15);
    else if (kind >= 0xdc) return this.table(kind >= 0xde, this.number(kind % 2 === 0 ? 2 : 4));
    else this.other(kind);
    this.store();
  }

  private other(kind: number): void {
    const { lua, memory } = this.host.vm;
    const { state } = this;
    if (kind >= 0xd9) return this.text(this.number(2 ** (kind - 0xd9)));
    if (kind >= 0xcc && kind <= 0xd3) return lua.lua_pushnumber(state, this.integer(kind));
    if (kind === 0xca || kind === 0xcb) {
      const bytes = kind === 0xca ? 4 : 8;
      this.need(bytes);
      lua.lua_pushnumber(state, bytes === 4 ? memory.readFloatBE(this.at) : memory.readDoubleBE(this.at));
      this.at += bytes;
    } else if (kind === 0xc2 || kind === 0xc3) {
      lua.lua_pushboolean(state, kind & 1);
    } else if (kind === 0xc0) {
      lua.lua_pushnil(state);
    } else {
      this.refuse(BAD);
    }
  }

  /** 0xcc to 0xcf without a sign, 0xd0 to 0xd3 with one. */
  private integer(kind: number): number {
    const bytes = 2 ** (kind & 3);
    const hasSign = kind >= 0xd0;
    if (bytes < 8) {
      const value = this.number(bytes);
      const most = 2 ** (bytes * 8);
      return hasSign && value >= most / 2 ? value - most : value;
    }
    this.need(8);
    const { memory } = this.host.vm;
    this.at += 8;
    // Redis' library reads both as signed numbers.
    return Number(memory.readBigInt64BE(this.at - 8));
  }

  private number(bytes: number): number {
    this.need(bytes);
    this.at += bytes;
    return this.host.vm.memory.readUIntBE(this.at - bytes, bytes);
  }

  private text(length: number): void {
    this.need(length);
    this.host.vm.lua.lua_pushlstring(this.state, this.at, length);
    this.at += length;
  }

  private table(isMap: boolean, length: number): void {
    this.host.vm.lua.lua_createtable(this.state, 0, 0);
    this.open.push({ isMap, left: isMap ? length * 2 : length, index: 0 });
  }

  private need(bytes: number): void {
    if (this.end - this.at < bytes) this.refuse(MISSING);
  }

  private refuse(what: Failure): never {
    return this.host.vm.fail(this.state, what);
  }
}
