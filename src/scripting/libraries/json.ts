/** The `cjson` library for Lua scripts, as in Redis: `encode`, `decode` and their configuration functions. */
import type { LuaHost, LuaLibrary } from '../lua-host.js';
import { GLOBALS, type LuaState } from '../vm/lua-vm.js';
import { decodeJson } from './json-decode.js';
import { encodeJson } from './json-encode.js';
import { defaultSettings, type JsonSettings, settingFunctions } from './json-settings.js';

/** The pseudo-index of each function's upvalue, which holds the index of its module's settings. */
const SETTINGS_UPVALUE = GLOBALS - 1;

export class JsonLibrary {
  readonly functions: LuaLibrary;
  private settings: JsonSettings[] = [defaultSettings()];

  /**
   * `pushModule` pushes a table of the library's functions, with the given settings index as their upvalue.
   */
  constructor(host: LuaHost, pushModule: (state: LuaState, settings: number) => void) {
    const currentSettings = (state: LuaState): JsonSettings =>
      this.settings[host.vm.lua.lua_tonumber(state, SETTINGS_UPVALUE)]!;
    const requireOneArgument = (state: LuaState): void => {
      if (host.vm.lua.lua_gettop(state) !== 1) host.vm.argumentError(state, 1, 'expected 1 argument');
    };
    this.functions = {
      encode(state) {
        requireOneArgument(state);
        host.vm.pushBytes(state, encodeJson(host, state, currentSettings(state)));
        return 1;
      },
      decode(state) {
        requireOneArgument(state);
        decodeJson(host, state, currentSettings(state));
        return 1;
      },
      new: (state) => {
        this.settings.push(defaultSettings());
        pushModule(state, this.settings.length - 1);
        return 1;
      },
      ...Object.fromEntries(
        Object.entries(settingFunctions).map(([name, set]) => [
          name,
          (state) => set(host, state, currentSettings(state)),
        ]),
      ),
    };
  }

  /** Resets the settings for the next run. */
  reset(): void {
    this.settings = [defaultSettings()];
  }
}
