/**
 * Generates a random sequence of topologies as PM would: replicas move, slots split and merge, and tables are
 * created and dropped.
 */
import { FEATURE_LEVEL } from '../../src/cluster/features.js';
import type { GroupInfo, TableInfo, Topology } from '../../src/cluster/topology.js';
import { type Random, seededRandom } from '../../src/runtime/random.js';
import {
  hashRangeOf,
  slotAfter,
  tableAfterMerge,
  tableAfterSplit,
} from '../../src/slot/model/table-layout.js';

export const NODES = 5;
export type TopologyEvent = 'move' | 'recover' | 'split' | 'merge' | 'create' | 'drop';
export const TOPOLOGY_EVENTS: readonly TopologyEvent[] = [
  'move',
  'recover',
  'split',
  'merge',
  'create',
  'drop',
];

export class TopologyHistory {
  topology: Topology;
  lastGroupId = 0;
  private readonly rng: Random;

  constructor(seed: number, slots: number) {
    this.rng = seededRandom(seed, 0x7090);
    this.topology = {
      clusterId: 'c',
      epoch: 1,
      featureLevel: FEATURE_LEVEL,
      nodes: [],
      tables: [this.newTable(0, slots)],
    };
  }

  next(events: readonly TopologyEvent[] = TOPOLOGY_EVENTS): Topology {
    const tables = this.tablesAfter(events[this.rng.below(events.length)]!);
    this.topology = { ...this.topology, epoch: this.topology.epoch + 1 + this.rng.below(2), tables };
    return this.topology;
  }

  private tablesAfter(event: TopologyEvent): readonly TableInfo[] {
    const { tables, epoch } = this.topology;
    if (event === 'create') return [...tables, this.newTable(epoch, 3)];
    const at = this.rng.below(tables.length);
    if (event === 'drop') return tables.filter((_, other) => other !== at || other === 0);
    return tables.with(at, this.changed(tables[at]!, event));
  }

  private changed(table: TableInfo, event: TopologyEvent): TableInfo {
    const slot = this.rng.below(table.slots);
    const group = table.groups[slot]!;
    const { groupId } = group;
    const member = { nodeId: this.nodeId(), incarnation: this.topology.epoch };
    if (event === 'split') {
      const { first, last } = hashRangeOf(table, slot);
      if (first === last) return table;
      return tableAfterSplit(table, { groupId, at: (first + last + 1) >> 1, sisterId: ++this.lastGroupId }, [
        member,
      ]);
    }
    if (event === 'merge') {
      const next = slotAfter(table, slot);
      return next === undefined
        ? table
        : tableAfterMerge(table, { groupId, guestId: table.groups[next]!.groupId });
    }
    const recovery = event === 'recover' && {
      recovery: { survivor: member, givenUp: [{ nodeId: 1, incarnation: 0 }] },
    };
    const moved: GroupInfo = {
      groupId,
      birthNodeIds: group.birthNodeIds,
      members: [member],
      nextIncarnation: member.incarnation + 1,
      ...recovery,
    };
    return { ...table, groups: table.groups.with(slot, moved) };
  }

  private newTable(tableId: number, slots: number): TableInfo {
    const groups = Array.from({ length: slots }, () => ({
      groupId: ++this.lastGroupId,
      birthNodeIds: [this.nodeId()],
    }));
    return { tableId, name: `t${tableId}`, slots, replicas: 1, mode: 'quorum', groups };
  }

  private nodeId(): number {
    return 1 + this.rng.below(NODES);
  }
}
