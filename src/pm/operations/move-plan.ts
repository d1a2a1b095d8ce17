/**
 * Plans moves of copies: off nodes that are being drained, and from full nodes to empty ones. Pure and deterministic; once its moves are made,
 * planning again yields none.
 *
 * - A copy never goes to a node or machine that has another copy of its slot. Nor does it go where it shares a zone or a host with more of the slot's
 *   copies than before, unless it leaves a draining node and there is no better place.
 * - The caller decides what a copy weighs. Nodes within `BALANCE_TOLERANCE` of the average are even enough: moving data costs more than it brings.
 * - Each move that evens brings two nodes closer together and so makes the sum of the squared loads smaller: planning terminates.
 */
import { invariant } from '../../util/assert.js';
import type { MachineLocation } from '../replica-placement.js';

export interface MoveNode extends MachineLocation {
  readonly nodeId: number;
  readonly host: string;
  readonly zone: string;
  /** `takes`: alive, and new copies may come. `leaves`: all its copies go. `stays`: neither, as while it is down. */
  readonly role: 'takes' | 'leaves' | 'stays';
}

export interface MoveGroup {
  readonly groupId: number;
  readonly nodeIds: readonly number[];
  /** Weight of each copy. */
  readonly weight: number;
}

export interface Move {
  readonly groupId: number;
  readonly fromNodeId: number;
  readonly toNodeId: number;
}

const BALANCE_TOLERANCE = 0.05;
/** Each move takes the best of this many copies: comparing all of a node's copies for each move would take quadratic time. */
const CANDIDATES_MAX = 32;

/** A node while the plan is made. Its machine, host and zone are numbers, not names: a large plan compares them a hundred million times. */
interface DraftNode {
  readonly nodeId: number;
  readonly role: MoveNode['role'];
  readonly machine: number | undefined;
  readonly host: number;
  readonly zone: number;
  load: number;
  readonly groups: Set<DraftGroup>;
  /** Where in `groups` the last search for a copy ended. The next one goes on there, so that each copy gets its turn. */
  cursor?: Iterator<DraftGroup>;
}

/** A group while the plan is made. */
interface DraftGroup {
  readonly groupId: number;
  readonly weight: number;
  readonly draftNodes: DraftNode[];
}

/** Zones and nodes that can take none of a node's copies. That stays true while the node gives copies away, so each is searched once. */
interface ExcludedTargets {
  readonly zones: Set<number>;
  readonly nodes: Set<DraftNode>;
}

export interface MovePlan {
  readonly moves: readonly Move[];
  /** Copies that should leave and have no other place. */
  readonly stuck: number;
}

/** With `even`, copies also move from full nodes to empty ones. */
export function planMoves(
  nodes: readonly MoveNode[],
  groups: readonly MoveGroup[],
  { even }: { readonly even: boolean },
): MovePlan {
  const plan = new MovePlanner(nodes, groups);
  const stuck = plan.drainNodes();
  if (even) plan.rebalance();
  return { moves: plan.moves(), stuck };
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
  /** Nodes that take copies, sorted by load, the emptiest first. */
  private readonly targets: DraftNode[];
  private readonly drafts: readonly DraftGroup[];
  private readonly minWeight: number;
  /** For each moved copy the node that it came from: moving it again only changes where it goes. */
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
    this.targets = this.draftNodes.filter(({ role }) => role === 'takes');
    this.targets.sort((a, b) => a.load - b.load || a.nodeId - b.nodeId);
  }

  /** Moves all copies off the nodes that are being drained. Returns how many have nowhere to go. */
  drainNodes(): number {
    let stuck = 0;
    for (const from of this.draftNodes.filter(({ role }) => role === 'leaves')) {
      for (const draft of [...from.groups]) {
        const to = bestTarget(draft, from, this.targets);
        if (to === undefined) stuck += 1;
        else this.move(draft, from, to);
      }
    }
    return stuck;
  }

  rebalance(): void {
    if (this.targets.length < 2) return;
    const average = this.targets.reduce((sum, { load }) => sum + load, 0) / this.targets.length;
    for (let moved = true; moved; ) {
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

  /** Moves one copy to the emptiest node that can take one. Returns false if no move would improve the balance enough. */
  private moveOneReplica(from: DraftNode, average: number, excluded: ExcludedTargets): boolean {
    const isOverloaded = from.load > average * (1 + BALANCE_TOLERANCE);
    for (const to of this.targets) {
      if (excluded.zones.has(to.zone) || excluded.nodes.has(to)) continue;
      const isWorthIt = isOverloaded || to.load < average * (1 - BALANCE_TOLERANCE);
      if (!isWorthIt || from.load - to.load <= this.minWeight) return false;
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
    const origins = this.origins.get(draft) ?? new Map<DraftNode, DraftNode>();
    this.origins.set(draft, origins);
    const origin = origins.get(from) ?? from;
    origins.delete(from);
    if (origin !== to) origins.set(to, origin);
  }

  /** Restores the order of `targets` after this node's load has changed. */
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
 * The copy whose weight is closest to `weight`, among the next `CANDIDATES_MAX` that may go to `to` and would narrow the gap between the nodes' loads.
 * Undefined only if there is no such copy at all.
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
    if (draft.weight >= gap || draft.draftNodes.includes(to)) continue;
    if (colocationPenalty(to, draft, from) > colocationPenalty(from, draft, from)) continue;
    candidateCount++;
    if (best === undefined || Math.abs(draft.weight - weight) < Math.abs(best.weight - weight)) best = draft;
  }
  return best;
}

/** The node's copies in turn, round and round. It must have one. */
function nextReplica(draftNode: DraftNode): DraftGroup {
  const next = draftNode.cursor?.next();
  if (next?.done === false) return next.value;
  draftNode.cursor = draftNode.groups.values();
  return draftNode.cursor.next().value!;
}

/** Whether every copy on `from`, if moved to `zone`, would share its zone with more copies of its slot than it does now. */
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

/** The node where the copy is furthest apart from the group's others; of equal ones the emptiest. */
function bestTarget(
  draft: DraftGroup,
  from: DraftNode,
  targets: readonly DraftNode[],
): DraftNode | undefined {
  let best: DraftNode | undefined;
  let min = Number.POSITIVE_INFINITY;
  for (const target of targets) {
    if (draft.draftNodes.includes(target)) continue;
    const penalty = colocationPenalty(target, draft, from);
    if (penalty >= min) continue;
    best = target;
    min = penalty;
    if (penalty === 0) break;
  }
  return best;
}

/**
 * A penalty for putting a copy on `one`, given the group's copies other than that on `from`. A shared machine is forbidden; a shared zone weighs more
 * than all shared hosts.
 */
function colocationPenalty(node: DraftNode, { draftNodes }: DraftGroup, from: DraftNode): number {
  let sum = 0;
  for (const other of draftNodes) {
    if (other === from) continue;
    if (node.machine !== undefined && node.machine === other.machine) return Number.POSITIVE_INFINITY;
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
