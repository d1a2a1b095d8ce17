/**
 * The global environment of Lua scripts, as in Redis: Lua's standard libraries without access to the outside
 * world, plus the libraries that Redis adds.
 *
 * The environment is built once, in a new VM. After that it is restored from a snapshot of the VM's memory
 * before each run (`scripting/sandbox.ts`). A *host function* is a JavaScript function that Lua can call, and
 * to *freeze* a table is to make it read-only.
 */
import { invariant } from '../util/assert.js';
import { bitLibrary } from './libraries/bit.js';
import { JsonLibrary } from './libraries/json.js';
import { messagePackLibrary } from './libraries/message-pack.js';
import { FORMAT_REF } from './libraries/numbers.js';
import { MathRandom } from './libraries/random.js';
import { LOG_LEVELS, REPLICATION_CONSTANTS, redisLibrary } from './libraries/redis.js';
import { stringFormat } from './libraries/string-format.js';
import { structLibrary } from './libraries/struct.js';
import type { LuaHost, LuaLibrary } from './lua-host.js';
import { Registration } from './register-function.js';
import { ALL_RESULTS } from './vm/host-functions.js';
import { GLOBALS, type HostFunction, type LuaState, type LuaVm, REGISTRY, TYPE } from './vm/lua-vm.js';

/** Standard Lua globals that Redis removes. */
const REMOVED_GLOBALS = ['dofile', 'loadfile', 'print', 'getfenv', 'setfenv', 'newproxy', 'debug'];

/** Scripts can see this name, so it must be the same as in Redis. */
export const ERROR_HANDLER = '__redis__err__handler';
/**
 * The error handler for scripts. It wraps an error in a table that records its location: the innermost
 * function that is not a C function.
 */
const HANDLER_CODE = `
local place, kind, text = debug.getinfo, type, tostring
function ${ERROR_HANDLER}(thrown)
  local where = place(2, 'nSl')
  if where and where.what == 'C' then where = place(3, 'nSl') end
  if kind(thrown) ~= 'table' then thrown = {err = 'ERR ' .. text(thrown)} end
  if where then thrown.source, thrown.line = where.source, where.currentline end
  return thrown
end`;

/** The script-visible behavior that differs between Redis versions. */
export interface RedisProfile {
  readonly version: string;
  /** Whether `os.clock` exists. */
  readonly hasClock: boolean;
}

/**
 * The approximate number of steps (units of the instruction budget) that a typical machine executes per
 * second.
 */
const STEPS_PER_SECOND = 400_000_000;

export class LuaEnvironment {
  readonly registration: Registration;
  /** All host functions that Lua can call. The VM is created with this list. */
  readonly functions: HostFunction[] = [];
  private readonly functionIndexes = new Map<HostFunction, number>();
  private readonly libraries: Readonly<Record<string, LuaLibrary>>;
  private readonly json: JsonLibrary;
  private readonly random: MathRandom;

  constructor(
    private readonly host: LuaHost,
    private readonly profile: RedisProfile,
  ) {
    this.json = new JsonLibrary(host, (state, settings) => this.pushJsonModule(state, settings));
    this.random = new MathRandom(host);
    this.registration = new Registration(host);
    this.libraries = {
      redis: redisLibrary(host),
      bit: bitLibrary(host),
      struct: structLibrary(host),
      cmsgpack: messagePackLibrary(host),
      math: this.random.functions,
      string: { format: (state) => stringFormat(host, state) },
      [GLOBAL_LIBRARY]: { pcall: protectedCall(host) },
      ...(profile.hasClock && { os: { clock: (state) => pushClock(host, state) } }),
    };
    for (const library of [...Object.values(this.libraries), this.json.functions])
      this.registerFunctions(Object.values(library));
    this.registerFunctions([this.registration.register, this.onUndefinedGlobal]);
  }

  /** Resets the library state that the previous run may have changed. */
  reset(): void {
    this.json.reset();
    this.random.reset();
    this.registration.end();
  }

  build(): void {
    const { vm } = this.host;
    const { lua, main } = vm;
    for (const name of ['base', 'table', 'string', 'math', 'debug'] as const) vm.openLibrary(name);
    this.saveOriginalFormat();
    runSetupCode(vm, HANDLER_CODE);
    for (const name of REMOVED_GLOBALS) {
      lua.lua_pushnil(main);
      vm.setField(main, GLOBALS, name);
    }
    for (const [name, library] of Object.entries(this.libraries)) this.installLibrary(name, library);
    this.addLibraryConstants();
    this.pushJsonModule(main, 0);
    vm.setField(main, GLOBALS, 'cjson');
    for (const name of ['KEYS', 'ARGV']) {
      lua.lua_createtable(main, 0, 0);
      vm.setField(main, GLOBALS, name);
    }
    lua.lua_pushvalue(main, GLOBALS);
    this.rejectUndefinedReads(main);
    this.freezeRecursively(main);
    // Strings have their own metatable, which must be frozen as well.
    vm.pushText(main, '');
    lua.lua_getmetatable(main, -1);
    this.freezeRecursively(main);
    lua.lua_settop(main, 0);
  }

  /** Gives the table on top of the stack a metatable that raises an error when an undefined field is read. */
  private rejectUndefinedReads(state: LuaState): void {
    const { vm } = this.host;
    vm.lua.lua_createtable(state, 0, 1);
    this.pushHostFunction(state, this.onUndefinedGlobal);
    vm.setField(state, -2, '__index');
    vm.lua.lua_setmetatable(state, -2);
  }

  /** Makes the table on top of the stack read-only, along with every table that is reachable from it. */
  freezeRecursively(state: LuaState): void {
    const { vm } = this.host;
    const { lua } = vm;
    if (vm.isReadOnly(state, -1)) return;
    vm.setReadOnly(state, -1, true);
    lua.lua_checkstack(state, 4);
    lua.lua_pushnil(state);
    while (lua.lua_next(state, -2) !== 0) {
      if (lua.lua_type(state, -1) === TYPE.table) this.freezeRecursively(state);
      lua.lua_settop(state, -2);
    }
    if (lua.lua_getmetatable(state, -1) === 0) return;
    this.freezeRecursively(state);
    lua.lua_settop(state, -2);
  }

  /** Pushes the globals that are visible while a function library is being loaded. */
  pushLoadingGlobals(state: LuaState): void {
    const { vm } = this.host;
    const { lua } = vm;
    lua.lua_createtable(state, 0, 1);
    lua.lua_createtable(state, 0, 8);
    this.pushHostFunction(state, this.registration.register);
    vm.setField(state, -2, 'register_function');
    this.pushHostFunction(state, this.libraries.redis!.log!);
    vm.setField(state, -2, 'log');
    this.addConstants(state, LOG_LEVELS);
    this.rejectUndefinedReads(state);
    vm.setField(state, -2, 'redis');
    this.rejectUndefinedReads(state);
  }

  /** Pushes a registered host function onto the stack. */
  private pushHostFunction(state: LuaState, hostFunction: HostFunction, upvalues = 0): void {
    this.host.vm.pushFunction(state, this.functionIndexes.get(hostFunction)!, upvalues);
  }

  private registerFunctions(functions: readonly HostFunction[]): void {
    for (const hostFunction of functions) {
      this.functionIndexes.set(hostFunction, this.functions.length);
      this.functions.push(hostFunction);
    }
  }

  private readonly onUndefinedGlobal = (state: LuaState): number => {
    const name = this.host.vm.text(state, 2);
    return this.host.vm.fail(state, `Script attempted to access nonexistent global variable '${name}'`);
  };

  /**
   * Saves the original `string.format` in the registry, because it is still used to format floating-point
   * numbers.
   */
  private saveOriginalFormat(): void {
    const { vm } = this.host;
    vm.lua.lua_getfield(vm.main, GLOBALS, vm.cString('string'));
    vm.lua.lua_getfield(vm.main, -1, vm.cString('format'));
    const ref = vm.lua.luaL_ref(vm.main, REGISTRY);
    invariant(ref === FORMAT_REF, 'the Lua registry is not empty', { ref });
    vm.lua.lua_settop(vm.main, 0);
  }

  /**
   * Adds the library's functions to the global table with the given name, creating the table if necessary.
   */
  private installLibrary(name: string, library: LuaLibrary): void {
    const { vm } = this.host;
    const { lua, main } = vm;
    if (name === GLOBAL_LIBRARY) lua.lua_pushvalue(main, GLOBALS);
    else lua.lua_getfield(main, GLOBALS, vm.cString(name));
    if (lua.lua_type(main, -1) === TYPE.nil) {
      lua.lua_createtable(main, 0, 0);
      lua.lua_pushvalue(main, -1);
      vm.setField(main, GLOBALS, name);
      lua.lua_replace(main, -2);
    }
    for (const [field, hostFunction] of Object.entries(library)) {
      this.pushHostFunction(main, hostFunction);
      vm.setField(main, -2, field);
    }
    lua.lua_settop(main, 0);
  }

  private addLibraryConstants(): void {
    const { vm } = this.host;
    const { main, lua } = vm;
    lua.lua_getfield(main, GLOBALS, vm.cString('redis'));
    this.addConstants(main, { ...LOG_LEVELS, ...REPLICATION_CONSTANTS });
    lua.lua_getfield(main, GLOBALS, vm.cString('cmsgpack'));
    for (const [name, text] of Object.entries(MESSAGE_PACK_INFO)) {
      vm.pushText(main, text);
      vm.setField(main, -2, name);
    }
    lua.lua_settop(main, 0);
  }

  /** Adds the constants and the Redis version to the `redis` table on top of the stack. */
  private addConstants(state: LuaState, constants: Readonly<Record<string, number>>): void {
    const { vm } = this.host;
    for (const [name, value] of Object.entries(constants)) {
      vm.lua.lua_pushnumber(state, value);
      vm.setField(state, -2, name);
    }
    vm.pushText(state, this.profile.version);
    vm.setField(state, -2, 'REDIS_VERSION');
    const [major, minor, patch] = this.profile.version.split('.').map(Number) as [number, number, number];
    vm.lua.lua_pushnumber(state, major * 65536 + minor * 256 + patch);
    vm.setField(state, -2, 'REDIS_VERSION_NUM');
  }

  private pushJsonModule(state: LuaState, settings: number): void {
    const { vm } = this.host;
    const { lua } = vm;
    lua.lua_createtable(state, 0, 13);
    for (const [name, hostFunction] of Object.entries(this.json.functions)) {
      lua.lua_pushnumber(state, settings);
      this.pushHostFunction(state, hostFunction, 1);
      vm.setField(state, -2, name);
    }
    lua.lua_pushlightuserdata(state, 0);
    vm.setField(state, -2, 'null');
    vm.pushText(state, 'cjson');
    vm.setField(state, -2, '_NAME');
    vm.pushText(state, '2.1.0');
    vm.setField(state, -2, '_VERSION');
  }
}

/** The library name for functions that are installed directly as globals. */
const GLOBAL_LIBRARY = '';
const MESSAGE_PACK_INFO = {
  _NAME: 'cmsgpack',
  _VERSION: 'lua-cmsgpack 0.4.0',
  _COPYRIGHT: 'Copyright (C) 2012, Salvatore Sanfilippo',
  _DESCRIPTION: 'MessagePack C implementation for Lua',
} as const;

function runSetupCode(vm: LuaVm, text: string): void {
  const { lua, main } = vm;
  const hasFailed = vm.load(main, text, '@err_handler_def') !== 0 || lua.lua_pcall(main, 0, 0, 0) !== 0;
  invariant(!hasFailed, 'failed to initialize the Lua environment', { why: hasFailed && vm.text(main, -1) });
}

/**
 * Implements `os.clock`, which returns this run's CPU time in seconds. The value is derived from the step
 * count, so that it is the same on every replica.
 */
function pushClock({ vm }: LuaHost, state: LuaState): number {
  vm.lua.lua_pushnumber(state, vm.stepsTaken / STEPS_PER_SECOND);
  return 1;
}

/**
 * Implements Redis's variant of `pcall`. If the error is a command's error table, it returns the error
 * message instead of the table.
 */
function protectedCall(host: LuaHost): HostFunction {
  const before = (state: LuaState): number => {
    const { lua } = host.vm;
    lua.luaL_checkany(state, 1);
    const count = lua.lua_gettop(state);
    lua.lua_pushboolean(state, 1);
    lua.lua_insert(state, 1);
    return count - 1;
  };
  const after = (state: LuaState, status: number): number =>
    status === 0 ? host.vm.lua.lua_gettop(state) : returnCaughtError(host, state);
  const call = (state: LuaState): number =>
    after(state, host.vm.lua.lua_pcall(state, before(state), ALL_RESULTS, 0));
  return Object.assign(call, { protectedCall: { before, after } });
}

function returnCaughtError({ vm }: LuaHost, state: LuaState): number {
  const { lua } = vm;
  lua.lua_remove(state, 1);
  if (lua.lua_type(state, -1) === TYPE.table) {
    lua.lua_getfield(state, -1, vm.cString('err'));
    if (lua.lua_isstring(state, -1) === 1) lua.lua_replace(state, -2);
  }
  lua.lua_pushboolean(state, 0);
  lua.lua_insert(state, 1);
  return lua.lua_gettop(state);
}
