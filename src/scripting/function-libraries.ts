/**
 * Redis Functions: loads Lua libraries (FUNCTION LOAD) and calls the functions that they register (FCALL).
 *
 * Every call starts from a *memory image*, a snapshot of the Lua VM's memory. A call that is in the log uses
 * the one taken right after the library was loaded, so that all replicas agree. Any other call sees what earlier
 * calls on this node have left in the library's variables (`scripting/library-state.ts`).
 *
 * While a library is loading, its only global is `redis`, which it uses to register functions. Afterwards it
 * sees the same globals as a script.
 */
import { CommandError } from '../commands/core/command-spec.js';
import type {
  FunctionLibrary,
  LibraryFunction,
  Script,
  ScriptInput,
} from '../commands/scripts/script-engine.js';
import { parseShebang } from '../commands/scripts/shebang.js';
import { CompiledCache } from './compiled-cache.js';
import { ERROR_HANDLER } from './environment.js';
import { type Fingerprint, fingerprintOf, LibraryState } from './library-state.js';
import { INVALID_NAME } from './register-function.js';
import { fromByteString } from './reply-conversion.js';
import { type Invocation, pushStringArray, readStringField, type ScriptRunner } from './runner.js';
import type { Sandbox } from './sandbox.js';
import { STEPS_MAX } from './vm/limits.js';
import { GLOBALS, type LuaVm, REGISTRY, TYPE } from './vm/lua-vm.js';
import type { MemoryImage } from './vm/memory-image.js';

const NAME = /^\w+$/;
const INVALID_METADATA = 'Invalid library metadata';
/** Globals that are available to scripts but not to functions. */
const SCRIPT_ONLY_GLOBALS = ['KEYS', 'ARGV', ERROR_HANDLER];
const SCRIPT_ONLY_REDIS_FIELDS = ['breakpoint', 'debug', 'replicate_commands'];

export interface LoadedLibrary extends FunctionLibrary {
  readonly image: MemoryImage;
}

/** The memory image into which libraries are loaded, and the registry references that they need. */
interface LoadingState {
  readonly image: MemoryImage;
  readonly handlerRef: number;
  readonly globalsRef: number;
}

export class FunctionLibraries {
  private readonly cache = new CompiledCache<LoadedLibrary>((code) => this.load(code));
  private readonly fingerprints = new WeakMap<LoadedLibrary, Fingerprint>();
  private loadingState: LoadingState | undefined;

  constructor(private readonly runner: ScriptRunner) {}

  get(code: Buffer): LoadedLibrary {
    return this.cache.get(code, this.runner.memory.scriptCache);
  }

  invocation(
    library: LoadedLibrary,
    { name, ref }: LibraryFunction,
    input: ScriptInput,
    { code, state }: Script,
  ): Invocation {
    const prepareStack = (vm: LuaVm): number => {
      vm.lua.lua_rawgeti(vm.main, REGISTRY, this.loadingState!.handlerRef);
      vm.lua.lua_rawgeti(vm.main, REGISTRY, ref);
      pushStringArray(vm, input.keys);
      pushStringArray(vm, input.args);
      return 2;
    };
    if (state === undefined) return { image: library.image, prepareStack, name: () => name };
    const initial = this.fingerprints.getOrInsertComputed(library, () =>
      this.runner.runWithLimits((sandbox) =>
        fingerprintOf(sandbox.reset(library.image, STEPS_MAX, undefined), library),
      ),
    );
    const variables = new LibraryState(library, initial, code, state);
    return {
      get image() {
        return variables.image;
      },
      prepareStack,
      name: () => name,
      onEnd: (sandbox) => variables.save(sandbox),
    };
  }

  private load(code: Buffer): LoadedLibrary {
    const { name, codeAt } = parseLibraryHeader(code);
    return this.runner.runWithLimits((sandbox) => {
      this.loadingState ??= prepareLoadingState(sandbox);
      const vm = sandbox.reset(this.loadingState.image, STEPS_MAX, undefined);
      const { registration } = sandbox.environment;
      registration.begin();
      if (vm.load(vm.main, code.subarray(codeAt), '@user_function') !== 0)
        throw new CommandError(`ERR Error compiling function: ${fromByteString(vm.text(vm.main, -1)!)}`);
      if (vm.lua.lua_pcall(vm.main, 0, 0, 0) !== 0)
        throw new CommandError(`ERR Error registering functions: ${errorMessage(vm)}`);
      const functions = registration.end();
      if (functions.length === 0) throw new CommandError('ERR No functions registered');
      this.exposeRuntimeGlobals(vm);
      return { name, functions, image: sandbox.captureImage() };
    }, 'ERR FUNCTION LOAD timeout');
  }

  private exposeRuntimeGlobals(vm: LuaVm): void {
    const { lua, main } = vm;
    lua.lua_settop(main, 0);
    lua.lua_getmetatable(main, GLOBALS);
    vm.setReadOnly(main, -1, false);
    lua.lua_rawgeti(main, REGISTRY, this.loadingState!.globalsRef);
    vm.setField(main, -2, '__index');
    vm.setReadOnly(main, -1, true);
    lua.lua_settop(main, 0);
  }
}

/** Parses the library's shebang line, for example `#!lua name=mylib`. */
function parseLibraryHeader(code: Buffer): { readonly name: string; readonly codeAt: number } {
  const shebang = parseShebang(code, INVALID_METADATA);
  if (shebang === undefined) throw new CommandError('ERR Missing library metadata');
  const [engine, ...options] = shebang.tokens;
  let name: string | undefined;
  for (const option of options) {
    if (!/^name=/i.test(option)) throw new CommandError(`ERR Invalid metadata value given: ${option}`);
    if (name !== undefined)
      throw new CommandError('ERR Invalid metadata value, name argument was given multiple times');
    name = option.slice('name='.length);
  }
  if (name === undefined) throw new CommandError('ERR Library name was not given');
  if (!NAME.test(name)) throw new CommandError(`ERR ${INVALID_NAME}`);
  if (engine!.slice(2).toLowerCase() !== 'lua')
    throw new CommandError(`ERR Engine '${engine!.slice(2)}' not found`);
  return { name, codeAt: shebang.end };
}

/**
 * Returns the message of the error on top of the stack, which is either a string or a command's error table.
 */
function errorMessage(vm: LuaVm): string {
  const text = vm.lua.lua_type(vm.main, -1) === TYPE.table ? readStringField(vm, 'err') : undefined;
  return text ?? `ERR ${fromByteString(vm.text(vm.main, -1) ?? '')}`;
}

/**
 * Replaces the VM's globals with an empty proxy table whose metatable points to the globals for loading.
 * Functions capture the proxy, so changing the metatable later changes the globals that they see.
 */
function prepareLoadingState(sandbox: Sandbox): LoadingState {
  const vm = sandbox.reset(undefined, STEPS_MAX, undefined);
  const { lua, main } = vm;
  lua.lua_getfield(main, GLOBALS, vm.cString(ERROR_HANDLER));
  const handlerRef = lua.luaL_ref(main, REGISTRY);
  lua.lua_getfield(main, GLOBALS, vm.cString('redis'));
  removeFields(vm, -1, SCRIPT_ONLY_REDIS_FIELDS);
  removeFields(vm, GLOBALS, SCRIPT_ONLY_GLOBALS);
  lua.lua_pushvalue(main, GLOBALS);
  const globalsRef = lua.luaL_ref(main, REGISTRY);
  lua.lua_settop(main, 0);
  lua.lua_createtable(main, 0, 0);
  lua.lua_createtable(main, 0, 1);
  sandbox.environment.pushLoadingGlobals(main);
  vm.setField(main, -2, '__index');
  lua.lua_setmetatable(main, -2);
  sandbox.environment.freezeRecursively(main);
  lua.lua_replace(main, GLOBALS);
  return { image: sandbox.captureImage(), handlerRef, globalsRef };
}

function removeFields(vm: LuaVm, index: number, names: readonly string[]): void {
  vm.setReadOnly(vm.main, index, false);
  for (const name of names) {
    vm.lua.lua_pushnil(vm.main);
    vm.setField(vm.main, index === GLOBALS ? index : index - 1, name);
  }
  vm.setReadOnly(vm.main, index, true);
}
