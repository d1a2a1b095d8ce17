/**
 * Replica placement for a new table: chooses the nodes that will hold each slot. The algorithm is
 * deterministic and performs no I/O.
 *
 * Two replicas of a slot never share a machine (physical host), provided that the nodes have the `machine`
 * setting. They share a host address or a zone only if there are too few of them.
 *
 * The replica set of each slot is picked one member at a time, by these criteria in order of priority:
 * - Zones, then hosts: as few replicas as possible share one.
 * - Load: nodes with fewer replicas come first, so that replica counts differ by at most one wherever the
 *   first criterion leaves a choice.
 * - Shared sets: nodes that share fewer replica sets with the chosen members come first. This spreads a
 *   failed node's leaderships over all other nodes, instead of over the same two.
 * - The smaller node id.
 *
 * The members of each set are then put in campaign order, so that every node has each rank about equally
 * often. The size and traffic of the slots are unknown when a table is created, so they are not considered.
 */

import { desiredNodeIds } from '../cluster/group-members.js';
import type { GroupInfo } from '../cluster/topology.js';
import { invariant } from '../util/assert.js';
import { planLeaders, type SlotLeadership } from './home-nodes.js';

/** A placeholder for the id of the new table, which has not been assigned yet. */
const NEW_TABLE_ID = -1;

/** Identifies the machine (physical host) on which a node runs. */
export interface MachineLocation {
  /** If undefined, the node is assumed to have a machine to itself. */
  readonly machine?: string;
}

export interface PlacementNode extends MachineLocation {
  readonly nodeId: number;
  readonly host: string;
  readonly zone: string;
  /** The number of replicas of other tables on the node. */
  readonly replicas: number;
}

export interface PlacementRequest {
  readonly nodes: readonly PlacementNode[];
  readonly slots: number;
  readonly replicas: number;
  /**
   * The leaders of other tables. New leaders are balanced against them, so that no leader has to move right
   * after the table is created.
   */
  readonly existingLeaders?: readonly SlotLeadership[];
  /** Whether the slots get different leaders even if one node could lead them all. */
  readonly spreadsLeaders?: boolean;
}

export interface Candidate extends PlacementNode {
  /** The number of replicas on the node, counting other tables and the replicas planned so far. */
  load: number;
  /** The number of this table's replica sets that the node shares with each other node, keyed by node id. */
  readonly setsShared: Map<number, number>;
}

/** Converts nodes to candidates, sorted by id. The order breaks ties. */
export function toCandidates(nodes: readonly PlacementNode[]): readonly Candidate[] {
  return [...nodes]
    .sort((a, b) => a.nodeId - b.nodeId)
    .map((node) => ({ ...node, load: node.replicas, setsShared: new Map() }));
}

/**
 * Returns the initial voters of each slot in campaign order, which is the order in which they stand for
 * election. The first one is meant to become the leader.
 */
export function planPlacement(request: PlacementRequest): readonly (readonly number[])[] {
  const machineCount = countMachines(request.nodes);
  invariant(request.replicas <= machineCount, 'replica count exceeds the number of machines', {
    replicas: request.replicas,
    places: machineCount,
  });
  const candidates = toCandidates(request.nodes);
  const sets: (readonly number[])[] = [];
  for (let slot = 0; slot < request.slots; slot++) sets.push(pickReplicaSet(candidates, request.replicas));
  return inCampaignOrder(sets, request);
}

/**
 * Returns the number of distinct machines among these nodes, which is the most replicas of one slot that they
 * can hold.
 */
export function countMachines(nodes: readonly MachineLocation[]): number {
  const machines = nodes.flatMap(({ machine }) => (machine === undefined ? [] : [machine]));
  return nodes.length - machines.length + new Set(machines).size;
}

export function sharesMachineWithAny(
  candidate: MachineLocation,
  members: readonly MachineLocation[],
): boolean {
  return candidate.machine !== undefined && members.some(({ machine }) => machine === candidate.machine);
}

/** Returns the number of desired replicas on each node. */
export function replicasByNode(groups: readonly GroupInfo[]): ReadonlyMap<number, number> {
  const counts = new Map<number, number>();
  for (const group of groups) {
    for (const nodeId of desiredNodeIds(group)) counts.set(nodeId, (counts.get(nodeId) ?? 0) + 1);
  }
  return counts;
}

function pickReplicaSet(candidates: readonly Candidate[], size: number): readonly number[] {
  const members: Candidate[] = [];
  while (members.length < size) {
    const remaining = candidates.filter(
      (candidate) => !members.includes(candidate) && !sharesMachineWithAny(candidate, members),
    );
    members.push(remaining.reduce((best, other) => (isBetterCandidate(other, best, members) ? other : best)));
  }
  for (const member of members) {
    member.load += 1;
    for (const other of members) {
      if (other !== member)
        member.setsShared.set(other.nodeId, (member.setsShared.get(other.nodeId) ?? 0) + 1);
    }
  }
  return members.map((member) => member.nodeId);
}

/**
 * Returns whether `candidate` is a better addition to `members` than `other`. Candidates are considered in id
 * order, so a tie keeps the smaller id.
 */
export function isBetterCandidate(
  candidate: Candidate,
  other: Candidate,
  members: readonly Candidate[],
): boolean {
  let [machines, zones, hosts] = [0, 0, 0];
  for (const member of members) {
    machines += Number(sharesMachine(candidate, member)) - Number(sharesMachine(other, member));
    zones += Number(member.zone === candidate.zone) - Number(member.zone === other.zone);
    hosts += Number(member.host === candidate.host) - Number(member.host === other.host);
  }
  if (machines !== 0) return machines < 0;
  if (zones !== 0) return zones < 0;
  if (hosts !== 0) return hosts < 0;
  if (candidate.load !== other.load) return candidate.load < other.load;
  return setsSharedWith(candidate, members) < setsSharedWith(other, members);
}

function sharesMachine(candidate: Candidate, member: Candidate): boolean {
  return candidate.machine !== undefined && member.machine === candidate.machine && member !== candidate;
}

function setsSharedWith(candidate: Candidate, members: readonly Candidate[]): number {
  return members.reduce((sum, member) => sum + (candidate.setsShared.get(member.nodeId) ?? 0), 0);
}

/**
 * Puts each set in campaign order. The first members will become the leaders, and are chosen by
 * `pm/home-nodes.ts`. Each later rank goes to the node that has had that rank least often.
 */
function inCampaignOrder(
  sets: readonly (readonly number[])[],
  { existingLeaders = [], spreadsLeaders = false }: PlacementRequest,
): readonly (readonly number[])[] {
  const placeholderGroupId = (slot: number): number => -1 - slot;
  const newGroups = sets.map((set, slot) => ({
    ...{ groupId: placeholderGroupId(slot), tableId: NEW_TABLE_ID },
    ...{ leaderNodeId: set[slot % set.length]!, targetNodeIds: set, memberNodeIds: set, load: 0 },
  }));
  const firstLeaders = planLeaders([...existingLeaders, ...newGroups], { isSpread: () => spreadsLeaders });
  const rankCounts = new Map<string, number>();
  const timesAt = (rank: number, nodeId: number): number => rankCounts.get(`${rank} ${nodeId}`) ?? 0;
  return sets.map((set, slot) => {
    const order = [firstLeaders.get(placeholderGroupId(slot)) ?? set[slot % set.length]!];
    while (order.length < set.length) {
      const rank = order.length;
      const remaining = set.filter((nodeId) => !order.includes(nodeId));
      const next = remaining.reduce((a, b) => (timesAt(rank, b) < timesAt(rank, a) ? b : a));
      rankCounts.set(`${rank} ${next}`, timesAt(rank, next) + 1);
      order.push(next);
    }
    return order;
  });
}
