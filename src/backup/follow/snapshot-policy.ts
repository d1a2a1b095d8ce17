/** Decides whether a group needs a new snapshot. The decision for one group never affects another. */
import { minOf } from '../../util/lists.js';
import {
  type Catalog,
  type GroupHistory,
  groupsOf,
  packedSnapshots,
  type TableHistory,
} from '../catalog/history.js';
import { currentLineage } from '../catalog/lineage.js';
import type { FollowLimits } from './limits.js';

/** Beyond this ratio, replaying the log takes longer than reading a new snapshot. */
const LOG_TO_SNAPSHOT_RATIO_MAX = 2;

/** A `required` snapshot delays the backup. A `useful` one only makes a restore faster, or lets old packs expire. */
export type SnapshotNeed = 'required' | 'useful' | 'none';

export class SnapshotPolicy {
  /** A group that needs a log pack before this offset keeps more garbage from expiring than a snapshot would cost. */
  private readonly offsetMin: number;

  constructor(
    catalog: Catalog,
    private readonly limits: FollowLimits,
    expires: boolean,
  ) {
    const groups = Object.values(catalog.tables).flatMap(groupsOf);
    const allowedBytes = groups.reduce((sum, group) => sum + this.logCostMax(group), 0);
    this.offsetMin = expires ? catalog.logBytes - allowedBytes : 0;
  }

  /** `isBeingCopied` tells whether a snapshot of a group is under way, which may also serve its descendants. */
  needOf(
    table: TableHistory,
    group: GroupHistory,
    isBeingCopied: (groupId: number) => boolean,
  ): SnapshotNeed {
    const { missing, replays } = currentLineage(table, group.groupId);
    if (missing.size > 0)
      return table.isContinuous || [...missing].every(isBeingCopied) ? 'none' : 'required';
    const roots = [...replays.keys()].filter(({ parentId }) => parentId === undefined);
    if (roots.some((base) => (packedSnapshots([base])[0]?.number ?? 0) < (table.fullFrom ?? 0)))
      return 'required';
    const oldestOffset = minOf([...replays.keys()].flatMap(({ logOffset }) => logOffset ?? []));
    return group.logCost > this.logCostMax(group) || oldestOffset < this.offsetMin ? 'useful' : 'none';
  }

  private logCostMax({ snapshotCost }: GroupHistory): number {
    return Math.max(this.limits.logBytesMin, LOG_TO_SNAPSHOT_RATIO_MAX * snapshotCost);
  }
}
