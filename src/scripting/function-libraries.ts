/**
 * Libraries of functions: what their code registers when it is loaded is called from the memory that it has left.
 *
 * So a library's own variables have at each call the values that they had when it was loaded. In Redis they live on until the next restart, on the
 * server that ran the call only; here all replicas run a call, each at its own time.
 *
 * While a library is loaded it sees only `redis`, with which it registers functions. Afterwards its globals are those of scripts.
 */
import { CommandError } from '../commands/core/command-spec.js';
import type { FunctionLibrary, LibraryFunction, ScriptInput } from '../commands/scripts/script-engine.js';
import { shebangOf } from '../commands/scripts/shebang.js';
import type { Reply } from '../resp/reply.js';
import { Compiled } from './compiled-cache.js';
import { ERROR_HANDLER } from './environment.js';
import type { Surroundings } from './lua-host.js';
import { BAD_NAME } from './register-function.js';
import { asLine } from './reply-conversion.js';
import { fieldOf, pushTexts, type Runner, replyOfRun, STEPS_MAX } from './runner.js';
import type { Sandbox } from './sandbox.js';
import { GLOBALS, type LuaVm, REGISTRY, TYPE } from './vm/lua-vm.js';
import type { MemoryImage } from './vm/memory-image.js';

const NAME = /^\w+$/;
const BROKEN_HEAD = 'Invalid library metadata';
/** Globals that scripts have and functions don't. */
const NOT_FOR_FUNCTIONS = ['KEYS', 'ARGV', ERROR_HANDLER];
const OF_SCRIPTS_ONLY = ['breakpoint', 'debug', 'replicate_commands'];

export interface Loaded extends FunctionLibrary {
  readonly image: MemoryImage;
}

/** Memory that libraries are loaded into, and the places in it that they need. */
interface Beginning {
  readonly image: MemoryImage;
  readonly handlerRef: number;
  readonly globalsRef: number;
}

export class Libraries {
  private readonly loaded = new Compiled<Loaded>((code) => this.load(code));
  private beginning: Beginning | undefined;

  constructor(private readonly runner: Runner) {}

  of(code: Buffer): Loaded {
    return this.loaded.of(code);
  }

  call(
    { image }: Loaded,
    { name, ref }: LibraryFunction,
    input: ScriptInput,
    surroundings: Surroundings,
  ): Reply {
    return this.runner.within((sandbox) => {
      const vm = sandbox.begin(image, STEPS_MAX, surroundings);
      vm.lua.lua_rawgeti(vm.main, REGISTRY, this.beginning!.handlerRef);
      vm.lua.lua_rawgeti(vm.main, REGISTRY, ref);
      pushTexts(vm, input.keys);
      pushTexts(vm, input.args);
      return replyOfRun(sandbox, vm.lua.lua_pcall(vm.main, 2, 1, 1), () => name);
    });
  }

  private load(code: Buffer): Loaded {
    const { name, codeAt } = headOf(code);
    return this.runner.within((sandbox) => {
      this.beginning ??= begin(sandbox);
      const vm = sandbox.begin(this.beginning.image, STEPS_MAX, undefined);
      const { registration } = sandbox.environment;
      registration.begin();
      if (vm.load(vm.main, code.subarray(codeAt), '@user_function') !== 0)
        throw new CommandError(`ERR Error compiling function: ${asLine(vm.text(vm.main, -1)!)}`);
      if (vm.lua.lua_pcall(vm.main, 0, 0, 0) !== 0)
        throw new CommandError(`ERR Error registering functions: ${thrownText(vm)}`);
      const functions = registration.end();
      if (functions.length === 0) throw new CommandError('ERR No functions registered');
      this.openGlobals(vm);
      return { name, functions, image: sandbox.keep() };
    }, 'ERR FUNCTION LOAD timeout');
  }

  private openGlobals(vm: LuaVm): void {
    const { lua, main } = vm;
    lua.lua_settop(main, 0);
    lua.lua_getmetatable(main, GLOBALS);
    vm.setReadOnly(main, -1, false);
    lua.lua_rawgeti(main, REGISTRY, this.beginning!.globalsRef);
    vm.setField(main, -2, '__index');
    vm.setReadOnly(main, -1, true);
    lua.lua_settop(main, 0);
  }
}

/** `#!lua name=mylib` */
function headOf(code: Buffer): { readonly name: string; readonly codeAt: number } {
  const shebang = shebangOf(code, BROKEN_HEAD);
  if (shebang === undefined) throw new CommandError('ERR Missing library metadata');
  const [engine, ...options] = shebang.parts;
  let name: string | undefined;
  for (const option of options) {
    if (!/^name=/i.test(option)) throw new CommandError(`ERR Invalid metadata value given: ${option}`);
    if (name !== undefined)
      throw new CommandError('ERR Invalid metadata value, name argument was given multiple times');
    name = option.slice('name='.length);
  }
  if (name === undefined) throw new CommandError('ERR Library name was not given');
  if (!NAME.test(name)) throw new CommandError(`ERR ${BAD_NAME}`);
  if (engine!.slice(2).toLowerCase() !== 'lua')
    throw new CommandError(`ERR Engine '${engine!.slice(2)}' not found`);
  return { name, codeAt: shebang.end };
}

/** The text of an error, or the line of a command's error. */
function thrownText(vm: LuaVm): string {
  const text = vm.lua.lua_type(vm.main, -1) === TYPE.table ? fieldOf(vm, 'err') : undefined;
  return text ?? `ERR ${asLine(vm.text(vm.main, -1) ?? '')}`;
}

/**
 * Gives the VM other globals: an empty table, whose metatable leads to the visible ones. Functions keep that table, and see what its metatable
 * leads to at the time of the call.
 */
function begin(sandbox: Sandbox): Beginning {
  const vm = sandbox.begin(undefined, STEPS_MAX, undefined);
  const { lua, main } = vm;
  lua.lua_getfield(main, GLOBALS, vm.cText(ERROR_HANDLER));
  const handlerRef = lua.luaL_ref(main, REGISTRY);
  lua.lua_getfield(main, GLOBALS, vm.cText('redis'));
  removeFields(vm, -1, OF_SCRIPTS_ONLY);
  removeFields(vm, GLOBALS, NOT_FOR_FUNCTIONS);
  lua.lua_pushvalue(main, GLOBALS);
  const globalsRef = lua.luaL_ref(main, REGISTRY);
  lua.lua_settop(main, 0);
  lua.lua_createtable(main, 0, 0);
  lua.lua_createtable(main, 0, 1);
  sandbox.environment.pushLoadingGlobals(main);
  vm.setField(main, -2, '__index');
  lua.lua_setmetatable(main, -2);
  sandbox.environment.protect(main);
  lua.lua_replace(main, GLOBALS);
  return { image: sandbox.keep(), handlerRef, globalsRef };
}

function removeFields(vm: LuaVm, index: number, names: readonly string[]): void {
  vm.setReadOnly(vm.main, index, false);
  for (const name of names) {
    vm.lua.lua_pushnil(vm.main);
    vm.setField(vm.main, index === GLOBALS ? index : index - 1, name);
  }
  vm.setReadOnly(vm.main, index, true);
}
