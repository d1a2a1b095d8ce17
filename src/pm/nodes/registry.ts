/**
 * The node registry of the placement manager (PM). It tracks node liveness, sessions and the last report of
 * each node. The registry exists only in memory, and is rebuilt within a second or two after PM starts. No
 * durable state depends on it.
 *
 * A node is alive if its session is open and it has reported within `LIVENESS_TIMEOUT_MS`. A Raft group's
 * leader is the replica that reports the leader role with the highest term. A node's last report is kept
 * after its session ends, so that `talus status` can show the last known state.
 */

import type { Activity } from '../../cluster/activity.js';
import type { BackupReport } from '../../cluster/backup-health.js';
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
/** The maximum time to wait for the nodes to report the epoch of a new topology. */
const PROPAGATION_TIMEOUT_MS = 2000;
const PROPAGATION_POLL_MS = 10;

/** PM's side of the session with one node. */
export interface NodeSession {
  readonly nodeId: number;
  sendTopology(topology: Topology): void;
  sendTransfers(orders: readonly TransferOrder[]): void;
  /**
   * Sends a description of the condition that the cluster is waiting for, or an empty string once the wait is
   * over.
   */
  sendNotice(text: string): void;
  end(reason: string): void;
}

export interface LeaderView {
  readonly nodeId: number;
  readonly report: ReplicaReport;
  /** The monotonic time at which PM first saw this node as the leader in this term. */
  readonly sinceMs: number;
}

interface KnownNode {
  session: NodeSession | undefined;
  report: NodeReport | undefined;
  /** The replicas in the last report, keyed by group id. */
  replicas: ReadonlyMap<number, ReplicaReport>;
  /** The node's corrupt replicas, keyed by group id. */
  corrupt: ReadonlyMap<number, CorruptMember>;
  lastSeenMs: number;
  /** The time at which the session was opened. */
  upSinceMs: number;
  /** True once the node has reported in this session. */
  hasReported: boolean;
  rollbackWarning?: string;
}

export class NodeRegistry {
  readonly loads = new SlotLoads();
  readonly utilization = new UtilizationTracker();
  /**
   * Returns the disk rollback warning of the node that runs this built-in PM, which may have no session while
   * there is no PM leader. Returns an empty string for other nodes.
   */
  ownRollbackWarning: (nodeId: number) => string = () => '';
  /** Increases whenever a session opens, or a node reports changed replicas, corruption or load. */
  changeCount = 0;
  /** The newest report that any node has received from a backup. */
  backup: BackupReport | undefined;
  private readonly sustainedLoads = new SustainedLoads();
  private readonly nodes = new Map<number, KnownNode>();
  /**
   * The nodes whose last report lists a corrupt replica. A planner needs them after every report, and this
   * set avoids scanning all nodes.
   */
  private readonly corruptNodes = new Set<number>();
  private readonly leaders = new Map<number, LeaderView>();
  /** The nodes whose last report includes a replica of each group, keyed by group id. */
  private readonly holders = new Map<number, Set<number>>();

  constructor(private readonly env: Env) {}

  noteLoads(nodeId: number, activity: Pick<Activity, 'spanMs' | 'slots' | 'process'>): void {
    const nowMs = this.env.monotonicMs();
    if (activity.slots.length > 0) this.changeCount++;
    this.loads.record(nowMs, activity);
    this.sustainedLoads.record(nowMs, activity);
    this.utilization.record(nowMs, nodeId, activity);
  }

  noteBackup(report: BackupReport): void {
    if (report.receivedMs > (this.backup?.receivedMs ?? 0)) this.backup = report;
  }

  loadOf(groupId: number): number {
    return this.loads.rate(groupId, this.env.monotonicMs());
  }

  sustainedLoadOf(groupId: number): number {
    return this.sustainedLoads.rate(groupId, this.env.monotonicMs());
  }

  /** Registers a node's session, replacing any previous session of the same node. */
  attach(session: NodeSession): void {
    const node = this.getOrCreateEntry(session.nodeId);
    node.session?.end('replaced by a newer session from the same node');
    node.session = session;
    node.lastSeenMs = this.env.monotonicMs();
    node.upSinceMs = node.lastSeenMs;
    node.hasReported = false;
    this.changeCount++;
  }

  detach(session: NodeSession): void {
    const node = this.nodes.get(session.nodeId);
    if (node?.session !== session) return;
    node.session = undefined;
    this.forgetLeadership(session.nodeId, () => true);
  }

  report(report: NodeReport): void {
    const node = this.getOrCreateEntry(report.nodeId);
    // If no replica changed, the report has the same array object as the previous one
    // (`rpc/placement/report-delta.ts`).
    const replicasChanged = !node.hasReported || node.report?.replicas !== report.replicas;
    if (replicasChanged || node.corrupt.size > 0 || report.damaged?.length) this.changeCount++;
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

  /** Returns whether the node is alive and has reported in its current session. */
  hasReportedInSession(nodeId: number): boolean {
    return this.isAlive(nodeId) && this.nodes.get(nodeId)!.hasReported;
  }

  /** Returns the time since the node's session was opened, or 0 if the node is not alive. */
  upForMs(nodeId: number): number {
    return this.isAlive(nodeId) ? this.env.monotonicMs() - this.nodes.get(nodeId)!.upSinceMs : 0;
  }

  /**
   * Returns the time since the node's last report or the start of its session. Returns infinity if the node
   * has never contacted this PM.
   */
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

  epochOf(nodeId: number): number {
    return this.nodes.get(nodeId)?.report?.epoch ?? 0;
  }

  respTlsFingerprint(nodeId: number): string | undefined {
    return this.nodes.get(nodeId)?.report?.respTlsFingerprint;
  }

  reportOf(nodeId: number): NodeReport | undefined {
    return this.nodes.get(nodeId)?.report;
  }

  mismatchesOf(nodeId: number): readonly Mismatch[] {
    return this.nodes.get(nodeId)?.report?.mismatches ?? [];
  }

  noteRollbackWarning(nodeId: number, warning: string): void {
    this.getOrCreateEntry(nodeId).rollbackWarning = warning;
  }

  /** Returns the node's last warning about a rollback of its disk, or an empty string if there is none. */
  rollbackWarningOf(nodeId: number): string {
    return this.ownRollbackWarning(nodeId) || (this.nodes.get(nodeId)?.rollbackWarning ?? '');
  }

  replicaOf(nodeId: number, groupId: number): ReplicaReport | undefined {
    return this.nodes.get(nodeId)?.replicas.get(groupId);
  }

  get corruptNodeIds(): readonly number[] {
    return [...this.corruptNodes];
  }

  /** Returns the corruption that the node last reported for its replica of the group, if any. */
  getCorruption(nodeId: number, groupId: number): CorruptMember | undefined {
    return this.nodes.get(nodeId)?.corrupt.get(groupId);
  }

  /** Returns the nodes whose last report included a replica of the group, sorted by id. */
  nodesWithReplica(groupId: number): readonly number[] {
    return [...(this.holders.get(groupId) ?? [])].sort((a, b) => a - b);
  }

  /**
   * Returns the group's leader. A node that is not alive is never considered a leader, regardless of its last
   * report.
   */
  leaderOf(groupId: number): LeaderView | undefined {
    const leader = this.leaders.get(groupId);
    return leader && this.isAlive(leader.nodeId) ? leader : undefined;
  }

  /** Returns the voters that the group's leader reports, or undefined if the group has no leader. */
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

  /** Returns the highest epoch that any node has reported. */
  maxReportedEpoch(): number {
    return maxOf(
      [...this.nodes.values()].map((node) => node.report?.epoch ?? 0),
      0,
    );
  }

  /**
   * Resolves when all live nodes have reported this epoch or a later one, or after `PROPAGATION_TIMEOUT_MS`.
   */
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
      const nodes = this.holders.getOrInsertComputed(groupId, () => new Set());
      nodes.add(nodeId);
    }
  }

  private noteLeader(nodeId: number, report: ReplicaReport): void {
    const current = this.leaders.get(report.groupId);
    if (current && current.report.term > report.term) return;
    const isSameLeadership = current?.nodeId === nodeId && current.report.term === report.term;
    const sinceMs = isSameLeadership ? current.sinceMs : this.env.monotonicMs();
    this.leaders.set(report.groupId, { nodeId, report, sinceMs });
  }

  /**
   * Clears the node's leadership of the groups that `shouldForget` selects. Only the groups in the node's
   * `replicas` are searched, so call this before replacing that map.
   */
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
