/**
 * The leader cache: the leader of each Raft group, as far as this node knows. Entries come from the local
 * replicas, from hints in rejections, and from querying a member of the group.
 *
 * An entry is a (leader, term) pair and only moves to higher terms. A leader that has rejected a request or
 * gone silent is evicted until some node reports it again. A stale entry can cause a rejection but never a
 * wrong result, because requests carry the expected term. A report of "no leader in this term" expires,
 * because it may come from a removed member whose term is higher than the group's.
 */
import type { TableInfo } from '../../cluster/topology.js';
import type { Env, Timer } from '../../runtime/env.js';
import type { Leadership } from './forwarder.js';
import { LeaderHistory } from './leader-history.js';

const QUERY_INTERVAL_MS = 50;
/**
 * How long a report of "no leader" stays valid: longer than an election takes, but shorter than clients wait
 * for a leader.
 */
const NO_LEADER_TTL_MS = 3000;
/**
 * The constant term in `pruneAtSize`, which is twice the size of the cache after the last pruning plus this
 * number.
 */
const PRUNE_SLACK = 2;

export interface LeaderSources {
  /** Returns the nodes to query for the group's leader, including this node if it has a replica. */
  membersOf(groupId: number): readonly number[];
  queryLeader(nodeId: number, groupId: number, onReply: (leader: Leadership) => void): void;
}

interface CacheEntry {
  readonly leader: Leadership;
  readonly sinceMs: number;
}

export class LeaderCache {
  readonly history: LeaderHistory;
  private readonly entries = new Map<number, CacheEntry>();
  private readonly waiting = new Map<number, Set<() => void>>();
  /** For each node, the group that it was most recently reported to lead. */
  private readonly lastLed = new Map<number, number>();
  private queryTimer: Timer | undefined;
  private lastQueryMs = -Infinity;
  private round = 0;
  /** When `entries` reaches this size, the groups that no longer exist are removed from it. */
  private pruneAtSize = PRUNE_SLACK;

  constructor(
    private readonly env: Env,
    private readonly sources: LeaderSources,
  ) {
    this.history = new LeaderHistory(env);
  }

  get(groupId: number): Leadership | undefined {
    const leader = this.entries.get(groupId)?.leader;
    return leader?.nodeId === 0 ? undefined : leader;
  }

  /**
   * Returns the group that a node was most recently reported to lead, if the cache still lists the node as
   * its leader.
   */
  lastGroupLedBy(nodeId: number): number | undefined {
    const groupId = this.lastLed.get(nodeId);
    return groupId !== undefined && this.get(groupId)?.nodeId === nodeId ? groupId : undefined;
  }

  /**
   * Records a report of a group's leader. A report from an older term is ignored, unless the cache has only
   * an expired "no leader" entry.
   */
  update(groupId: number, leader: Leadership): void {
    const previous = this.entries.get(groupId);
    if (previous !== undefined && leader.term < previous.leader.term && !this.isExpired(previous)) return;
    // A term has at most one leader, so "no leader yet" must not overwrite it.
    if (previous !== undefined && leader.term === previous.leader.term && leader.nodeId === 0) return;
    const { nodeId, term } = leader;
    if (previous === undefined && this.entries.size >= this.pruneAtSize) this.prune();
    this.entries.set(groupId, { leader: { nodeId, term }, sinceMs: this.env.monotonicMs() });
    if (leader.nodeId === 0) return;
    this.history.onLeader(groupId, leader);
    this.lastLed.set(nodeId, groupId);
    const waiting = this.waiting.get(groupId);
    this.waiting.delete(groupId);
    for (const wake of waiting ?? []) wake();
  }

  /**
   * Evicts a leader that has rejected a request or is unreachable, unless the cache already has a different
   * leader or term.
   */
  invalidate(groupId: number, leader: Leadership): void {
    const cached = this.entries.get(groupId)?.leader;
    if (isSameLeadership(leader, cached)) this.entries.delete(groupId);
  }

  /**
   * Evicts the leaders of groups whose membership has changed, because reports from former members may no
   * longer be valid. The leader known to the local replica is kept, because a node that knew none of its
   * leaders would report itself as not ready.
   */
  membersChanged(groupIds: Iterable<number>, localLeadership: (groupId: number) => Leadership): void {
    for (const groupId of groupIds) {
      this.entries.delete(groupId);
      const leader = localLeadership(groupId);
      if (leader.nodeId !== 0) this.update(groupId, leader);
    }
  }

  /**
   * Returns true if all the leaders are known, and neither they nor the slots have changed within `forMs`. Only a replica
   * hears of an election, so the leaders are also queried now and then, for the benefit of later calls.
   */
  areStable(table: TableInfo, forMs: number): boolean {
    for (const { groupId } of table.groups) if (this.history.claimQuery(groupId)) this.queryMembers(groupId);
    return table.groups.every(({ groupId }) => this.get(groupId)) && this.history.isStable(table, forMs);
  }

  forgetNode(nodeId: number): void {
    for (const [groupId, { leader }] of [...this.entries])
      if (leader.nodeId === nodeId) this.entries.delete(groupId);
  }

  /**
   * Calls `wake` once, as soon as the group's leader is known. Until then, the members are queried in
   * rotation.
   */
  whenKnown(groupId: number, wake: () => void): void {
    const waiting = this.waiting.getOrInsertComputed(groupId, () => new Set());
    waiting.add(wake);
    // Query immediately, but at most once per `QUERY_INTERVAL_MS`. A member that keeps reporting a dead
    // leader must not cause a busy loop.
    this.scheduleQueries(Math.max(0, this.lastQueryMs + QUERY_INTERVAL_MS - this.env.monotonicMs()));
  }

  /** Resolves when the leaders of all the groups are known, or after `timeoutMs`. */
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
    this.history.retain((groupId) => this.sources.membersOf(groupId).length > 0);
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
      // Iterate over a copy. A reply from a local replica may wake a request that is rejected and waits again
      // synchronously, and that request belongs to the next round.
      for (const [groupId, waiting] of [...this.waiting]) {
        if (waiting.size === 0) this.waiting.delete(groupId);
        else this.queryGroup(groupId);
      }
      if (this.waiting.size > 0) this.scheduleQueries(QUERY_INTERVAL_MS);
    });
  }

  private queryMembers(groupId: number): void {
    for (const member of this.sources.membersOf(groupId))
      this.sources.queryLeader(member, groupId, (leader) => this.update(groupId, leader));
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
