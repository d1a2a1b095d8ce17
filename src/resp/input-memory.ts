/** Accounts for the large requests of one connection, from their first bytes until they complete. */
import { Reservation, SMALL_BYTES } from '../runtime/memory/account.js';
import type { ClientMemory } from './client-memory.js';

interface LargeRequest {
  readonly memory: Reservation;
  leaveQueue?: () => void;
}

export class InputMemory {
  /** True while the connection must not read. */
  isWaiting = false;
  /** The request that is still arriving. */
  partial: LargeRequest | undefined;
  private readonly requests = new Set<LargeRequest>();

  constructor(
    private readonly shared: ClientMemory,
    private readonly resume: () => void,
  ) {}

  /**
   * Records the bytes of an incomplete request. If they do not fit, the request waits for a permit to exceed the
   * limit. It cannot wait for free memory, because other incomplete requests may hold all of it.
   */
  onPartialRequest(bytes: number): void {
    if (bytes <= SMALL_BYTES) return;
    const { accounts, inputQueue } = this.shared;
    this.partial ??= { memory: new Reservation(accounts.input) };
    this.requests.add(this.partial);
    this.partial.memory.resize(bytes);
    if (this.partial.leaveQueue !== undefined || accounts.input.admits(0, bytes)) return;
    this.isWaiting = true;
    const run = (): void => {
      this.isWaiting = false;
      this.resume();
    };
    this.partial.leaveQueue = inputQueue.add({ run });
  }

  /** Called when a request has been parsed. The result must be released when it completes. */
  take(): LargeRequest | undefined {
    const { partial } = this;
    this.partial = undefined;
    this.isWaiting = false;
    return partial;
  }

  release(request: LargeRequest): void {
    this.requests.delete(request);
    request.memory.release();
    request.leaveQueue?.();
  }

  close(): void {
    for (const request of this.requests) this.release(request);
  }
}
