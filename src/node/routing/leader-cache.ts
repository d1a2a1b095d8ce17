/**
 * The leader of each group, as far as this node knows it: from its own replicas, from refusals, or by asking a member.
 *
 * An entry is (leader, term) and only moves to higher terms; a leader that refused or went silent is forgotten until
 * a node names it again. A stale entry costs a refusal, never a wrong answer: requests carry the term.
 * A report of "no leader in this term" expires: it may come from a removed member, whose term is higher than the group's.
 */
import type { Env, Timer } from '../../runtime/env.js';
import type { Leadership } from './forwarder.js';

const QUERY_INTERVAL_MS = 50;
/** How long a report of "no leader" holds: longer than an election takes, shorter than clients wait. */
const NO_LEADER_TTL_MS = 3000;
const PRUNE_SLACK = 2;

export interface LeaderSources {
  /** The nodes to ask for the group's leader, including this one if it has a replica. */
  membersOf(groupId: number): readonly number[];
  queryLeader(nodeId: number, groupId: number, onReply: (leader: Leadership) => void): void;
}

interface CacheEntry {
  readonly leader: Leadership;
  readonly sinceMs: number;
}

export class LeaderCache {
  private readonly entries = new Map<number, CacheEntry>();
  private readonly waiting = new Map<number, Set<() => void>>();
  /** For each node, the group that it was most recently reported to lead. */
  private readonly lastLed = new Map<number, number>();
  private queryTimer: Timer | undefined;
  private lastQueryMs = -Infinity;
  private round = 0;
  /** When `known` has this size, the groups that no longer exist are removed from it. */
  private pruneAtSize = PRUNE_SLACK;

  constructor(
    private readonly env: Env,
    private readonly sources: LeaderSources,
  ) {}

  get(groupId: number): Leadership | undefined {
    const leader = this.entries.get(groupId)?.leader;
    return leader?.nodeId === 0 ? undefined : leader;
  }

  /** The group that a node was most recently reported to lead, if that is still believed. */
  lastGroupLedBy(nodeId: number): number | undefined {
    const groupId = this.lastLed.get(nodeId);
    return groupId !== undefined && this.get(groupId)?.nodeId === nodeId ? groupId : undefined;
  }

  /** Records a report of a group's leader. One of an older term is ignored, unless an expired "no leader" is all that is known. */
  update(groupId: number, leader: Leadership): void {
    const previous = this.entries.get(groupId);
    if (previous !== undefined && leader.term < previous.leader.term && !this.isExpired(previous)) return;
    // A term has at most one leader, so "no leader yet" must not overwrite it.
    if (previous !== undefined && leader.term === previous.leader.term && leader.nodeId === 0) return;
    const { nodeId, term } = leader;
    if (previous === undefined && this.entries.size >= this.pruneAtSize) this.prune();
    this.entries.set(groupId, { leader: { nodeId, term }, sinceMs: this.env.monotonicMs() });
    if (leader.nodeId === 0) return;
    this.lastLed.set(nodeId, groupId);
    const waiting = this.waiting.get(groupId);
    this.waiting.delete(groupId);
    for (const wake of waiting ?? []) wake();
  }

  /** Forgets a leader that refused or can't be reached, unless a different leader or term is known by now. */
  invalidate(groupId: number, leader: Leadership): void {
    const cached = this.entries.get(groupId)?.leader;
    if (isSameLeadership(leader, cached)) this.entries.delete(groupId);
  }

  /**
   * Forgets the leaders of groups whose members have changed, since reports of former members may no longer hold. What the local replica knows
   * (`own`) is kept: a node that knew none of its leaders would report itself as not ready.
   */
  membersChanged(groupIds: Iterable<number>, localLeadership: (groupId: number) => Leadership): void {
    for (const groupId of groupIds) {
      this.entries.delete(groupId);
      const leader = localLeadership(groupId);
      if (leader.nodeId !== 0) this.update(groupId, leader);
    }
  }

  forgetNode(nodeId: number): void {
    for (const [groupId, { leader }] of [...this.entries])
      if (leader.nodeId === nodeId) this.entries.delete(groupId);
  }

  /** Calls `wake` once when a leader is known; meanwhile members are asked in turn. */
  whenKnown(groupId: number, wake: () => void): void {
    const waiting = this.waiting.get(groupId) ?? new Set();
    waiting.add(wake);
    this.waiting.set(groupId, waiting);
    // Ask at once, but at most every ASK_EVERY_MS: a member that keeps naming a dead leader must not cause a busy loop.
    this.scheduleQueries(Math.max(0, this.lastQueryMs + QUERY_INTERVAL_MS - this.env.monotonicMs()));
  }

  /** Resolves when each group's leader is known, or after `timeoutMs`. */
  async waitForLeaders(groupIds: readonly number[], timeoutMs: number): Promise<void> {
    const unknown = groupIds.filter((groupId) => this.get(groupId) === undefined);
    let remaining = unknown.length;
    if (remaining === 0) return;
    await new Promise<void>((resolve) => {
      const deadline = this.env.after(timeoutMs, () => {
        for (const groupId of unknown) this.stopWaiting(groupId, onKnown);
        resolve();
      });
      const onKnown = (): void => {
        if (--remaining > 0) return;
        deadline.cancel();
        resolve();
      };
      for (const groupId of unknown) this.whenKnown(groupId, onKnown);
    });
  }

  stopWaiting(groupId: number, wake: () => void): void {
    this.waiting.get(groupId)?.delete(wake);
  }

  private prune(): void {
    for (const groupId of this.entries.keys())
      if (this.sources.membersOf(groupId).length === 0) this.entries.delete(groupId);
    this.pruneAtSize = 2 * this.entries.size + PRUNE_SLACK;
  }

  private isExpired({ leader, sinceMs }: CacheEntry): boolean {
    return leader.nodeId === 0 && this.env.monotonicMs() - sinceMs > NO_LEADER_TTL_MS;
  }

  private scheduleQueries(delayMs: number): void {
    this.queryTimer ??= this.env.after(delayMs, () => {
      this.queryTimer = undefined;
      this.lastQueryMs = this.env.monotonicMs();
      this.round++;
      // Iterate over a copy: a local answer may wake a request that is refused and waits again synchronously. It belongs to the next round.
      for (const [groupId, waiting] of [...this.waiting]) {
        if (waiting.size === 0) this.waiting.delete(groupId);
        else this.queryGroup(groupId);
      }
      if (this.waiting.size > 0) this.scheduleQueries(QUERY_INTERVAL_MS);
    });
  }

  private queryGroup(groupId: number): void {
    const members = this.sources.membersOf(groupId);
    const member = members[this.round % Math.max(1, members.length)];
    if (member === undefined) return;
    this.sources.queryLeader(member, groupId, (leader) => this.update(groupId, leader));
  }
}

export function isSameLeadership(a: Leadership, b: Leadership | undefined): boolean {
  return a.nodeId === b?.nodeId && a.term === b.term;
}
