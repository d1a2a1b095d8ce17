/**
 * The health monitor: samples this node's view of the cluster once per report interval, covering unreachable
 * peers, blocked manager ports and replication lag. The reports to the placement manager (PM), the metrics
 * and /readyz all read the latest sample, so they agree with each other.
 */
import { desiredNodeIds } from '../../cluster/group-members.js';
import { isManagerTable } from '../../cluster/manager-table.js';
import {
  type IncomingSnapshot,
  isUnreachable,
  LAGGING_AFTER_MS,
  type NodeHealth,
  type UnreachablePeer,
} from '../../cluster/node-health.js';
import type { NodeInfo } from '../../cluster/topology.js';
import type { Env } from '../../runtime/env.js';
import type { RecentlyActiveReplicas } from '../replicas/active-replicas.js';
import type { Replicas } from '../replicas/replicas.js';
import type { NodeRuntime } from '../runtime.js';
import type { TopologyView } from '../topology/topology-view.js';
import { type FollowerLag, FollowerLagTracker } from './follower-lag.js';
import { ManagerPortProber } from './manager-port-prober.js';
import type { NodeHeartbeat } from './node-heartbeat.js';
import { PartitionedLeaders, type PartitionedLeadersDeps } from './partitioned-leaders.js';

export interface HealthMonitorDeps extends PartitionedLeadersDeps {
  readonly env: Pick<Env, 'monotonicMs'>;
  readonly runtime: Pick<NodeRuntime, 'canConnect'>;
  readonly replicas: Pick<Replicas, 'trackActiveReplicas'>;
  readonly nodeHeartbeat: Pick<NodeHeartbeat, 'isAvailable' | 'isConnected'>;
  readonly node: PartitionedLeadersDeps['node'] & {
    readonly nodeId: number;
    topology(): TopologyView;
    readonly settings: { readonly reportIntervalMs: number };
    readonly snapshots: { readonly incoming: readonly IncomingSnapshot[] };
  };
}

export class HealthMonitor {
  /** All lagging voters, including those below the reporting threshold and those on unreachable peers. */
  lags: readonly FollowerLag[] = [];
  private cachedReport: NodeHealth | undefined;
  private unreachablePeers: ReadonlyMap<number, UnreachablePeer> = new Map();
  /** The node list for which `unreachablePeers` was computed. */
  private sampledNodes: readonly NodeInfo[] = [];
  /**
   * Total time that this process has been observing its peers. Pauses of this process are excluded, because
   * they reveal nothing about the peers.
   */
  private observedMs = 0;
  private sampledAtMs: number;
  private readonly activeReplicas: RecentlyActiveReplicas;
  private readonly followerLags: FollowerLagTracker;
  private readonly managerPorts: ManagerPortProber;
  private readonly partitionedLeaders: PartitionedLeaders;

  constructor(private readonly deps: HealthMonitorDeps) {
    this.sampledAtMs = deps.env.monotonicMs();
    this.activeReplicas = deps.replicas.trackActiveReplicas();
    this.followerLags = new FollowerLagTracker(this.activeReplicas);
    this.managerPorts = new ManagerPortProber(
      async (host, port) => deps.runtime.canConnect?.(host, port) ?? true,
    );
    this.partitionedLeaders = new PartitionedLeaders(deps);
  }

  /** The peers that have been unreachable for longer than a reconnect takes. */
  get unreachableNodeIds(): readonly number[] {
    return [...this.unreachablePeers.values()].filter(isUnreachable).map(({ nodeId }) => nodeId);
  }

  get blockedManagerNodeIds(): readonly number[] {
    return this.managerPorts.blockedNodeIds;
  }

  /** The unreachable peers that still lead slots, according to other nodes. */
  get partitionedLeaderNodeIds(): readonly number[] {
    return this.partitionedLeaders.nodeIds;
  }

  sample(): void {
    const { env, node } = this.deps;
    const nowMs = env.monotonicMs();
    const elapsedMs = Math.round(Math.min(nowMs - this.sampledAtMs, 2 * node.settings.reportIntervalMs));
    this.sampledAtMs = nowMs;
    this.observedMs += elapsedMs;
    this.samplePeers(elapsedMs);
    const active = this.activeReplicas.take();
    this.lags = this.followerLags.sample(active, this.observedMs);
    this.managerPorts.probeIfDue(this.observedMs, () => this.managerCandidates());
    this.partitionedLeaders.check(this.unreachableNodeIds, active, this.observedMs);
  }

  report(): NodeHealth {
    const { node } = this.deps;
    // PM assumes that an unlisted node is reachable, so a newly added node must be sampled now rather than at
    // the next interval.
    if (node.topology().topology.nodes !== this.sampledNodes) this.samplePeers(0);
    this.cachedReport ??= {
      unreachablePeers: [...this.unreachablePeers.values()],
      blockedManagerNodeIds: this.blockedManagerNodeIds,
      laggingFollowers: this.lags
        .filter(({ nodeId, lagMs }) => lagMs >= LAGGING_AFTER_MS && !this.isUnreachable(nodeId))
        .map(({ groupId, nodeId, lagMs }) => ({ groupId, nodeId, lagMs })),
      incomingSnapshots: node.snapshots.incoming,
    };
    return this.cachedReport;
  }

  private isUnreachable(nodeId: number): boolean {
    const peer = this.unreachablePeers.get(nodeId);
    return peer !== undefined && isUnreachable(peer);
  }

  private samplePeers(elapsedMs: number): void {
    const { node, nodeHeartbeat } = this.deps;
    const unreachablePeers = new Map<number, UnreachablePeer>();
    this.sampledNodes = node.topology().topology.nodes;
    for (const { nodeId } of this.sampledNodes) {
      // List a peer that is shutting down as unreachable. Otherwise PM would mistake it for a running node
      // that has lost its session.
      if (nodeId === node.nodeId || nodeHeartbeat.isAvailable(nodeId)) continue;
      const previous = this.unreachablePeers.get(nodeId);
      const forMs = previous === undefined ? 0 : previous.forMs + elapsedMs;
      unreachablePeers.set(nodeId, { nodeId, forMs, isConnected: nodeHeartbeat.isConnected(nodeId) });
    }
    this.unreachablePeers = unreachablePeers;
    this.cachedReport = undefined;
  }

  private managerCandidates(): readonly NodeInfo[] {
    const { node, nodeHeartbeat } = this.deps;
    const view = node.topology();
    const group = view.topology.tables.find(isManagerTable)?.groups[0];
    return (group === undefined ? [] : desiredNodeIds(group))
      .filter((nodeId) => nodeHeartbeat.isAvailable(nodeId))
      .flatMap((nodeId) => view.node(nodeId) ?? []);
  }
}
