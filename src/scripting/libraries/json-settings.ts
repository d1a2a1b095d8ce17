/**
 * The `cjson` settings that a script can change. They apply to the current run, or to one module instance
 * created with `cjson.new`.
 */
import type { LuaHost } from '../lua-host.js';
import { type LuaState, TYPE } from '../vm/lua-vm.js';

export interface JsonSettings {
  convertsSparse: boolean;
  /**
   * An array is too sparse if its highest index exceeds its item count times this ratio. 0 disables the
   * check.
   */
  sparseRatio: number;
  /** Arrays up to this length are never considered too sparse. */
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

/**
 * The configuration functions of `cjson`. Each updates the settings for which it receives arguments, and
 * returns their current values.
 */
export const settingFunctions: Readonly<
  Record<string, (host: LuaHost, state: LuaState, settings: JsonSettings) => number>
> = {
  encode_sparse_array(host, state, settings) {
    checkArgumentCount(host, state, 3);
    settings.convertsSparse = booleanSetting(host, state, 1, settings.convertsSparse);
    settings.sparseRatio = integerSetting(host, state, 2, settings.sparseRatio, 0, INT_MAX);
    settings.sparseSafe = integerSetting(host, state, 3, settings.sparseSafe, 0, INT_MAX);
    return 3;
  },
  encode_max_depth(host, state, settings) {
    checkArgumentCount(host, state, 1);
    settings.encodeDepthMax = integerSetting(host, state, 1, settings.encodeDepthMax, 1, INT_MAX);
    return 1;
  },
  decode_max_depth(host, state, settings) {
    checkArgumentCount(host, state, 1);
    settings.decodeDepthMax = integerSetting(host, state, 1, settings.decodeDepthMax, 1, INT_MAX);
    return 1;
  },
  encode_number_precision(host, state, settings) {
    checkArgumentCount(host, state, 1);
    settings.digits = integerSetting(host, state, 1, settings.digits, 1, 14);
    return 1;
  },
  encode_keep_buffer(host, state, settings) {
    checkArgumentCount(host, state, 1);
    settings.keepsBuffer = booleanSetting(host, state, 1, settings.keepsBuffer);
    return 1;
  },
  encode_invalid_numbers(host, state, settings) {
    checkArgumentCount(host, state, 1);
    const { lua } = host.vm;
    const type = lua.lua_type(state, 1);
    if (type === TYPE.boolean) settings.encodesInvalid = lua.lua_toboolean(state, 1) === 1 ? 'on' : 'off';
    else if (type !== TYPE.nil) settings.encodesInvalid = checkOption(host, state, 1, ['off', 'on', 'null']);
    if (settings.encodesInvalid === 'null') host.vm.pushText(state, 'null');
    else lua.lua_pushboolean(state, settings.encodesInvalid === 'on' ? 1 : 0);
    return 1;
  },
  decode_invalid_numbers(host, state, settings) {
    checkArgumentCount(host, state, 1);
    settings.decodesInvalid = booleanSetting(host, state, 1, settings.decodesInvalid);
    return 1;
  },
};

/** Rejects more than `count` arguments, and pads missing ones with nil. */
function checkArgumentCount({ vm }: LuaHost, state: LuaState, count: number): void {
  if (vm.lua.lua_gettop(state) > count) vm.argumentError(state, count + 1, 'found too many arguments');
  vm.lua.lua_settop(state, count);
}

function integerSetting(
  { vm }: LuaHost,
  state: LuaState,
  index: number,
  current: number,
  min: number,
  max: number,
): number {
  const isGiven = vm.lua.lua_type(state, index) !== TYPE.nil;
  const value = isGiven ? vm.lua.luaL_checkinteger(state, index) : current;
  if (value < min || value > max) vm.argumentError(state, 1, `expected integer between ${min} and ${max}`);
  vm.lua.lua_pushnumber(state, value);
  return value;
}

function booleanSetting(host: LuaHost, state: LuaState, index: number, current: boolean): boolean {
  const { lua } = host.vm;
  const type = lua.lua_type(state, index);
  let value = current;
  if (type === TYPE.boolean) value = lua.lua_toboolean(state, index) === 1;
  else if (type !== TYPE.nil) value = checkOption(host, state, index, ['off', 'on']) === 'on';
  lua.lua_pushboolean(state, value ? 1 : 0);
  return value;
}

function checkOption<Choice extends string>(
  { vm }: LuaHost,
  state: LuaState,
  index: number,
  choices: readonly Choice[],
): Choice {
  vm.lua.luaL_checklstring(state, index, 0);
  const given = vm.text(state, index)!;
  return (
    choices.find((choice) => choice === given) ?? vm.argumentError(state, index, `invalid option '${given}'`)
  );
}
