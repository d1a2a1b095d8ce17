/**
 * Updates this node's topology when a slot refuses keys as moved. Either a planned split or merge (cluster/topology.ts) has happened that PM has
 * not published yet, and the node applies it to its own view; or the request was routed by an older topology, and nothing changes.
 */
import { desiredMembers } from '../../cluster/group-members.js';
import type { TableInfo } from '../../cluster/topology.js';
import { intervalOfGroup, withNewSlot, withoutSource } from '../../slot/model/layout.js';
import { isSame } from '../../slot/model/position.js';
import { TopologyView } from './topology.js';

/** `asked`: the table as it was known when the request was routed. */
export function viewAfterMove(view: TopologyView, groupId: number, asked: TableInfo): TopologyView {
  const place = view.place(groupId);
  if (place === undefined) return view;
  const { group, table } = place;
  if (!isSame(intervalOfGroup(table, groupId), intervalOfGroup(asked, groupId))) return view;
  const cut = view.cutOf(groupId);
  // Match the merge's target too: after the merge it refuses commands on a whole slot that were meant for its former, smaller interval.
  const merge = table.merges?.find((one) => one.guestId === groupId || one.groupId === groupId);
  if (cut !== undefined) return viewWith(view, withNewSlot(table, cut, desiredMembers(group)));
  return merge === undefined ? view : viewWith(view, withoutSource(table, merge));
}

function viewWith(view: TopologyView, table: TableInfo): TopologyView {
  const { topology } = view;
  const tables = topology.tables.map((one) => (one.tableId === table.tableId ? table : one));
  return new TopologyView({ ...topology, tables }, view);
}
