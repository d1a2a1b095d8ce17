/**
 * Which nodes shall hold a new table's slots. Pure and deterministic.
 *
 * Two members of a slot never share a machine, if the nodes name their machines; hosts and zones are shared only if there are too few.
 *
 * A *set* is the nodes of one slot. It is picked member by member. The criteria, in order of priority:
 *   1. zones, then hosts: as few copies as possible share one;
 *   2. load: nodes with fewer replicas first, so that counts differ by at most one wherever criterion 1 leaves a choice;
 *   3. shared sets: nodes that have shared fewer sets with the members, so that what a dead node led spreads over all others
 *      and not over the same two;
 *   4. the smaller node id.
 * Then the members are put in order (the first one campaigns first), so that each node stands first, second, ... about equally
 * often. Size and traffic of slots are unknown when a table is made and not considered.
 */

import { desiredNodeIds } from '../cluster/group-members.js';
import type { GroupInfo } from '../cluster/topology.js';
import { invariant } from '../util/assert.js';
import { balanceLeaders, type GroupLeadership } from './leader-balance-plan.js';

/** Stands for the id of the new table, which has none yet. */
const NEW_TABLE_ID = -1;

/** The machine that a node runs on. */
export interface MachineLocation {
  /** Undefined: the node names none, and counts as alone on its machine. */
  readonly machine?: string;
}

export interface PlacementNode extends MachineLocation {
  readonly nodeId: number;
  readonly host: string;
  readonly zone: string;
  /** Replicas of other tables that the node holds. */
  readonly replicas: number;
}

export interface PlacementRequest {
  readonly nodes: readonly PlacementNode[];
  readonly slots: number;
  readonly replicas: number;
  /** Leaderships of other tables: new leaders are spread with them in mind, so that none has to move right afterwards. */
  readonly existingLeaders?: readonly GroupLeadership[];
}

export interface Candidate extends PlacementNode {
  /** Replicas on the node: those of other tables, and those planned so far. */
  load: number;
  /** How many sets of this table it shares with each other node. */
  readonly setsShared: Map<number, number>;
}

/** The nodes as candidates, sorted by id: the order breaks ties. */
export function toCandidates(nodes: readonly PlacementNode[]): readonly Candidate[] {
  return [...nodes]
    .sort((a, b) => a.nodeId - b.nodeId)
    .map((node) => ({ ...node, load: node.replicas, setsShared: new Map() }));
}

/** The initial voters of each slot, in the order in which they campaign. */
export function planPlacement(request: PlacementRequest): readonly (readonly number[])[] {
  const machineCount = countMachines(request.nodes);
  invariant(request.replicas <= machineCount, 'replica count exceeds the number of machines', {
    replicas: request.replicas,
    places: machineCount,
  });
  const candidates = toCandidates(request.nodes);
  const sets: (readonly number[])[] = [];
  for (let slot = 0; slot < request.slots; slot++) sets.push(pickReplicaSet(candidates, request.replicas));
  return inCampaignOrder(sets, request.existingLeaders ?? []);
}

/** How many copies of a slot these nodes can hold on different machines. */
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

/** How many replicas each node shall hold. */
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

/** Whether `one` goes better with the members than `other`. Candidates come in order of id, so a tie keeps the smaller one. */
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

/** Orders each set. The first members, which will lead, are spread by leader-balance-plan.ts; each later rank goes to the node that has had it least often. */
function inCampaignOrder(
  sets: readonly (readonly number[])[],
  existingLeaders: readonly GroupLeadership[],
): readonly (readonly number[])[] {
  const placeholderGroupId = (slot: number): number => -1 - slot;
  const newGroups = sets.map((set, slot) => ({
    ...{ groupId: placeholderGroupId(slot), tableId: NEW_TABLE_ID },
    ...{ leaderNodeId: set[slot % set.length]!, targetNodeIds: set },
  }));
  const firstLeaders = balanceLeaders([...existingLeaders, ...newGroups]);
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
