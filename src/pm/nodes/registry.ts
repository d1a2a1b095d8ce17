/**
 * What nodes report to PM: sessions and last reports. Memory only, rebuilt within a second or two after PM starts; nothing
 * durable depends on it.
 *
 * A node is alive when its session is up and it reported within `ALIVE_MS`. A group's leader is the replica that reports the role of leader with the
 * highest term. A report is kept after its session ended, so that status can show what was last known.
 */

import type { Activity } from '../../cluster/activity.js';
import type { Mismatch } from '../../cluster/consistency.js';
import type {
  DamagedMember,
  GroupMember,
  NodeReport,
  ReplicaReport,
  Topology,
  TransferOrder,
} from '../../cluster/topology.js';
import { type Env, pause } from '../../runtime/env.js';
import { maxOf } from '../../util/lists.js';
import { BusySlots } from '../slots/utilization.js';
import { LastingLoads, SlotLoads } from './slot-loads.js';

export const ALIVE_MS = 5000;
/** The longest wait for nodes to report a new topology's epoch. */
const HEARING_MS_MAX = 2000;
const HEARING_POLL_MS = 10;

/** PM's end of one node's session. */
export interface NodeSession {
  readonly nodeId: number;
  sendTopology(topology: Topology): void;
  sendTransfers(orders: readonly TransferOrder[]): void;
  /** Sends the text that says what the cluster is waiting for; empty if it waits for nothing. */
  sendNotice(text: string): void;
  end(why: string): void;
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
  damaged: ReadonlyMap<number, DamagedMember>;
  heardMs: number;
  /** When the session began. */
  upSinceMs: number;
  /** True once the node has reported in this session. */
  hasReported: boolean;
  rollbackWarning?: string;
}

export class NodeRegistry {
  readonly loads = new SlotLoads();
  readonly busySlots = new BusySlots();
  /** The rollback warning of the node that carries this PM, which may have no session here while no PM leads. Empty for other nodes. */
  ownRollbackWarning: (nodeId: number) => string = () => '';
  private readonly lastingLoads = new LastingLoads();
  private readonly nodes = new Map<number, KnownNode>();
  /** Nodes whose last report names a damaged member. A planner needs them after each report: this set saves a scan of all nodes. */
  private readonly damagedNodes = new Set<number>();
  private readonly leaders = new Map<number, LeaderView>();
  /** group -> nodes whose last report has a replica of it. */
  private readonly holders = new Map<number, Set<number>>();

  constructor(private readonly env: Env) {}

  noteLoads(nodeId: number, activity: Pick<Activity, 'spanMs' | 'slots' | 'process'>): void {
    const nowMs = this.env.monotonicMs();
    this.loads.heard(nowMs, activity);
    this.lastingLoads.heard(nowMs, activity);
    this.busySlots.heard(nowMs, nodeId, activity);
  }

  loadOf(groupId: number): number {
    return this.loads.of(groupId, this.env.monotonicMs());
  }

  lastingLoadOf(groupId: number): number {
    return this.lastingLoads.of(groupId, this.env.monotonicMs());
  }

  /** A newer session of a node replaces the older one. */
  attach(session: NodeSession): void {
    const node = this.entryOf(session.nodeId);
    node.session?.end('replaced by a newer session of the same node');
    node.session = session;
    node.heardMs = this.env.monotonicMs();
    node.upSinceMs = node.heardMs;
    node.hasReported = false;
  }

  detach(session: NodeSession): void {
    const node = this.nodes.get(session.nodeId);
    if (node?.session !== session) return;
    node.session = undefined;
    this.forgetLeadership(session.nodeId, () => true);
  }

  report(report: NodeReport): void {
    const node = this.entryOf(report.nodeId);
    // A report without changes of replicas has the same array object as the last one (rpc/placement/report-delta.ts).
    const isNews = !node.hasReported || node.report?.replicas !== report.replicas;
    node.report = report;
    node.hasReported = true;
    node.damaged = new Map(report.damaged?.map((member) => [member.groupId, member]));
    if (node.damaged.size > 0) this.damagedNodes.add(report.nodeId);
    else this.damagedNodes.delete(report.nodeId);
    node.heardMs = this.env.monotonicMs();
    if (isNews) this.noteReplicas(node, report);
  }

  private noteReplicas(node: KnownNode, report: NodeReport): void {
    const replicas = new Map(report.replicas.map((replica) => [replica.groupId, replica]));
    this.noteHolder(report.nodeId, node.replicas, replicas);
    this.forgetLeadership(report.nodeId, (groupId) => replicas.get(groupId)?.role !== 'leader');
    node.replicas = replicas;
    for (const replica of report.replicas) {
      if (replica.role === 'leader') this.noteLeader(report.nodeId, replica);
    }
  }

  isAlive(nodeId: number): boolean {
    const node = this.nodes.get(nodeId);
    return node?.session !== undefined && this.env.monotonicMs() - node.heardMs <= ALIVE_MS;
  }

  /** The node is alive and has reported in this session. */
  isHeard(nodeId: number): boolean {
    return this.isAlive(nodeId) && this.nodes.get(nodeId)!.hasReported;
  }

  /** Milliseconds since the session came up; 0 for a node that is not alive. */
  upForMs(nodeId: number): number {
    return this.isAlive(nodeId) ? this.env.monotonicMs() - this.nodes.get(nodeId)!.upSinceMs : 0;
  }

  /** Time since the node's last report or the start of its session; infinite if this PM has never heard from it. */
  silentForMs(nodeId: number): number {
    return this.env.monotonicMs() - (this.nodes.get(nodeId)?.heardMs ?? Number.NEGATIVE_INFINITY);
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
    this.entryOf(nodeId).rollbackWarning = warning;
  }

  /** The node's last report about a rollback of its disk; empty if nothing. */
  rollbackWarningOf(nodeId: number): string {
    return this.ownRollbackWarning(nodeId) || (this.nodes.get(nodeId)?.rollbackWarning ?? '');
  }

  replicaOf(nodeId: number, groupId: number): ReplicaReport | undefined {
    return this.nodes.get(nodeId)?.replicas.get(groupId);
  }

  get damagedNodeIds(): readonly number[] {
    return [...this.damagedNodes];
  }

  /** What the node last reported as wrong with its own member. */
  damageOf(nodeId: number, groupId: number): DamagedMember | undefined {
    return this.nodes.get(nodeId)?.damaged.get(groupId);
  }

  /** Nodes that last reported a replica of the group, by id. */
  holdersOf(groupId: number): readonly number[] {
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
    this.noteHolder(nodeId, this.nodes.get(nodeId)?.replicas ?? new Map(), new Map());
    this.nodes.delete(nodeId);
    this.damagedNodes.delete(nodeId);
  }

  /** The highest epoch that any node has reported. */
  epochSeen(): number {
    return maxOf(
      [...this.nodes.values()].map((node) => node.report?.epoch ?? 0),
      0,
    );
  }

  /** Resolves when all living nodes know this topology or a newer one, or after `HEARING_MS_MAX`. */
  async untilAllKnow(epoch: number): Promise<void> {
    const isBehind = ([nodeId, { report }]: [number, KnownNode]): boolean =>
      this.isHeard(nodeId) && report!.epoch < epoch;
    const deadlineMs = this.env.monotonicMs() + HEARING_MS_MAX;
    while ([...this.nodes].some(isBehind) && this.env.monotonicMs() < deadlineMs)
      await pause(this.env, HEARING_POLL_MS);
  }

  sessions(): readonly NodeSession[] {
    return [...this.nodes.values()].flatMap(({ session }) => (session ? [session] : []));
  }

  sessionOf(nodeId: number): NodeSession | undefined {
    return this.nodes.get(nodeId)?.session;
  }

  endAll(why: string): void {
    for (const session of this.sessions()) session.end(why);
  }

  private noteHolder(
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
    const known = this.leaders.get(report.groupId);
    if (known && known.report.term > report.term) return;
    const goesOn = known?.nodeId === nodeId && known.report.term === report.term;
    const sinceMs = goesOn ? known.sinceMs : this.env.monotonicMs();
    this.leaders.set(report.groupId, { nodeId, report, sinceMs });
  }

  /** Forgets the node as leader of the groups that `isOver` picks. Call it before `replicas` is replaced: it searches only those groups. */
  private forgetLeadership(nodeId: number, isOver: (groupId: number) => boolean): void {
    for (const groupId of this.nodes.get(nodeId)?.replicas.keys() ?? []) {
      if (this.leaders.get(groupId)?.nodeId === nodeId && isOver(groupId)) this.leaders.delete(groupId);
    }
  }

  private entryOf(nodeId: number): KnownNode {
    let node = this.nodes.get(nodeId);
    if (node === undefined) {
      const nothing = { session: undefined, report: undefined, replicas: new Map(), damaged: new Map() };
      node = { ...nothing, heardMs: 0, upSinceMs: 0, hasReported: false };
      this.nodes.set(nodeId, node);
    }
    return node;
  }
}
