/**
 * The replies to forwarded writes that a leader has served without logging them, because they changed nothing
 * (`slot/read-only-fast-path.ts`) or were rejected.
 *
 * If such a reply is lost, the write is normally just sent again. That would be out of order once a later write
 * of the same session has been committed, so that later write takes the replies that its sender has not
 * acknowledged yet into the log (docs/internals/failover.md).
 *
 * Dropping a reply is always safe. At worst, its command fails with an error that says that it was not executed.
 */
import { maxReceiptBytes, type PrecomputedReplies, type WriteId } from '../model/receipts.js';
import type { SlotRequest } from './request.js';

/** Limits on the replies of one slot: in bytes, and as a share of the largest possible entry. */
const BYTES_MAX = 256 * 1024;
const ENTRY_SHARE_MAX = 1 / 8;

export class UnloggedReplies {
  private readonly bySession = new Map<string, PrecomputedReplies[]>();
  private bytes = 0;
  readonly bytesMax: number;

  constructor(proposalBytesMax: number) {
    this.bytesMax = Math.min(BYTES_MAX, proposalBytesMax * ENTRY_SHARE_MAX);
  }

  add(session: string, id: WriteId, replies: readonly Buffer[]): void {
    const bytes = maxReceiptBytes(replies);
    if (this.bytes + bytes > this.bytesMax) this.makeRoom(id);
    if (this.bytes + bytes > this.bytesMax) return;
    const pending = this.bySession.get(session) ?? [];
    this.dropAcknowledged(pending, id);
    pending.push({ id, replies });
    this.bySession.set(session, pending);
    this.bytes += bytes;
  }

  /**
   * Attaches to each write of an entry the unacknowledged replies of its session, as far as they fit in
   * `bytesLeft`. This is done last, so that the replies do not depend on a write that is still rejected.
   */
  attachTo<R>(writes: readonly { request: SlotRequest<R> }[], bytesLeft: number): void {
    if (this.bySession.size === 0) return;
    const bytesBefore = this.bytes;
    for (const write of writes) {
      const { session, writeId, precomputed = [] } = write.request;
      const pending = writeId && this.bySession.get(session);
      if (writeId === undefined || pending === undefined) continue;
      this.dropAcknowledged(pending, writeId);
      const bytes = pending.reduce((sum, { replies }) => sum + maxReceiptBytes(replies), 0);
      if (bytesBefore - this.bytes + bytes > bytesLeft) continue;
      this.bySession.delete(session);
      this.bytes -= bytes;
      if (pending.length > 0) write.request = { ...write.request, precomputed: [...precomputed, ...pending] };
    }
  }

  clear(): void {
    this.bySession.clear();
    this.bytes = 0;
  }

  private dropAcknowledged(pending: PrecomputedReplies[], { origin, lowWater }: WriteId): void {
    while (pending[0]?.id.origin === origin && pending[0].id.sequence < lowWater)
      this.bytes -= maxReceiptBytes(pending.shift()!.replies);
  }

  /** Frees at least half of the space, so that this runs rarely. */
  private makeRoom(id: WriteId): void {
    for (const [session, pending] of this.bySession) {
      this.dropAcknowledged(pending, id);
      if (pending.length === 0) this.bySession.delete(session);
    }
    if (this.bytes > this.bytesMax / 2) this.clear();
  }
}
