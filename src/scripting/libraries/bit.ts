/** bit: operations on 32 bits, as in the BitOp library. */
import type { Host, Library } from '../lua-host.js';
import { type LuaState, TYPE } from '../vm/lua-vm.js';

const double = new Float64Array(1);
const halves = new Uint32Array(double.buffer);
/** 2^52 + 2^51: added to a number, it leaves the number, rounded to even, in the lowest bits. */
const ROUNDING = 6755399441055744;

export function bits(host: Host): Library {
  const at = (state: LuaState, index: number): number => {
    const { vm } = host;
    double[0] = vm.lua.lua_tonumber(state, index) + ROUNDING;
    const value = halves[0]! | 0;
    if (value === 0 && vm.lua.lua_isnumber(state, index) === 0)
      vm.lua.luaL_typerror(state, index, vm.cText('number'));
    return value;
  };
  const of =
    (compute: (value: number, by: number) => number, hasSecond = false) =>
    (state: LuaState): number => {
      const value = at(state, 1);
      host.vm.lua.lua_pushnumber(state, compute(value, hasSecond ? at(state, 2) & 31 : 0) | 0);
      return 1;
    };
  const over = (join: (one: number, other: number) => number) => (state: LuaState) => {
    let value = at(state, 1);
    for (let index = host.vm.lua.lua_gettop(state); index > 1; index--) value = join(value, at(state, index));
    host.vm.lua.lua_pushnumber(state, value | 0);
    return 1;
  };
  return {
    tobit: of((value) => value),
    bnot: of((value) => ~value),
    band: over((one, other) => one & other),
    bor: over((one, other) => one | other),
    bxor: over((one, other) => one ^ other),
    lshift: of((value, by) => value << by, true),
    rshift: of((value, by) => value >>> by, true),
    arshift: of((value, by) => value >> by, true),
    rol: of((value, by) => (value << by) | (value >>> (32 - by)), true),
    ror: of((value, by) => (value >>> by) | (value << (32 - by)), true),
    bswap: of((value) => (value >>> 24) | ((value >> 8) & 0xff00) | ((value & 0xff00) << 8) | (value << 24)),
    tohex(state) {
      const value = at(state, 1);
      const digits = host.vm.lua.lua_type(state, 2) === TYPE.none ? 8 : at(state, 2);
      const text = (value >>> 0).toString(16).padStart(8, '0');
      const shown = text.slice(8 - Math.min(8, Math.abs(digits)));
      host.vm.pushText(state, digits < 0 ? shown.toUpperCase() : shown);
      return 1;
    },
  };
}
