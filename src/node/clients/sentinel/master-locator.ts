/**
 * Chooses the node that Sentinel clients are sent to for a table, which they call its master. It is the
 * available node that leads the most slots (shards) of the table. A node is available if it is reachable and
 * not shutting down. Ties go to the node with the most replicas of the table and then to the lowest node id,
 * so nodes that know the same leaders name the same master.
 *
 * The choice affects only performance, because every node serves every key. It depends on this node's own
 * topology, leader cache and failure detector, and never on the placement manager. A node that appears to be
 * on the minority side of a partition names no master.
 */
import { userTables } from '../../../cluster/manager-table.js';
import {
  DEFAULT_TABLE_ID,
  type GroupInfo,
  type NodeInfo,
  type TableInfo,
} from '../../../cluster/topology.js';
import type {
  MasterView,
  QuorumStatus,
  SentinelNodeView,
  SentinelView,
} from '../../../commands/server/session.js';
import { type Env, pause } from '../../../runtime/env.js';
import type { Forwarder } from '../../routing/forwarder.js';
import type { LeaderCache } from '../../routing/leader-cache.js';
import type { TopologyView } from '../../topology/topology-view.js';
import { clusterNodeName } from '../redis-cluster/cluster-view.js';

/** How long a lookup waits for an election or a leadership transfer to finish. */
const LEADER_WAIT_MS = 500;
const LEADER_POLL_MS = 25;
/** How long the cached leader of a slot without a local replica is trusted. */
const REMOTE_LEADER_TTL_MS = 5000;

export interface LocatorNode {
  readonly nodeId: number;
  readonly stopping: boolean;
  readonly leaders: Pick<LeaderCache, 'get' | 'update'>;
  readonly replicas: { get(groupId: number): unknown };
  readonly router: { readonly forwarder: Pick<Forwarder, 'queryLeader'> };
  /** The unreachable peers that still lead slots, according to other nodes. */
  readonly health?: { readonly partitionedLeaderNodeIds: readonly number[] };
  topology(): TopologyView;
  members(groupId: number): readonly number[];
}

export interface PeerLiveness {
  isConnected(peer: number): boolean;
  isReachable(peer: number): boolean;
  isAvailable(peer: number): boolean;
}

interface LookupState {
  /** The lookup in progress, which concurrent callers share. */
  pending?: Promise<void> | undefined;
  refreshedAtMs: number;
  /** When a lookup first found a slot without an available leader. Undefined while all slots have one. */
  leaderlessSinceMs?: number | undefined;
}

/** The view of a node that is still loading its data, and therefore knows nothing about its peers. */
export const LOADING_SENTINEL: SentinelView = {
  isLoading: true,
  masterNames: () => [],
  findMaster: () => Promise.resolve(undefined),
  otherNodes: () => [],
  checkQuorum: () => undefined,
};

export class MasterLocator implements SentinelView {
  /** Called with each master that is found. */
  onMasterFound: (table: string, nodeId: number) => void = () => {};
  private readonly lookups = new Map<number, LookupState>();
  private queryRound = 0;

  constructor(
    private readonly env: Env,
    private readonly node: LocatorNode,
    private readonly peers: PeerLiveness,
  ) {}

  get isLoading(): boolean {
    return this.node.topology().tableById(DEFAULT_TABLE_ID) === undefined;
  }

  masterNames(): readonly string[] {
    return userTables(this.node.topology().topology.tables).map(({ name }) => name);
  }

  async findMaster(name: string): Promise<MasterView | undefined> {
    const table = this.node.topology().table(name);
    if (table === undefined) return undefined;
    const state = this.lookupState(table.tableId);
    state.pending ??= this.lookUpLeaders(table, state).finally(() => {
      state.pending = undefined;
    });
    await state.pending;
    const chosen = this.chooseMaster(table);
    if (chosen === undefined) return undefined;
    this.onMasterFound(name, chosen.nodeId);
    return {
      node: this.describe(chosen),
      epoch: this.node.topology().epoch,
      quorum: majority(table.replicas),
    };
  }

  otherNodes(): readonly SentinelNodeView[] {
    return this.nodes.filter(({ nodeId }) => nodeId !== this.node.nodeId).map((node) => this.describe(node));
  }

  checkQuorum(name: string): QuorumStatus | undefined {
    const table = this.node.topology().table(name);
    if (table === undefined) return undefined;
    return {
      availableNodes: this.nodes.filter(({ nodeId }) => this.isAvailable(nodeId)).length,
      slotsWithoutQuorum: table.groups.filter(({ groupId }) => !this.hasQuorum(groupId)).length,
    };
  }

  isAvailable(nodeId: number): boolean {
    return nodeId === this.node.nodeId ? !this.node.stopping : this.peers.isAvailable(nodeId);
  }

  isReachable(nodeId: number): boolean {
    return nodeId === this.node.nodeId || this.peers.isReachable(nodeId);
  }

  /** Returns whether the connection to the node is open, even if the node has gone silent. */
  isConnected(nodeId: number): boolean {
    return nodeId === this.node.nodeId || this.peers.isConnected(nodeId);
  }

  /** Returns whether the table's clients would probably be served better by another node. */
  shouldClientsLeave(table: TableInfo): boolean {
    return this.isPartitionedFromLeaders || this.isCutOff(table);
  }

  private get isPartitionedFromLeaders(): boolean {
    return (this.node.health?.partitionedLeaderNodeIds.length ?? 0) > 0;
  }

  /** Returns whether this node can serve no slot of the table, or reaches a minority of both slots and nodes. */
  private isCutOff({ groups }: TableInfo): boolean {
    const isServed = ({ groupId }: GroupInfo): boolean => {
      const leader = this.node.leaders.get(groupId)?.nodeId ?? 0;
      // This node's own leadership proves nothing, because the cache keeps it after the replica steps down.
      return (leader !== this.node.nodeId && this.isReachable(leader)) || this.hasQuorum(groupId);
    };
    const reachable = this.nodes.filter(({ nodeId }) => this.isReachable(nodeId)).length;
    if (reachable >= majority(this.nodes.length)) return !groups.some(isServed);
    return groups.filter(isServed).length * 2 < groups.length;
  }

  private get nodes(): readonly NodeInfo[] {
    return this.node.topology().topology.nodes;
  }

  describe({ nodeId, host, respPort }: NodeInfo): SentinelNodeView {
    const runId = clusterNodeName(this.node.topology().topology.clusterId, nodeId);
    return { runId, host, port: respPort, isAvailable: this.isAvailable(nodeId) };
  }

  private chooseMaster(table: TableInfo): NodeInfo | undefined {
    if (this.isCutOff(table)) return undefined;
    const candidates = new Map(
      this.nodes
        .filter(({ nodeId }) => this.isAvailable(nodeId))
        .map((node) => [node.nodeId, { node, leaders: 0, replicas: 0 }]),
    );
    for (const { groupId } of table.groups) {
      const leader = this.node.leaders.get(groupId)?.nodeId ?? 0;
      for (const nodeId of this.node.members(groupId)) {
        const candidate = candidates.get(nodeId);
        if (candidate !== undefined) candidate.replicas++;
      }
      const candidate = candidates.get(leader);
      if (candidate !== undefined) candidate.leaders++;
    }
    if (this.isPartitionedFromLeaders && candidates.size > 1) candidates.delete(this.node.nodeId);
    const ranked = [...candidates.values()].sort(
      (a, b) => b.leaders - a.leaders || b.replicas - a.replicas || a.node.nodeId - b.node.nodeId,
    );
    return ranked[0]?.node;
  }

  private hasQuorum(groupId: number): boolean {
    const members = this.node.members(groupId);
    return members.filter((nodeId) => this.isReachable(nodeId)).length >= majority(members.length);
  }

  /**
   * Brings the leader cache up to date for a table. The wait for missing leaders is counted from when they
   * were first missed, so a slot that has lost its quorum does not delay every lookup.
   */
  private async lookUpLeaders(table: TableInfo, state: LookupState): Promise<void> {
    const groupIds = table.groups.map(({ groupId }) => groupId);
    const isLeaderless = (groupId: number): boolean =>
      !this.isAvailable(this.node.leaders.get(groupId)?.nodeId ?? 0);
    if (this.env.monotonicMs() - state.refreshedAtMs >= REMOTE_LEADER_TTL_MS) {
      state.refreshedAtMs = this.env.monotonicMs();
      const stale = groupIds.filter((id) => this.node.replicas.get(id) === undefined || isLeaderless(id));
      if (stale.length > 0) await this.queryLeaders(stale);
    }
    let leaderless = groupIds.filter(isLeaderless);
    for (; leaderless.length > 0; leaderless = leaderless.filter(isLeaderless)) {
      state.leaderlessSinceMs ??= this.env.monotonicMs();
      if (this.env.monotonicMs() - state.leaderlessSinceMs >= LEADER_WAIT_MS) return;
      await this.queryLeaders(leaderless);
    }
    state.leaderlessSinceMs = undefined;
  }

  /** Asks one other member of each group for its leader, and allows a moment for the replies. */
  private async queryLeaders(groupIds: readonly number[]): Promise<void> {
    const { node } = this;
    this.queryRound++;
    for (const groupId of groupIds) {
      const members = node.members(groupId).filter((id) => id !== node.nodeId && this.isReachable(id));
      const member = members[this.queryRound % members.length];
      if (member === undefined) continue;
      node.router.forwarder.queryLeader(member, groupId, (leader) => node.leaders.update(groupId, leader));
    }
    await pause(this.env, LEADER_POLL_MS);
  }

  private lookupState(tableId: number): LookupState {
    const existing = this.lookups.get(tableId);
    if (existing !== undefined) return existing;
    for (const id of this.lookups.keys())
      if (this.node.topology().tableById(id) === undefined) this.lookups.delete(id);
    const state = { refreshedAtMs: Number.NEGATIVE_INFINITY };
    this.lookups.set(tableId, state);
    return state;
  }
}

function majority(count: number): number {
  return Math.floor(count / 2) + 1;
}
