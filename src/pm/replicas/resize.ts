/**
 * Which nodes shall hold a table's slots when each slot gets more replicas, or fewer. Pure and deterministic.
 *
 * A slot only gains or only loses members. New ones are chosen as for a new table (pm/operations/move-plan.ts): by zones, hosts, load and shared sets, and never on the
 * machine of another member. Those that go are chosen the other way round: dead nodes first, then those that have no vote yet (so that taking back a
 * change undoes it and moves nothing), then those that share a zone or a host, then the fullest. Choosing slot by slot can leave some nodes fuller
 * than need be. So in the end choices are exchanged where that evens the load and puts no more copies of a slot into one zone or host. Each exchange
 * makes the sum of the squared loads smaller, so planning terminates.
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
  readonly alive: boolean;
}

export interface ResizeRequest {
  /** All known nodes; their `replicas` count what they hold of other tables. */
  readonly nodes: readonly ResizeNode[];
  readonly sets: readonly ResizeSet[];
  readonly replicas: number;
}

/** The members of one slot. */
export interface ResizeSet {
  readonly nodeIds: readonly number[];
  /** Members that have no vote yet. */
  readonly nonVoters: readonly number[];
  /** How many members this slot shall have, where that differs from the others. */
  readonly replicas?: number;
}

/** A slot's set while it is planned. */
interface DraftSet {
  readonly members: Candidate[];
  /** The nodes among which `balanceOnePath` may swap: for a growing slot the living non-members, else its living members that have a vote. */
  readonly eligible: readonly Candidate[];
}

/** The nodes of each slot afterwards: members that stay in their old order, then new ones. */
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

/** Removes the worst-placed member among those that the first matching reason picks, or among all if no reason matches. */
function removeMember(members: Candidate[], filters: readonly ((nodeId: number) => boolean)[]): void {
  const matches = filters.map((filter) => members.filter(({ nodeId }) => filter(nodeId)));
  const eligible = matches.find((list) => list.length > 0) ?? members;
  const worst = eligible.reduce((current, other) =>
    isBetterCandidate(other, current, members) ? current : other,
  );
  uncountReplica(worst, members);
  members.splice(members.indexOf(worst), 1);
}

/** Replaces one chosen member of a slot by another node. */
interface Swap {
  readonly draft: DraftSet;
  readonly out: Candidate;
  readonly into: Candidate;
}

/**
 * Makes the exchanges along one path that evens the load; returns false if there is none. The path may lead over other nodes: A gives a slot to B,
 * and B another one to C.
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

/** The possible exchanges: one for each pair of nodes is enough. */
function possibleSwaps(drafts: readonly DraftSet[]): ReadonlyMap<Candidate, ReadonlyMap<Candidate, Swap>> {
  const found = new Map<Candidate, Map<Candidate, Swap>>();
  for (const draft of drafts) {
    const { members, eligible } = draft;
    for (const out of eligible.filter((candidate) => members.includes(candidate))) {
      const swapsByTarget = found.get(out) ?? new Map<Candidate, Swap>();
      found.set(out, swapsByTarget);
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

/** The shortest path to a node that holds at least two copies fewer; no slot is changed twice along it. */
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

/** A penalty for putting the node beside these members: a shared machine is forbidden, and a shared zone weighs more than all shared hosts. */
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
