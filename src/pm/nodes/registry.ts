/**
 * What nodes report to PM: sessions and last reports. Memory only, rebuilt within a second or two after PM starts; nothing
 * durable depends on it.
 *
 * A node is alive when its session is up and it reported within `LIVENESS_TIMEOUT_MS`. A group's leader is the replica that reports the role of leader with the
 * highest term. A report is kept after its session ended, so that status can show what was last known.
 */

import type { Activity } from '../../cluster/activity.js';
import type { Mismatch } from '../../cluster/consistency.js';
import type {
  CorruptMember,
  GroupMember,
  NodeReport,
  ReplicaReport,
  Topology,
  TransferOrder,
} from '../../cluster/topology.js';
import { type Env, pause } from '../../runtime/env.js';
import { maxOf } from '../../util/lists.js';
import { UtilizationTracker } from '../slots/utilization.js';
import { SlotLoads, SustainedLoads } from './slot-loads.js';

export const LIVENESS_TIMEOUT_MS = 5000;
/** The longest wait for nodes to report a new topology's epoch. */
const PROPAGATION_TIMEOUT_MS = 2000;
const PROPAGATION_POLL_MS = 10;

/** PM's end of one node's session. */
export interface NodeSession {
  readonly nodeId: number;
  sendTopology(topology: Topology): void;
  sendTransfers(orders: readonly TransferOrder[]): void;
  /** Sends the text that says what the cluster is waiting for; empty if it waits for nothing. */
  sendNotice(text: string): void;
  end(reason: string): void;
}

export interface LeaderView {
  readonly nodeId: number;
  readonly report: ReplicaReport;
  /** When PM first saw this node lead in this term, on the monotonic clock. */
  readonly sinceMs: number;
}

interface KnownNode {
  session: NodeSession | undefined;
  report: NodeReport | undefined;
  /** group -> replica of the last report. */
  replicas: ReadonlyMap<number, ReplicaReport>;
  /** group -> what is wrong with this node's member of it. */
  corrupt: ReadonlyMap<number, CorruptMember>;
  lastSeenMs: number;
  /** When the session began. */
  upSinceMs: number;
  /** True once the node has reported in this session. */
  hasReported: boolean;
  rollbackWarning?: string;
}

export class NodeRegistry {
  readonly loads = new SlotLoads();
  readonly utilization = new UtilizationTracker();
  /** The rollback warning of the node that carries this PM, which may have no session here while no PM leads. Empty for other nodes. */
  ownRollbackWarning: (nodeId: number) => string = () => '';
  private readonly sustainedLoads = new SustainedLoads();
  private readonly nodes = new Map<number, KnownNode>();
  /** Nodes whose last report names a damaged member. A planner needs them after each report: this set saves a scan of all nodes. */
  private readonly corruptNodes = new Set<number>();
  private readonly leaders = new Map<number, LeaderView>();
  /** group -> nodes whose last report has a replica of it. */
  private readonly holders = new Map<number, Set<number>>();

  constructor(private readonly env: Env) {}

  noteLoads(nodeId: number, activity: Pick<Activity, 'spanMs' | 'slots' | 'process'>): void {
    const nowMs = this.env.monotonicMs();
    this.loads.record(nowMs, activity);
    this.sustainedLoads.record(nowMs, activity);
    this.utilization.record(nowMs, nodeId, activity);
  }

  loadOf(groupId: number): number {
    return this.loads.rate(groupId, this.env.monotonicMs());
  }

  sustainedLoadOf(groupId: number): number {
    return this.sustainedLoads.rate(groupId, this.env.monotonicMs());
  }

  /** A newer session of a node replaces the older one. */
  attach(session: NodeSession): void {
    const node = this.getOrCreateEntry(session.nodeId);
    node.session?.end('replaced by a newer session from the same node');
    node.session = session;
    node.lastSeenMs = this.env.monotonicMs();
    node.upSinceMs = node.lastSeenMs;
    node.hasReported = false;
  }

  detach(session: NodeSession): void {
    const node = this.nodes.get(session.nodeId);
    if (node?.session !== session) return;
    node.session = undefined;
    this.forgetLeadership(session.nodeId, () => true);
  }

  report(report: NodeReport): void {
    const node = this.getOrCreateEntry(report.nodeId);
    // A report without changes of replicas has the same array object as the last one (rpc/placement/report-delta.ts).
    const replicasChanged = !node.hasReported || node.report?.replicas !== report.replicas;
    node.report = report;
    node.hasReported = true;
    node.corrupt = new Map(report.damaged?.map((member) => [member.groupId, member]));
    if (node.corrupt.size > 0) this.corruptNodes.add(report.nodeId);
    else this.corruptNodes.delete(report.nodeId);
    node.lastSeenMs = this.env.monotonicMs();
    if (replicasChanged) this.noteReplicas(node, report);
  }

  private noteReplicas(node: KnownNode, report: NodeReport): void {
    const replicas = new Map(report.replicas.map((replica) => [replica.groupId, replica]));
    this.updateHolders(report.nodeId, node.replicas, replicas);
    this.forgetLeadership(report.nodeId, (groupId) => replicas.get(groupId)?.role !== 'leader');
    node.replicas = replicas;
    for (const replica of report.replicas) {
      if (replica.role === 'leader') this.noteLeader(report.nodeId, replica);
    }
  }

  isAlive(nodeId: number): boolean {
    const node = this.nodes.get(nodeId);
    return node?.session !== undefined && this.env.monotonicMs() - node.lastSeenMs <= LIVENESS_TIMEOUT_MS;
  }

  /** The node is alive and has reported in this session. */
  hasReportedInSession(nodeId: number): boolean {
    return this.isAlive(nodeId) && this.nodes.get(nodeId)!.hasReported;
  }

  /** Milliseconds since the session came up; 0 for a node that is not alive. */
  upForMs(nodeId: number): number {
    return this.isAlive(nodeId) ? this.env.monotonicMs() - this.nodes.get(nodeId)!.upSinceMs : 0;
  }

  /** Time since the node's last report or the start of its session; infinite if this PM has never heard from it. */
  silentForMs(nodeId: number): number {
    return this.env.monotonicMs() - (this.nodes.get(nodeId)?.lastSeenMs ?? Number.NEGATIVE_INFINITY);
  }

  healthOf(nodeId: number): NodeReport['health'] {
    return this.nodes.get(nodeId)?.report?.health;
  }

  pidOf(nodeId: number): number {
    return this.nodes.get(nodeId)?.report?.pid ?? 0;
  }

  versionOf(nodeId: number): string {
    return this.nodes.get(nodeId)?.report?.version ?? '';
  }

  certificateEndsMs(nodeId: number): number | undefined {
    return this.nodes.get(nodeId)?.report?.certificateEndsMs;
  }

  mismatchesOf(nodeId: number): readonly Mismatch[] {
    return this.nodes.get(nodeId)?.report?.mismatches ?? [];
  }

  noteRollbackWarning(nodeId: number, warning: string): void {
    this.getOrCreateEntry(nodeId).rollbackWarning = warning;
  }

  /** The node's last report about a rollback of its disk; empty if nothing. */
  rollbackWarningOf(nodeId: number): string {
    return this.ownRollbackWarning(nodeId) || (this.nodes.get(nodeId)?.rollbackWarning ?? '');
  }

  replicaOf(nodeId: number, groupId: number): ReplicaReport | undefined {
    return this.nodes.get(nodeId)?.replicas.get(groupId);
  }

  get corruptNodeIds(): readonly number[] {
    return [...this.corruptNodes];
  }

  /** What the node last reported as wrong with its own member. */
  getCorruption(nodeId: number, groupId: number): CorruptMember | undefined {
    return this.nodes.get(nodeId)?.corrupt.get(groupId);
  }

  /** Nodes that last reported a replica of the group, by id. */
  nodesWithReplica(groupId: number): readonly number[] {
    return [...(this.holders.get(groupId) ?? [])].sort((a, b) => a - b);
  }

  /** A node that is not alive leads nothing, whatever its last report says. */
  leaderOf(groupId: number): LeaderView | undefined {
    const leader = this.leaders.get(groupId);
    return leader && this.isAlive(leader.nodeId) ? leader : undefined;
  }

  /** The voters that the group's leader reports; undefined while it has no leader. */
  votersOf(groupId: number): readonly GroupMember[] | undefined {
    return this.leaderOf(groupId)?.report.configuration?.voters;
  }

  /** Forgets a node that was removed and is down. */
  forget(nodeId: number): void {
    this.forgetLeadership(nodeId, () => true);
    this.updateHolders(nodeId, this.nodes.get(nodeId)?.replicas ?? new Map(), new Map());
    this.nodes.delete(nodeId);
    this.corruptNodes.delete(nodeId);
  }

  /** The highest epoch that any node has reported. */
  maxReportedEpoch(): number {
    return maxOf(
      [...this.nodes.values()].map((node) => node.report?.epoch ?? 0),
      0,
    );
  }

  /** Resolves when all living nodes know this topology or a newer one, or after `PROPAGATION_TIMEOUT_MS`. */
  async waitForEpoch(epoch: number): Promise<void> {
    const isBehind = ([nodeId, { report }]: [number, KnownNode]): boolean =>
      this.hasReportedInSession(nodeId) && report!.epoch < epoch;
    const deadlineMs = this.env.monotonicMs() + PROPAGATION_TIMEOUT_MS;
    while ([...this.nodes].some(isBehind) && this.env.monotonicMs() < deadlineMs)
      await pause(this.env, PROPAGATION_POLL_MS);
  }

  sessions(): readonly NodeSession[] {
    return [...this.nodes.values()].flatMap(({ session }) => (session ? [session] : []));
  }

  sessionOf(nodeId: number): NodeSession | undefined {
    return this.nodes.get(nodeId)?.session;
  }

  endAllSessions(reason: string): void {
    for (const session of this.sessions()) session.end(reason);
  }

  private updateHolders(
    nodeId: number,
    before: ReadonlyMap<number, ReplicaReport>,
    after: ReadonlyMap<number, ReplicaReport>,
  ): void {
    for (const groupId of before.keys()) {
      const nodes = this.holders.get(groupId);
      if (after.has(groupId) || nodes === undefined) continue;
      nodes.delete(nodeId);
      if (nodes.size === 0) this.holders.delete(groupId);
    }
    for (const groupId of after.keys()) {
      if (before.has(groupId)) continue;
      const nodes = this.holders.get(groupId) ?? new Set();
      this.holders.set(groupId, nodes.add(nodeId));
    }
  }

  private noteLeader(nodeId: number, report: ReplicaReport): void {
    const current = this.leaders.get(report.groupId);
    if (current && current.report.term > report.term) return;
    const isSameLeadership = current?.nodeId === nodeId && current.report.term === report.term;
    const sinceMs = isSameLeadership ? current.sinceMs : this.env.monotonicMs();
    this.leaders.set(report.groupId, { nodeId, report, sinceMs });
  }

  /** Forgets the node as leader of the groups that `shouldForget` picks. Call it before `replicas` is replaced: it searches only those groups. */
  private forgetLeadership(nodeId: number, shouldForget: (groupId: number) => boolean): void {
    for (const groupId of this.nodes.get(nodeId)?.replicas.keys() ?? []) {
      if (this.leaders.get(groupId)?.nodeId === nodeId && shouldForget(groupId)) this.leaders.delete(groupId);
    }
  }

  private getOrCreateEntry(nodeId: number): KnownNode {
    let node = this.nodes.get(nodeId);
    if (node === undefined) {
      const empty = { session: undefined, report: undefined, replicas: new Map(), corrupt: new Map() };
      node = { ...empty, lastSeenMs: 0, upSinceMs: 0, hasReported: false };
      this.nodes.set(nodeId, node);
    }
    return node;
  }
}
