/**
 * Fences against forwarded writes that are in doubt. If the connection to a leader breaks but the leader stays
 * in office, a write that is not in the log may still be in a network buffer or a queue. Before the leader
 * reports that it was not logged, it must make sure that it never will be (docs/internals/failover.md).
 *
 * Fences are kept in memory for one term only. That is enough, because a forwarded write is accepted only in
 * the term that it names.
 */
import type { WriteId } from '../model/receipts.js';
import type { SlotRequest } from './request.js';

interface Fence {
  /** The origin's writes up to this sequence number are no longer proposed. */
  readonly upTo: number;
  /** The leader's last index when the fence was set. None of those writes has a later entry. */
  readonly lastIndex: number;
}

export class WriteFences {
  private readonly byOrigin = new Map<number, Fence>();

  get isEmpty(): boolean {
    return this.byOrigin.size === 0;
  }

  /** Fences an origin's writes, and returns the index of the last entry that may contain one of them. */
  set(origin: number, upTo: number, lastIndex: number): number {
    const existing = this.byOrigin.get(origin);
    if (existing !== undefined && existing.upTo >= upTo) return existing.lastIndex;
    this.byOrigin.set(origin, { upTo, lastIndex });
    return lastIndex;
  }

  /** Returns true if the request is a fenced write, or commits one. */
  blocks({ writeId, precomputed = [] }: Pick<SlotRequest<unknown>, 'writeId' | 'precomputed'>): boolean {
    return writeId === undefined ? precomputed.some(({ id }) => this.isFenced(id)) : this.isFenced(writeId);
  }

  clear(): void {
    this.byOrigin.clear();
  }

  private isFenced({ origin, sequence }: WriteId): boolean {
    return sequence <= (this.byOrigin.get(origin)?.upTo ?? 0);
  }
}
