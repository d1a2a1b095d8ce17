/**
 * The topology by which this node routes requests: the one that PM has published, plus the planned splits and merges that have already
 * happened. PM may publish those much later, for example while it is down.
 *
 * The node never guesses. It applies a split or merge only when a slot has reported its real range in a rejection, and it withdraws one
 * when a later report contradicts it. Even so the result is only a hint: slots check every key themselves (slot/requests/range-check.ts), and
 * everything that affects safety, or drives splits and merges, uses `published`.
 */
import { desiredMembers } from '../../cluster/group-members.js';
import type { TableInfo } from '../../cluster/topology.js';
import { contains, type Interval, isBefore, isEmpty } from '../../slot/model/position.js';
import { intervalOfGroup, slotOfGroup, withNewSlot, withoutSource } from '../../slot/model/table-layout.js';
import { TopologyView } from './topology-view.js';

export class RoutingTopology {
  published = TopologyView.empty;
  view = TopologyView.empty;
  /** Completed splits that PM has not published, by the id of the new group. */
  private readonly splits = new Set<number>();
  /** Completed merges that PM has not published, by the id of the source group. */
  private readonly merges = new Set<number>();

  adopt(published: TopologyView): void {
    this.published = published;
    for (const groupId of this.splits)
      if (published.cutFor(groupId) === undefined) this.splits.delete(groupId);
    for (const groupId of this.merges)
      if (published.place(groupId) === undefined) this.merges.delete(groupId);
    this.rebuild();
  }

  /**
   * Records the range that a group's replica reported. `epoch` is that of the topology when the request was sent: an older report may
   * describe the slot before an earlier split or merge, and says nothing about the one that is planned now.
   */
  rangeReported(groupId: number, range: Interval, epoch: number): void {
    const { published } = this;
    if (epoch !== published.epoch) return;
    const cut = published.cutOf(groupId);
    const merge = published.mergeOf(groupId);
    if (cut !== undefined) this.record(this.splits, cut.sisterId, !isBefore(cut.at, range.to));
    else if (merge?.groupId === groupId) {
      const source = intervalOfGroup(published.place(groupId)!.table, merge.guestId)!;
      this.record(this.merges, merge.guestId, contains(range, source));
    } else if (merge !== undefined && isEmpty(range)) this.record(this.merges, groupId, true);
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
    if (this.splits.size + this.merges.size === 0) return;
    const tables = published.topology.tables.map((table) => this.withCompleted(table));
    this.view = new TopologyView({ ...published.topology, tables }, published);
  }

  private withCompleted(planned: TableInfo): TableInfo {
    let table = planned;
    for (const cut of planned.cuts ?? []) {
      if (!this.splits.has(cut.sisterId)) continue;
      table = withNewSlot(table, cut, desiredMembers(table.groups[slotOfGroup(table, cut.groupId)!]!));
    }
    for (const merge of planned.merges ?? [])
      if (this.merges.has(merge.guestId)) table = withoutSource(table, merge);
    return table;
  }
}
