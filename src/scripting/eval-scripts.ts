/**
 * Compiles and runs EVAL scripts. A script is compiled once, and every run starts from a *memory image*, a
 * snapshot of the Lua VM's memory that was captured after compilation.
 *
 * Every replica runs the script, so a run must be deterministic. It depends only on the script's source and
 * arguments, the shard's data, and the timestamp and random seed of its log entry. The instruction budget is
 * the same on all replicas, so they all abort a script at the same step.
 */
import { CommandError } from '../commands/core/command-spec.js';
import type { ScriptFlag, ScriptInput } from '../commands/scripts/script-engine.js';
import { parseScriptHeader } from '../commands/scripts/shebang.js';
import { CompiledCache } from './compiled-cache.js';
import { ERROR_HANDLER } from './environment.js';
import { fromByteString } from './reply-conversion.js';
import { type Invocation, pushStringArray, type ScriptRunner } from './runner.js';
import type { Sandbox } from './sandbox.js';
import { STEPS_MAX } from './vm/limits.js';
import { GLOBALS, type LuaVm } from './vm/lua-vm.js';
import type { MemoryImage } from './vm/memory-image.js';

export interface CompiledScript {
  readonly image: MemoryImage;
  /** Undefined if the script declares no flags. */
  readonly flags: ReadonlySet<ScriptFlag> | undefined;
}

export class EvalScripts {
  private readonly cache = new CompiledCache((text) => this.compile(text));

  constructor(private readonly runner: ScriptRunner) {}

  get(text: Buffer): CompiledScript {
    return this.cache.get(text, this.runner.memory.scriptCache);
  }

  invocation({ image }: CompiledScript, { keys, args }: ScriptInput, name: () => string): Invocation {
    const prepareStack = (vm: LuaVm): number => {
      // The globals are read-only for scripts, so unlock them briefly to set KEYS and ARGV.
      vm.setReadOnly(vm.main, GLOBALS, false);
      setGlobal(vm, 'KEYS', keys);
      setGlobal(vm, 'ARGV', args);
      vm.setReadOnly(vm.main, GLOBALS, true);
      return 0;
    };
    return { image, prepareStack, name };
  }

  private compile(text: Buffer): CompiledScript {
    const { flags, codeOffset } = parseScriptHeader(text);
    return {
      flags,
      image: this.runner.runWithLimits((sandbox) => compileToImage(sandbox, text.subarray(codeOffset))),
    };
  }
}

/**
 * Compiles the script and returns a memory image in which the error handler and the script's function are on
 * the stack.
 */
function compileToImage(sandbox: Sandbox, code: Buffer): MemoryImage {
  const vm = sandbox.reset(undefined, STEPS_MAX, undefined);
  vm.lua.lua_getfield(vm.main, GLOBALS, vm.cString(ERROR_HANDLER));
  if (vm.load(vm.main, code, '@user_script') !== 0)
    throw new CommandError(
      `ERR Error compiling script (new function): ${fromByteString(vm.text(vm.main, -1)!)}`,
    );
  return sandbox.captureImage();
}

function setGlobal(vm: LuaVm, name: string, texts: readonly Buffer[]): void {
  pushStringArray(vm, texts);
  vm.setField(vm.main, GLOBALS, name);
}
