/**
 * Whether this node should get new clients, and if not, what it waits for: for /readyz, and for the log (node/stats/readiness-log.ts).
 *
 * It is not ready while it would refuse every command: before it has an identity, before there is a table, and when it has known no leader at all for
 * as long as clients wait for one. Elections are shorter, so a load balancer doesn't notice them. One slot without a leader does not make a node
 * unready: no other node could serve that slot, and if all nodes became unready, the balancer would be left without any. Only a node that has
 * just started waits for all of its slots, for a limited time.
 *
 * A leader counts only if this node reaches it. The node is also not ready while it is partitioned from a node that still leads slots, because
 * then other nodes can serve keys that this one cannot.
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
  /** Unreachable peers that still lead slots, according to other nodes. */
  readonly health?: { readonly partitionedLeaderNodeIds: readonly number[] };
  topology(): TopologyView;
  monotonicMs(): number;
  isReachable(nodeId: number): boolean;
  /** Nodes that have a replica of the group, or will have one soon. */
  members(groupId: number): readonly number[];
}

/** A slot without a leader for this long after a start is assumed to have lost its majority. */
const STARTUP_ELECTION_TIMEOUT_MS = 10_000;

export class Readiness {
  private hasBeenReady = false;
  /** When the node first knew a leader of any slot after its start. */
  private firstLeaderAtMs: number | undefined;
  private leaderlessSinceMs: number | undefined;
  /** The group whose leader is asked for: a node without replicas learns of no leader unless it asks. */
  private queriedGroupId: number | undefined;
  private readonly onLeaderKnown = (): void => {};
  /** What the whole cluster waits for, as the placement manager reports it; empty: nothing. */
  private notice = '';

  constructor(private readonly deps: ReadinessDeps) {}

  setNotice(notice: string): void {
    this.notice = notice;
  }

  /** Records that the node has been ready, and when it lost its last leader. Called whenever a slot changes, not only for /readyz. */
  update(): void {
    const view = this.deps.topology();
    // `reasons` is avoided here: during a start it would describe all waiting slots again each time that one gets a leader.
    for (const _ of this.localGroups(view))
      return void (this.startupBlocker(view) ?? this.hasEnoughLeaders(view));
  }

  /** Why the node should get no new clients; empty: it should. */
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

  private placementErrorSuffix(): string {
    const { placement } = this.deps;
    return placement?.sessionError ? `: ${placement.sessionError}` : '';
  }

  /** What the node waits for before its slots matter; undefined: nothing. */
  private startupBlocker(view: TopologyView): string | undefined {
    const { stopping, nodeId } = this.deps;
    if (stopping) return 'the node is shutting down';
    if (nodeId === 0) return `not registered with a placement manager yet${this.placementErrorSuffix()}`;
    if (view.isUnknown) return `no topology received yet${this.placementErrorSuffix()}`;
    if (userTables(view.topology.tables).length === 0)
      return `there is no table yet${this.notice && `: ${this.notice}`}`;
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

  /** Whether any group has a known leader. Stops at the first, as it is called whenever a slot changes. */
  private knowsAnyLeader(view: TopologyView): boolean {
    let hasLocalGroup = false;
    for (const { group } of this.localGroups(view)) {
      if (this.hasReachableLeader(group.groupId)) return true;
      hasLocalGroup = true;
    }
    return !hasLocalGroup && this.knowsAnyRemoteLeader(view);
  }

  private knowsAnyRemoteLeader(view: TopologyView): boolean {
    const groupIds = [...view.groups()].map(({ group }) => group.groupId);
    const isKnown = groupIds.some((groupId) => this.hasReachableLeader(groupId));
    const { leaders } = this.deps;
    if (this.queriedGroupId !== undefined) leaders.stopWaiting(this.queriedGroupId, this.onLeaderKnown);
    // Ask about another group each time: the last one may have no leader.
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
    // The cache still names a leader that has stepped down, until another one is elected. The local replica knows better.
    if (this.deps.replicas.get(groupId)?.leaderNodeId === 0) return false;
    const leader = this.deps.leaders.get(groupId)?.nodeId;
    return leader !== undefined && (leader === this.deps.nodeId || this.deps.isReachable(leader));
  }

  /** Whether all slots held here have a known leader. */
  private allLocalGroupsHaveLeaders(view: TopologyView): boolean {
    for (const { group } of this.localGroups(view)) if (!this.hasReachableLeader(group.groupId)) return false;
    return true;
  }

  private findLeaderless(view: TopologyView): readonly GroupLocation[] {
    return [...this.localGroups(view)].filter(({ group }) => !this.hasReachableLeader(group.groupId));
  }

  /** What the slots without a leader wait for. Nodes that can't be reached are named. */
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

  /** What this node's slots wait for, also while others are served; empty: nothing. */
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
