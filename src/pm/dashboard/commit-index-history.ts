/**
 * Remembers the commit indexes that a table's slots had a few seconds ago, as the baseline for the
 * replication lag that the dashboard shows (`detail-views.ts`).
 *
 * Nodes report at different times, so under load a follower's last report always trails the leader's newest
 * one. A follower therefore counts as lagging only if it is behind the commit index that the leader reported
 * earlier. Only the most recently viewed table is tracked, with two samples.
 */
import type { AdminSlot } from '../../rpc/admin/admin-wire.js';

/** Slightly longer than the interval between two reports of a node. */
const SAMPLE_INTERVAL_MS = 2500;

interface Sample {
  readonly atMs: number;
  /** Commit index by Raft group ID. */
  readonly commitIndexes: ReadonlyMap<number, number>;
}

const EMPTY_SAMPLE: Sample = { atMs: 0, commitIndexes: new Map() };

export class CommitIndexHistory {
  private table = '';
  private older = EMPTY_SAMPLE;
  private newer = EMPTY_SAMPLE;

  record(table: string, atMs: number, slots: readonly Pick<AdminSlot, 'groupId' | 'commitIndex'>[]): void {
    if (table !== this.table) {
      this.table = table;
      this.older = EMPTY_SAMPLE;
      this.newer = EMPTY_SAMPLE;
    }
    if (this.newer !== EMPTY_SAMPLE && atMs - this.newer.atMs < SAMPLE_INTERVAL_MS) return;
    this.older = this.newer;
    this.newer = {
      atMs,
      commitIndexes: new Map(slots.map(({ groupId, commitIndex }) => [groupId, commitIndex])),
    };
  }

  /** Returns the group's commit index in the older sample, or 0 if it is not known yet. */
  earlierCommitIndex(groupId: number): number {
    return this.older.commitIndexes.get(groupId) ?? 0;
  }
}
