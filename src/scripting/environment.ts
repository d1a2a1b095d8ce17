/**
 * The environment of scripts, as in Redis: Lua's own libraries without access to the outside, and those that Redis adds.
 *
 * It is built once, in a new VM. Other files keep the VM's memory from then on.
 */
import { invariant } from '../util/assert.js';
import { bits } from './libraries/bit.js';
import { Json } from './libraries/json.js';
import { messagePack } from './libraries/message-pack.js';
import { FORMAT_REF } from './libraries/numbers.js';
import { MathRandom } from './libraries/random.js';
import { LOG_LEVELS, REPLICATION, redis } from './libraries/redis.js';
import { format } from './libraries/string-format.js';
import { structures } from './libraries/struct.js';
import type { Host, Library } from './lua-host.js';
import { Registration } from './register-function.js';
import { GLOBALS, type HostFunction, type LuaState, type LuaVm, REGISTRY, TYPE } from './vm/lua-vm.js';

/** Functions of Lua's own library that Redis removes. */
const MISSING = ['dofile', 'loadfile', 'print', 'getfenv', 'setfenv', 'newproxy', 'debug'];

/** The same name as in Redis, as scripts can see it. */
export const ERROR_HANDLER = '__redis__err__handler';
/** Turns an error into a table that names the place: the innermost function that is no C function. */
const HANDLER_CODE = `
local place, kind, text = debug.getinfo, type, tostring
function ${ERROR_HANDLER}(thrown)
  local where = place(2, 'nSl')
  if where and where.what == 'C' then where = place(3, 'nSl') end
  if kind(thrown) ~= 'table' then thrown = {err = 'ERR ' .. text(thrown)} end
  if where then thrown.source, thrown.line = where.source, where.currentline end
  return thrown
end`;

/** The differences between the versions of Redis that scripts may see. */
export interface Dialect {
  readonly version: string;
  /** Whether `os.clock` exists. */
  readonly hasClock: boolean;
}

/** The speed of an ordinary machine. */
const STEPS_PER_SECOND = 400_000_000;

export class Environment {
  readonly registration: Registration;
  /** All functions of the host that Lua may call: the VM is made with them. */
  readonly functions: HostFunction[] = [];
  private readonly numbers = new Map<HostFunction, number>();
  private readonly libraries: Readonly<Record<string, Library>>;
  private readonly json: Json;
  private readonly random: MathRandom;

  constructor(
    private readonly host: Host,
    private readonly dialect: Dialect,
  ) {
    this.json = new Json(host, (state, settings) => this.pushJson(state, settings));
    this.random = new MathRandom(host);
    this.registration = new Registration(host);
    this.libraries = {
      redis: redis(host),
      bit: bits(host),
      struct: structures(host),
      cmsgpack: messagePack(host),
      math: this.random.functions,
      string: { format: (state) => format(host, state) },
      [BASE]: { pcall: (state) => protectedCall(host, state) },
      ...(dialect.hasClock && { os: { clock: (state) => pushClock(host, state) } }),
    };
    for (const library of [...Object.values(this.libraries), this.json.functions])
      this.number(Object.values(library));
    this.number([this.registration.register, this.missingGlobal]);
  }

  /** Resets what a run has set. */
  reset(): void {
    this.json.reset();
    this.random.reset();
    this.registration.end();
  }

  build(): void {
    const { vm } = this.host;
    const { lua, main } = vm;
    for (const name of ['base', 'table', 'string', 'math', 'debug'] as const) vm.open(name);
    this.keepFormat();
    runText(vm, HANDLER_CODE);
    for (const name of MISSING) {
      lua.lua_pushnil(main);
      vm.setField(main, GLOBALS, name);
    }
    for (const [name, library] of Object.entries(this.libraries)) this.addTo(name, library);
    this.addAbout();
    this.pushJson(main, 0);
    vm.setField(main, GLOBALS, 'cjson');
    for (const name of ['KEYS', 'ARGV']) {
      lua.lua_createtable(main, 0, 0);
      vm.setField(main, GLOBALS, name);
    }
    lua.lua_pushvalue(main, GLOBALS);
    this.refuseMissing(main);
    this.protect(main);
    // Strings have a metatable of their own.
    vm.pushText(main, '');
    lua.lua_getmetatable(main, -1);
    this.protect(main);
    lua.lua_settop(main, 0);
  }

  /** The metatable that refuses to read what isn't there, for the table on top of the stack. */
  private refuseMissing(state: LuaState): void {
    const { vm } = this.host;
    vm.lua.lua_createtable(state, 0, 1);
    this.push(state, this.missingGlobal);
    vm.setField(state, -2, '__index');
    vm.lua.lua_setmetatable(state, -2);
  }

  /** Makes the table on top of the stack read-only, and all that can be reached from it. */
  protect(state: LuaState): void {
    const { vm } = this.host;
    const { lua } = vm;
    if (vm.isReadOnly(state, -1)) return;
    vm.setReadOnly(state, -1, true);
    lua.lua_checkstack(state, 4);
    lua.lua_pushnil(state);
    while (lua.lua_next(state, -2) !== 0) {
      if (lua.lua_type(state, -1) === TYPE.table) this.protect(state);
      lua.lua_settop(state, -2);
    }
    if (lua.lua_getmetatable(state, -1) === 0) return;
    this.protect(state);
    lua.lua_settop(state, -2);
  }

  /** Pushes the globals that a library sees while it is loaded. */
  pushLoadingGlobals(state: LuaState): void {
    const { vm } = this.host;
    const { lua } = vm;
    lua.lua_createtable(state, 0, 1);
    lua.lua_createtable(state, 0, 8);
    this.push(state, this.registration.register);
    vm.setField(state, -2, 'register_function');
    this.push(state, this.libraries.redis!.log!);
    vm.setField(state, -2, 'log');
    this.addConstants(state, LOG_LEVELS);
    this.refuseMissing(state);
    vm.setField(state, -2, 'redis');
    this.refuseMissing(state);
  }

  /** Pushes one of the functions. */
  private push(state: LuaState, one: HostFunction, upvalues = 0): void {
    this.host.vm.pushFunction(state, this.numbers.get(one)!, upvalues);
  }

  private number(functions: readonly HostFunction[]): void {
    for (const one of functions) {
      this.numbers.set(one, this.functions.length);
      this.functions.push(one);
    }
  }

  private readonly missingGlobal = (state: LuaState): number => {
    const name = this.host.vm.text(state, 2);
    return this.host.vm.fail(state, `Script attempted to access nonexistent global variable '${name}'`);
  };

  /** Keeps the original string.format: it still prints floating-point numbers. */
  private keepFormat(): void {
    const { vm } = this.host;
    vm.lua.lua_getfield(vm.main, GLOBALS, vm.cText('string'));
    vm.lua.lua_getfield(vm.main, -1, vm.cText('format'));
    const ref = vm.lua.luaL_ref(vm.main, REGISTRY);
    invariant(ref === FORMAT_REF, 'the registry is not empty', { ref });
    vm.lua.lua_settop(vm.main, 0);
  }

  /** Adds the functions to the global table of that name, which may exist already. */
  private addTo(name: string, library: Library): void {
    const { vm } = this.host;
    const { lua, main } = vm;
    if (name === BASE) lua.lua_pushvalue(main, GLOBALS);
    else lua.lua_getfield(main, GLOBALS, vm.cText(name));
    if (lua.lua_type(main, -1) === TYPE.nil) {
      lua.lua_createtable(main, 0, 0);
      lua.lua_pushvalue(main, -1);
      vm.setField(main, GLOBALS, name);
      lua.lua_replace(main, -2);
    }
    for (const [field, one] of Object.entries(library)) {
      this.push(main, one);
      vm.setField(main, -2, field);
    }
    lua.lua_settop(main, 0);
  }

  private addAbout(): void {
    const { vm } = this.host;
    const { main, lua } = vm;
    lua.lua_getfield(main, GLOBALS, vm.cText('redis'));
    this.addConstants(main, { ...LOG_LEVELS, ...REPLICATION });
    lua.lua_getfield(main, GLOBALS, vm.cText('cmsgpack'));
    for (const [name, text] of Object.entries(MESSAGE_PACK_ABOUT)) {
      vm.pushText(main, text);
      vm.setField(main, -2, name);
    }
    lua.lua_settop(main, 0);
  }

  /** Adds constants, and the version, to the table `redis` on top of the stack. */
  private addConstants(state: LuaState, constants: Readonly<Record<string, number>>): void {
    const { vm } = this.host;
    for (const [name, value] of Object.entries(constants)) {
      vm.lua.lua_pushnumber(state, value);
      vm.setField(state, -2, name);
    }
    vm.pushText(state, this.dialect.version);
    vm.setField(state, -2, 'REDIS_VERSION');
    const [major, minor, patch] = this.dialect.version.split('.').map(Number) as [number, number, number];
    vm.lua.lua_pushnumber(state, major * 65536 + minor * 256 + patch);
    vm.setField(state, -2, 'REDIS_VERSION_NUM');
  }

  private pushJson(state: LuaState, settings: number): void {
    const { vm } = this.host;
    const { lua } = vm;
    lua.lua_createtable(state, 0, 13);
    for (const [name, one] of Object.entries(this.json.functions)) {
      lua.lua_pushnumber(state, settings);
      this.push(state, one, 1);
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

/** Name of the table for functions that belong to none. */
const BASE = '';
const MESSAGE_PACK_ABOUT = {
  _NAME: 'cmsgpack',
  _VERSION: 'lua-cmsgpack 0.4.0',
  _COPYRIGHT: 'Copyright (C) 2012, Salvatore Sanfilippo',
  _DESCRIPTION: 'MessagePack C implementation for Lua',
} as const;

function runText(vm: LuaVm, text: string): void {
  const { lua, main } = vm;
  const isBroken = vm.load(main, text, '@err_handler_def') !== 0 || lua.lua_pcall(main, 0, 0, 0) !== 0;
  invariant(!isBroken, 'the environment of scripts is broken', { why: isBroken && vm.text(main, -1) });
}

/** `os.clock`: the CPU time of this run in seconds. It is derived from the steps taken, so that every replica gets the same value. */
function pushClock({ vm }: Host, state: LuaState): number {
  vm.lua.lua_pushnumber(state, vm.stepsTaken / STEPS_PER_SECOND);
  return 1;
}

/** Redis' pcall: for a command's error, which is a table, it returns the error's line. */
function protectedCall({ vm }: Host, state: LuaState): number {
  const { lua } = vm;
  lua.luaL_checkany(state, 1);
  const count = lua.lua_gettop(state);
  lua.lua_pushboolean(state, 1);
  lua.lua_insert(state, 1);
  if (lua.lua_pcall(state, count - 1, -1, 0) === 0) return lua.lua_gettop(state);
  lua.lua_remove(state, 1);
  if (lua.lua_type(state, -1) === TYPE.table) {
    lua.lua_getfield(state, -1, vm.cText('err'));
    if (lua.lua_isstring(state, -1) === 1) lua.lua_replace(state, -2);
  }
  lua.lua_pushboolean(state, 0);
  lua.lua_insert(state, 1);
  return lua.lua_gettop(state);
}
