/**
 * Slot merges in the placement manager (PM): computes the metadata changes that start, prepare and complete
 * the merge of two slots (shards) with adjacent key ranges.
 *
 * PM only records a pending `Merge` in the table. The slots' leaders perform it, and their Raft logs are the
 * source of truth. The slot with the lower number is the target and remains. The other slot is the source
 * (`guestId`). Each replica of the target absorbs the source's replica on the same node, so PM first moves
 * the source's replicas to the target's nodes. Once the target's voters report the merged range, PM removes
 * the source from the table.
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
import { findRunningOperation, markEnded, withOperation } from '../operations/operation.js';
import { withMembers } from '../tables.js';
import { isMergeInDoubt } from './missed-changes.js';
import { assertNotSplittingOrMerging, type LeadersView, pinSlotCount, slotSize } from './splits.js';

/** The maximum number of concurrent merges per table. */
const CONCURRENT_MERGES_MAX = 4;

/** Returns the change that starts merging the slot with the slot that has the next key range. */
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

/**
 * Chooses as many merges as may start now to bring the table to `wanted` slots. Picks the smallest adjacent
 * pairs that `isWanted` accepts and that are not already being split or merged.
 */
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

/** Returns all pairs of adjacent slots, sorted by combined size and then by key range. */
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

/**
 * Returns the change that removes the source slots of completed merges from the first table that has any, or
 * undefined if there are none.
 */
export function completeFinishedMerges(state: State, view: NodesView): Change | undefined {
  for (const table of state.tables) {
    const done = (table.merges ?? []).filter(
      (merge) => hasMergedRange(table, merge, view) && !isMergeInDoubt(table, merge, view),
    );
    if (done.length > 0) return { putTable: done.reduce(tableAfterMerge, table) };
  }
  return undefined;
}

/**
 * Returns the change that cancels a merge whose target has the merged range while its source still serves its keys.
 * Such a target has missed the split of the two slots (`pm/slots/missed-changes.ts`), so the merge can never happen.
 */
export function cancelImpossibleMerge(state: State, view: NodesView, nowMs: number): Change | undefined {
  for (const table of state.tables) {
    const { merges = [], ...rest } = table;
    const impossible = merges.find(
      (merge) =>
        hasMergedRange(table, merge, view) &&
        isMergeInDoubt(table, merge, view) &&
        isSourceServing(table, merge, view),
    );
    if (impossible === undefined) continue;
    const others = merges.filter((merge) => merge !== impossible);
    const [operation] = [impossible.groupId, impossible.guestId].flatMap(
      (groupId) =>
        findRunningOperation(state.operations, { kind: 'merge', tableId: table.tableId, groupId }) ?? [],
    );
    return {
      putTable: { ...rest, ...(others.length > 0 && { merges: others }) },
      ...(operation && {
        operations: withOperation(state.operations, markEnded(operation, 'cancelled', nowMs)),
      }),
    };
  }
  return undefined;
}

/**
 * Returns whether the source has a leader that is not in the middle of the merge. It must have applied its whole log. Its
 * report may also be older than those of the target's voters, and then still shows the target before the merge.
 */
function isSourceServing(table: TableInfo, merge: Merge, view: NodesView): boolean {
  const leader = view.leaderOf(merge.guestId);
  if (leader === undefined || leader.report.appliedIndex < leader.report.lastIndex) return false;
  const target = view.replicaOf(leader.nodeId, merge.groupId);
  return target === undefined || target.keysOf === mergedRangeOf(table, merge);
}

/**
 * Returns whether every voter of the target reports the merged key range (in `keysOf`). A voter whose node is
 * down delays completion until the node comes back or is replaced.
 */
function hasMergedRange(table: TableInfo, merge: Merge, view: NodesView): boolean {
  const { groupId } = merge;
  const mergedRange = mergedRangeOf(table, merge);
  const voters = view.leaderOf(groupId)?.report.configuration?.voters;
  return voters?.every(({ nodeId }) => view.replicaOf(nodeId, groupId)?.keysOf === mergedRange) === true;
}

function mergedRangeOf(table: TableInfo, { groupId, guestId: sourceId }: Merge): string {
  return formatInterval(joinIntervals(intervalOfGroup(table, groupId)!, intervalOfGroup(table, sourceId)!));
}

/**
 * Returns the change that moves a source's replicas to its target's nodes, or undefined if no merge needs
 * that and is ready for it.
 */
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
      // Wait until both groups have finished their previous membership change.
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
