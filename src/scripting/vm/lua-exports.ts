/**
 * Type declarations for the exports of the Lua WebAssembly module that Talus uses. They are mostly Lua's C
 * API, with pointers represented as numbers.
 */
import type { WasmMemory, WasmTable } from '../../util/web-assembly.js';

/** A pointer to a `lua_State`: either the main state or that of a coroutine. */
export type LuaState = number;
type Pointer = number;

export interface LuaExports {
  readonly memory: WasmMemory;
  readonly __indirect_function_table: WasmTable;
  /** The remaining instruction budget, in steps (`scripting/vm/lua-build.ts`). */
  readonly fuel: { value: number };
  readonly depth: { value: number };
  /** Tells the suspendable build that the exception in flight is a Lua error. */
  readonly isJumping: { value: number };

  emscripten_stack_init(): void;
  emscripten_stack_get_base(): Pointer;
  emscripten_stack_get_end(): Pointer;
  __wasm_call_ctors(): void;
  stackSave(): Pointer;
  stackRestore(at: Pointer): void;
  setThrew(threw: number, value: number): void;
  malloc(bytes: number): Pointer;
  free(at: Pointer): void;

  luaL_newstate(): LuaState;
  luaL_loadbuffer(state: LuaState, at: Pointer, length: number, name: Pointer): number;
  luaL_where(state: LuaState, level: number): void;
  luaL_argerror(state: LuaState, index: number, message: Pointer): number;
  luaL_checknumber(state: LuaState, index: number): number;
  luaL_checkinteger(state: LuaState, index: number): number;
  luaL_optinteger(state: LuaState, index: number, otherwise: number): number;
  luaL_checklstring(state: LuaState, index: number, length: Pointer): Pointer;
  luaL_checkany(state: LuaState, index: number): void;
  luaL_checkstack(state: LuaState, slots: number, message: Pointer): void;
  luaL_typerror(state: LuaState, index: number, type: Pointer): number;
  luaL_ref(state: LuaState, index: number): number;

  lua_call(state: LuaState, args: number, results: number): void;
  lua_pcall(state: LuaState, args: number, results: number, handler: number): number;
  lua_error(state: LuaState): number;
  lua_gc(state: LuaState, what: number, data: number): number;

  lua_gettop(state: LuaState): number;
  lua_settop(state: LuaState, index: number): void;
  lua_checkstack(state: LuaState, slots: number): number;
  lua_pushvalue(state: LuaState, index: number): void;
  lua_insert(state: LuaState, index: number): void;
  lua_remove(state: LuaState, index: number): void;
  lua_replace(state: LuaState, index: number): void;
  lua_concat(state: LuaState, count: number): void;

  lua_type(state: LuaState, index: number): number;
  lua_typename(state: LuaState, type: number): Pointer;
  lua_isnumber(state: LuaState, index: number): number;
  lua_isstring(state: LuaState, index: number): number;
  lua_toboolean(state: LuaState, index: number): number;
  lua_tonumber(state: LuaState, index: number): number;
  lua_tolstring(state: LuaState, index: number, length: Pointer): Pointer;
  lua_topointer(state: LuaState, index: number): Pointer;
  lua_touserdata(state: LuaState, index: number): Pointer;
  lua_objlen(state: LuaState, index: number): number;

  lua_pushnil(state: LuaState): void;
  lua_pushboolean(state: LuaState, value: number): void;
  lua_pushnumber(state: LuaState, value: number): void;
  lua_pushlightuserdata(state: LuaState, value: Pointer): void;
  lua_pushlstring(state: LuaState, at: Pointer, length: number): void;
  lua_pushcclosure(state: LuaState, callable: number, upvalues: number): void;

  lua_createtable(state: LuaState, items: number, fields: number): void;
  lua_getfield(state: LuaState, index: number, name: Pointer): void;
  lua_setfield(state: LuaState, index: number, name: Pointer): void;
  lua_gettable(state: LuaState, index: number): void;
  lua_settable(state: LuaState, index: number): void;
  lua_rawget(state: LuaState, index: number): void;
  lua_rawgeti(state: LuaState, index: number, at: number): void;
  lua_rawset(state: LuaState, index: number): void;
  lua_rawseti(state: LuaState, index: number, at: number): void;
  lua_getupvalue(state: LuaState, index: number, at: number): Pointer;
  lua_next(state: LuaState, index: number): number;
  lua_getmetatable(state: LuaState, index: number): number;
  lua_setmetatable(state: LuaState, index: number): number;

  luaopen_base(state: LuaState): number;
  luaopen_table(state: LuaState): number;
  luaopen_string(state: LuaState): number;
  luaopen_math(state: LuaState): number;
  luaopen_debug(state: LuaState): number;
}
