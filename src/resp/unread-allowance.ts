/**
 * Decides how many reply bytes a client may leave unread before the server stops dispatching its requests.
 *
 * A client that reads continuously gets a small allowance, because throttling does not slow it down. However,
 * most client libraries write an entire pipeline before they read the first reply, and such a client reads
 * nothing no matter how long the server waits. Its allowance is therefore raised each time that it has read
 * nothing for a moment. The allowance can grow up to the limit at which Redis would also disconnect the
 * client, subject to the node's memory for replies. A client whose allowance cannot grow and that still
 * reads nothing is disconnected.
 */
import type { MemoryAccount } from '../runtime/memory/account.js';
import type { ConnectionLimits } from './limits.js';

/**
 * Longer than the pauses of a busy reader. A client that writes its pipeline first waits this long a few
 * times.
 */
const STALL_TIMEOUT_MS = 50;
const GROWTH_FACTOR = 4;
/** How long a client may read nothing once its allowance cannot grow. */
const FINAL_STALL_TIMEOUT_MS = 5_000;

export class UnreadAllowance {
  private allowed: number;
  private isFinalWait = false;

  constructor(
    private readonly limits: Pick<ConnectionLimits, 'replyBytesSoft' | 'replyBytesMax'>,
    private readonly account: MemoryAccount,
  ) {
    this.allowed = limits.replyBytesSoft;
  }

  /** Encoded bytes that this client may leave unread. */
  get allowedBytes(): number {
    return this.allowed;
  }

  /** The bytes that have been reserved beyond the base allowance. */
  get grantedBytes(): number {
    return this.allowed - this.limits.replyBytesSoft;
  }

  /**
   * Returns whether another request may be dispatched. `expectedBytes` is the expected reply size of that
   * request and of those in flight.
   */
  admits(unreadBytes: number, expectedBytes: number): boolean {
    if (unreadBytes <= this.limits.replyBytesSoft) return true;
    return unreadBytes + expectedBytes <= this.allowed;
  }

  /** How long the client may read nothing before `grow` is called. */
  get stallTimeoutMs(): number {
    return this.isFinalWait ? FINAL_STALL_TIMEOUT_MS : STALL_TIMEOUT_MS;
  }

  /**
   * Tries to raise the allowance. Returns false if it cannot grow and the final timeout has already expired.
   */
  grow(ownBytes = this.grantedBytes): boolean {
    const next = Math.max(this.allowed, Math.min(this.allowed * GROWTH_FACTOR, this.limits.replyBytesMax));
    const more = next - this.allowed;
    if (more > 0 && this.account.admits(more, ownBytes)) {
      this.account.add(more);
      this.allowed = next;
      this.isFinalWait = next === this.limits.replyBytesMax;
      return true;
    }
    const mayWait = !this.isFinalWait;
    this.isFinalWait = true;
    return mayWait;
  }

  /** Called when the client has read everything or has disconnected. */
  reset(): void {
    this.account.add(-this.grantedBytes);
    this.allowed = this.limits.replyBytesSoft;
    this.isFinalWait = false;
  }
}
