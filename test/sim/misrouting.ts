/**
 * Makes a node route by a wrong topology for a while. Slots must reject whatever that sends them: routing is
 * only a hint.
 *
 * The node keeps its real topology for everything else. Only the slots of its tables are replaced, in one of
 * three ways: by those of an earlier epoch, as if every planned split and merge had happened, or as if two
 * neighbors had been merged that nobody plans to merge.
 */
import { desiredMembers } from '../../src/cluster/group-members.js';
import { userTables } from '../../src/cluster/manager-table.js';
import type { TableInfo, Topology } from '../../src/cluster/topology.js';
import type { Node } from '../../src/node/node.js';
import { TopologyView } from '../../src/node/topology/topology-view.js';
import type { Random } from '../../src/runtime/random.js';
import {
  slotAfter,
  slotOfGroup,
  tableAfterMerge,
  tableAfterSplit,
} from '../../src/slot/model/table-layout.js';
import { pick } from './scenario.js';

export const MISROUTINGS = ['stale', 'premature', 'invented'] as const;
export type Misrouting = (typeof MISROUTINGS)[number];

/** `history`: the topologies that PM has published so far. Returns the function that ends the fault. */
export function misroute(
  node: Node,
  kind: Misrouting,
  history: readonly Topology[],
  random: Random,
): () => void {
  const earlier = pick(random, history);
  const draw = random.u32();
  const distort = (table: TableInfo): TableInfo => {
    if (kind === 'premature') return withPlannedChanges(table);
    if (kind === 'invented') return withInventedMerge(table, draw % table.slots);
    return earlier.tables.find(({ tableId }) => tableId === table.tableId) ?? table;
  };
  const views = new WeakMap<TopologyView, TopologyView>();
  node.topology = () => {
    const published = node.publishedTopology();
    if (!views.has(published)) {
      const { topology } = published;
      const ofUsers = userTables(topology.tables);
      const tables = topology.tables.map((table) => (ofUsers.includes(table) ? distort(table) : table));
      views.set(published, new TopologyView({ ...topology, tables }));
    }
    return views.get(published)!;
  };
  return () => void Reflect.deleteProperty(node, 'topology');
}

function withPlannedChanges(planned: TableInfo): TableInfo {
  const split = (planned.cuts ?? []).reduce(
    (table, plannedSplit) =>
      tableAfterSplit(
        table,
        plannedSplit,
        desiredMembers(table.groups[slotOfGroup(table, plannedSplit.groupId)!]!),
      ),
    planned,
  );
  return (planned.merges ?? []).reduce(tableAfterMerge, split);
}

function withInventedMerge(table: TableInfo, slot: number): TableInfo {
  const next = slotAfter(table, slot);
  if (next === undefined) return table;
  return tableAfterMerge(table, {
    groupId: table.groups[slot]!.groupId,
    guestId: table.groups[next]!.groupId,
  });
}
