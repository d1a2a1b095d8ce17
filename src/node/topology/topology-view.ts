/**
 * A topology, arranged for look-ups. The node replaces its view when a topology with a higher epoch arrives.
 *
 * A view never changes. One that follows another takes over its index (group-index.ts), and looks only at the slots that differ.
 */

import { splittingOrMergingGroups } from '../../cluster/changing-groups.js';
import { databaseNumber } from '../../cluster/databases.js';
import { FIRST_LEVEL } from '../../cluster/features.js';
import { desiredNodeIds } from '../../cluster/group-members.js';
import { userTables } from '../../cluster/manager-table.js';
import { compareSlots } from '../../cluster/table-change.js';
import type {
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
import type { MemberId } from '../../raft/message.js';
import { managerAddress } from '../../rpc/placement/manager-addresses.js';
import { fromKeyName, hash32 } from '../../slot/model/key-encoding.js';
import { type Interval, isByName } from '../../slot/model/position.js';
import { type ReplicaDescriptor, toMemberId } from '../../slot/model/replica-descriptor.js';
import { expectedRangeOfSlot, intervalOf, newestGroupIdOf } from '../../slot/model/table-layout.js';
import { GroupIndex, type GroupLocation } from './group-index.js';
import { desiredMemberIds } from './members.js';

export type { GroupLocation };

export class TopologyView {
  private readonly byId = new Map<number, TableInfo>();
  private readonly byName = new Map<string, TableInfo>();
  /** Unlike `byId`, this includes the manager's table. */
  private readonly allById: ReadonlyMap<number, TableInfo>;
  private readonly nodesById: ReadonlyMap<number, NodeInfo>;
  private readonly index: GroupIndex;
  private readonly droppedTableIds: ReadonlySet<number>;
  /** Groups that an operator has recovered (`talus slot recover`): nearly always none. */
  private readonly recoveries = new Map<number, RecoveryView>();

  /** A cache for `groupsOnNode`: groups that are or were desired on the node. Later views add to the same set. */
  private candidates: { readonly nodeId: number; readonly groupIds: Set<number> } | undefined;
  private desiredOn: { readonly nodeId: number; readonly locations: readonly GroupLocation[] } | undefined;

  /** Groups that are new since the previous view, or may have changed. */
  readonly differingGroupIds: readonly number[];
  /** Groups whose desired members have changed since the previous view. */
  readonly changedGroupIds: readonly number[];

  /** A hash of the tables' slot boundaries. When it changes, keys may belong to other slots. */
  readonly layout: number;

  /** Users by name; undefined if there are none, and then no rights are limited. Read for each request. */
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
    // A new index is built once most groups of the old one no longer exist.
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
    if (group?.recovery !== undefined) this.recoveries.set(group.groupId, recoveryView(group.recovery));
  }

  static readonly empty = new TopologyView({ clusterId: '', epoch: 0, nodes: [], tables: [] });

  /** The feature level that all nodes understand. An older PM doesn't publish one. */
  get featureLevel(): number {
    return this.topology.featureLevel ?? FIRST_LEVEL;
  }

  get epoch(): number {
    return this.topology.epoch;
  }

  /** True until the first topology is known. The node can't tell yet that a table is missing or a password is wrong. */
  get isUnknown(): boolean {
    return this.epoch === 0;
  }

  get known(): Topology | undefined {
    return this.isUnknown ? undefined : this.topology;
  }

  /** The group's interval of positions; undefined if it is its table's only slot, or is not in the topology. */
  intervalOf(groupId: number): Interval | undefined {
    const location = this.locate(groupId);
    return location === undefined || location.table.slots === 1
      ? undefined
      : intervalOf(location.table, location.slot);
  }

  /** The interval that a request to the group is meant for; undefined if its table was never split or merged. */
  expectedRange(groupId: number): Interval | undefined {
    const location = this.locate(groupId);
    return location && expectedRangeOfSlot(location.table, location.slot);
  }

  /** Whether the group was merged into another, or its table was dropped. False if this topology may be too old to know the group. */
  isGroupGone(groupId: number): boolean {
    if (this.locate(groupId) !== undefined) return false;
    return (
      this.splitCreating(groupId) === undefined &&
      this.topology.tables.some((table) => newestGroupIdOf(table) >= groupId)
    );
  }

  tableById(tableId: number): TableInfo | undefined {
    return this.byId.get(tableId);
  }

  /** Finds a table by name, or by id as SELECT's clients write it. */
  table(nameOrId: string): TableInfo | undefined {
    const named = this.byName.get(nameOrId);
    if (named !== undefined || !/^\d{1,9}$/.test(nameOrId)) return named;
    const table = this.byId.get(Number(nameOrId));
    // A database is selected only by its number, which may differ from its table id.
    const number = table && databaseNumber(table);
    return number === undefined || number === Number(nameOrId) ? table : undefined;
  }

  node(nodeId: number): NodeInfo | undefined {
    return this.nodesById.get(nodeId);
  }

  /** Where admin and placement calls reach the node; undefined: it doesn't carry the manager. */
  managerAddress(nodeId: number): string | undefined {
    const node = this.nodesById.get(nodeId);
    return node && managerAddress(node);
  }

  locate(groupId: number): GroupLocation | undefined {
    return this.index.find(groupId, this.allById);
  }

  /** Groups whose slots are to be split or merged. */
  changingGroupIds(): readonly number[] {
    return this.topology.tables.flatMap((table) => [...splittingOrMergingGroups(table)]);
  }

  /** The planned split of the group's slot, if any. */
  plannedSplit(groupId: number): Cut | undefined {
    const cuts = this.locate(groupId)?.table.cuts;
    return cuts?.find((split) => split.groupId === groupId);
  }

  /** The planned split that will create the group, if any. */
  splitCreating(rightId: number): Cut | undefined {
    const all = this.topology.tables.flatMap(({ cuts = [] }) => cuts);
    return all.find((split) => split.sisterId === rightId);
  }

  /** The planned merge in which the group is the target or the source, if any. */
  plannedMerge(groupId: number): Merge | undefined {
    const merges = this.locate(groupId)?.table.merges;
    return merges?.find((merge) => merge.groupId === groupId || merge.guestId === groupId);
  }

  /** Desired members of the group; undefined where these are its initial voters, or the group is not known. */
  desired(groupId: number): readonly MemberId[] | undefined {
    const group = this.locate(groupId)?.group;
    return group?.members && desiredMemberIds(group);
  }

  /** Groups that are to have a member on the node. */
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

  /** Groups that an operator has recovered, each with the member that goes on alone. */
  survivors(): Iterable<readonly [groupId: number, member: MemberId]> {
    return [...this.recoveries].map(([groupId, { survivor }]) => [groupId, survivor] as const);
  }

  /** Whether the replica's table was dropped, or the member was given up. It is then destroyed without a removal proof. */
  isObsolete({ tableId, groupId, memberId }: ReplicaDescriptor): boolean {
    return this.droppedTableIds.has(tableId) || this.isAbandoned(groupId, memberId);
  }

  /** Whether an operator has declared the member lost for good: its messages are ignored. Called for each message. */
  isAbandoned(groupId: number, member: MemberId): boolean {
    return this.recoveries.size > 0 && this.recoveries.get(groupId)?.abandoned.has(member) === true;
  }
}

function hashLayout({ tables }: Topology): number {
  let sum = 0;
  for (const { tableId, starts } of tables)
    if (starts !== undefined) sum = (Math.imul(sum, 31) + hashSlotBoundaries(starts) + tableId) | 0;
  return sum;
}

/** A table that has not changed keeps its list of starts, and so its hash. */
const hashes = new WeakMap<readonly Position[], number>();

function hashSlotBoundaries(starts: readonly Position[]): number {
  const add = (sum: number, start: Position): number =>
    (Math.imul(sum, 31) + (isByName(start) ? hash32(fromKeyName(start)) : start)) | 0;
  const hash = hashes.get(starts) ?? starts.reduce(add, 1);
  hashes.set(starts, hash);
  return hash;
}

interface RecoveryView {
  readonly survivor: MemberId;
  readonly abandoned: ReadonlySet<MemberId>;
}

function recoveryView({ survivor, givenUp }: Recovery): RecoveryView {
  const idOf = ({ nodeId, incarnation }: GroupMember): MemberId => toMemberId(nodeId, incarnation);
  return { survivor: idOf(survivor), abandoned: new Set(givenUp.map(idOf)) };
}

function haveMembersChanged(previous: GroupInfo | undefined, group: GroupInfo): boolean {
  return (
    previous !== undefined &&
    previous !== group &&
    desiredMemberIds(previous).join() !== desiredMemberIds(group).join()
  );
}
