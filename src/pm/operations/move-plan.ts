/**
 * Plans moves of copies: off nodes that are being drained, and from full nodes to empty ones. Pure and deterministic; once its moves are made,
 * planning again yields none.
 *
 * - A copy never goes to a node or machine that has another copy of its slot. Nor does it go where it shares a zone or a host with more of the slot's
 *   copies than before, unless it leaves a draining node and there is no better place.
 * - The caller decides what a copy weighs. Nodes within `EVEN` of the average are even enough: moving data costs more than it brings.
 * - Each move that evens brings two nodes closer together and so makes the sum of the squared loads smaller: planning terminates.
 */
import { invariant } from '../../util/assert.js';
import type { Place } from '../replica-placement.js';

export interface MoveNode extends Place {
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

const EVEN = 0.05;
/** Each move takes the best of this many copies: comparing all of a node's copies for each move would take quadratic time. */
const CHOICE_MAX = 32;

/** A node while the plan is made. Its machine, host and zone are numbers, not names: a large plan compares them a hundred million times. */
interface Holder {
  readonly nodeId: number;
  readonly role: MoveNode['role'];
  readonly machine: number | undefined;
  readonly host: number;
  readonly zone: number;
  load: number;
  readonly groups: Set<Draft>;
  /** Where in `groups` the last search for a copy ended. The next one goes on there, so that each copy gets its turn. */
  cursor?: Iterator<Draft>;
}

/** A group while the plan is made. */
interface Draft {
  readonly groupId: number;
  readonly weight: number;
  readonly holders: Holder[];
}

/** Zones and nodes that can take none of a node's copies. That stays true while the node gives copies away, so each is searched once. */
interface Closed {
  readonly zones: Set<number>;
  readonly nodes: Set<Holder>;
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
  const plan = new Plan(nodes, groups);
  const stuck = plan.emptyThoseThatLeave();
  if (even) plan.evenOut();
  return { moves: plan.moves(), stuck };
}

function holderOf(): (node: MoveNode) => Holder {
  const numbers = new Map<string, number>();
  const numberOf = (name: string): number => {
    const number = numbers.get(name) ?? numbers.size;
    numbers.set(name, number);
    return number;
  };
  return ({ nodeId, role, machine, host, zone }) => ({
    ...{ nodeId, role, load: 0, groups: new Set() },
    machine: machine === undefined ? undefined : numberOf(`machine ${machine}`),
    host: numberOf(`host ${host}`),
    zone: numberOf(`zone ${zone}`),
  });
}

class Plan {
  private readonly holders: readonly Holder[];
  /** Nodes that take copies, sorted by load, the emptiest first. */
  private readonly takers: Holder[];
  private readonly drafts: readonly Draft[];
  private readonly lightest: number;
  /** For each moved copy the node that it came from: moving it again only changes where it goes. */
  private readonly origins = new Map<Draft, Map<Holder, Holder>>();

  constructor(nodes: readonly MoveNode[], groups: readonly MoveGroup[]) {
    this.holders = [...nodes].sort((a, b) => a.nodeId - b.nodeId).map(holderOf());
    const byId = new Map(this.holders.map((holder) => [holder.nodeId, holder]));
    this.drafts = groups.map(({ groupId, nodeIds, weight }) => {
      const draft: Draft = { groupId, weight, holders: [] };
      for (const nodeId of nodeIds) {
        const holder = byId.get(nodeId);
        invariant(holder !== undefined, 'a copy on no node', { groupId, nodeId });
        join(draft, holder);
      }
      return draft;
    });
    this.lightest = groups.reduce((least, { weight }) => Math.min(least, weight), Number.POSITIVE_INFINITY);
    this.takers = this.holders.filter(({ role }) => role === 'takes');
    this.takers.sort((a, b) => a.load - b.load || a.nodeId - b.nodeId);
  }

  /** Moves all copies off the nodes that are being drained. Returns how many have nowhere to go. */
  emptyThoseThatLeave(): number {
    let stuck = 0;
    for (const from of this.holders.filter(({ role }) => role === 'leaves')) {
      for (const draft of [...from.groups]) {
        const to = bestFor(draft, from, this.takers);
        if (to === undefined) stuck += 1;
        else this.move(draft, from, to);
      }
    }
    return stuck;
  }

  evenOut(): void {
    if (this.takers.length < 2) return;
    const average = this.takers.reduce((sum, { load }) => sum + load, 0) / this.takers.length;
    for (let moved = true; moved; ) {
      moved = false;
      for (const from of [...this.takers].reverse()) {
        const closed: Closed = { zones: new Set(), nodes: new Set() };
        while (from.load > average && this.giveOne(from, average, closed)) moved = true;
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
  private giveOne(from: Holder, average: number, closed: Closed): boolean {
    const isFull = from.load > average * (1 + EVEN);
    for (const to of this.takers) {
      if (closed.zones.has(to.zone) || closed.nodes.has(to)) continue;
      const isWorthIt = isFull || to.load < average * (1 - EVEN);
      if (!isWorthIt || from.load - to.load <= this.lightest) return false;
      const draft = copyFor(from, to, Math.min(from.load, 2 * average - to.load) - average);
      if (draft !== undefined) {
        this.move(draft, from, to);
        return true;
      }
      closed.nodes.add(to);
      if (isZoneCrowded(from, to.zone)) closed.zones.add(to.zone);
    }
    return false;
  }

  private move(draft: Draft, from: Holder, to: Holder): void {
    invariant(!to.groups.has(draft), 'a copy moves to a node that has one', {
      groupId: draft.groupId,
      nodeId: to.nodeId,
    });
    leave(draft, from);
    join(draft, to);
    this.settle(from);
    this.settle(to);
    const origins = this.origins.get(draft) ?? new Map<Holder, Holder>();
    this.origins.set(draft, origins);
    const origin = origins.get(from) ?? from;
    origins.delete(from);
    if (origin !== to) origins.set(to, origin);
  }

  /** Restores the order of `takers` after this node's load has changed. */
  private settle(taker: Holder): void {
    let at = this.takers.indexOf(taker);
    if (at < 0) return;
    const swap = (next: number): void => {
      this.takers[at] = this.takers[next]!;
      this.takers[next] = taker;
      at = next;
    };
    while (at > 0 && this.takers[at - 1]!.load > taker.load) swap(at - 1);
    while (at + 1 < this.takers.length && this.takers[at + 1]!.load < taker.load) swap(at + 1);
  }
}

/**
 * The copy whose weight is closest to `weight`, among the next `CHOICE_MAX` that may go to `to` and would narrow the gap between the nodes' loads.
 * Undefined only if there is no such copy at all.
 */
function copyFor(from: Holder, to: Holder, weight: number): Draft | undefined {
  const gap = from.load - to.load;
  let best: Draft | undefined;
  for (let unseen = from.groups.size, choice = 0; unseen > 0 && choice < CHOICE_MAX; unseen--) {
    const draft = nextCopy(from);
    if (draft.weight >= gap || draft.holders.includes(to)) continue;
    if (crowding(to, draft, from) > crowding(from, draft, from)) continue;
    choice++;
    if (best === undefined || Math.abs(draft.weight - weight) < Math.abs(best.weight - weight)) best = draft;
  }
  return best;
}

/** The node's copies in turn, round and round. It must have one. */
function nextCopy(holder: Holder): Draft {
  const next = holder.cursor?.next();
  if (next?.done === false) return next.value;
  holder.cursor = holder.groups.values();
  return holder.cursor.next().value!;
}

/** Whether every copy on `from`, if moved to `zone`, would share its zone with more copies of its slot than it does now. */
function isZoneCrowded(from: Holder, zone: number): boolean {
  if (zone === from.zone) return false;
  for (const { holders } of from.groups) {
    let more = 0;
    for (const other of holders) {
      if (other === from) continue;
      if (other.zone === zone) more += 1;
      else if (other.zone === from.zone) more -= 1;
    }
    if (more <= 0) return false;
  }
  return true;
}

/** The node where the copy is furthest apart from the group's others; of equal ones the emptiest. */
function bestFor(draft: Draft, from: Holder, takers: readonly Holder[]): Holder | undefined {
  let best: Holder | undefined;
  let least = Number.POSITIVE_INFINITY;
  for (const taker of takers) {
    if (draft.holders.includes(taker)) continue;
    const crowd = crowding(taker, draft, from);
    if (crowd >= least) continue;
    best = taker;
    least = crowd;
    if (crowd === 0) break;
  }
  return best;
}

/**
 * A penalty for putting a copy on `one`, given the group's copies other than that on `from`. A shared machine is forbidden; a shared zone weighs more
 * than all shared hosts.
 */
function crowding(one: Holder, { holders }: Draft, from: Holder): number {
  let sum = 0;
  for (const other of holders) {
    if (other === from) continue;
    if (one.machine !== undefined && one.machine === other.machine) return Number.POSITIVE_INFINITY;
    if (one.zone === other.zone) sum += holders.length;
    if (one.host === other.host) sum += 1;
  }
  return sum;
}

function join(draft: Draft, holder: Holder): void {
  draft.holders.push(holder);
  holder.groups.add(draft);
  holder.load += draft.weight;
}

function leave(draft: Draft, holder: Holder): void {
  const at = draft.holders.indexOf(holder);
  invariant(at >= 0, 'a copy leaves a node that has none', { groupId: draft.groupId, nodeId: holder.nodeId });
  draft.holders.splice(at, 1);
  holder.groups.delete(draft);
  holder.load -= draft.weight;
}
