/**
 * Merges slots: which neighbours are to be merged, and what the table looks like afterwards. Pure.
 *
 * As with splits, PM commits a desired state (Merge), and the groups' logs decide. The slot with the lower number stays (the target); the other is
 * the source (`guestId`). Each replica of the target absorbs the source's replica on the same node, so PM first moves the source's replicas to the
 * target's nodes.
 */

import { splittingOrMergingGroups } from '../../cluster/changing-groups.js';
import { desiredNodeIds, matchesDesiredMembers } from '../../cluster/group-members.js';
import type { GroupInfo, Merge, TableInfo } from '../../cluster/topology.js';
import { comparePositions, formatInterval, joinIntervals } from '../../slot/model/position.js';
import {
  intervalOf,
  intervalOfGroup,
  slotAfter,
  slotOfGroup,
  tableAfterMerge,
} from '../../slot/model/table-layout.js';
import { invariant } from '../../util/assert.js';
import { PmError } from '../errors.js';
import { type Change, findTable, requireSlot, type State } from '../model.js';
import type { NodesView } from '../nodes/removal.js';
import { withMembers } from '../tables.js';
import { assertNotSplittingOrMerging, type LeadersView, pinSlotCount, slotSize } from './splits.js';

/** Merges of one table at a time. */
const CONCURRENT_MERGES_MAX = 4;

/** Merges the slot with the one whose keys follow. */
export function planMerge(state: State, name: string, slot: number): Change {
  // Throws unless the slot exists.
  requireSlot(state, name, slot);
  const table = findTable(state, name)!;
  const next = slotAfter(table, slot);
  if (next === undefined)
    reject(`slot ${slot} has the last key range of table ${name}, so there is no next slot to merge it with`);
  const merge = createMerge(table, slot, next);
  const changing = splittingOrMergingGroups(table);
  if ([merge.groupId, merge.guestId].some((id) => changing.has(id)))
    reject(`slot ${slot} of table ${name}, or the slot after it, is already being split or merged`);
  return addMerges(pinSlotCount(table), [merge]);
}

export function addMerges(table: TableInfo, wanted: readonly Merge[]): Change {
  assertNotSplittingOrMerging(
    table,
    wanted.flatMap(({ groupId, guestId: sourceId }) => [groupId, sourceId]),
  );
  return { putTable: { ...table, merges: [...(table.merges ?? []), ...wanted] } };
}

/** Merges of the smallest neighbours that aren't changing: as many as may begin now for the table to get `wanted` slots. */
export function chooseMerges(
  table: TableInfo,
  wanted: number,
  view: LeadersView,
  isWanted: (merge: Merge) => boolean = () => true,
): readonly Merge[] {
  const { merges = [], slots } = table;
  const available = Math.min(CONCURRENT_MERGES_MAX, slots - wanted) - merges.length;
  if (available <= 0) return [];
  const inUse = new Set(splittingOrMergingGroups(table));
  const chosen: Merge[] = [];
  for (const merge of adjacentPairs(table, view)) {
    if (chosen.length === available) break;
    if (inUse.has(merge.groupId) || inUse.has(merge.guestId) || !isWanted(merge)) continue;
    inUse.add(merge.groupId).add(merge.guestId);
    chosen.push(merge);
  }
  return chosen;
}

/** All pairs of neighbours, sorted by their combined size, then by their keys. */
function adjacentPairs(table: TableInfo, view: LeadersView): readonly Merge[] {
  const pairs = table.groups.flatMap((_, slot) => {
    const next = slotAfter(table, slot);
    if (next === undefined) return [];
    const size = slotSize(table, slot, view) + slotSize(table, next, view);
    return [{ merge: createMerge(table, slot, next), size, from: intervalOf(table, slot).from }];
  });
  return pairs.sort((a, b) => a.size - b.size || comparePositions(a.from, b.from)).map(({ merge }) => merge);
}

function createMerge({ groups }: TableInfo, slot: number, next: number): Merge {
  const [target, source] = [groups[Math.min(slot, next)]!, groups[Math.max(slot, next)]!];
  return { groupId: target.groupId, guestId: source.groupId };
}

/** The change that removes the source slots of complete merges, in the first table that has any; undefined if there are none. */
export function completeFinishedMerges(state: State, view: NodesView): Change | undefined {
  for (const table of state.tables) {
    const done = (table.merges ?? []).filter((merge) => isDone(table, merge, view));
    if (done.length > 0) return { putTable: done.reduce(tableAfterMerge, table) };
  }
  return undefined;
}

/** Whether every voter of the target reports the joined interval. One whose node is down delays that until it is back or replaced. */
function isDone(table: TableInfo, { groupId, guestId: sourceId }: Merge, view: NodesView): boolean {
  const mergedRange = formatInterval(
    joinIntervals(intervalOfGroup(table, groupId)!, intervalOfGroup(table, sourceId)!),
  );
  const voters = view.leaderOf(groupId)?.report.configuration?.voters;
  return voters?.every(({ nodeId }) => view.replicaOf(nodeId, groupId)?.keysOf === mergedRange) === true;
}

/** The change that moves a source's replicas to its target's nodes; undefined if no merge needs that and is ready for it. */
export function colocateMergeReplicas(state: State, view: NodesView): Change | undefined {
  for (const table of state.tables) {
    for (const { groupId, guestId: sourceId } of table.merges ?? []) {
      const [target, source] = [groupId, sourceId].map((id) => table.groups[slotOfGroup(table, id) ?? -1]);
      invariant(
        target !== undefined && source !== undefined,
        'merge refers to a slot that is not in its table',
        {
          table: table.name,
          groupId,
          guestId: sourceId,
        },
      );
      const nodeIds = desiredNodeIds(target);
      const sourceNodeIds = new Set(desiredNodeIds(source));
      if (sourceNodeIds.size === nodeIds.length && nodeIds.every((nodeId) => sourceNodeIds.has(nodeId)))
        continue;
      // Each group finishes its last change of members first.
      if (!isStable(target, view) || !isStable(source, view)) continue;
      const moved = withMembers(source, nodeIds);
      return {
        putTable: { ...table, groups: table.groups.map((group) => (group === source ? moved : group)) },
      };
    }
  }
  return undefined;
}

function isStable(group: GroupInfo, view: NodesView): boolean {
  const configuration = view.leaderOf(group.groupId)?.report.configuration;
  return configuration !== undefined && matchesDesiredMembers(group, configuration);
}

function reject(reason: string): never {
  throw new PmError('FAILED_PRECONDITION', reason);
}
