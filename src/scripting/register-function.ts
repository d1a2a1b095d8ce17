/** redis.register_function, with which a library registers its functions while it is loaded. */
import type { LibraryFunction } from '../commands/scripts/script-engine.js';
import { SCRIPT_FLAGS, type ScriptFlag } from '../commands/scripts/script-engine.js';
import type { Host } from './lua-host.js';
import { pushError } from './reply-conversion.js';
import { type LuaState, REGISTRY, TYPE } from './vm/lua-vm.js';

const NAME = /^\w+$/;
/** Redis has the same text for functions. */
export const BAD_NAME =
  'Library names can only contain letters, numbers, or underscores(_) and must be at least one character long';

interface Given {
  name: string | undefined;
  description: string | undefined;
  /** The registry's index of the callback. */
  ref: number | undefined;
  flags: ReadonlySet<ScriptFlag>;
}

export class Registration {
  /** Undefined while no library is being loaded. */
  private registered: Map<string, LibraryFunction> | undefined;

  constructor(private readonly host: Host) {}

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
      this.refuse(state, 'redis.register_function can only be called on FUNCTION LOAD command');
    const count = lua.lua_gettop(state);
    if (count < 1 || count > 2) this.refuse(state, 'wrong number of arguments to redis.register_function');
    const { name, description, ref, flags } = count === 1 ? this.named(state) : this.inOrder(state);
    if (name === undefined) this.refuse(state, 'redis.register_function must get a function name argument');
    if (ref === undefined) this.refuse(state, 'redis.register_function must get a callback argument');
    if (!NAME.test(name!)) this.refuse(state, BAD_NAME);
    if (this.registered!.has(name!)) this.refuse(state, 'Function already exists in the library');
    this.registered!.set(name!, { name: name!, description, ref: ref!, flags });
    return 0;
  };

  private inOrder(state: LuaState): Given {
    const { vm } = this.host;
    if (vm.lua.lua_isstring(state, 1) === 0)
      this.refuse(state, 'first argument to redis.register_function must be a string');
    if (vm.lua.lua_type(state, 2) !== TYPE.function)
      this.refuse(state, 'second argument to redis.register_function must be a function');
    const ref = vm.lua.luaL_ref(state, REGISTRY);
    return { name: vm.text(state, 1), description: undefined, ref, flags: new Set() };
  }

  private named(state: LuaState): Given {
    const { lua } = this.host.vm;
    if (lua.lua_type(state, 1) !== TYPE.table) {
      const only = 'calling redis.register_function with a single argument is only applicable to Lua table';
      this.refuse(state, `${only} (representing named arguments).`);
    }
    const given: Given = { name: undefined, description: undefined, ref: undefined, flags: new Set() };
    lua.lua_pushnil(state);
    while (lua.lua_next(state, 1) !== 0) {
      if (lua.lua_isstring(state, -2) === 0)
        this.refuse(state, 'named argument key given to redis.register_function is not a string');
      this.take(state, this.host.vm.text(state, -2)!.toLowerCase(), given);
    }
    return given;
  }

  /** Pops the value on top of the stack. */
  private take(state: LuaState, argument: string, given: Given): void {
    const { vm } = this.host;
    const { lua } = vm;
    if (argument === 'callback') {
      if (lua.lua_type(state, -1) !== TYPE.function)
        this.refuse(state, 'callback argument given to redis.register_function must be a function');
      given.ref = lua.luaL_ref(state, REGISTRY);
      return;
    }
    if (argument === 'function_name' || argument === 'description') {
      const text = vm.text(state, -1);
      if (text === undefined)
        this.refuse(state, `${argument} argument given to redis.register_function must be a string`);
      given[argument === 'description' ? argument : 'name'] = text;
    } else if (argument === 'flags') {
      if (lua.lua_type(state, -1) !== TYPE.table) {
        const what = 'must be a table representing function flags';
        this.refuse(state, `flags argument to redis.register_function ${what}`);
      }
      given.flags = this.flags(state);
    } else {
      this.refuse(state, 'unknown argument given to redis.register_function');
    }
    lua.lua_settop(state, -2);
  }

  private flags(state: LuaState): ReadonlySet<ScriptFlag> {
    const { vm } = this.host;
    const flags = new Set<ScriptFlag>();
    for (let at = 1; ; at++) {
      vm.lua.lua_rawgeti(state, -1, at);
      const word = vm.text(state, -1);
      const isEnd = vm.lua.lua_type(state, -1) === TYPE.nil;
      vm.lua.lua_settop(state, -2);
      if (isEnd) return flags;
      const flag = SCRIPT_FLAGS.find((one) => one === word?.toLowerCase());
      if (flag === undefined) this.refuse(state, 'unknown flag given');
      flags.add(flag!);
    }
  }

  private refuse(state: LuaState, message: string): never {
    pushError(this.host, state, `ERR ${message}`);
    return this.host.vm.raise(state);
  }
}
