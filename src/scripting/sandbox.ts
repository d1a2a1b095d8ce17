/**
 * The VM with Redis' environment in it, reset before each use.
 *
 * A script finds the same on every replica, whatever ran before it: globals, addresses, the order of `pairs`, memory. So
 * nothing has to be protected from the next script, and read-only tables are there only because Redis has them.
 */
import { type Dialect, Environment } from './environment.js';
import type { Host, Surroundings } from './lua-host.js';
import { LuaVm, orStop, ScriptLimit } from './vm/lua-vm.js';
import { type MemoryImage, setBack, takeChanges, takeImage } from './vm/memory-image.js';
import { RuntimeError, type WasmModule } from './vm/web-assembly.js';

/** A script that needs more is ended. */
const MEMORY_BYTES_MAX = 256 * 1_048_576;
/** A VM never gives memory back. One that has grown beyond this is dropped before the next run. */
const MEMORY_BYTES_KEPT = 64 * 1_048_576;
const COLLECT_GARBAGE = 2;

export class Sandbox {
  readonly host: Host;
  readonly environment: Environment;
  private readonly base: MemoryImage;

  constructor(
    private readonly module: WasmModule,
    dialect: Dialect,
  ) {
    // The environment's functions need the VM, which is made with them.
    this.host = { surroundings: undefined, protocol: 2 } as unknown as Host;
    this.environment = new Environment(this.host, dialect);
    this.host.vm = this.newVm();
    this.environment.build();
    this.collectGarbage();
    this.base = takeImage(this.host.vm);
  }

  /** Resets the VM to the image, with this many steps to go. */
  begin(image: MemoryImage | undefined, steps: number, surroundings: Surroundings | undefined): LuaVm {
    const { host } = this;
    if (host.vm.memory.length > MEMORY_BYTES_KEPT) host.vm = this.newVm();
    setBack(host.vm, image ?? this.base);
    host.vm.fill(steps);
    host.surroundings = surroundings;
    host.protocol = 2;
    this.environment.reset();
    return host.vm;
  }

  /** Takes an image that `begin` can go back to. */
  keep(): MemoryImage {
    this.collectGarbage();
    return takeChanges(this.host.vm, this.base);
  }

  private collectGarbage(): void {
    const { vm } = this.host;
    vm.lua.lua_gc(vm.main, COLLECT_GARBAGE, 0);
  }

  private newVm(): LuaVm {
    const { functions } = this.environment;
    return orStop('no memory for scripts', () => new LuaVm(this.module, functions, MEMORY_BYTES_MAX));
  }
}

/**
 * Whether the script took more than it may: the VM traps without steps, or where the matcher is too deep. The real stack would hold more than
 * twice what Lua's own bounds let a script nest.
 */
export function isLimit(thrown: unknown): boolean {
  const isStackFull = thrown instanceof RangeError && thrown.message.includes('call stack');
  return thrown instanceof ScriptLimit || thrown instanceof RuntimeError || isStackFull;
}
