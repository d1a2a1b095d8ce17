/**
 * The commit indexes that a table's slots had a few seconds ago. Nodes report at different moments, so under load each follower's last report is
 * behind its leader's newest one. A follower lags if it is behind where the leader was some reports ago.
 *
 * detail-views.ts computes the board's lag from it. Only the table that was viewed last is tracked, in two samples.
 */
import type { AdminSlot } from '../../rpc/admin/admin-wire.js';

/** A little more than the time between two reports of a node. */
const SAMPLE_INTERVAL_MS = 2500;

interface Sample {
  readonly atMs: number;
  /** Commit indexes by group. */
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

  /** The group's commit index in the older sample; 0 if it isn't known yet. */
  earlierCommitIndex(groupId: number): number {
    return this.older.commitIndexes.get(groupId) ?? 0;
  }
}
