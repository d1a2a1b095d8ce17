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

const RETRIES_MAX = 2;

/** Runs a request again. */
export type Repeat = (respond: ReplyCallback) => void;

export function completionBytes(completion: Completion): number {
  return completion.kind === 'close' || completion.kind === 'noReply' ? 0 : estimateReplyBytes(completion);
}

function isOutOfMemory(completion: Completion): boolean {
  return completion.kind === 'error' && completion.text.startsWith(OUT_OF_MEMORY_PREFIX);
}

export class ReplyAdmission {
  private leaveQueue: (() => void) | undefined;
  private isClosed = false;

  constructor(
    private readonly shared: ClientMemory,
    private readonly output: { readonly replyMemoryBytes: number },
  ) {}

  admits(completion: Completion, bytes: number, mayWait: boolean): boolean {
    if (bytes <= SMALL_BYTES) return !(mayWait && isOutOfMemory(completion));
    if (this.shared.isCharged(completion as Reply)) return true;
    return this.fits(bytes) && !(mayWait && this.shared.replyQueue.isBlocked);
  }

  /** Repeats a read whose result, of the given size, was not admitted. */
  retry(bytes: number, repeat: Repeat, respond: ReplyCallback, retries = 1): void {
    const done: ReplyCallback = (completion) => {
      this.leaveQueue?.();
      if (this.isClosed || !isOutOfMemory(completion) || retries === RETRIES_MAX) respond(completion);
      else this.retry(0, repeat, respond, retries + 1);
    };
    const run = (hasPermit: boolean): void => (hasPermit ? repeat(done) : respond(this.reject()));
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

  close(): void {
    this.isClosed = true;
    this.leaveQueue?.();
  }

  private fits(bytes: number): boolean {
    return this.shared.accounts.replies.admits(bytes, this.output.replyMemoryBytes);
  }
}
