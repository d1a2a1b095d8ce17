/**
 * Merges slots: which neighbours are to be merged, and what the table looks like afterwards. Pure.
 *
 * As with splits, PM commits a desired state (Merge), and the groups' logs decide. The slot with the lower number stays (the target); the other is
 * the source (`guestId`). Each replica of the target absorbs the source's replica on the same node, so PM first moves the source's replicas to the
 * target's nodes.
 */

import { changingGroups } from '../../cluster/changing-groups.js';
import { desiredNodeIds, isAsDesired } from '../../cluster/group-members.js';
import type { GroupInfo, Merge, TableInfo } from '../../cluster/topology.js';
import { compared, joined, textOf } from '../../slot/model/position.js';
import {
  intervalOf,
  intervalOfGroup,
  slotAfter,
  slotOfGroup,
  withoutSource,
} from '../../slot/model/table-layout.js';
import { invariant } from '../../util/assert.js';
import { PmError } from '../errors.js';
import { type Change, type State, slotNamed, tableNamed } from '../model.js';
import type { NodesView } from '../nodes/removal.js';
import { withMembers } from '../tables.js';
import { asChosen, type LeadersView, requireUnchanging, sizeOf } from './splits.js';

/** Merges of one table at a time. */
const MERGES_AT_ONCE = 4;

/** Merges the slot with the one whose keys follow. */
export function mergeOf(state: State, name: string, slot: number): Change {
  // Throws unless the slot exists.
  slotNamed(state, name, slot);
  const table = tableNamed(state, name)!;
  const next = slotAfter(table, slot);
  if (next === undefined) refuse(`no slot of ${name} follows slot ${slot}, which has the last keys`);
  const merge = mergeOfTwo(table, slot, next);
  const changing = changingGroups(table);
  if ([merge.groupId, merge.guestId].some((id) => changing.has(id)))
    refuse(`slot ${slot} of ${name}, or the one that follows it, is being split or merged already`);
  return withMerges(asChosen(table), [merge]);
}

export function withMerges(table: TableInfo, wanted: readonly Merge[]): Change {
  requireUnchanging(
    table,
    wanted.flatMap(({ groupId, guestId }) => [groupId, guestId]),
  );
  return { putTable: { ...table, merges: [...(table.merges ?? []), ...wanted] } };
}

/** Merges of the smallest neighbours that aren't changing: as many as may begin now for the table to get `wanted` slots. */
export function nextMerges(
  table: TableInfo,
  wanted: number,
  view: LeadersView,
  isWanted: (merge: Merge) => boolean = () => true,
): readonly Merge[] {
  const { merges = [], slots } = table;
  const room = Math.min(MERGES_AT_ONCE, slots - wanted) - merges.length;
  if (room <= 0) return [];
  const taken = new Set(changingGroups(table));
  const chosen: Merge[] = [];
  for (const merge of pairsOf(table, view)) {
    if (chosen.length === room) break;
    if (taken.has(merge.groupId) || taken.has(merge.guestId) || !isWanted(merge)) continue;
    taken.add(merge.groupId).add(merge.guestId);
    chosen.push(merge);
  }
  return chosen;
}

/** All pairs of neighbours, sorted by their combined size, then by their keys. */
function pairsOf(table: TableInfo, view: LeadersView): readonly Merge[] {
  const pairs = table.groups.flatMap((_, slot) => {
    const next = slotAfter(table, slot);
    if (next === undefined) return [];
    const size = sizeOf(table, slot, view) + sizeOf(table, next, view);
    return [{ merge: mergeOfTwo(table, slot, next), size, from: intervalOf(table, slot).from }];
  });
  return pairs
    .sort((one, other) => one.size - other.size || compared(one.from, other.from))
    .map(({ merge }) => merge);
}

function mergeOfTwo({ groups }: TableInfo, slot: number, next: number): Merge {
  const [host, guest] = [groups[Math.min(slot, next)]!, groups[Math.max(slot, next)]!];
  return { groupId: host.groupId, guestId: guest.groupId };
}

/** The change that removes the source slots of complete merges, in the first table that has any; undefined if there are none. */
export function doneMerges(state: State, view: NodesView): Change | undefined {
  for (const table of state.tables) {
    const done = (table.merges ?? []).filter((merge) => isDone(table, merge, view));
    if (done.length > 0) return { putTable: done.reduce(withoutSource, table) };
  }
  return undefined;
}

/** Whether every voter of the target reports the joined interval. One whose node is down delays that until it is back or replaced. */
function isDone(table: TableInfo, { groupId, guestId }: Merge, view: NodesView): boolean {
  const both = textOf(joined(intervalOfGroup(table, groupId)!, intervalOfGroup(table, guestId)!));
  const voters = view.leaderOf(groupId)?.report.configuration?.voters;
  return voters?.every(({ nodeId }) => view.replicaOf(nodeId, groupId)?.keysOf === both) === true;
}

/** The change that moves a source's replicas to its target's nodes; undefined if no merge needs that and is ready for it. */
export function alignedCopies(state: State, view: NodesView): Change | undefined {
  for (const table of state.tables) {
    for (const { groupId, guestId } of table.merges ?? []) {
      const [host, guest] = [groupId, guestId].map((id) => table.groups[slotOfGroup(table, id) ?? -1]);
      invariant(host !== undefined && guest !== undefined, 'a merge of a slot that its table has not', {
        table: table.name,
        groupId,
        guestId,
      });
      const nodeIds = desiredNodeIds(host);
      const its = new Set(desiredNodeIds(guest));
      if (its.size === nodeIds.length && nodeIds.every((nodeId) => its.has(nodeId))) continue;
      // Each group finishes its last change of members first.
      if (!isSettled(host, view) || !isSettled(guest, view)) continue;
      const moved = withMembers(guest, nodeIds);
      return { putTable: { ...table, groups: table.groups.map((one) => (one === guest ? moved : one)) } };
    }
  }
  return undefined;
}

function isSettled(group: GroupInfo, view: NodesView): boolean {
  const configuration = view.leaderOf(group.groupId)?.report.configuration;
  return configuration !== undefined && isAsDesired(group, configuration);
}

function refuse(why: string): never {
  throw new PmError('FAILED_PRECONDITION', why);
}
