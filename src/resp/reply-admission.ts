/**
 * Admission control for the large replies of one connection. The size of a reply is unknown until it has been built,
 * so every read runs at once, and small replies never wait. A large reply that does not fit is discarded, and the
 * read runs again when there is room. If a later request has started, that would reorder the two, so the read fails.
 */
import { OUT_OF_MEMORY_PREFIX, SMALL_BYTES } from '../runtime/memory/account.js';
import type { ClientMemory } from './client-memory.js';
import { estimateReplyBytes } from './encoder.js';
import type { Completion, ReplyCallback } from './handler.js';
import { error, type Reply } from './reply.js';

/** Reads that cannot wait, or have waited already, may fill the account to this multiple of its limit. */
const OVERDRAFT_FACTOR = 1.5;

/** Runs a request again. */
export type Repeat = (respond: ReplyCallback) => void;

export function completionBytes(completion: Completion): number {
  return completion.kind === 'close' || completion.kind === 'noReply' ? 0 : estimateReplyBytes(completion);
}

export function isOutOfMemory(completion: Completion): boolean {
  return completion.kind === 'error' && completion.text.startsWith(OUT_OF_MEMORY_PREFIX);
}

export class ReplyAdmission {
  /** Stops waiting, or returns the permit. */
  leaveQueue: (() => void) | undefined;

  constructor(
    private readonly shared: ClientMemory,
    private readonly output: { readonly replyMemoryBytes: number },
  ) {}

  admits(completion: Completion, bytes: number, mayWait: boolean): boolean {
    if (bytes <= SMALL_BYTES || this.shared.isCharged(completion as Reply)) return true;
    if (mayWait) return this.fits(bytes) && !this.shared.replyQueue.isBlocked;
    const { usedBytes, limitBytes } = this.shared.accounts.replies;
    return this.fits(bytes) || usedBytes + bytes <= OVERDRAFT_FACTOR * limitBytes;
  }

  /** Waits for a permit to repeat a read whose result had the given size. */
  wait(bytes: number, run: (hasPermit: boolean) => void): void {
    const { replyQueue, retryQueue } = this.shared;
    this.leaveQueue =
      bytes > SMALL_BYTES
        ? replyQueue.add({ run, isReady: () => this.fits(bytes) })
        : retryQueue.add({ run });
  }

  reject(): Reply {
    const { replies } = this.shared.accounts;
    this.shared.evictStalled(replies);
    return error(replies.reject());
  }

  private fits(bytes: number): boolean {
    const { shared, output } = this;
    const { replies } = shared.accounts;
    if (replies.admits(bytes, output.replyMemoryBytes)) {
      if (!replies.hasRoom(bytes)) shared.oversized = output;
      return true;
    }
    // One client that slowly reads a huge reply leaves the others the guaranteed share.
    return replies.usedBytes - (shared.oversized?.replyMemoryBytes ?? 0) + bytes <= replies.guaranteedBytes;
  }
}
