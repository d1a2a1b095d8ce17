/**
 * Chooses the nodes for a table's slots when the replica count goes up or down. The algorithm is
 * deterministic and performs no I/O.
 *
 * A slot either only gains or only loses members. New members are chosen as for a new table
 * (`pm/replica-placement.ts`): by zone, host, load and shared replica sets, and never on the same machine as
 * another member. Members are removed in this order:
 * - Members on nodes that are down.
 * - Members that are not voters yet, so that reverting a change undoes it without moving any data.
 * - Members that share a zone or a host.
 * - Members on the most loaded nodes.
 *
 * Choosing slot by slot can leave some nodes with more replicas than necessary. A final phase therefore swaps
 * choices wherever that balances the load without putting more replicas of a slot in one zone or on one host.
 * Each swap reduces the sum of the squared loads, so planning terminates.
 */
import { invariant } from '../../util/assert.js';
import {
  type Candidate,
  isBetterCandidate,
  type PlacementNode,
  sharesMachineWithAny,
  toCandidates,
} from '../replica-placement.js';

export interface ResizeNode extends PlacementNode {
  /** True if the node may receive new replicas. Members on other nodes are removed first. */
  readonly alive: boolean;
}

export interface ResizeRequest {
  /** All known nodes. Their `replicas` field counts only the replicas of other tables. */
  readonly nodes: readonly ResizeNode[];
  readonly sets: readonly ResizeSet[];
  readonly replicas: number;
}

/** The members of one slot. */
export interface ResizeSet {
  readonly nodeIds: readonly number[];
  /** The members that are not voters yet. */
  readonly nonVoters: readonly number[];
  /** The target number of members for this slot, if it differs from that of the other slots. */
  readonly replicas?: number;
}

/** A slot's replica set during planning. */
interface DraftSet {
  readonly members: Candidate[];
  /**
   * The nodes that `balanceOnePath` may swap in or out. For a growing slot these are the live non-members,
   * and otherwise its live voters.
   */
  readonly eligible: readonly Candidate[];
}

/**
 * Returns the nodes of each slot after the resize: the remaining members in their previous order, followed by
 * the new members.
 */
export function planResize(request: ResizeRequest): readonly (readonly number[])[] {
  const candidates = toCandidates(request.nodes);
  const alive = new Set(request.nodes.filter((node) => node.alive).map(({ nodeId }) => nodeId));
  const liveCandidates = candidates.filter(({ nodeId }) => alive.has(nodeId));
  const byId = new Map(candidates.map((candidate) => [candidate.nodeId, candidate]));
  const sets = request.sets.map((set) => set.nodeIds.map((nodeId) => requireCandidate(byId, nodeId)));
  for (const set of sets) for (const [at, member] of set.entries()) countReplica(member, set.slice(0, at));
  const drafts = sets.map((set, slot): DraftSet => {
    const members = [...set];
    const { nonVoters: nonVoterIds, replicas = request.replicas } = request.sets[slot]!;
    const nonVoters = new Set(nonVoterIds);
    const liveVoters = set.filter(({ nodeId }) => alive.has(nodeId) && !nonVoters.has(nodeId));
    const eligible =
      set.length < replicas ? liveCandidates.filter((candidate) => !set.includes(candidate)) : liveVoters;
    while (members.length < replicas) addMember(members, eligible);
    while (members.length > replicas)
      removeMember(members, [(id) => !alive.has(id), (id) => nonVoters.has(id)]);
    return { members, eligible };
  });
  const pathsMax = drafts.length * request.replicas;
  for (let paths = 0; paths < pathsMax && balanceOnePath(candidates, drafts); paths++) {}
  return drafts.map(({ members }) => members.map(({ nodeId }) => nodeId));
}

function requireCandidate(byId: ReadonlyMap<number, Candidate>, nodeId: number): Candidate {
  const member = byId.get(nodeId);
  invariant(member !== undefined, 'member is not a known node', { nodeId });
  return member;
}

function addMember(members: Candidate[], eligible: readonly Candidate[]): void {
  const allowed = eligible.filter(
    (candidate) => !members.includes(candidate) && !sharesMachineWithAny(candidate, members),
  );
  invariant(allowed.length > 0, 'replica count exceeds the number of machines', { members: members.length });
  const best = allowed.reduce((current, other) =>
    isBetterCandidate(other, current, members) ? other : current,
  );
  members.push(best);
  countReplica(best, members);
}

/**
 * Removes the worst-placed member among those selected by the first filter that matches any member, or among
 * all members if no filter matches.
 */
function removeMember(members: Candidate[], filters: readonly ((nodeId: number) => boolean)[]): void {
  const matches = filters.map((filter) => members.filter(({ nodeId }) => filter(nodeId)));
  const eligible = matches.find((list) => list.length > 0) ?? members;
  const worst = eligible.reduce((current, other) =>
    isBetterCandidate(other, current, members) ? current : other,
  );
  uncountReplica(worst, members);
  members.splice(members.indexOf(worst), 1);
}

/** Replaces one chosen member of a slot with another node. */
interface Swap {
  readonly draft: DraftSet;
  readonly out: Candidate;
  readonly into: Candidate;
}

/**
 * Performs the swaps along one path that improves the balance, and returns false if there is no such path.
 * The path may pass through other nodes: A gives one slot to B, and B gives another slot to C.
 */
function balanceOnePath(candidates: readonly Candidate[], drafts: readonly DraftSet[]): boolean {
  const swaps = possibleSwaps(drafts);
  const sources = [...candidates].sort((a, b) => b.load - a.load || a.nodeId - b.nodeId);
  for (const source of sources) {
    const path = shortestSwapPath(swaps, source);
    if (path === undefined) continue;
    for (const { draft, out, into } of path) {
      const at = draft.members.indexOf(out);
      invariant(at >= 0, 'cannot swap out a node that is not a member', { nodeId: out.nodeId });
      uncountReplica(out, draft.members);
      draft.members[at] = into;
      countReplica(into, draft.members);
    }
    return true;
  }
  return false;
}

/** Returns the possible swaps. One swap for each pair of nodes is enough. */
function possibleSwaps(drafts: readonly DraftSet[]): ReadonlyMap<Candidate, ReadonlyMap<Candidate, Swap>> {
  const found = new Map<Candidate, Map<Candidate, Swap>>();
  for (const draft of drafts) {
    const { members, eligible } = draft;
    for (const out of eligible.filter((candidate) => members.includes(candidate))) {
      const swapsByTarget = found.getOrInsertComputed(out, () => new Map<Candidate, Swap>());
      const others = members.filter((member) => member !== out);
      for (const into of eligible) {
        if (members.includes(into) || swapsByTarget.has(into)) continue;
        if (colocationPenalty(into, others) <= colocationPenalty(out, others))
          swapsByTarget.set(into, { draft, out, into });
      }
    }
  }
  return found;
}

/**
 * Returns the shortest path of swaps to a node that holds at least two fewer replicas. The path changes no
 * slot twice.
 */
function shortestSwapPath(
  swaps: ReadonlyMap<Candidate, ReadonlyMap<Candidate, Swap>>,
  source: Candidate,
): readonly Swap[] | undefined {
  const reached = new Set([source]);
  const paths: (readonly Swap[])[] = [[]];
  for (const path of paths) {
    for (const swap of swaps.get(path.at(-1)?.into ?? source)?.values() ?? []) {
      const isNew = !reached.has(swap.into) && path.every(({ draft }) => draft !== swap.draft);
      if (!isNew) continue;
      const longer = [...path, swap];
      if (swap.into.load <= source.load - 2) return longer;
      reached.add(swap.into);
      paths.push(longer);
    }
  }
  return undefined;
}

/**
 * Returns the penalty for placing a replica on `candidate` alongside these members. A shared machine is
 * forbidden, and one shared zone outweighs all shared hosts.
 */
function colocationPenalty(candidate: Candidate, others: readonly Candidate[]): number {
  if (sharesMachineWithAny(candidate, others)) return Number.POSITIVE_INFINITY;
  const zones = others.filter(({ zone }) => zone === candidate.zone).length;
  const hosts = others.filter(({ host }) => host === candidate.host).length;
  return zones * (others.length + 1) + hosts;
}

function countReplica(candidate: Candidate, members: readonly Candidate[]): void {
  candidate.load += 1;
  for (const other of members) adjustSharedSets(candidate, other, 1);
}

function uncountReplica(candidate: Candidate, members: readonly Candidate[]): void {
  candidate.load -= 1;
  for (const other of members) adjustSharedSets(candidate, other, -1);
}

function adjustSharedSets(first: Candidate, second: Candidate, delta: number): void {
  if (first === second) return;
  for (const [a, b] of [
    [first, second],
    [second, first],
  ] as const) {
    a.setsShared.set(b.nodeId, (a.setsShared.get(b.nodeId) ?? 0) + delta);
  }
}
