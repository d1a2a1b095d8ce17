/** Runs scripts and functions within their resource limits, and converts their results to replies. */

import { CommandError } from '../commands/core/command-spec.js';
import { error, type Reply } from '../resp/reply.js';
import { MemoryTree } from '../runtime/memory/tree.js';
import { invariant } from '../util/assert.js';
import { sha1Hex } from '../util/hashes.js';
import { Module } from '../util/web-assembly.js';
import type { RedisProfile } from './environment.js';
import { fromByteString, popReply } from './reply-conversion.js';
import { isLimitError, Sandbox } from './sandbox.js';
import { LUA_WASM_SHA1, patchLuaWasm } from './vm/lua-build.js';
import { type LuaVm, orFatal, TYPE } from './vm/lua-vm.js';

/**
 * The instruction budget of one run, in steps. A step is one iteration of a loop in the Lua VM, or an
 * equivalent amount of other work. The budget amounts to about 250 ms on a typical machine. If a script
 * blocked the event loop for longer, other nodes would consider this node dead.
 */
export const STEPS_MAX = 100_000_000;
const LIMIT_EXCEEDED =
  'ERR script exceeded its instruction, memory or recursion limit; its changes were rolled back';

export class ScriptRunner {
  memory = new MemoryTree();
  /** The size of the VM's memory, or 0 if no script has run yet. */
  memoryBytes = 0;
  private instance: Sandbox | undefined;

  /** `readLuaWasm` reads the VM's WebAssembly file. It is called when the first script runs. */
  constructor(
    private readonly readLuaWasm: () => Uint8Array,
    readonly profile: RedisProfile,
  ) {}

  /**
   * Calls `run` with the sandbox. If it exceeds a limit, throws a `CommandError` with `limitMessage`, so the
   * run has no effect. This happens at the same point on all replicas.
   */
  runWithLimits<Result>(run: (sandbox: Sandbox) => Result, limitMessage = LIMIT_EXCEEDED): Result {
    const { sandbox } = this;
    try {
      return run(sandbox);
    } catch (thrown) {
      if (isLimitError(thrown)) throw new CommandError(limitMessage);
      throw thrown;
    } finally {
      sandbox.shrink(this.memory.scripts.limitBytes);
      // The VM's memory is only recorded, because a script must have the same result on every replica.
      const { length } = sandbox.host.vm.memory;
      this.memory.scripts.add(length - this.memoryBytes);
      this.memoryBytes = length;
    }
  }

  /**
   * Returns the sandbox, creating it on first use. A failure stops the process, because the other replicas
   * will run the script and this one would diverge.
   */
  private get sandbox(): Sandbox {
    this.instance ??= orFatal('failed to initialize the Lua VM', () => {
      const build = this.readLuaWasm();
      const isExpectedBuild = sha1Hex(build) === LUA_WASM_SHA1;
      invariant(
        isExpectedBuild,
        'the installed version of wasmoon-lua5.1 is not the one that Talus was built for',
      );
      return new Sandbox(new Module(patchLuaWasm(build)), this.profile);
    });
    return this.instance;
  }
}

/**
 * Converts the result or error that `lua_pcall` left on the stack to a reply. `name` returns the script's
 * name for error messages.
 */
export function resultToReply({ host }: Sandbox, status: number, name: () => string): Reply {
  const { vm } = host;
  if (status === 0) return popReply(host, vm.main);
  if (vm.lua.lua_type(vm.main, -1) !== TYPE.table) {
    const text = vm.text(vm.main, -1) ?? 'execution failure';
    return error(`ERR Error running script ${name()}, ${fromByteString(text)}`);
  }
  const source = readStringField(vm, 'source');
  const line = readStringField(vm, 'line');
  const location =
    source === undefined || line === undefined ? '' : ` script: ${name()}, on ${source}:${line}.`;
  return error(`${readStringField(vm, 'err') ?? 'ERR unknown error'}${location}`);
}

/** Returns a field of the table on top of the stack, if that field is a string or a number. */
export function readStringField(vm: LuaVm, name: string): string | undefined {
  vm.pushText(vm.main, name);
  vm.lua.lua_rawget(vm.main, -2);
  const text = vm.text(vm.main, -1);
  vm.lua.lua_settop(vm.main, -2);
  return text === undefined ? undefined : fromByteString(text);
}

/** Pushes an array of the given strings. */
export function pushStringArray(vm: LuaVm, strings: readonly Buffer[]): void {
  vm.lua.lua_createtable(vm.main, strings.length, 0);
  strings.forEach((text, at) => {
    vm.pushBytes(vm.main, text);
    vm.lua.lua_rawseti(vm.main, -2, at + 1);
  });
}
