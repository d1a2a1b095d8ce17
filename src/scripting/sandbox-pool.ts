/** A bounded pool of the Lua VMs that can be suspended. A script holds one from its start to its end. */
import { type MemoryAccount, Reservation } from '../runtime/memory/account.js';
import { invariant } from '../util/assert.js';
import type { Sandbox } from './sandbox.js';

/** The number of scripts that can be suspended at the same time. */
export const SUSPENDED_SCRIPTS_MAX = 16;
const IDLE_SANDBOXES_MAX = 4;
/** WebAssembly memory never shrinks, so a VM that has used more than this is not reused. */
const IDLE_BYTES_MAX = 2 * 1_048_576;

export class PooledSandbox {
  readonly reservation: Reservation;

  constructor(
    readonly sandbox: Sandbox,
    account: MemoryAccount,
  ) {
    this.reservation = new Reservation(account);
  }

  /** Records the peak size of the heap. The rest of the VM's memory, including most of its C stack, is never touched. */
  recordMemory(): void {
    const { reservation, sandbox } = this;
    const { lua, heapEnd } = sandbox.host.vm;
    reservation.resize(Math.max(reservation.bytes, heapEnd - lua.emscripten_stack_get_base()));
  }
}

export class SandboxPool {
  private readonly idle: PooledSandbox[] = [];
  private readonly busy = new Set<PooledSandbox>();

  constructor(private readonly create: () => Sandbox) {}

  get memoryBytes(): number {
    return [...this.idle, ...this.busy].reduce((sum, { reservation }) => sum + reservation.bytes, 0);
  }

  /** One script may always be suspended, so that the memory limit cannot stop all of them. */
  hasRoom(account: MemoryAccount): boolean {
    return this.busy.size === 0 || (this.busy.size < SUSPENDED_SCRIPTS_MAX && !account.isOverLimit);
  }

  acquire(account: MemoryAccount): PooledSandbox {
    invariant(this.busy.size < SUSPENDED_SCRIPTS_MAX, 'too many scripts are suspended');
    const pooled = this.idle.pop() ?? new PooledSandbox(this.create(), account);
    this.busy.add(pooled);
    return pooled;
  }

  release(pooled: PooledSandbox): void {
    this.busy.delete(pooled);
    pooled.recordMemory();
    const { reservation } = pooled;
    if (this.idle.length < IDLE_SANDBOXES_MAX && reservation.bytes <= IDLE_BYTES_MAX) this.idle.push(pooled);
    else reservation.release();
  }
}
