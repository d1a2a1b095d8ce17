/** Runs scripts and functions within a budget, and makes their replies. */

import { CommandError } from '../commands/core/command-spec.js';
import { error, type Reply } from '../resp/reply.js';
import { invariant } from '../util/assert.js';
import type { RedisProfile } from './environment.js';
import { fromByteString, popReply } from './reply-conversion.js';
import { isLimitError, Sandbox } from './sandbox.js';
import { sha1Hex } from './sha1.js';
import { LUA_WASM_SHA1, patchLuaWasm } from './vm/lua-build.js';
import { type LuaVm, orFatal, TYPE } from './vm/lua-vm.js';
import { Module } from './vm/web-assembly.js';

/**
 * Steps of a run: iterations of Lua's loop, and other work that is charged. About a quarter of a second on an ordinary machine:
 * after longer silence other nodes would take this node for dead.
 */
export const STEPS_MAX = 100_000_000;
const LIMIT_EXCEEDED =
  'ERR script exceeded its instruction, memory or recursion limit; its changes were rolled back';

export class ScriptRunner {
  private instance: Sandbox | undefined;

  /** `readLuaWasm` reads the VM's file. It is called when the first script comes. */
  constructor(
    private readonly readLuaWasm: () => Uint8Array,
    readonly profile: RedisProfile,
  ) {}

  /** Memory of the VM; 0 until the first script has come. */
  get memoryBytes(): number {
    return this.instance?.host.vm.memory.length ?? 0;
  }

  /** Runs something within the budget. A run that exceeds it has no effect, alike on all replicas, and answers `limitMessage`. */
  runWithLimits<Result>(run: (sandbox: Sandbox) => Result, limitMessage = LIMIT_EXCEEDED): Result {
    const { sandbox } = this;
    try {
      return run(sandbox);
    } catch (thrown) {
      if (isLimitError(thrown)) throw new CommandError(limitMessage);
      throw thrown;
    }
  }

  /** The VM. If it can't be made, this replica can't go on, as the others run the script. */
  private get sandbox(): Sandbox {
    this.instance ??= orFatal('failed to initialize the Lua VM', () => {
      const build = this.readLuaWasm();
      const isExpectedBuild = sha1Hex(Buffer.from(build)) === LUA_WASM_SHA1;
      invariant(
        isExpectedBuild,
        'the installed version of wasmoon-lua5.1 is not the one that Talus was built for',
      );
      return new Sandbox(new Module(patchLuaWasm(build)), this.profile);
    });
    return this.instance;
  }
}

/** The reply for the result that `lua_pcall` has left on the stack. `name` is the name of the function in errors. */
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

/** A field of the table on top of the stack, where it is a text or a number. */
export function readStringField(vm: LuaVm, name: string): string | undefined {
  vm.pushText(vm.main, name);
  vm.lua.lua_rawget(vm.main, -2);
  const text = vm.text(vm.main, -1);
  vm.lua.lua_settop(vm.main, -2);
  return text === undefined ? undefined : fromByteString(text);
}

/** Pushes a table of these texts. */
export function pushStringArray(vm: LuaVm, strings: readonly Buffer[]): void {
  vm.lua.lua_createtable(vm.main, strings.length, 0);
  strings.forEach((text, at) => {
    vm.pushBytes(vm.main, text);
    vm.lua.lua_rawseti(vm.main, -2, at + 1);
  });
}
