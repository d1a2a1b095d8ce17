/**
 * The script sandbox: a Lua VM with the Redis environment, whose memory is reset before every run.
 *
 * The reset makes scripts deterministic. On every replica, a script sees the same globals, addresses, `pairs`
 * order and memory usage, regardless of what ran before it. Only a library's own variables can carry over
 * (`scripting/library-state.ts`), and tables are read-only only for compatibility with Redis.
 *
 * The reset restores a *memory image*, which is a snapshot of the VM's memory. The base image holds only the
 * environment. The image of a compiled script also holds its code, and shares unchanged pages with the base
 * image.
 */

import { RuntimeError, type WasmModule } from '../util/web-assembly.js';
import { LuaEnvironment, type RedisProfile } from './environment.js';
import type { CommandExecutor, LuaHost } from './lua-host.js';
import { MEMORY_BYTES_MAX, ScriptLimit } from './vm/limits.js';
import { LuaVm, orFatal } from './vm/lua-vm.js';
import { captureFullImage, captureSharedImage, type MemoryImage, restoreImage } from './vm/memory-image.js';
import { Suspender } from './vm/suspender.js';

const [COLLECT_GARBAGE, COUNT_KIB] = [2, 3];

export class Sandbox {
  readonly host: LuaHost;
  readonly environment: LuaEnvironment;
  private readonly baseImage: MemoryImage;

  constructor(
    private readonly module: WasmModule,
    profile: RedisProfile,
    private readonly isSuspendable = false,
  ) {
    // The host functions need the VM, and the VM is created from them, so `vm` is assigned afterwards.
    this.host = { executor: undefined, protocol: 2, copiedBytes: 0 } as unknown as LuaHost;
    this.environment = new LuaEnvironment(this.host, profile);
    this.host.vm = this.newVm();
    this.environment.build();
    this.collectGarbage();
    this.baseImage = captureFullImage(this.host.vm);
  }

  /**
   * Restores the VM to `image`, or to the base image if that is undefined, and sets its instruction budget to
   * `steps`.
   */
  reset(image: MemoryImage | undefined, steps: number, executor: CommandExecutor | undefined): LuaVm {
    const { host } = this;
    restoreImage(host.vm, image ?? this.baseImage);
    host.vm.setBudget(steps);
    host.executor = executor;
    host.protocol = 2;
    this.environment.reset();
    return host.vm;
  }

  /** WebAssembly memory never shrinks, so a VM that has grown beyond `bytesMax` is replaced. */
  shrink(bytesMax: number): void {
    if (this.host.vm.memory.length > bytesMax) this.host.vm = this.newVm();
  }

  /** Captures the VM's memory as an image that `reset` can restore. */
  captureImage(): MemoryImage {
    this.collectGarbage();
    return captureSharedImage(this.host.vm, this.baseImage);
  }

  /** Captures the memory after a run. Unless it exceeds `bytesMax`, Lua collects the garbage later, which is faster. */
  captureAfterRun(bytesMax: number): MemoryImage {
    const { vm } = this.host;
    const usedBytes = (): number => vm.lua.lua_gc(vm.main, COUNT_KIB, 0) * 1024;
    // Each cycle only halves the string table, so cycles continue while they free a tenth of the memory.
    for (let before = usedBytes(); before > bytesMax; before = usedBytes()) {
      this.collectGarbage();
      if (usedBytes() > 0.9 * before) break;
    }
    return captureSharedImage(vm, this.baseImage, true);
  }

  private collectGarbage(): void {
    const { vm } = this.host;
    vm.lua.lua_gc(vm.main, COLLECT_GARBAGE, 0);
  }

  private newVm(): LuaVm {
    const { functions } = this.environment;
    return orFatal(
      'failed to allocate memory for the Lua VM',
      () =>
        new LuaVm(this.module, functions, MEMORY_BYTES_MAX, this.isSuspendable ? new Suspender() : undefined),
    );
  }
}

/**
 * Returns true if the error means that a script exceeded a limit. The VM traps when its instruction budget
 * runs out or the pattern matcher recurses too deeply. The native stack is more than twice as deep as Lua's
 * own nesting limits require.
 */
export function isLimitError(thrown: unknown): boolean {
  const isStackOverflow = thrown instanceof RangeError && thrown.message.includes('call stack');
  return thrown instanceof ScriptLimit || thrown instanceof RuntimeError || isStackOverflow;
}
