/**
 * The wire form of a topology delta, as proto-loader produces and accepts it, and its conversion to and from
 * `TopologyChange`. The placement manager sends deltas so that nodes need not receive the entire topology
 * after each change. A delta turns the topology with the version `fromEpoch` into the one with the version
 * `epoch`, and its `gone` fields list the items to delete.
 *
 * Some lists are wrapped in their own messages, so that an unchanged list (absent) can be distinguished from
 * an empty one.
 */

import type { TableChange } from '../../cluster/table-change.js';
import type { TopologyChange } from '../../cluster/topology-change.js';
import { toSmi } from '../../util/bytes.js';
import type {
  TableChange as WireTableChange,
  TopologyChange as WireTopologyChange,
} from '../generated/placement.js';
import {
  decodeGroup,
  decodeNode,
  decodePosition,
  decodeTable,
  decodeUser,
  encodeGroup,
  encodeNode,
  encodePosition,
  encodeTable,
  encodeUser,
} from './topology-wire.js';

export function encodeTopologyChange(change: TopologyChange): WireTopologyChange {
  const { droppedTableIds, removedNodeIds, drainingNodeIds, users } = change;
  return {
    fromEpoch: change.fromEpoch,
    epoch: change.epoch,
    featureLevel: change.featureLevel ?? 0,
    nextGroupId: change.nextGroupId ?? 0,
    nodes: change.nodes.map(encodeNode),
    goneNodeIds: change.goneNodeIds,
    tables: change.tables.map(encodeTable),
    tableChanges: (change.tableChanges ?? []).map(encodeTableChange),
    goneTableIds: change.goneTableIds,
    groups: [],
    droppedTables: droppedTableIds ? { ids: droppedTableIds } : null,
    removedNodes: removedNodeIds ? { ids: removedNodeIds } : null,
    drainingNodes: drainingNodeIds ? { ids: drainingNodeIds } : null,
    userList: users ? { users: users.map(encodeUser) } : null,
  };
}

export function decodeTopologyChange(wire: WireTopologyChange): TopologyChange {
  const { droppedTables, removedNodes, drainingNodes, userList } = wire;
  return {
    fromEpoch: toSmi(wire.fromEpoch),
    epoch: toSmi(wire.epoch),
    ...(wire.featureLevel > 0 && { featureLevel: wire.featureLevel }),
    ...(wire.nextGroupId > 0 && { nextGroupId: toSmi(wire.nextGroupId) }),
    nodes: wire.nodes.map(decodeNode),
    goneNodeIds: wire.goneNodeIds.map(toSmi),
    tables: wire.tables.map(decodeTable),
    ...(wire.tableChanges.length > 0 && { tableChanges: wire.tableChanges.map(decodeTableChange) }),
    goneTableIds: wire.goneTableIds.map(toSmi),
    groups: [],
    ...(droppedTables && { droppedTableIds: droppedTables.ids.map(toSmi) }),
    ...(removedNodes && { removedNodeIds: removedNodes.ids.map(toSmi) }),
    ...(drainingNodes && { drainingNodeIds: drainingNodes.ids.map(toSmi) }),
    ...(userList && { users: userList.users.map(decodeUser) }),
  };
}

/**
 * Encodes the changes to one table. `groups` assigns Raft groups to slots (shards), and `starts` gives the
 * hash slot or key at which a slot's range begins.
 */
function encodeTableChange({ settings, goneSlots, groups, starts }: TableChange): WireTableChange {
  return {
    settings: encodeTable(settings),
    goneSlots,
    groups: groups.map(({ slot, group }) => ({ slot, group: encodeGroup(group) })),
    starts: starts.map(({ slot, at }) => ({ slot, ...encodePosition(at) })),
  };
}

function decodeTableChange({ settings, goneSlots, groups, starts }: WireTableChange): TableChange {
  return {
    settings: decodeTable(settings!),
    goneSlots: [...goneSlots],
    groups: groups.map(({ slot, group }) => ({ slot, group: decodeGroup(group!) })),
    starts: starts.map((start) => ({ slot: start.slot, at: decodePosition(start, settings!.byRange) })),
  };
}
