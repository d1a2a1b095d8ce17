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
  candidatesOf,
  isBetter,
  isOnMachineOf,
  type PlacementNode,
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
  readonly absent: readonly number[];
  /** How many members this slot shall have, where that differs from the others. */
  readonly replicas?: number;
}

/** A slot's set while it is planned. */
interface Draft {
  readonly members: Candidate[];
  /** The nodes among which `evenOut` may swap: for a growing slot the living non-members, else its living members that have a vote. */
  readonly choice: readonly Candidate[];
}

/** The nodes of each slot afterwards: members that stay in their old order, then new ones. */
export function planResize(request: ResizeRequest): readonly (readonly number[])[] {
  const candidates = candidatesOf(request.nodes);
  const alive = new Set(request.nodes.filter((node) => node.alive).map(({ nodeId }) => nodeId));
  const living = candidates.filter(({ nodeId }) => alive.has(nodeId));
  const byId = new Map(candidates.map((candidate) => [candidate.nodeId, candidate]));
  const sets = request.sets.map((set) => set.nodeIds.map((nodeId) => memberOf(byId, nodeId)));
  for (const set of sets) for (const [at, member] of set.entries()) join(member, set.slice(0, at));
  const drafts = sets.map((set, slot): Draft => {
    const members = [...set];
    const { absent: withoutVote, replicas = request.replicas } = request.sets[slot]!;
    const absent = new Set(withoutVote);
    const lasting = set.filter(({ nodeId }) => alive.has(nodeId) && !absent.has(nodeId));
    const choice = set.length < replicas ? living.filter((candidate) => !set.includes(candidate)) : lasting;
    while (members.length < replicas) add(members, choice);
    while (members.length > replicas) drop(members, [(id) => !alive.has(id), (id) => absent.has(id)]);
    return { members, choice };
  });
  const waysMax = drafts.length * request.replicas;
  for (let ways = 0; ways < waysMax && evenOut(candidates, drafts); ways++) {}
  return drafts.map(({ members }) => members.map(({ nodeId }) => nodeId));
}

function memberOf(byId: ReadonlyMap<number, Candidate>, nodeId: number): Candidate {
  const member = byId.get(nodeId);
  invariant(member !== undefined, 'a member that is no node', { nodeId });
  return member;
}

function add(members: Candidate[], choice: readonly Candidate[]): void {
  const rest = choice.filter(
    (candidate) => !members.includes(candidate) && !isOnMachineOf(candidate, members),
  );
  invariant(rest.length > 0, 'more replicas than machines', { members: members.length });
  const best = rest.reduce((one, other) => (isBetter(other, one, members) ? other : one));
  members.push(best);
  join(best, members);
}

/** Removes the worst-placed member among those that the first matching reason picks, or among all if no reason matches. */
function drop(members: Candidate[], reasons: readonly ((nodeId: number) => boolean)[]): void {
  const firsts = reasons.map((fits) => members.filter(({ nodeId }) => fits(nodeId)));
  const choice = firsts.find((some) => some.length > 0) ?? members;
  const worst = choice.reduce((one, other) => (isBetter(other, one, members) ? one : other));
  leave(worst, members);
  members.splice(members.indexOf(worst), 1);
}

/** Replaces one chosen member of a slot by another node. */
interface Exchange {
  readonly draft: Draft;
  readonly out: Candidate;
  readonly into: Candidate;
}

/**
 * Makes the exchanges along one path that evens the load; returns false if there is none. The path may lead over other nodes: A gives a slot to B,
 * and B another one to C.
 */
function evenOut(candidates: readonly Candidate[], drafts: readonly Draft[]): boolean {
  const exchanges = exchangesOf(drafts);
  const sources = [...candidates].sort((a, b) => b.load - a.load || a.nodeId - b.nodeId);
  for (const source of sources) {
    const way = shortestWay(exchanges, source);
    if (way === undefined) continue;
    for (const { draft, out, into } of way) {
      const at = draft.members.indexOf(out);
      invariant(at >= 0, 'a node gives up a copy that it has not', { nodeId: out.nodeId });
      leave(out, draft.members);
      draft.members[at] = into;
      join(into, draft.members);
    }
    return true;
  }
  return false;
}

/** The possible exchanges: one for each pair of nodes is enough. */
function exchangesOf(drafts: readonly Draft[]): ReadonlyMap<Candidate, ReadonlyMap<Candidate, Exchange>> {
  const found = new Map<Candidate, Map<Candidate, Exchange>>();
  for (const draft of drafts) {
    const { members, choice } = draft;
    for (const out of choice.filter((candidate) => members.includes(candidate))) {
      const ways = found.get(out) ?? new Map<Candidate, Exchange>();
      found.set(out, ways);
      const others = members.filter((member) => member !== out);
      for (const into of choice) {
        if (members.includes(into) || ways.has(into)) continue;
        if (crowding(into, others) <= crowding(out, others)) ways.set(into, { draft, out, into });
      }
    }
  }
  return found;
}

/** The shortest path to a node that holds at least two copies fewer; no slot is changed twice along it. */
function shortestWay(
  exchanges: ReadonlyMap<Candidate, ReadonlyMap<Candidate, Exchange>>,
  source: Candidate,
): readonly Exchange[] | undefined {
  const reached = new Set([source]);
  const ways: (readonly Exchange[])[] = [[]];
  for (const way of ways) {
    for (const exchange of exchanges.get(way.at(-1)?.into ?? source)?.values() ?? []) {
      const isNew = !reached.has(exchange.into) && way.every(({ draft }) => draft !== exchange.draft);
      if (!isNew) continue;
      const longer = [...way, exchange];
      if (exchange.into.load <= source.load - 2) return longer;
      reached.add(exchange.into);
      ways.push(longer);
    }
  }
  return undefined;
}

/** A penalty for putting the node beside these members: a shared machine is forbidden, and a shared zone weighs more than all shared hosts. */
function crowding(candidate: Candidate, others: readonly Candidate[]): number {
  if (isOnMachineOf(candidate, others)) return Number.POSITIVE_INFINITY;
  const zones = others.filter(({ zone }) => zone === candidate.zone).length;
  const hosts = others.filter(({ host }) => host === candidate.host).length;
  return zones * (others.length + 1) + hosts;
}

function join(candidate: Candidate, members: readonly Candidate[]): void {
  candidate.load += 1;
  for (const other of members) meet(candidate, other, 1);
}

function leave(candidate: Candidate, members: readonly Candidate[]): void {
  candidate.load -= 1;
  for (const other of members) meet(candidate, other, -1);
}

function meet(one: Candidate, other: Candidate, times: number): void {
  if (one === other) return;
  for (const [a, b] of [
    [one, other],
    [other, one],
  ] as const) {
    a.setsShared.set(b.nodeId, (a.setsShared.get(b.nodeId) ?? 0) + times);
  }
}
