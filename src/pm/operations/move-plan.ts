/**
 * The replica rebalancing algorithm. It plans replica moves off draining nodes, and from overloaded nodes to
 * underloaded ones. It is deterministic and performs no I/O. Once the planned moves are complete, planning
 * again yields no further moves.
 *
 * - A replica never moves to a node or machine that has another replica of the same slot. It also never moves
 *   where it would share a zone or host with more of the slot's replicas than before, unless it is leaving a
 *   draining node and there is no better target.
 * - A rebalance first separates the replicas of a slot that share a machine or a zone, regardless of load.
 * - The caller assigns each replica a weight. Nodes within `BALANCE_TOLERANCE` of the average load are
 *   considered balanced, because moving more data would cost more than it gains.
 * - Each balancing move narrows the gap between two nodes, which reduces the sum of the squared loads, so
 *   planning terminates. It must also be worth its cost (`GAP_PER_WEIGHT_MIN`), because weights fluctuate
 *   between plans.
 */
import { invariant } from '../../util/assert.js';
import type { MachineLocation } from '../replica-placement.js';

export interface MoveNode extends MachineLocation {
  readonly nodeId: number;
  readonly host: string;
  readonly zone: string;
  /**
   * `accepting` means that the node is alive and accepts replicas. `leaving` means that all of its replicas
   * must move away. `inactive` means neither, for example because the node is down.
   */
  readonly role: 'accepting' | 'leaving' | 'inactive';
}

export interface MoveGroup {
  readonly groupId: number;
  readonly nodeIds: readonly number[];
  /** The weight of each of the group's replicas. */
  readonly weight: number;
}

export interface Move {
  readonly groupId: number;
  readonly fromNodeId: number;
  readonly toNodeId: number;
}

const BALANCE_TOLERANCE = 0.05;
/**
 * A replica moves only if the gap between the two nodes exceeds its weight by this factor. With a gap that is
 * barely larger than the weight, the nodes would just trade places, and a small change in the weights would
 * move the replica back.
 */
const GAP_PER_WEIGHT_MIN = 1.25;
/**
 * Each move picks the best of this many replicas. Comparing all of a node's replicas for every move would
 * take quadratic time.
 */
const CANDIDATES_MAX = 32;
const FORBIDDEN = Number.POSITIVE_INFINITY;
/** The penalty for a move within a machine. It is less than any colocation penalty, so it only breaks ties. */
const SAME_MACHINE_PENALTY = 0.5;

/**
 * A node during planning. Its machine, host and zone are interned as numbers, because a large plan compares
 * them a hundred million times.
 */
interface DraftNode {
  readonly nodeId: number;
  readonly role: MoveNode['role'];
  readonly machine: number | undefined;
  readonly host: number;
  readonly zone: number;
  /** The total weight of the node's replicas, including the moves planned so far. */
  load: number;
  readonly groups: Set<DraftGroup>;
  /**
   * The position in `groups` where the last search for a replica ended. The next search resumes there, so
   * that every replica is considered.
   */
  cursor?: Iterator<DraftGroup>;
}

/** A Raft group during planning. */
interface DraftGroup {
  readonly groupId: number;
  readonly weight: number;
  readonly draftNodes: DraftNode[];
}

/**
 * Zones and nodes that cannot take any of a node's replicas. This remains true as the node gives replicas
 * away, so each is searched only once.
 */
interface ExcludedTargets {
  readonly zones: Set<number>;
  readonly nodes: Set<DraftNode>;
}

export interface MovePlan {
  readonly moves: readonly Move[];
  /** The number of replicas that must leave a draining node but have no possible target. */
  readonly stuck: number;
}

/**
 * Plans the moves that empty the draining nodes. If `even` is true, also plans the moves that separate
 * colocated replicas, and moves from overloaded to underloaded nodes.
 */
export function planMoves(
  nodes: readonly MoveNode[],
  groups: readonly MoveGroup[],
  { even }: { readonly even: boolean },
): MovePlan {
  const plan = new MovePlanner(nodes, groups);
  const stuck = plan.drainNodes();
  if (even) {
    plan.separate();
    // A balancing move can vacate the machine that another replica of its slot needs.
    do plan.rebalance();
    while (plan.separate());
  }
  return { moves: plan.moves(), stuck };
}

/** Returns the ids of the groups in which a rebalance would move a replica out of a shared machine or zone. */
export function findSeparableGroups(
  nodes: readonly MoveNode[],
  groups: readonly MoveGroup[],
): ReadonlySet<number> {
  return new MovePlanner(nodes, groups).separableGroups();
}

function draftNodeFactory(): (node: MoveNode) => DraftNode {
  const numbers = new Map<string, number>();
  const intern = (name: string): number => {
    const number = numbers.get(name) ?? numbers.size;
    numbers.set(name, number);
    return number;
  };
  return ({ nodeId, role, machine, host, zone }) => ({
    ...{ nodeId, role, load: 0, groups: new Set() },
    machine: machine === undefined ? undefined : intern(`machine ${machine}`),
    host: intern(`host ${host}`),
    zone: intern(`zone ${zone}`),
  });
}

class MovePlanner {
  private readonly draftNodes: readonly DraftNode[];
  /** The nodes that accept replicas, sorted by ascending load. */
  private readonly targets: DraftNode[];
  private readonly targetZones: readonly number[];
  private readonly drafts: readonly DraftGroup[];
  private readonly minWeight: number;
  /** The original node of each moved replica. Moving a replica a second time only changes its destination. */
  private readonly origins = new Map<DraftGroup, Map<DraftNode, DraftNode>>();

  constructor(nodes: readonly MoveNode[], groups: readonly MoveGroup[]) {
    this.draftNodes = [...nodes].sort((a, b) => a.nodeId - b.nodeId).map(draftNodeFactory());
    const byId = new Map(this.draftNodes.map((draftNode) => [draftNode.nodeId, draftNode]));
    this.drafts = groups.map(({ groupId, nodeIds, weight }) => {
      const draft: DraftGroup = { groupId, weight, draftNodes: [] };
      for (const nodeId of nodeIds) {
        const draftNode = byId.get(nodeId);
        invariant(draftNode !== undefined, 'replica is on an unknown node', { groupId, nodeId });
        addReplica(draft, draftNode);
      }
      return draft;
    });
    this.minWeight = groups.reduce((min, { weight }) => Math.min(min, weight), Number.POSITIVE_INFINITY);
    this.targets = this.draftNodes.filter(({ role }) => role === 'accepting');
    this.targetZones = [...new Set(this.targets.map(({ zone }) => zone))];
    this.targets.sort((a, b) => a.load - b.load || a.nodeId - b.nodeId);
  }

  /**
   * Moves all replicas off the draining nodes. Returns the number of replicas that have no possible target.
   */
  drainNodes(): number {
    let stuck = 0;
    for (const from of this.draftNodes.filter(({ role }) => role === 'leaving')) {
      for (const draft of [...from.groups]) {
        const to = bestTarget(draft, from, this.targets);
        if (to === undefined) stuck += 1;
        else this.move(draft, from, to);
      }
    }
    return stuck;
  }

  /** Moves replicas out of shared machines and zones. Returns whether any replica has moved. */
  separate(): boolean {
    let hasMoved = false;
    for (const draft of this.drafts) {
      for (let move = this.findSeparation(draft); move !== undefined; move = this.findSeparation(draft)) {
        this.move(draft, move.from, move.to);
        hasMoved = true;
      }
    }
    return hasMoved;
  }

  separableGroups(): ReadonlySet<number> {
    return new Set(this.drafts.filter((draft) => this.findSeparation(draft)).map(({ groupId }) => groupId));
  }

  rebalance(): void {
    if (this.targets.length < 2) return;
    const average = this.targets.reduce((sum, { load }) => sum + load, 0) / this.targets.length;
    for (let moved = true; moved;) {
      moved = false;
      for (const from of [...this.targets].reverse()) {
        const excluded: ExcludedTargets = { zones: new Set(), nodes: new Set() };
        while (from.load > average && this.moveOneReplica(from, average, excluded)) moved = true;
      }
    }
  }

  moves(): readonly Move[] {
    return this.drafts.flatMap((draft) =>
      [...(this.origins.get(draft) ?? [])].map(([to, from]) => ({
        groupId: draft.groupId,
        fromNodeId: from.nodeId,
        toNodeId: to.nodeId,
      })),
    );
  }

  /** Returns a move after which fewer of the group's replicas share a machine or a zone. The fullest node gives first. */
  private findSeparation(
    draft: DraftGroup,
  ): { readonly from: DraftNode; readonly to: DraftNode } | undefined {
    for (const from of draft.draftNodes.toSorted((a, b) => b.load - a.load)) {
      if (from.role !== 'accepting') continue;
      const othersIn = (zone: number): number =>
        draft.draftNodes.reduce((count, other) => count + Number(other !== from && other.zone === zone), 0);
      const sharesMachine = colocationPenalty(from, draft, from) === FORBIDDEN;
      const neighbors = othersIn(from.zone);
      const isBetter = (zone: number): boolean => sharesMachine || othersIn(zone) < neighbors;
      // Most groups are well placed, and there are far fewer zones than nodes.
      if ((!sharesMachine && neighbors === 0) || !this.targetZones.some(isBetter)) continue;
      const to = bestTarget(draft, from, this.targets);
      if (to !== undefined && isBetter(to.zone)) return { from, to };
    }
    return undefined;
  }

  /**
   * Moves one replica to the least loaded node that can take one. Returns false if no move would improve the
   * balance enough.
   */
  private moveOneReplica(from: DraftNode, average: number, excluded: ExcludedTargets): boolean {
    const isOverloaded = from.load > average * (1 + BALANCE_TOLERANCE);
    for (const to of this.targets) {
      if (excluded.zones.has(to.zone) || excluded.nodes.has(to)) continue;
      const isWorthIt = isOverloaded || to.load < average * (1 - BALANCE_TOLERANCE);
      if (!isWorthIt || from.load - to.load <= this.minWeight * GAP_PER_WEIGHT_MIN) return false;
      const draft = pickReplica(from, to, Math.min(from.load, 2 * average - to.load) - average);
      if (draft !== undefined) {
        this.move(draft, from, to);
        return true;
      }
      excluded.nodes.add(to);
      if (isZoneCrowded(from, to.zone)) excluded.zones.add(to.zone);
    }
    return false;
  }

  private move(draft: DraftGroup, from: DraftNode, to: DraftNode): void {
    invariant(!to.groups.has(draft), 'cannot move a replica to a node that already has one', {
      groupId: draft.groupId,
      nodeId: to.nodeId,
    });
    removeReplica(draft, from);
    addReplica(draft, to);
    this.restoreOrder(from);
    this.restoreOrder(to);
    const origins = this.origins.getOrInsertComputed(draft, () => new Map<DraftNode, DraftNode>());
    const origin = origins.get(from) ?? from;
    origins.delete(from);
    if (origin !== to) origins.set(to, origin);
  }

  /** Restores the sort order of `targets` after this node's load has changed. */
  private restoreOrder(target: DraftNode): void {
    let at = this.targets.indexOf(target);
    if (at < 0) return;
    const swap = (next: number): void => {
      this.targets[at] = this.targets[next]!;
      this.targets[next] = target;
      at = next;
    };
    while (at > 0 && this.targets[at - 1]!.load > target.load) swap(at - 1);
    while (at + 1 < this.targets.length && this.targets[at + 1]!.load < target.load) swap(at + 1);
  }
}

/**
 * Returns the replica whose weight is closest to `weight`, among the next `CANDIDATES_MAX` replicas that may
 * move to `to` and would narrow the gap between the two nodes. Returns undefined only if there is no such
 * replica at all.
 */
function pickReplica(from: DraftNode, to: DraftNode, weight: number): DraftGroup | undefined {
  const gap = from.load - to.load;
  let best: DraftGroup | undefined;
  for (
    let unseen = from.groups.size, candidateCount = 0;
    unseen > 0 && candidateCount < CANDIDATES_MAX;
    unseen--
  ) {
    const draft = nextReplica(from);
    if (draft.weight * GAP_PER_WEIGHT_MIN >= gap || draft.draftNodes.includes(to)) continue;
    const penalty = colocationPenalty(to, draft, from);
    if (penalty === FORBIDDEN || penalty > colocationPenalty(from, draft, from)) continue;
    candidateCount++;
    if (best === undefined || Math.abs(draft.weight - weight) < Math.abs(best.weight - weight)) best = draft;
  }
  return best;
}

/** Returns the node's replicas in round-robin order. The node must have at least one replica. */
function nextReplica(draftNode: DraftNode): DraftGroup {
  const next = draftNode.cursor?.next();
  if (next?.done === false) return next.value;
  draftNode.cursor = draftNode.groups.values();
  return draftNode.cursor.next().value!;
}

/**
 * Returns whether every replica on `from` would share its zone with more replicas of its slot if it moved to
 * `zone`.
 */
function isZoneCrowded(from: DraftNode, zone: number): boolean {
  if (zone === from.zone) return false;
  for (const { draftNodes } of from.groups) {
    let zoneDelta = 0;
    for (const other of draftNodes) {
      if (other === from) continue;
      if (other.zone === zone) zoneDelta += 1;
      else if (other.zone === from.zone) zoneDelta -= 1;
    }
    if (zoneDelta <= 0) return false;
  }
  return true;
}

/**
 * Returns the target that is best separated from the group's other replicas. Ties go to another machine
 * than that of `from`, and then to the least loaded node.
 */
function bestTarget(
  draft: DraftGroup,
  from: DraftNode,
  targets: readonly DraftNode[],
): DraftNode | undefined {
  let best: DraftNode | undefined;
  let min = Number.POSITIVE_INFINITY;
  for (const target of targets) {
    if (draft.draftNodes.includes(target)) continue;
    const isSameMachine = target.machine !== undefined && target.machine === from.machine;
    const penalty = colocationPenalty(target, draft, from) + (isSameMachine ? SAME_MACHINE_PENALTY : 0);
    if (penalty >= min) continue;
    best = target;
    min = penalty;
    if (penalty === 0) break;
  }
  return best;
}

/**
 * Returns the penalty for placing a replica on `node`, given the group's replicas other than the one on
 * `from`. A shared machine is forbidden, and one shared zone outweighs all shared hosts.
 */
function colocationPenalty(node: DraftNode, { draftNodes }: DraftGroup, from: DraftNode): number {
  let sum = 0;
  for (const other of draftNodes) {
    if (other === from) continue;
    if (node.machine !== undefined && node.machine === other.machine) return FORBIDDEN;
    if (node.zone === other.zone) sum += draftNodes.length;
    if (node.host === other.host) sum += 1;
  }
  return sum;
}

function addReplica(draft: DraftGroup, draftNode: DraftNode): void {
  draft.draftNodes.push(draftNode);
  draftNode.groups.add(draft);
  draftNode.load += draft.weight;
}

function removeReplica(draft: DraftGroup, draftNode: DraftNode): void {
  const at = draft.draftNodes.indexOf(draftNode);
  invariant(at >= 0, 'cannot remove a replica from a node that has none', {
    groupId: draft.groupId,
    nodeId: draftNode.nodeId,
  });
  draft.draftNodes.splice(at, 1);
  draftNode.groups.delete(draft);
  draftNode.load -= draft.weight;
}
