/**
 * The leader of each group, as far as this node knows it: from its own replicas, from refusals, or by asking a member.
 *
 * An entry is (leader, term) and only moves to higher terms; a leader that refused or went silent is forgotten until
 * a node names it again. A stale entry costs a refusal, never a wrong answer: requests carry the term.
 * A report of "no leader in this term" expires: it may come from a removed member, whose term is higher than the group's.
 */
import type { Env, Timer } from '../../runtime/env.js';
import type { Leadership } from './forwarder.js';

const ASK_EVERY_MS = 50;
/** How long a report of "no leader" holds: longer than an election takes, shorter than clients wait. */
const NO_LEADER_VALID_MS = 3000;
const PRUNE_SLACK = 2;

export interface LeaderSources {
  /** The nodes to ask for the group's leader, including this one if it has a replica. */
  membersOf(groupId: number): readonly number[];
  ask(nodeId: number, groupId: number, answer: (leader: Leadership) => void): void;
}

interface Known {
  readonly leader: Leadership;
  readonly sinceMs: number;
}

export class Leaders {
  private readonly known = new Map<number, Known>();
  private readonly waiting = new Map<number, Set<() => void>>();
  /** For each node, the group that it was most recently reported to lead. */
  private readonly lastLed = new Map<number, number>();
  private asker: Timer | undefined;
  private askedAtMs = -Infinity;
  private round = 0;
  /** When `known` has this size, the groups that no longer exist are removed from it. */
  private pruneAtSize = PRUNE_SLACK;

  constructor(
    private readonly env: Env,
    private readonly sources: LeaderSources,
  ) {}

  of(groupId: number): Leadership | undefined {
    const leader = this.known.get(groupId)?.leader;
    return leader?.nodeId === 0 ? undefined : leader;
  }

  /** The group that a node was most recently reported to lead, if that is still believed. */
  lastGroupLedBy(nodeId: number): number | undefined {
    const groupId = this.lastLed.get(nodeId);
    return groupId !== undefined && this.of(groupId)?.nodeId === nodeId ? groupId : undefined;
  }

  /** Records a report of a group's leader. One of an older term is ignored, unless an expired "no leader" is all that is known. */
  learn(groupId: number, leader: Leadership): void {
    const before = this.known.get(groupId);
    if (before !== undefined && leader.term < before.leader.term && !this.isOutdated(before)) return;
    // A term has at most one leader, so "no leader yet" must not overwrite it.
    if (before !== undefined && leader.term === before.leader.term && leader.nodeId === 0) return;
    const { nodeId, term } = leader;
    if (before === undefined && this.known.size >= this.pruneAtSize) this.prune();
    this.known.set(groupId, { leader: { nodeId, term }, sinceMs: this.env.monotonicMs() });
    if (leader.nodeId === 0) return;
    this.lastLed.set(nodeId, groupId);
    const waiting = this.waiting.get(groupId);
    this.waiting.delete(groupId);
    for (const wake of waiting ?? []) wake();
  }

  /** Forgets a leader that refused or can't be reached, unless a different leader or term is known by now. */
  doubt(groupId: number, leader: Leadership): void {
    const known = this.known.get(groupId)?.leader;
    if (same(leader, known)) this.known.delete(groupId);
  }

  /**
   * Forgets the leaders of groups whose members have changed, since reports of former members may no longer hold. What the local replica knows
   * (`own`) is kept: a node that knew none of its leaders would report itself as not ready.
   */
  membersChanged(groupIds: Iterable<number>, own: (groupId: number) => Leadership): void {
    for (const groupId of groupIds) {
      this.known.delete(groupId);
      const leader = own(groupId);
      if (leader.nodeId !== 0) this.learn(groupId, leader);
    }
  }

  forgetNode(nodeId: number): void {
    for (const [groupId, { leader }] of [...this.known])
      if (leader.nodeId === nodeId) this.known.delete(groupId);
  }

  /** Calls `wake` once when a leader is known; meanwhile members are asked in turn. */
  whenKnown(groupId: number, wake: () => void): void {
    const waiting = this.waiting.get(groupId) ?? new Set();
    waiting.add(wake);
    this.waiting.set(groupId, waiting);
    // Ask at once, but at most every ASK_EVERY_MS: a member that keeps naming a dead leader must not cause a busy loop.
    this.askSoon(Math.max(0, this.askedAtMs + ASK_EVERY_MS - this.env.monotonicMs()));
  }

  /** Resolves when each group's leader is known, or after `timeoutMs`. */
  async allKnown(groupIds: readonly number[], timeoutMs: number): Promise<void> {
    const unknown = groupIds.filter((groupId) => this.of(groupId) === undefined);
    let left = unknown.length;
    if (left === 0) return;
    await new Promise<void>((resolve) => {
      const deadline = this.env.after(timeoutMs, () => {
        for (const groupId of unknown) this.stopWaiting(groupId, woken);
        resolve();
      });
      const woken = (): void => {
        if (--left > 0) return;
        deadline.cancel();
        resolve();
      };
      for (const groupId of unknown) this.whenKnown(groupId, woken);
    });
  }

  stopWaiting(groupId: number, wake: () => void): void {
    this.waiting.get(groupId)?.delete(wake);
  }

  private prune(): void {
    for (const groupId of this.known.keys())
      if (this.sources.membersOf(groupId).length === 0) this.known.delete(groupId);
    this.pruneAtSize = 2 * this.known.size + PRUNE_SLACK;
  }

  private isOutdated({ leader, sinceMs }: Known): boolean {
    return leader.nodeId === 0 && this.env.monotonicMs() - sinceMs > NO_LEADER_VALID_MS;
  }

  private askSoon(delayMs: number): void {
    this.asker ??= this.env.after(delayMs, () => {
      this.asker = undefined;
      this.askedAtMs = this.env.monotonicMs();
      this.round++;
      // Iterate over a copy: a local answer may wake a request that is refused and waits again synchronously. It belongs to the next round.
      for (const [groupId, waiting] of [...this.waiting]) {
        if (waiting.size === 0) this.waiting.delete(groupId);
        else this.askOne(groupId);
      }
      if (this.waiting.size > 0) this.askSoon(ASK_EVERY_MS);
    });
  }

  private askOne(groupId: number): void {
    const members = this.sources.membersOf(groupId);
    const member = members[this.round % Math.max(1, members.length)];
    if (member === undefined) return;
    this.sources.ask(member, groupId, (leader) => this.learn(groupId, leader));
  }
}

export function same(a: Leadership, b: Leadership | undefined): boolean {
  return a.nodeId === b?.nodeId && a.term === b.term;
}
