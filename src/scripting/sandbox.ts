/**
 * The VM with Redis' environment in it, reset before each use.
 *
 * A script finds the same on every replica, whatever ran before it: globals, addresses, the order of `pairs`, memory. So
 * nothing has to be protected from the next script, and read-only tables are there only because Redis has them.
 */
import { LuaEnvironment, type RedisProfile } from './environment.js';
import type { CommandExecutor, LuaHost } from './lua-host.js';
import { LuaVm, orFatal, ScriptLimit } from './vm/lua-vm.js';
import { captureFullImage, captureSharedImage, type MemoryImage, restoreImage } from './vm/memory-image.js';
import { RuntimeError, type WasmModule } from './vm/web-assembly.js';

/** A script that needs more is ended. */
const MEMORY_BYTES_MAX = 256 * 1_048_576;
/** A VM never gives memory back. One that has grown beyond this is dropped before the next run. */
const RETAINED_MEMORY_BYTES_MAX = 64 * 1_048_576;
const COLLECT_GARBAGE = 2;

export class Sandbox {
  readonly host: LuaHost;
  readonly environment: LuaEnvironment;
  private readonly baseImage: MemoryImage;

  constructor(
    private readonly module: WasmModule,
    profile: RedisProfile,
  ) {
    // The environment's functions need the VM, which is made with them.
    this.host = { surroundings: undefined, protocol: 2 } as unknown as LuaHost;
    this.environment = new LuaEnvironment(this.host, profile);
    this.host.vm = this.newVm();
    this.environment.build();
    this.collectGarbage();
    this.baseImage = captureFullImage(this.host.vm);
  }

  /** Resets the VM to the image, with this many steps to go. */
  reset(image: MemoryImage | undefined, steps: number, executor: CommandExecutor | undefined): LuaVm {
    const { host } = this;
    if (host.vm.memory.length > RETAINED_MEMORY_BYTES_MAX) host.vm = this.newVm();
    restoreImage(host.vm, image ?? this.baseImage);
    host.vm.setBudget(steps);
    host.surroundings = executor;
    host.protocol = 2;
    this.environment.reset();
    return host.vm;
  }

  /** Takes an image that `begin` can go back to. */
  captureImage(): MemoryImage {
    this.collectGarbage();
    return captureSharedImage(this.host.vm, this.baseImage);
  }

  private collectGarbage(): void {
    const { vm } = this.host;
    vm.lua.lua_gc(vm.main, COLLECT_GARBAGE, 0);
  }

  private newVm(): LuaVm {
    const { functions } = this.environment;
    return orFatal(
      'failed to allocate memory for the Lua VM',
      () => new LuaVm(this.module, functions, MEMORY_BYTES_MAX),
    );
  }
}

/**
 * Whether the script took more than it may: the VM traps without steps, or where the matcher is too deep. The real stack would hold more than
 * twice what Lua's own bounds let a script nest.
 */
export function isLimitError(thrown: unknown): boolean {
  const isStackOverflow = thrown instanceof RangeError && thrown.message.includes('call stack');
  return thrown instanceof ScriptLimit || thrown instanceof RuntimeError || isStackOverflow;
}
