/** Runs scripts and functions within their resource limits, and converts their results to replies. */

import { CommandError } from '../commands/core/command-spec.js';
import type { Suspension } from '../commands/scripts/script-engine.js';
import { error, type Reply } from '../resp/reply.js';
import { MemoryTree } from '../runtime/memory/tree.js';
import { invariant } from '../util/assert.js';
import { sha1Hex } from '../util/hashes.js';
import { Module, type WasmModule } from '../util/web-assembly.js';
import type { RedisProfile } from './environment.js';
import { type CommandExecutor, SliceEnded } from './lua-host.js';
import { fromByteString, popReply } from './reply-conversion.js';
import { isLimitError, Sandbox } from './sandbox.js';
import { SandboxPool } from './sandbox-pool.js';
import { STEPS_MAX } from './vm/limits.js';
import { LUA_WASM_SHA1, patchLuaWasm } from './vm/lua-build.js';
import { type LuaVm, orFatal, TYPE } from './vm/lua-vm.js';
import type { MemoryImage } from './vm/memory-image.js';

/** The instruction budget of `runBriefly`, which amounts to about 5 ms. */
const BRIEF_STEPS_MAX = 2_000_000;
const LIMIT_EXCEEDED =
  'ERR script exceeded its instruction, memory or recursion limit; its changes were rolled back';

/** One call of a script or function. It can be started any number of times, in any VM. */
export interface Invocation {
  readonly image: MemoryImage;
  /** Completes the stack, so that it holds the error handler, the function and its arguments. Returns their number. */
  prepareStack(vm: LuaVm): number;
  /** Returns the script's name for error messages. */
  name(): string;
  /** Called when the script has returned or raised an error, and its reply is complete. */
  onEnd?(sandbox: Sandbox): void;
}

export class ScriptRunner {
  memory = new MemoryTree();
  /** The size of the synchronous VM's memory, or 0 if no script has run yet. */
  private instanceBytes = 0;
  private instance: Sandbox | undefined;
  private suspendableModule: WasmModule | undefined;
  private readonly pool = new SandboxPool(() => {
    this.suspendableModule ??= this.compile(true);
    return new Sandbox(this.suspendableModule, this.profile, true);
  });

  /** `readLuaWasm` reads the VM's WebAssembly file. It is called when the first script runs. */
  constructor(
    private readonly readLuaWasm: () => Uint8Array,
    readonly profile: RedisProfile,
  ) {}

  get memoryBytes(): number {
    return this.instanceBytes + this.pool.memoryBytes;
  }

  /** Whether `runSuspendably` may be called. */
  get canSuspend(): boolean {
    return this.pool.hasRoom(this.memory.scripts);
  }

  run(invocation: Invocation, executor: CommandExecutor): Reply {
    return this.runWithLimits((sandbox) => invoke(sandbox, invocation, executor, STEPS_MAX));
  }

  /** Like `run`, but throws `SliceEnded` after a small part of the instruction budget. */
  runBriefly(invocation: Invocation, executor: CommandExecutor): Reply {
    return this.runWithLimits((sandbox) => {
      try {
        return invoke(sandbox, invocation, executor, BRIEF_STEPS_MAX);
      } catch (thrown) {
        throw isLimitError(thrown) && sandbox.host.vm.lua.fuel.value < 0 ? new SliceEnded() : thrown;
      }
    });
  }

  /** Like `run`, but in a VM of its own, and without an instruction budget. */
  async runSuspendably(
    invocation: Invocation,
    executor: CommandExecutor,
    suspension: Suspension,
  ): Promise<Reply> {
    const pooled = this.pool.acquire(this.memory.scripts);
    const { sandbox } = pooled;
    try {
      const vm = sandbox.reset(invocation.image, STEPS_MAX, executor);
      const status = await vm.suspender!.protectedCall(invocation.prepareStack(vm), suspension, () =>
        pooled.recordMemory(),
      );
      return finish(sandbox, status, invocation);
    } catch (thrown) {
      throw isLimitError(thrown) ? new CommandError(LIMIT_EXCEEDED) : thrown;
    } finally {
      sandbox.host.executor = undefined;
      this.pool.release(pooled);
    }
  }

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
      this.memory.scripts.add(length - this.instanceBytes);
      this.instanceBytes = length;
    }
  }

  /**
   * Returns the sandbox, creating it on first use. A failure stops the process, because the other replicas
   * will run the script and this one would diverge.
   */
  private get sandbox(): Sandbox {
    this.instance ??= orFatal(
      'failed to initialize the Lua VM',
      () => new Sandbox(this.compile(false), this.profile),
    );
    return this.instance;
  }

  private compile(isSuspendable: boolean): WasmModule {
    const build = this.readLuaWasm();
    const isExpectedBuild = sha1Hex(build) === LUA_WASM_SHA1;
    invariant(
      isExpectedBuild,
      'the installed version of wasmoon-lua5.1 is not the one that Talus was built for',
    );
    return new Module(patchLuaWasm(build, isSuspendable));
  }
}

function invoke(sandbox: Sandbox, invocation: Invocation, executor: CommandExecutor, steps: number): Reply {
  const vm = sandbox.reset(invocation.image, steps, executor);
  return finish(sandbox, vm.lua.lua_pcall(vm.main, invocation.prepareStack(vm), 1, 1), invocation);
}

function finish(sandbox: Sandbox, status: number, invocation: Invocation): Reply {
  const reply = resultToReply(sandbox, status, invocation.name);
  invocation.onEnd?.(sandbox);
  return reply;
}

/**
 * Converts the result or error that `lua_pcall` left on the stack to a reply. `name` returns the script's
 * name for error messages.
 */
function resultToReply({ host }: Sandbox, status: number, name: () => string): Reply {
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
