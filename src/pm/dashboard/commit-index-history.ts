/**
 * The commit indexes that a table's slots had a few seconds ago. Nodes report at different moments, so under load each follower's last report is
 * behind its leader's newest one. A follower lags if it is behind where the leader was some reports ago.
 *
 * detail-views.ts computes the board's lag from it. Only the table that was viewed last is tracked, in two samples.
 */
import type { AdminSlot } from '../../rpc/admin/admin-wire.js';

/** A little more than the time between two reports of a node. */
const TRAIL_MS = 2500;

interface Sample {
  readonly atMs: number;
  /** Commit indexes by group. */
  readonly commits: ReadonlyMap<number, number>;
}

const NOTHING: Sample = { atMs: 0, commits: new Map() };

export class CommitTrail {
  private table = '';
  private older = NOTHING;
  private newer = NOTHING;

  note(table: string, atMs: number, slots: readonly Pick<AdminSlot, 'groupId' | 'commitIndex'>[]): void {
    if (table !== this.table) {
      this.table = table;
      this.older = NOTHING;
      this.newer = NOTHING;
    }
    if (this.newer !== NOTHING && atMs - this.newer.atMs < TRAIL_MS) return;
    this.older = this.newer;
    this.newer = { atMs, commits: new Map(slots.map(({ groupId, commitIndex }) => [groupId, commitIndex])) };
  }

  /** The group's commit index in the older sample; 0 if it isn't known yet. */
  before(groupId: number): number {
    return this.older.commits.get(groupId) ?? 0;
  }
}
