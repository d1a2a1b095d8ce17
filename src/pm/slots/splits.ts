/**
 * Splits slots: which ones are to be split, and what the table looks like afterwards. Pure.
 *
 * PM commits a desired state (Cut). The slot's leader carries it out when it can, and the group's log decides. PM learns that it is done when the
 * new slot's group (`sisterId`) reports a leader. The old slot keeps its number, and the new one gets the next.
 */

import { changingGroups } from '../../cluster/changing-groups.js';
import type { Cut, GroupMember, Position, TableInfo } from '../../cluster/topology.js';
import { HASH_SLOTS } from '../../slot/model/hash-slot.js';
import { CUT_BYTES_MAX, compared, isBefore, isWithin, shown, textOf } from '../../slot/model/position.js';
import { hashRangeOf, intervalOf, isByRange, withNewSlot } from '../../slot/model/table-layout.js';
import { invariant } from '../../util/assert.js';
import { PmError } from '../errors.js';
import { type Change, type State, slotNamed, tableNamed } from '../model.js';

/** The most splits of one table at a time: during each, clients of the slot wait for a moment. */
export const CUTS_AT_ONCE = 4;

/** What slots' leaders report. */
export interface LeadersView {
  leaderOf(
    groupId: number,
  ): { readonly report: { readonly keys: number; readonly cutAt?: string } } | undefined;
}

/** Where to split a slot: at a hash slot or, in a table by range, before a key. Neither: in the middle. */
export interface CutPlace {
  readonly hashSlot?: number;
  readonly key?: string;
}

export function cutOf(
  state: State,
  name: string,
  slot: number,
  view: LeadersView,
  place: CutPlace = {},
): Change {
  const { groupId } = slotNamed(state, name, slot);
  const table = tableNamed(state, name)!;
  if (changingGroups(table).has(groupId)) refuse(`slot ${slot} of ${name} is being split or merged already`);
  const asked = isByRange(table) ? place.key : place.hashSlot;
  if (asked === undefined && place.key !== undefined)
    refuse(`slots of ${name} are split at hash slots: ${shown(place.key)} is none`);
  if (isByRange(table) && (place.key?.length ?? 0) > CUT_BYTES_MAX)
    refuse(`slots are split before names of at most ${CUT_BYTES_MAX} bytes`);
  const cutAt = asked ?? middleOf(table, slot, view);
  if (cutAt === undefined) refuse(`slot ${slot} of ${name} ${whyUncut(table)}`);
  const { from, to } = intervalOf(table, slot);
  if (!isBefore(from, cutAt) || !isBefore(cutAt, to))
    refuse(`${shown(cutAt)} is no place to split slot ${slot} of ${name}, which has ${textOf({ from, to })}`);
  if (table.slots + (table.cuts?.length ?? 0) >= HASH_SLOTS)
    refuse(`table ${name} has as many slots as can be`);
  return withCuts(state, asChosen(table), [{ groupId, at: cutAt }]);
}

function whyUncut(table: TableInfo): string {
  return isByRange(table)
    ? 'has no known place to split it yet: its leader looks for one every half a minute. Or name a key with --at'
    : "has a single hash slot, which can't be split";
}

/** The place that halves the slot; undefined when there is none, or it isn't known. */
export function middleOf(table: TableInfo, slot: number, view: LeadersView): Position | undefined {
  if (!isByRange(table)) {
    const { first, last } = hashRangeOf(table, slot);
    return first < last ? Math.floor((first + last + 1) / 2) : undefined;
  }
  const { from, to } = intervalOf(table, slot);
  const cutAt = view.leaderOf(table.groups[slot]!.groupId)?.report.cutAt;
  return cutAt !== undefined && cutAt !== from && isWithin(cutAt, { from, to }) ? cutAt : undefined;
}

/** The size by which slots are compared: their hash slots or, in a table by range, their keys. */
export function sizeOf(table: TableInfo, slot: number, view: LeadersView): number {
  if (isByRange(table)) return view.leaderOf(table.groups[slot]!.groupId)?.report.keys ?? 0;
  const { first, last } = hashRangeOf(table, slot);
  return last - first + 1;
}

/** Makes the table's present number of slots count as chosen by an operator: PM doesn't merge below it by itself (auto-split.ts). */
export function asChosen({ chosenSlots: _older, ...table }: TableInfo): TableInfo {
  return table;
}

/** A slot takes part in one split or merge at a time: nodes would carry out only the first one that they find. */
export function requireUnchanging(table: TableInfo, groupIds: readonly number[]): void {
  const changing = changingGroups(table);
  const isEachNew = new Set([...changing, ...groupIds]).size === changing.size + groupIds.length;
  invariant(isEachNew, 'a slot is to be split or merged twice at a time', { table: table.name, groupIds });
}

export type WantedCut = Pick<Cut, 'groupId' | 'at'>;

/** Adds the cuts to the table, with group ids for the new slots. */
export function withCuts({ cluster }: State, table: TableInfo, wanted: readonly WantedCut[]): Change {
  requireUnchanging(
    table,
    wanted.map(({ groupId }) => groupId),
  );
  const cuts = wanted.map((cut, i) => ({ ...cut, sisterId: cluster.nextGroupId + i }));
  return {
    putTable: { ...table, cuts: [...(table.cuts ?? []), ...cuts] },
    cluster: { nextGroupId: cluster.nextGroupId + cuts.length },
  };
}

/** Splits of the largest slots that aren't changing: as many as may begin now for the table to get `wanted` slots. */
export function nextCuts(table: TableInfo, wanted: number, view: LeadersView): readonly WantedCut[] {
  const { cuts = [], groups, slots } = table;
  const room = Math.min(CUTS_AT_ONCE, wanted - slots) - cuts.length;
  if (room <= 0) return [];
  const changing = changingGroups(table);
  return groups
    .flatMap(({ groupId }, slot) => {
      const at = changing.has(groupId) ? undefined : middleOf(table, slot, view);
      return at === undefined ? [] : [{ groupId, at, size: sizeOf(table, slot, view) }];
    })
    .sort((one, other) => other.size - one.size || compared(one.at, other.at))
    .slice(0, room)
    .map(({ groupId, at }) => ({ groupId, at }));
}

/** The change that records finished splits, in the first table that has any; undefined if there are none. */
export function doneCuts(
  state: State,
  votersOf: (groupId: number) => readonly GroupMember[] | undefined,
): Change | undefined {
  for (const table of state.tables) {
    const now = (table.cuts ?? []).reduce((one, cut) => {
      const voters = votersOf(cut.sisterId);
      return voters === undefined ? one : withNewSlot(one, cut, voters);
    }, table);
    if (now !== table) return { putTable: now };
  }
  return undefined;
}

function refuse(why: string): never {
  throw new PmError('FAILED_PRECONDITION', why);
}
