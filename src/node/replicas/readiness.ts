/**
 * The readiness check: decides whether this node should receive new clients and, if not, gives the reason. It
 * backs /readyz and the log messages of `node/stats/readiness-log.ts`.
 *
 * A node is not ready while it would reject every command: before it has an identity, before any table
 * exists, and when it has known no leader at all for `no-leader-timeout-ms`. Elections take less time than
 * that, so a load balancer does not notice them. A single leaderless slot does not make a node unready,
 * because no other node could serve that slot either, and the load balancer would be left with no nodes. Only
 * a node that has just started waits for all of its slots to have leaders, and only for a limited time.
 *
 * A leader counts only if this node can reach it. The node is also not ready while it is partitioned from a
 * node that still leads slots, because other nodes can then serve keys that this node cannot.
 */
import { userTables } from '../../cluster/manager-table.js';
import type { PlacementClient } from '../../cluster/topology.js';
import { plural } from '../../util/plural.js';
import type { NodeSettings } from '../config/settings.js';
import type { LeaderCache } from '../routing/leader-cache.js';
import { hasDesiredReplica } from '../topology/members.js';
import type { GroupLocation, TopologyView } from '../topology/topology-view.js';
import type { Replicas } from './replicas.js';

export interface ReadinessDeps {
  readonly stopping: boolean;
  readonly nodeId: number;
  readonly replicas: Pick<Replicas, 'get'>;
  readonly leaders: Pick<LeaderCache, 'get' | 'whenKnown' | 'stopWaiting'>;
  readonly placement: Pick<PlacementClient, 'sessionError'> | undefined;
  readonly settings: { readonly router: Pick<NodeSettings['router'], 'noLeaderTimeoutMs'> };
  /** The unreachable peers that still lead slots, according to other nodes. */
  readonly health?: { readonly partitionedLeaderNodeIds: readonly number[] };
  topology(): TopologyView;
  monotonicMs(): number;
  isReachable(nodeId: number): boolean;
  /** Returns the ids of the nodes that have a replica of the group or are about to get one. */
  members(groupId: number): readonly number[];
}

/** A slot that has no leader for this long after startup is assumed to have lost its quorum. */
const STARTUP_ELECTION_TIMEOUT_MS = 10_000;

export class Readiness {
  private hasBeenReady = false;
  /** When the node first learned of a leader of any slot after startup. */
  private firstLeaderAtMs: number | undefined;
  private leaderlessSinceMs: number | undefined;
  /**
   * The group whose leader is being queried. A node without replicas learns about leaders only by querying
   * other nodes.
   */
  private queriedGroupId: number | undefined;
  private readonly onLeaderKnown = (): void => {};
  /**
   * What the whole cluster is waiting for, as reported by the placement manager. Empty if it is not waiting.
   */
  private notice = '';

  constructor(private readonly deps: ReadinessDeps) {}

  setNotice(notice: string): void {
    this.notice = notice;
  }

  /**
   * Records whether the node has been ready, and when it lost its last leader. Called whenever a slot
   * changes, not only for /readyz.
   */
  update(): void {
    const view = this.deps.topology();
    // Avoid calling `reasons` here. During startup it would describe all waiting slots again each time one of
    // them got a leader.
    for (const _ of this.localGroups(view))
      return void (this.startupBlocker(view) ?? this.hasEnoughLeaders(view));
  }

  /**
   * Returns the reasons why the node should not receive new clients. An empty list means that the node is
   * ready.
   */
  reasons(): readonly string[] {
    const view = this.deps.topology();
    const reason = this.startupBlocker(view);
    if (reason !== undefined) return [reason];
    const suffix = this.placementErrorSuffix();
    if (!this.hasEnoughLeaders(view))
      return [`${this.describeLeaderless(view, this.findLeaderless(view))}${suffix}`];
    return (this.deps.health?.partitionedLeaderNodeIds ?? []).map(
      (nodeId) => `${describeNode(view, nodeId)} leads slots but is unreachable from this node`,
    );
  }

  /** Counts the slots of user tables that this node cannot use. Unlike PM's count, this needs no PM leader. */
  countUnavailableSlots(): number {
    const { deps } = this;
    const isUnavailable = (groupId: number): boolean => {
      if (deps.replicas.get(groupId) !== undefined) return !this.hasReachableLeader(groupId);
      // The node learns the leader of a remote slot only when a client uses the slot.
      const members = deps.members(groupId);
      return members.filter((nodeId) => deps.isReachable(nodeId)).length * 2 <= members.length;
    };
    const groups = userTables(deps.topology().topology.tables).flatMap((table) => table.groups);
    return groups.filter(({ groupId }) => isUnavailable(groupId)).length;
  }

  private placementErrorSuffix(): string {
    const { placement } = this.deps;
    return placement?.sessionError ? `: ${placement.sessionError}` : '';
  }

  /**
   * Returns the reason why the node is not ready regardless of the state of its slots, or undefined if there
   * is none.
   */
  private startupBlocker(view: TopologyView): string | undefined {
    const { stopping, nodeId } = this.deps;
    if (stopping) return 'the node is shutting down';
    if (nodeId === 0) return `not registered with a placement manager yet${this.placementErrorSuffix()}`;
    if (view.isUnknown) return `no topology received yet${this.placementErrorSuffix()}`;
    if (userTables(view.topology.tables).length === 0)
      return `no table has been created yet${this.notice && `: ${this.notice}`}`;
    return undefined;
  }

  private hasEnoughLeaders(view: TopologyView): boolean {
    const nowMs = this.deps.monotonicMs();
    if (!this.knowsAnyLeader(view)) {
      this.leaderlessSinceMs ??= nowMs;
      const isElection = nowMs - this.leaderlessSinceMs < this.deps.settings.router.noLeaderTimeoutMs;
      return this.hasBeenReady && isElection;
    }
    this.leaderlessSinceMs = undefined;
    if (this.hasBeenReady) return true;
    this.firstLeaderAtMs ??= nowMs;
    this.hasBeenReady =
      this.allLocalGroupsHaveLeaders(view) || nowMs - this.firstLeaderAtMs >= STARTUP_ELECTION_TIMEOUT_MS;
    return this.hasBeenReady;
  }

  /**
   * Returns whether any group has a known leader. Stops at the first match, because it runs whenever a slot
   * changes.
   */
  private knowsAnyLeader(view: TopologyView): boolean {
    let hasLocalGroup = false;
    for (const { group } of this.localGroups(view)) {
      if (this.hasReachableLeader(group.groupId)) return true;
      // A quarantined replica no longer hears from its leader.
      hasLocalGroup ||= !this.hasBeenReady || this.deps.replicas.get(group.groupId) !== undefined;
    }
    return !hasLocalGroup && this.knowsAnyRemoteLeader(view);
  }

  private knowsAnyRemoteLeader(view: TopologyView): boolean {
    const groupIds = [...view.groups()].map(({ group }) => group.groupId);
    const isKnown = groupIds.some((groupId) => this.hasReachableLeader(groupId));
    const { leaders } = this.deps;
    if (this.queriedGroupId !== undefined) leaders.stopWaiting(this.queriedGroupId, this.onLeaderKnown);
    // Query a different group each time, because the previous group may have no leader.
    this.queriedGroupId = isKnown
      ? undefined
      : groupIds[(groupIds.indexOf(this.queriedGroupId ?? -1) + 1) % groupIds.length];
    if (this.queriedGroupId !== undefined) leaders.whenKnown(this.queriedGroupId, this.onLeaderKnown);
    return isKnown;
  }

  private *localGroups(view: TopologyView): Iterable<GroupLocation> {
    const { nodeId, replicas } = this.deps;
    for (const location of view.groupsOnNode(nodeId))
      if (hasDesiredReplica(location.group, nodeId, replicas.get(location.group.groupId))) yield location;
  }

  private hasReachableLeader(groupId: number): boolean {
    // The leader cache still lists a leader that has stepped down, until a new one is elected. The local
    // replica is more up to date.
    if (this.deps.replicas.get(groupId)?.leaderNodeId === 0) return false;
    const leader = this.deps.leaders.get(groupId)?.nodeId;
    return leader !== undefined && (leader === this.deps.nodeId || this.deps.isReachable(leader));
  }

  /** Returns whether every slot that has a replica on this node has a known leader. */
  private allLocalGroupsHaveLeaders(view: TopologyView): boolean {
    for (const { group } of this.localGroups(view)) if (!this.hasReachableLeader(group.groupId)) return false;
    return true;
  }

  private findLeaderless(view: TopologyView): readonly GroupLocation[] {
    return [...this.localGroups(view)].filter(({ group }) => !this.hasReachableLeader(group.groupId));
  }

  /** Describes the leaderless slots, and names their members that this node cannot reach. */
  private describeLeaderless(view: TopologyView, leaderless: readonly GroupLocation[]): string {
    const { deps } = this;
    const members = new Set(leaderless.flatMap(({ group }) => deps.members(group.groupId)));
    const unreachable = [...members]
      .filter((nodeId) => nodeId !== deps.nodeId && !deps.isReachable(nodeId))
      .sort((a, b) => a - b);
    const names = unreachable.map((nodeId) => describeNode(view, nodeId));
    const reason = names.length === 0 ? '' : `; unreachable nodes: ${names.join(', ')}`;
    const slots =
      leaderless.length === 0 ? 'no slot has a' : `${plural(leaderless.length, 'slot has', 'slots have')} no`;
    return `${slots} leader known to this node${reason}`;
  }

  /**
   * Returns what this node or its slots are waiting for, even if the node is ready because other slots have
   * leaders. Empty if nothing is waiting.
   */
  waitReason(): string {
    const view = this.deps.topology();
    const leaderless = this.findLeaderless(view);
    return this.reasons()[0] ?? (leaderless.length > 0 ? this.describeLeaderless(view, leaderless) : '');
  }
}

function describeNode(view: TopologyView, nodeId: number): string {
  const node = view.node(nodeId);
  return node === undefined ? `node ${nodeId}` : `${node.name} (${node.host}:${node.peerPort})`;
}
