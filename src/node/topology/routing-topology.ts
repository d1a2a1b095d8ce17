/**
 * The topology that this node uses to route requests: the one that the placement manager (PM) has published,
 * plus the planned splits and merges that have already completed. PM may publish those much later, for
 * example if it is down.
 *
 * The node never guesses. It applies a split or merge only when a slot has reported its actual key range in a
 * rejection, and reverts it when a later report contradicts it. Even so, the result is only a hint. Slots
 * check every key themselves (`slot/requests/range-check.ts`), and all code that affects safety or drives
 * splits and merges uses `published`.
 */
import { desiredMembers } from '../../cluster/group-members.js';
import type { TableInfo } from '../../cluster/topology.js';
import { contains, type Interval, isBefore, isEmptyInterval } from '../../slot/model/position.js';
import {
  intervalOfGroup,
  slotOfGroup,
  tableAfterMerge,
  tableAfterSplit,
} from '../../slot/model/table-layout.js';
import { TopologyView } from './topology-view.js';

export class RoutingTopology {
  published = TopologyView.empty;
  /** The topology to route by: `published`, with the completed splits and merges applied. */
  view = TopologyView.empty;
  /** Completed splits that PM has not published, identified by the id of the new group. */
  private readonly completedSplits = new Set<number>();
  /** Completed merges that PM has not published, identified by the id of the source group. */
  private readonly completedMerges = new Set<number>();

  adopt(published: TopologyView): void {
    this.published = published;
    for (const groupId of this.completedSplits)
      if (published.splitCreating(groupId) === undefined) this.completedSplits.delete(groupId);
    for (const groupId of this.completedMerges)
      if (published.locate(groupId) === undefined) this.completedMerges.delete(groupId);
    this.rebuild();
  }

  /**
   * Records the key range that a group's replica has reported, and infers whether the group's planned split
   * or merge has completed:
   * - A split is complete if the range ends at or before the split key. `sisterId` is the new group.
   * - A merge is complete if the target's range includes that of the source (`guestId`), or if the source's
   *   range is empty.
   *
   * `epoch` is the topology's epoch when the request was sent. A report from an older epoch is ignored,
   * because it may describe the slot before an earlier split or merge and reveals nothing about the one that
   * is planned now.
   */
  rangeReported(groupId: number, range: Interval, epoch: number): void {
    const { published } = this;
    if (epoch !== published.epoch) return;
    const split = published.plannedSplit(groupId);
    const merge = published.plannedMerge(groupId);
    if (split !== undefined) this.record(this.completedSplits, split.sisterId, !isBefore(split.at, range.to));
    else if (merge?.groupId === groupId) {
      const source = intervalOfGroup(published.locate(groupId)!.table, merge.guestId)!;
      this.record(this.completedMerges, merge.guestId, contains(range, source));
    } else if (merge !== undefined && isEmptyInterval(range))
      this.record(this.completedMerges, groupId, true);
  }

  private record(completed: Set<number>, groupId: number, isCompleted: boolean): void {
    if (completed.has(groupId) === isCompleted) return;
    if (isCompleted) completed.add(groupId);
    else completed.delete(groupId);
    this.rebuild();
  }

  private rebuild(): void {
    const { published } = this;
    this.view = published;
    if (this.completedSplits.size + this.completedMerges.size === 0) return;
    const tables = published.topology.tables.map((table) => this.applyCompletedChanges(table));
    this.view = new TopologyView({ ...published.topology, tables }, published);
  }

  private applyCompletedChanges(planned: TableInfo): TableInfo {
    let table = planned;
    for (const split of planned.cuts ?? []) {
      if (!this.completedSplits.has(split.sisterId)) continue;
      table = tableAfterSplit(
        table,
        split,
        desiredMembers(table.groups[slotOfGroup(table, split.groupId)!]!),
      );
    }
    for (const merge of planned.merges ?? [])
      if (this.completedMerges.has(merge.guestId)) table = tableAfterMerge(table, merge);
    return table;
  }
}
