/** Settings of cjson that a script may change. They hold for that run, or for a module of its own (`cjson.new`). */
import type { Host } from '../lua-host.js';
import { type LuaState, TYPE } from '../vm/lua-vm.js';

export interface JsonSettings {
  convertsSparse: boolean;
  /** 0: any array may be sparse. */
  sparseRatio: number;
  /** Arrays up to this length may always be sparse. */
  sparseSafe: number;
  encodeDepthMax: number;
  decodeDepthMax: number;
  encodesInvalid: 'off' | 'on' | 'null';
  decodesInvalid: boolean;
  digits: number;
  keepsBuffer: boolean;
}

export const defaultSettings = (): JsonSettings => ({
  convertsSparse: false,
  sparseRatio: 2,
  sparseSafe: 10,
  encodeDepthMax: 1000,
  decodeDepthMax: 1000,
  encodesInvalid: 'off',
  decodesInvalid: true,
  digits: 14,
  keepsBuffer: true,
});

const INT_MAX = 2147483647;

/** The functions that set one thing, or a few, and answer what is set. */
export const settingFunctions: Readonly<
  Record<string, (host: Host, state: LuaState, settings: JsonSettings) => number>
> = {
  encode_sparse_array(host, state, settings) {
    argumentsUpTo(host, state, 3);
    settings.convertsSparse = flag(host, state, 1, settings.convertsSparse);
    settings.sparseRatio = whole(host, state, 2, settings.sparseRatio, 0, INT_MAX);
    settings.sparseSafe = whole(host, state, 3, settings.sparseSafe, 0, INT_MAX);
    return 3;
  },
  encode_max_depth(host, state, settings) {
    argumentsUpTo(host, state, 1);
    settings.encodeDepthMax = whole(host, state, 1, settings.encodeDepthMax, 1, INT_MAX);
    return 1;
  },
  decode_max_depth(host, state, settings) {
    argumentsUpTo(host, state, 1);
    settings.decodeDepthMax = whole(host, state, 1, settings.decodeDepthMax, 1, INT_MAX);
    return 1;
  },
  encode_number_precision(host, state, settings) {
    argumentsUpTo(host, state, 1);
    settings.digits = whole(host, state, 1, settings.digits, 1, 14);
    return 1;
  },
  encode_keep_buffer(host, state, settings) {
    argumentsUpTo(host, state, 1);
    settings.keepsBuffer = flag(host, state, 1, settings.keepsBuffer);
    return 1;
  },
  encode_invalid_numbers(host, state, settings) {
    argumentsUpTo(host, state, 1);
    const { lua } = host.vm;
    const type = lua.lua_type(state, 1);
    if (type === TYPE.boolean) settings.encodesInvalid = lua.lua_toboolean(state, 1) === 1 ? 'on' : 'off';
    else if (type !== TYPE.nil) settings.encodesInvalid = option(host, state, 1, ['off', 'on', 'null']);
    if (settings.encodesInvalid === 'null') host.vm.pushText(state, 'null');
    else lua.lua_pushboolean(state, settings.encodesInvalid === 'on' ? 1 : 0);
    return 1;
  },
  decode_invalid_numbers(host, state, settings) {
    argumentsUpTo(host, state, 1);
    settings.decodesInvalid = flag(host, state, 1, settings.decodesInvalid);
    return 1;
  },
};

/** Fills missing arguments with nil. */
function argumentsUpTo({ vm }: Host, state: LuaState, count: number): void {
  if (vm.lua.lua_gettop(state) > count) vm.refuseArgument(state, count + 1, 'found too many arguments');
  vm.lua.lua_settop(state, count);
}

function whole(
  { vm }: Host,
  state: LuaState,
  index: number,
  before: number,
  least: number,
  most: number,
): number {
  const isGiven = vm.lua.lua_type(state, index) !== TYPE.nil;
  const value = isGiven ? vm.lua.luaL_checkinteger(state, index) : before;
  if (value < least || value > most)
    vm.refuseArgument(state, 1, `expected integer between ${least} and ${most}`);
  vm.lua.lua_pushnumber(state, value);
  return value;
}

function flag(host: Host, state: LuaState, index: number, before: boolean): boolean {
  const { lua } = host.vm;
  const type = lua.lua_type(state, index);
  let value = before;
  if (type === TYPE.boolean) value = lua.lua_toboolean(state, index) === 1;
  else if (type !== TYPE.nil) value = option(host, state, index, ['off', 'on']) === 'on';
  lua.lua_pushboolean(state, value ? 1 : 0);
  return value;
}

function option<Word extends string>(
  { vm }: Host,
  state: LuaState,
  index: number,
  words: readonly Word[],
): Word {
  vm.lua.luaL_checklstring(state, index, 0);
  const given = vm.text(state, index)!;
  return words.find((word) => word === given) ?? vm.refuseArgument(state, index, `invalid option '${given}'`);
}
