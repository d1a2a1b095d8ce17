/** Implements `redis.register_function`, which a function library calls while it is being loaded. */
import type { LibraryFunction } from '../commands/scripts/script-engine.js';
import { SCRIPT_FLAGS, type ScriptFlag } from '../commands/scripts/script-engine.js';
import type { LuaHost } from './lua-host.js';
import { pushError } from './reply-conversion.js';
import { type LuaState, REGISTRY, TYPE } from './vm/lua-vm.js';

const NAME = /^\w+$/;
/** Redis uses this same message for invalid function names. */
export const INVALID_NAME =
  'Library names can only contain letters, numbers, or underscores(_) and must be at least one character long';

interface RegistrationArgs {
  name: string | undefined;
  description: string | undefined;
  /** The callback's reference in the Lua registry. */
  ref: number | undefined;
  flags: ReadonlySet<ScriptFlag>;
}

export class Registration {
  /** The functions registered so far. Undefined while no library is being loaded. */
  private registered: Map<string, LibraryFunction> | undefined;

  constructor(private readonly host: LuaHost) {}

  begin(): void {
    this.registered = new Map();
  }

  end(): readonly LibraryFunction[] {
    const functions = [...(this.registered?.values() ?? [])];
    this.registered = undefined;
    return functions;
  }

  readonly register = (state: LuaState): number => {
    const { lua } = this.host.vm;
    if (this.registered === undefined)
      this.reject(state, 'redis.register_function can only be called on FUNCTION LOAD command');
    const count = lua.lua_gettop(state);
    if (count < 1 || count > 2) this.reject(state, 'wrong number of arguments to redis.register_function');
    const { name, description, ref, flags } =
      count === 1 ? this.parseNamedArgs(state) : this.parsePositionalArgs(state);
    if (name === undefined) this.reject(state, 'redis.register_function must get a function name argument');
    if (ref === undefined) this.reject(state, 'redis.register_function must get a callback argument');
    if (!NAME.test(name!)) this.reject(state, INVALID_NAME);
    if (this.registered!.has(name!)) this.reject(state, 'Function already exists in the library');
    this.registered!.set(name!, { name: name!, description, ref: ref!, flags });
    return 0;
  };

  private parsePositionalArgs(state: LuaState): RegistrationArgs {
    const { vm } = this.host;
    if (vm.lua.lua_isstring(state, 1) === 0)
      this.reject(state, 'first argument to redis.register_function must be a string');
    if (vm.lua.lua_type(state, 2) !== TYPE.function)
      this.reject(state, 'second argument to redis.register_function must be a function');
    const ref = vm.lua.luaL_ref(state, REGISTRY);
    return { name: vm.text(state, 1), description: undefined, ref, flags: new Set() };
  }

  private parseNamedArgs(state: LuaState): RegistrationArgs {
    const { lua } = this.host.vm;
    if (lua.lua_type(state, 1) !== TYPE.table) {
      const message =
        'calling redis.register_function with a single argument is only applicable to Lua table';
      this.reject(state, `${message} (representing named arguments).`);
    }
    const args: RegistrationArgs = {
      name: undefined,
      description: undefined,
      ref: undefined,
      flags: new Set(),
    };
    lua.lua_pushnil(state);
    while (lua.lua_next(state, 1) !== 0) {
      if (lua.lua_isstring(state, -2) === 0)
        this.reject(state, 'named argument key given to redis.register_function is not a string');
      this.parseNamedArg(state, this.host.vm.text(state, -2)!.toLowerCase(), args);
    }
    return args;
  }

  /** Pops the value of one named argument from the stack and stores it in `args`. */
  private parseNamedArg(state: LuaState, argument: string, args: RegistrationArgs): void {
    const { vm } = this.host;
    const { lua } = vm;
    if (argument === 'callback') {
      if (lua.lua_type(state, -1) !== TYPE.function)
        this.reject(state, 'callback argument given to redis.register_function must be a function');
      args.ref = lua.luaL_ref(state, REGISTRY);
      return;
    }
    if (argument === 'function_name' || argument === 'description') {
      const text = vm.text(state, -1);
      if (text === undefined)
        this.reject(state, `${argument} argument given to redis.register_function must be a string`);
      args[argument === 'description' ? argument : 'name'] = text;
    } else if (argument === 'flags') {
      if (lua.lua_type(state, -1) !== TYPE.table) {
        const requirement = 'must be a table representing function flags';
        this.reject(state, `flags argument to redis.register_function ${requirement}`);
      }
      args.flags = this.flags(state);
    } else {
      this.reject(state, 'unknown argument given to redis.register_function');
    }
    lua.lua_settop(state, -2);
  }

  private flags(state: LuaState): ReadonlySet<ScriptFlag> {
    const { vm } = this.host;
    const flags = new Set<ScriptFlag>();
    for (let at = 1; ; at++) {
      vm.lua.lua_rawgeti(state, -1, at);
      const name = vm.text(state, -1);
      const isEnd = vm.lua.lua_type(state, -1) === TYPE.nil;
      vm.lua.lua_settop(state, -2);
      if (isEnd) return flags;
      const flag = SCRIPT_FLAGS.find((candidate) => candidate === name?.toLowerCase());
      if (flag === undefined) this.reject(state, 'unknown flag given');
      flags.add(flag!);
    }
  }

  private reject(state: LuaState, message: string): never {
    pushError(this.host, state, `ERR ${message}`);
    return this.host.vm.raise(state);
  }
}
