/**
 * The wire form of the cluster topology, as proto-loader produces and accepts it, and its conversion to and
 * from the types in `cluster/topology.ts`. The topology lists the nodes, users and tables, and the Raft group
 * of each slot (shard) of a table. Protobuf represents an absent field as 0 or empty, whereas those types
 * omit it. `toSmi` keeps decoded integers in V8's small-integer representation.
 *
 * Some field names are fixed by the protocol:
 * - `starts` and `startKeys` are the hash slots or keys at which the slots' ranges begin.
 * - `cuts` are planned splits, `sisterId` is the right-hand side of a split, and `guestId` is the source of a
 *   merge.
 * - `birthNodeIds` are a group's initial voters, and `givenUp` are the members that an unsafe recovery
 *   abandoned.
 * - `movedIn` marks a metadata table of the placement manager that `talus pm move` created.
 */

import { parseEvictionPolicy, toTableLimit } from '../../cluster/table-limit.js';
import type {
  Boot,
  Cut,
  GroupInfo,
  GroupMember,
  Merge,
  NodeInfo,
  Position,
  Recovery,
  TableInfo,
  Topology,
  UserInfo,
} from '../../cluster/topology.js';
import { fromLatin1, toLatin1, toSmi } from '../../util/bytes.js';
import type {
  GroupInfo as WireGroup,
  TableMode as WireMode,
  NodeInfo as WireNode,
  Recovery as WireRecovery,
  Cut as WireSplit,
  TableInfo as WireTable,
  Topology as WireTopology,
  UserInfo as WireUser,
} from '../generated/placement.js';

export type { WireTopology };

export type NodeAddress = Omit<NodeInfo, 'nodeId' | 'boot' | 'registeredEpoch'>;

/** A position in a table: a hash slot (`at`), or a key (`atKey`) if the table is partitioned by range. */
type WirePosition = Pick<WireSplit, 'at' | 'atKey'>;

export function encodeMode(mode: TableInfo['mode']): WireMode {
  return `TABLE_MODE_${mode.toUpperCase() as Uppercase<TableInfo['mode']>}`;
}

export function encodeTopology(topology: Topology): WireTopology {
  return {
    clusterId: topology.clusterId,
    epoch: topology.epoch,
    nodes: topology.nodes.map(encodeNode),
    tables: topology.tables.map(encodeTable),
    droppedTableIds: topology.droppedTableIds ?? [],
    featureLevel: topology.featureLevel ?? 0,
    nextGroupId: topology.nextGroupId ?? 0,
    removedNodeIds: topology.removedNodeIds ?? [],
    drainingNodeIds: topology.drainingNodeIds ?? [],
    users: (topology.users ?? []).map(encodeUser),
  };
}

export function decodeTopology(wire: WireTopology): Topology {
  return {
    clusterId: wire.clusterId,
    epoch: toSmi(wire.epoch),
    nodes: wire.nodes.map(decodeNode),
    tables: wire.tables.map(decodeTable),
    ...(wire.droppedTableIds.length > 0 && { droppedTableIds: wire.droppedTableIds.map(toSmi) }),
    ...(wire.featureLevel > 0 && { featureLevel: wire.featureLevel }),
    ...(wire.nextGroupId > 0 && { nextGroupId: toSmi(wire.nextGroupId) }),
    ...(wire.removedNodeIds.length > 0 && { removedNodeIds: wire.removedNodeIds.map(toSmi) }),
    ...(wire.drainingNodeIds.length > 0 && { drainingNodeIds: wire.drainingNodeIds.map(toSmi) }),
    ...(wire.users.length > 0 && { users: wire.users.map(decodeUser) }),
  };
}

export function encodeNode({ nodeId, boot, registeredEpoch = 0, ...address }: NodeInfo): WireNode {
  return {
    nodeId,
    address: { machine: '', managerPort: 0, sentinelPort: 0, replicaPort: 0, ...address },
    boot: boot ?? null,
    registeredEpoch,
  };
}

export function decodeNode({ nodeId, address, boot, registeredEpoch }: WireNode): NodeInfo {
  return {
    nodeId: toSmi(nodeId),
    ...decodeNodeAddress(address!),
    ...(boot && { boot: decodeBoot(boot) }),
    ...(registeredEpoch > 0 && { registeredEpoch: toSmi(registeredEpoch) }),
  };
}

export function encodeUser({ name, rules, tables }: UserInfo): WireUser {
  return { name, rules, limited: tables !== undefined, tables: tables ?? [] };
}

export function decodeUser({ name, rules, limited, tables }: WireUser): UserInfo {
  return { name, rules, ...(limited && { tables: [...tables] }) };
}

export function decodeBoot({ number, id }: Boot): Boot {
  return { number, id };
}

/** Returns a plain object with only the known fields of an address. */
export function decodeNodeAddress(address: NodeAddress): NodeAddress {
  const { name, host, peerPort, respPort, clusterPort, httpPort, managerPort, zone, machine } = address;
  const { sentinelPort, replicaPort } = address;
  // On the wire, an empty machine name and a port of 0 mean that the field is absent.
  const machineField = machine === undefined || machine === '' ? {} : { machine };
  const optionalPorts = {
    ...(managerPort && { managerPort }),
    ...(sentinelPort && { sentinelPort }),
    ...(replicaPort && { replicaPort }),
  };
  return { name, host, peerPort, respPort, clusterPort, httpPort, ...optionalPorts, zone, ...machineField };
}

export function encodeTable(table: TableInfo): WireTable {
  return {
    ...table,
    mode: encodeMode(table.mode),
    passwordHash: table.passwordHash ?? '',
    olderPasswordHash: table.olderPasswordHash ?? '',
    isDropping: table.isDropping ?? false,
    restoreId: table.restoreId ?? 0,
    sharesPassword: table.sharesPassword ?? false,
    byRange: table.by === 'range',
    starts: (table.starts ?? []).filter(isHashSlot),
    startKeys: (table.starts ?? []).filter(isKey).map(fromLatin1),
    cuts: (table.cuts ?? []).map(encodeSplit),
    merges: table.merges ?? [],
    newestGroupId: table.newestGroupId ?? 0,
    replicasWanted: table.replicasWanted ?? 0,
    movedIn: table.movedIn ?? false,
    sizeLimitBytes: table.sizeLimitBytes ?? 0,
    evictionPolicy: table.evictionPolicy ?? '',
    groups: table.groups.map(encodeGroup),
  };
}

export function decodeTable(wire: WireTable): TableInfo {
  return {
    tableId: toSmi(wire.tableId),
    name: wire.name,
    slots: wire.slots,
    replicas: wire.replicas,
    mode: wire.mode === 'TABLE_MODE_ASYNC' ? 'async' : 'quorum',
    ...(wire.passwordHash === '' ? {} : { passwordHash: wire.passwordHash }),
    ...(wire.olderPasswordHash !== '' && { olderPasswordHash: wire.olderPasswordHash }),
    ...(wire.isDropping && { isDropping: true }),
    ...(wire.restoreId > 0 && { restoreId: wire.restoreId }),
    ...(wire.sharesPassword && { sharesPassword: true }),
    ...(wire.byRange && { by: 'range' }),
    ...(wire.starts.length > 0 && { starts: [...wire.starts] }),
    ...(wire.startKeys.length > 0 && { starts: wire.startKeys.map(toLatin1) }),
    ...(wire.cuts.length > 0 && { cuts: wire.cuts.map((split) => decodeSplit(split, wire.byRange)) }),
    ...(wire.merges.length > 0 && { merges: wire.merges.map(decodeMerge) }),
    ...(wire.newestGroupId > 0 && { newestGroupId: toSmi(wire.newestGroupId) }),
    ...(wire.replicasWanted > 0 && { replicasWanted: wire.replicasWanted }),
    ...(wire.movedIn && { movedIn: true }),
    ...toTableLimit(wire.sizeLimitBytes, parseEvictionPolicy(wire.evictionPolicy)),
    groups: wire.groups.map(decodeGroup),
  };
}

export function encodeGroup({
  groupId,
  birthNodeIds,
  members,
  nextIncarnation,
  recovery,
}: GroupInfo): WireGroup {
  const changed = { members: members ?? [], nextIncarnation: nextIncarnation ?? 0 };
  return {
    groupId,
    birthNodeIds,
    ...changed,
    recovery: recovery ? { ...recovery, fence: recovery.fence ?? null } : null,
  };
}

export function decodeGroup({
  groupId,
  birthNodeIds,
  members,
  nextIncarnation,
  recovery,
}: WireGroup): GroupInfo {
  return {
    groupId: toSmi(groupId),
    birthNodeIds: birthNodeIds.map(toSmi),
    ...(members.length > 0 && { members: members.map(decodeMember) }),
    ...(nextIncarnation > 0 && { nextIncarnation }),
    ...(recovery && { recovery: decodeRecovery(recovery) }),
  };
}

function isHashSlot(position: Position): position is number {
  return typeof position === 'number';
}

function isKey(position: Position): position is string {
  return typeof position === 'string';
}

function encodeSplit({ groupId, at, sisterId: rightId }: Cut): WireSplit {
  return { groupId, sisterId: rightId, ...encodePosition(at) };
}

const NO_KEY = Buffer.alloc(0);

export function encodePosition(at: Position): WirePosition {
  return isHashSlot(at) ? { at, atKey: NO_KEY } : { at: 0, atKey: fromLatin1(at) };
}

export function decodePosition({ at, atKey }: WirePosition, isByRange: boolean): Position {
  return isByRange ? toLatin1(atKey) : at;
}

function decodeSplit(split: WireSplit, isByRange: boolean): Cut {
  return {
    groupId: toSmi(split.groupId),
    at: decodePosition(split, isByRange),
    sisterId: toSmi(split.sisterId),
  };
}

export function decodeMerge({ groupId, guestId: sourceId }: Merge): Merge {
  return { groupId: toSmi(groupId), guestId: toSmi(sourceId) };
}

function decodeRecovery({ survivor, givenUp, fence }: WireRecovery): Recovery {
  return {
    survivor: decodeMember(survivor!),
    givenUp: givenUp.map(decodeMember),
    ...(fence && {
      fence: {
        incarnation: toSmi(fence.incarnation),
        groupId: toSmi(fence.groupId),
        spared: fence.spared.map(decodeMember),
      },
    }),
  };
}

export function decodeMember({ nodeId, incarnation }: GroupMember): GroupMember {
  return { nodeId: toSmi(nodeId), incarnation: toSmi(incarnation) };
}
