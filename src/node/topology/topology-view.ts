/**
 * An immutable view of the cluster topology, indexed for fast lookups. The topology is published by the
 * placement manager. It lists the nodes, the tables, their slots (shards, each replicated by one Raft group),
 * and each group's desired members, toward which its leader changes the Raft configuration. The node replaces
 * its view when it receives a topology with a higher epoch.
 *
 * A cluster may have thousands of slots, so a new view takes over the group index of the previous view
 * (`node/topology/group-index.ts`), and processes only the slots that differ.
 */

import { splittingOrMergingGroups } from '../../cluster/changing-groups.js';
import { databaseNumber } from '../../cluster/databases.js';
import { desiredNodeIds, isAbandoned } from '../../cluster/group-members.js';
import { userTables } from '../../cluster/manager-table.js';
import { PEER_LEVEL_MIN } from '../../cluster/peer-support.js';
import { compareSlots } from '../../cluster/table-change.js';
import type {
  Cut,
  GroupInfo,
  Merge,
  NodeInfo,
  Position,
  Recovery,
  TableInfo,
  Topology,
  UserInfo,
} from '../../cluster/topology.js';
import type { MemberId } from '../../raft/message.js';
import { managerAddress } from '../../rpc/placement/manager-addresses.js';
import { fromKeyName, hash32 } from '../../slot/model/key-encoding.js';
import { type Interval, isByName } from '../../slot/model/position.js';
import { type ReplicaDescriptor, toMemberId } from '../../slot/model/replica-descriptor.js';
import {
  expectedRangeOfSlot,
  initialIntervalOf,
  intervalOf,
  newestGroupIdOf,
} from '../../slot/model/table-layout.js';
import { GroupIndex, type GroupLocation } from './group-index.js';
import { desiredMemberIds, toGroupMember } from './members.js';

export type { GroupLocation };

export class TopologyView {
  private readonly byId = new Map<number, TableInfo>();
  private readonly byName = new Map<string, TableInfo>();
  /** Unlike `byId`, this includes the placement manager's metadata table. */
  private readonly allById: ReadonlyMap<number, TableInfo>;
  private readonly nodesById: ReadonlyMap<number, NodeInfo>;
  private readonly index: GroupIndex;
  private readonly droppedTableIds: ReadonlySet<number>;
  /**
   * The groups for which an operator has requested unsafe recovery (`talus slot recover`). Almost always
   * empty.
   */
  private readonly recoveries = new Map<number, Recovery>();

  /**
   * A cache for `groupsOnNode`: the groups that have or had a desired member on the node. Later views add to
   * the same set.
   */
  private candidates: { readonly nodeId: number; readonly groupIds: Set<number> } | undefined;
  /** The last result of `groupsOnNode`. */
  private desiredOn: { readonly nodeId: number; readonly locations: readonly GroupLocation[] } | undefined;

  /** The groups that are new since the previous view, or may have changed. */
  readonly differingGroupIds: readonly number[];
  /** The groups whose desired members have changed since the previous view. */
  readonly changedGroupIds: readonly number[];

  /** A hash of the tables' slot boundaries. When it changes, keys may belong to other slots. */
  readonly layout: number;

  /**
   * The users by name, or undefined if there are none, in which case no permissions are enforced. Read on
   * every request.
   */
  readonly users: ReadonlyMap<string, UserInfo> | undefined;

  constructor(
    readonly topology: Topology,
    previous?: TopologyView,
  ) {
    const { nodes, tables, users = [], droppedTableIds = [] } = topology;
    this.droppedTableIds = new Set(droppedTableIds);
    this.layout = hashLayout(topology);
    this.users = users.length === 0 ? undefined : new Map(users.map((user) => [user.name, user]));
    this.nodesById = new Map(nodes.map((node) => [node.nodeId, node]));
    this.allById = new Map(tables.map((table) => [table.tableId, table]));
    for (const table of userTables(tables)) {
      this.byId.set(table.tableId, table);
      this.byName.set(table.name, table);
    }
    // Build a new index once most groups in the old index no longer exist.
    const slots = tables.reduce((sum, { groups }) => sum + groups.length, 0);
    const base =
      previous !== undefined && previous.index.size > 0 && previous.index.size <= 2 * slots
        ? previous
        : undefined;
    const comparisons = tables.map((table) => ({
      table,
      ...compareSlots(base?.allById.get(table.tableId)?.groups ?? [], table.groups),
    }));
    const differing = comparisons.flatMap(({ table, differingSlots }) =>
      differingSlots.map((slot): GroupLocation => ({ table, slot, group: table.groups[slot]! })),
    );
    this.differingGroupIds = differing.map(({ group }) => group.groupId);
    this.changedGroupIds = differing
      .filter(({ group }) => haveMembersChanged(previous?.locate(group.groupId)?.group, group))
      .map(({ group }) => group.groupId);
    this.index = base?.index ?? new GroupIndex();
    this.candidates = base?.candidates;
    for (const { table, goneSlots } of comparisons)
      if (goneSlots.length > 0) this.index.renumber(table, goneSlots[0]!);
    for (const location of differing) this.indexGroup(location);
    for (const groupId of base?.recoveries.keys() ?? []) this.indexRecovery(this.locate(groupId)?.group);
  }

  private indexGroup(location: GroupLocation): void {
    const { group } = location;
    this.index.add(location);
    this.indexRecovery(group);
    if (this.candidates && desiredNodeIds(group).includes(this.candidates.nodeId))
      this.candidates.groupIds.add(group.groupId);
  }

  private indexRecovery(group: GroupInfo | undefined): void {
    if (group?.recovery !== undefined) this.recoveries.set(group.groupId, group.recovery);
  }

  static readonly empty = new TopologyView({ clusterId: '', epoch: 0, nodes: [], tables: [] });

  /**
   * The feature level (cluster version) that all running nodes support. The topology has a lower one while some node
   * has not registered since the cluster was stopped for an upgrade, but that node cannot return with its old release.
   */
  get featureLevel(): number {
    return Math.max(this.topology.featureLevel ?? 0, PEER_LEVEL_MIN);
  }

  get epoch(): number {
    return this.topology.epoch;
  }

  /**
   * True until the first topology is known. Until then, the node cannot tell whether a table is missing or a
   * password is wrong.
   */
  get isUnknown(): boolean {
    return this.epoch === 0;
  }

  get known(): Topology | undefined {
    return this.isUnknown ? undefined : this.topology;
  }

  /**
   * Returns the group's key range, or undefined if the group is its table's only slot or is not in the
   * topology.
   */
  intervalOf(groupId: number): Interval | undefined {
    const location = this.locate(groupId);
    return location === undefined || location.table.slots === 1
      ? undefined
      : intervalOf(location.table, location.slot);
  }

  /** Like `intervalOf`, but disregards the group's splits. */
  initialIntervalOf(groupId: number): Interval | undefined {
    const location = this.locate(groupId);
    return location && initialIntervalOf(location.table, location.slot);
  }

  /**
   * Returns the key range to send with a request to the group, so that the slot can detect a stale route.
   * Returns undefined if the table was never split or merged.
   */
  expectedRange(groupId: number): Interval | undefined {
    const location = this.locate(groupId);
    return location && expectedRangeOfSlot(location.table, location.slot);
  }

  /**
   * Returns whether the group was merged into another or its table was dropped. Returns false if this
   * topology may be too old to know the group.
   */
  isGroupGone(groupId: number): boolean {
    if (this.locate(groupId) !== undefined) return false;
    return (
      this.splitCreating(groupId) === undefined &&
      this.topology.tables.some((table) => newestGroupIdOf(table) >= groupId)
    );
  }

  isTableDropped(tableId: number): boolean {
    return this.droppedTableIds.has(tableId);
  }

  tableById(tableId: number): TableInfo | undefined {
    return this.byId.get(tableId);
  }

  /** Finds a table by name, or by the number that a client passes to SELECT. */
  table(nameOrId: string): TableInfo | undefined {
    const named = this.byName.get(nameOrId);
    if (named !== undefined || !/^\d{1,9}$/.test(nameOrId)) return named;
    const table = this.byId.get(Number(nameOrId));
    // A numbered database can be selected only by its number, which may differ from its table id.
    const number = table && databaseNumber(table);
    return number === undefined || number === Number(nameOrId) ? table : undefined;
  }

  node(nodeId: number): NodeInfo | undefined {
    return this.nodesById.get(nodeId);
  }

  /**
   * Returns the address of the node's built-in placement manager, or undefined if the node does not run one.
   */
  managerAddress(nodeId: number): string | undefined {
    const node = this.nodesById.get(nodeId);
    return node && managerAddress(node);
  }

  locate(groupId: number): GroupLocation | undefined {
    return this.index.find(groupId, this.allById);
  }

  /** Returns the groups that have a planned split or merge. */
  changingGroupIds(): readonly number[] {
    return this.topology.tables.flatMap((table) => [...splittingOrMergingGroups(table)]);
  }

  /** Returns the planned split of the group's slot, if any. A table lists its planned splits in `cuts`. */
  plannedSplit(groupId: number): Cut | undefined {
    const cuts = this.locate(groupId)?.table.cuts;
    return cuts?.find((split) => split.groupId === groupId);
  }

  /**
   * Returns the planned split that will create the group, if any. `sisterId` is the id of a split's new
   * group.
   */
  splitCreating(rightId: number): Cut | undefined {
    const all = this.topology.tables.flatMap(({ cuts = [] }) => cuts);
    return all.find((split) => split.sisterId === rightId);
  }

  /**
   * Returns the planned merge in which the group is the target (`groupId`) or the source (`guestId`), if any.
   */
  plannedMerge(groupId: number): Merge | undefined {
    const merges = this.locate(groupId)?.table.merges;
    return merges?.find((merge) => merge.groupId === groupId || merge.guestId === groupId);
  }

  /**
   * Returns the group's desired members, or undefined if they are its initial voters or the group is unknown.
   */
  desired(groupId: number): readonly MemberId[] | undefined {
    const group = this.locate(groupId)?.group;
    return group?.members && desiredMemberIds(group);
  }

  /** Returns the groups that have a desired member on the node. */
  groupsOnNode(nodeId: number): readonly GroupLocation[] {
    if (this.desiredOn?.nodeId === nodeId) return this.desiredOn.locations;
    const isDesired = ({ group }: GroupLocation): boolean => desiredNodeIds(group).includes(nodeId);
    if (this.candidates?.nodeId !== nodeId) {
      const groupIds = [...this.groups()].filter(isDesired).map(({ group }) => group.groupId);
      this.candidates = { nodeId, groupIds: new Set(groupIds) };
    }
    const locations: GroupLocation[] = [];
    for (const groupId of this.candidates.groupIds) {
      const location = this.locate(groupId);
      if (location !== undefined && isDesired(location)) locations.push(location);
    }
    this.desiredOn = { nodeId, locations };
    return locations;
  }

  *groups(): IterableIterator<GroupLocation> {
    for (const table of this.topology.tables)
      for (const [slot, group] of table.groups.entries()) yield { table, slot, group };
  }

  /** Returns the groups under unsafe recovery, each with the member that becomes its only voter. */
  survivors(): Iterable<readonly [groupId: number, member: MemberId]> {
    return [...this.recoveries].map(
      ([groupId, { survivor }]) => [groupId, toMemberId(survivor.nodeId, survivor.incarnation)] as const,
    );
  }

  /**
   * Returns whether the replica's table was dropped or the member was abandoned in an unsafe recovery. Such a
   * replica is destroyed without waiting for its leader to confirm its removal.
   */
  isObsolete({ tableId, groupId, memberId }: ReplicaDescriptor): boolean {
    return this.droppedTableIds.has(tableId) || this.isAbandoned(groupId, memberId);
  }

  /**
   * Returns whether an operator has declared the member permanently lost, in which case its messages are
   * ignored. Called for every Raft message.
   */
  isAbandoned(groupId: number, member: MemberId): boolean {
    const recovery = this.recoveries.size > 0 ? this.recoveries.get(groupId) : undefined;
    return recovery !== undefined && isAbandoned(recovery, toGroupMember(member));
  }
}

function hashLayout({ tables }: Topology): number {
  let sum = 0;
  for (const { tableId, starts } of tables)
    if (starts !== undefined) sum = (Math.imul(sum, 31) + hashSlotBoundaries(starts) + tableId) | 0;
  return sum;
}

/**
 * Caches the hash of each table's slot boundaries. An unchanged table keeps the same array, and therefore its
 * cached hash.
 */
const hashes = new WeakMap<readonly Position[], number>();

function hashSlotBoundaries(starts: readonly Position[]): number {
  const add = (sum: number, start: Position): number =>
    (Math.imul(sum, 31) + (isByName(start) ? hash32(fromKeyName(start)) : start)) | 0;
  const hash = hashes.get(starts) ?? starts.reduce(add, 1);
  hashes.set(starts, hash);
  return hash;
}

function haveMembersChanged(previous: GroupInfo | undefined, group: GroupInfo): boolean {
  return (
    previous !== undefined &&
    previous !== group &&
    desiredMemberIds(previous).join() !== desiredMemberIds(group).join()
  );
}
