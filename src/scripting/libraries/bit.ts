/** The `bit` library for Lua scripts: 32-bit bitwise operations, compatible with Lua BitOp. */
import type { LuaHost, LuaLibrary } from '../lua-host.js';
import { type LuaState, TYPE } from '../vm/lua-vm.js';

const double = new Float64Array(1);
const halves = new Uint32Array(double.buffer);
/** 2^52 + 2^51. Adding it to a double leaves the value, rounded to even, in the low bits of the mantissa. */
const ROUNDING = 6755399441055744;

export function bitLibrary(host: LuaHost): LuaLibrary {
  const readInt32 = (state: LuaState, index: number): number => {
    const { vm } = host;
    double[0] = vm.lua.lua_tonumber(state, index) + ROUNDING;
    const value = halves[0]! | 0;
    if (value === 0 && vm.lua.lua_isnumber(state, index) === 0)
      vm.lua.luaL_typerror(state, index, vm.cString('number'));
    return value;
  };
  const bitOperation =
    (compute: (value: number, by: number) => number, hasSecond = false) =>
    (state: LuaState): number => {
      const value = readInt32(state, 1);
      host.vm.lua.lua_pushnumber(state, compute(value, hasSecond ? readInt32(state, 2) & 31 : 0) | 0);
      return 1;
    };
  const variadicOperation = (combine: (a: number, b: number) => number) => (state: LuaState) => {
    let value = readInt32(state, 1);
    for (let index = host.vm.lua.lua_gettop(state); index > 1; index--)
      value = combine(value, readInt32(state, index));
    host.vm.lua.lua_pushnumber(state, value | 0);
    return 1;
  };
  return {
    tobit: bitOperation((value) => value),
    bnot: bitOperation((value) => ~value),
    band: variadicOperation((a, b) => a & b),
    bor: variadicOperation((a, b) => a | b),
    bxor: variadicOperation((a, b) => a ^ b),
    lshift: bitOperation((value, by) => value << by, true),
    rshift: bitOperation((value, by) => value >>> by, true),
    arshift: bitOperation((value, by) => value >> by, true),
    rol: bitOperation((value, by) => (value << by) | (value >>> (32 - by)), true),
    ror: bitOperation((value, by) => (value >>> by) | (value << (32 - by)), true),
    bswap: bitOperation(
      (value) => (value >>> 24) | ((value >> 8) & 0xff00) | ((value & 0xff00) << 8) | (value << 24),
    ),
    tohex(state) {
      const value = readInt32(state, 1);
      const digits = host.vm.lua.lua_type(state, 2) === TYPE.none ? 8 : readInt32(state, 2);
      const text = (value >>> 0).toString(16).padStart(8, '0');
      const hex = text.slice(8 - Math.min(8, Math.abs(digits)));
      host.vm.pushText(state, digits < 0 ? hex.toUpperCase() : hex);
      return 1;
    },
  };
}
