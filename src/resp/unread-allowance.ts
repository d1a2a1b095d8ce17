/**
 * How much a client may leave unread before no more of its requests are taken up.
 *
 * A client that reads may leave little: the back-pressure costs it nothing. But most libraries write a whole pipeline before they read the
 * first reply. Such a client takes nothing, however long the server waits. So each time that it has taken nothing for a moment it is
 * allowed more, up to the bound at which Redis, too, would cut it off, and as long as all such clients together don't have too much. A client that
 * can't get more and still takes nothing is cut off.
 */
import { invariant } from '../util/assert.js';
import type { ConnectionLimits } from './limits.js';

/** Longer than a busy reader pauses. A client that writes first waits this long a few times. */
const STALL_TIMEOUT_MS = 50;
const GROWTH_FACTOR = 4;
/** How long a client that can't get more may take nothing. */
const FINAL_STALL_TIMEOUT_MS = 5_000;
/** Two clients at their usual bound. */
const GRANTED_BYTES_MAX = 536_870_912;

/** What all clients of a server together are allowed beyond the little that each of them has. */
export class UnreadBudget {
  private granted = 0;

  constructor(private bytesMax = GRANTED_BYTES_MAX) {}

  /** Lowers the limit, on a node with little memory. */
  limitTo(bytes: number): void {
    this.bytesMax = Math.min(this.bytesMax, bytes);
  }

  tryAcquire(bytes: number): boolean {
    if (this.granted + bytes > this.bytesMax) return false;
    this.granted += bytes;
    return true;
  }

  release(bytes: number): void {
    this.granted -= bytes;
    invariant(this.granted >= 0, 'released more bytes than were granted', {
      granted: this.granted,
      bytes,
    });
  }
}

export class UnreadAllowance {
  private allowed: number;
  private isFinalWait = false;

  constructor(
    private readonly limits: Pick<ConnectionLimits, 'replyBytesSoft' | 'replyBytesMax'>,
    private readonly budget: UnreadBudget,
  ) {
    this.allowed = limits.replyBytesSoft;
  }

  /** Encoded bytes that this client may leave unread. */
  get allowedBytes(): number {
    return this.allowed;
  }

  /** Whether another request may be taken up beside what is unread. `expectedBytes`: what it and those in flight may bring. */
  admits(unreadBytes: number, expectedBytes: number): boolean {
    if (unreadBytes <= this.limits.replyBytesSoft) return true;
    return unreadBytes + expectedBytes <= this.allowed;
  }

  /** How long the client may take nothing before `grow` is called. */
  get stallTimeoutMs(): number {
    return this.isFinalWait ? FINAL_STALL_TIMEOUT_MS : STALL_TIMEOUT_MS;
  }

  /** Allows the client more. False when it has waited in vain. */
  grow(): boolean {
    const next = Math.max(this.allowed, Math.min(this.allowed * GROWTH_FACTOR, this.limits.replyBytesMax));
    const more = next - this.allowed;
    if (more > 0 && this.budget.tryAcquire(more)) {
      this.allowed = next;
      this.isFinalWait = next === this.limits.replyBytesMax;
      return true;
    }
    const mayWait = !this.isFinalWait;
    this.isFinalWait = true;
    return mayWait;
  }

  /** Called when the client has read everything, or is gone. */
  reset(): void {
    this.budget.release(this.allowed - this.limits.replyBytesSoft);
    this.allowed = this.limits.replyBytesSoft;
    this.isFinalWait = false;
  }
}
