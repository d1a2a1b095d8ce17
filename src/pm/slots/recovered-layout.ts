/**
 * Adds to a saved topology the splits and merges that only the replicas know about, for `talus pm recover`.
 * Without them, the keys of a new slot would be unreachable, and nodes would delete its replicas as leftovers.
 *
 * A replica may also be behind the topology, so only evidence that cannot be outdated is used:
 * - Group ids only increase, so a group with an id that the topology has yet to assign comes from a later split.
 * - A slot that has been merged into another never owns keys again.
 * - The start of a slot's range only decreases, because a split moves the upper part. The starts determine the
 *   table's layout.
 *
 * A change that some replicas may still have to apply is added as a pending one, which PM completes as usual.
 */

import { splittingOrMergingGroups } from '../../cluster/changing-groups.js';
import { desiredNodeIds } from '../../cluster/group-members.js';
import type { ReplicaRange } from '../../cluster/replica-range.js';
import type { Cut, GroupInfo, Merge, NodeInfo, TableInfo, Topology } from '../../cluster/topology.js';
import {
  areAdjacent,
  contains,
  type Interval,
  isBefore,
  isSameInterval,
  isWithin,
  joinIntervals,
  minPosition,
} from '../../slot/model/position.js';
import { intervalOf, intervalOfGroup, newestGroupIdOf, slotOfGroup } from '../../slot/model/table-layout.js';
import { maxOf } from '../../util/lists.js';
import { withInheritedFence } from './inherited-fence.js';
import {
  chooseReplicas,
  firstUnusedGroupId,
  type RangesByNode,
  type TableReplicas,
} from './recovered-replicas.js';

export function withReplicaLayout(topology: Topology, ranges: RangesByNode): Topology {
  const replicasByTable = chooseReplicas(topology, ranges);
  const firstNewId = firstUnusedGroupId(topology);
  const tables = topology.tables.map((table) => {
    const recover = (from: TableReplicas): TableInfo => {
      const goneIds = mergedAwayGroups(table, from, ranges);
      return withPendingChanges(withAppliedChanges(table, from, goneIds, topology.nodes), from, firstNewId);
    };
    const replicas = beforeLastMerges(replicasByTable.get(table.tableId) ?? new Map());
    // A slot can have only one pending change. A split that cannot be pending must count as applied instead.
    const { cuts: pending = [] } = recover(beforeUnelectedSplits(replicas, replicas.keys()));
    const rightIds = pending.map(({ sisterId: rightId }) => rightId);
    return recover(beforeUnelectedSplits(replicas, rightIds));
  });
  return { ...topology, tables };
}

/** Returns a warning for each slot whose most advanced replica contradicts the topology. */
export function describeRangeMismatches(topology: Topology, ranges: RangesByNode): readonly string[] {
  const replicasByTable = chooseReplicas(topology, ranges);
  return topology.tables.flatMap((table) => {
    const changing = splittingOrMergingGroups(table);
    return table.groups.flatMap(({ groupId }, slot) => {
      const replica = replicasByTable.get(table.tableId)?.get(groupId);
      if (!replica?.isDesired || replica.split !== undefined || changing.has(groupId)) return [];
      if (!replica.isMergedAway && isSameInterval(replica.range, intervalOf(table, slot))) return [];
      return [
        `the surviving replicas of slot ${slot} of table ${table.name} missed a part of a split or merge; if commands ` +
          `still fail after talus slot recover, restore the table under another name (talus restore --table --as)`,
      ];
    });
  });
}

/**
 * Describes the replicas as they were just before the last merge into each slot. That merge must stay pending,
 * because a node that has not applied it would otherwise delete its replica of the source too early.
 */
function beforeLastMerges(replicas: TableReplicas): TableReplicas {
  const result = new Map(replicas);
  for (const source of replicas.values()) {
    if (!source.isMergedAway) continue;
    const target = result.get(source.merge!.groupId);
    if (target === undefined || target.isMergedAway || (target.merge ?? target.split) !== undefined) continue;
    const range = withoutEnd(target.range, source.range);
    if (range === undefined) continue;
    result.set(target.groupId, { ...target, range, merge: source.merge! });
    result.set(source.groupId, { ...source, isMergedAway: false });
  }
  return result;
}

/**
 * Describes the replicas as they were just before each split whose new slot is one of `rightIds` and still needs a
 * voter. That split must stay pending, because nodes create missing voters only for a pending split.
 */
function beforeUnelectedSplits(replicas: TableReplicas, rightIds: Iterable<number>): TableReplicas {
  const candidates = new Set(rightIds);
  const result = new Map(replicas);
  const idsByEnd = new Map([...replicas.values()].map(({ range, groupId }) => [range.to, groupId]));
  const isIdle = ({ merge, split }: ReplicaRange): boolean => (merge ?? split) === undefined;
  for (const { groupId: rightId, needsVoter, range } of replicas.values()) {
    if (!needsVoter || !candidates.has(rightId)) continue;
    const [left, right] = [result.get(idsByEnd.get(range.from) ?? 0), result.get(rightId)!];
    if (left === undefined || left.groupId > rightId || !isIdle(left) || !isIdle(right)) continue;
    const split = { groupId: left.groupId, at: range.from, sisterId: rightId };
    result.set(left.groupId, { ...left, range: joinIntervals(left.range, range), split });
    result.delete(rightId);
  }
  return result;
}

/** Returns the rest of `whole`, or undefined unless `part` is at one of its ends. */
function withoutEnd(whole: Interval, part: Interval): Interval | undefined {
  if (!contains(whole, part) || isSameInterval(whole, part)) return undefined;
  if (part.to === whole.to) return { from: whole.from, to: part.from };
  return part.from === whole.from ? { from: part.to, to: whole.to } : undefined;
}

/**
 * Returns the groups whose range another slot has taken over. Either a replica of the group says so, or its
 * replicas have been deleted from all of its nodes.
 */
function mergedAwayGroups(
  table: TableInfo,
  replicas: TableReplicas,
  ranges: RangesByNode,
): ReadonlySet<number> {
  const all = [...replicas.values()];
  const owners = all.filter(({ isDesired, isMergedAway }) => isDesired && !isMergedAway);
  const isEmptied = ({ isMergedAway, range: { from } }: ReplicaRange): boolean =>
    isMergedAway && owners.some(({ range }) => isWithin(from, range));
  const isDeleted = (group: GroupInfo, slot: number): boolean =>
    !replicas.has(group.groupId) &&
    desiredNodeIds(group).every((nodeId) => ranges.has(nodeId)) &&
    owners.some(({ range, split }) => split === undefined && contains(range, intervalOf(table, slot)));
  return new Set([...all.filter(isEmptied), ...table.groups.filter(isDeleted)].map(({ groupId }) => groupId));
}

function withAppliedChanges(
  table: TableInfo,
  replicas: TableReplicas,
  goneIds: ReadonlySet<number>,
  nodes: readonly NodeInfo[],
): TableInfo {
  const { cuts = [], merges = [], ...rest } = table;
  const created = [...replicas.values()]
    .filter(({ groupId }) => slotOfGroup(table, groupId) === undefined)
    .sort((a, b) => a.groupId - b.groupId);
  const all = [
    ...table.groups,
    ...created.map((replica) => withInheritedFence(table, groupOf(replica, nodes), replica.voters)),
  ];
  const groups = all.filter(({ groupId }) => !goneIds.has(groupId));
  if (created.length === 0 && groups.length === all.length) return table;
  const starts = groups.map(({ groupId }) =>
    [intervalOfGroup(table, groupId), replicas.get(groupId)?.range]
      .flatMap((interval) => (interval === undefined ? [] : [interval.from]))
      .reduce(minPosition),
  );
  // The surviving replicas do not form a layout if one side of a merge is missing or has not applied it.
  const firstPosition = table.groups.map((_, slot) => intervalOf(table, slot).from).reduce(minPosition);
  if (new Set(starts).size < starts.length || !starts.includes(firstPosition)) return table;
  const pendingCuts = cuts.filter(
    ({ groupId, sisterId }) => !goneIds.has(groupId) && !replicas.has(sisterId),
  );
  const pendingMerges = merges.filter(
    ({ groupId, guestId }) => !goneIds.has(groupId) && !goneIds.has(guestId),
  );
  return {
    ...rest,
    newestGroupId: Math.max(newestGroupIdOf(table), created.at(-1)?.groupId ?? 0),
    slots: groups.length,
    starts,
    ...(pendingCuts.length > 0 && { cuts: pendingCuts }),
    ...(pendingMerges.length > 0 && { merges: pendingMerges }),
    groups,
  };
}

/** Omits the voters on nodes that joined after the topology was saved, because their addresses are unknown. */
function groupOf({ groupId, voters }: ReplicaRange, nodes: readonly NodeInfo[]): GroupInfo {
  const members = voters.filter((voter) => nodes.some(({ nodeId }) => nodeId === voter.nodeId));
  const incarnations = voters.map(({ incarnation }) => incarnation);
  return { groupId, birthNodeIds: [], members, nextIncarnation: maxOf(incarnations, 0) + 1 };
}

function withPendingChanges(table: TableInfo, replicas: TableReplicas, firstNewId: number): TableInfo {
  let result = table;
  for (const { split, merge } of replicas.values()) {
    if (merge !== undefined && canPlanMerge(result, merge))
      result = { ...result, merges: [...(result.merges ?? []), merge] };
    if (split !== undefined && split.sisterId >= firstNewId && canPlanSplit(result, split))
      result = { ...result, cuts: [...(result.cuts ?? []), split] };
  }
  return result;
}

function canPlanMerge(table: TableInfo, { groupId, guestId: sourceId }: Merge): boolean {
  const [target, source] = [idleInterval(table, groupId), idleInterval(table, sourceId)];
  return target !== undefined && source !== undefined && areAdjacent(target, source);
}

function canPlanSplit(table: TableInfo, { groupId, at, sisterId: rightId }: Cut): boolean {
  const interval = idleInterval(table, groupId);
  if (interval === undefined || slotOfGroup(table, rightId) !== undefined) return false;
  return isBefore(interval.from, at) && isBefore(at, interval.to);
}

/** Returns undefined if the table lacks the group, or already has a split or merge planned for it. */
function idleInterval(table: TableInfo, groupId: number): Interval | undefined {
  return splittingOrMergingGroups(table).has(groupId) ? undefined : intervalOfGroup(table, groupId);
}
