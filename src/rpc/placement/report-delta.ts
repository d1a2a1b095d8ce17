/**
 * Delta encoding of a node's reports: within a session the first report names all replicas, later ones only those that changed, and those that are
 * gone. So idle slots cost almost nothing at either end.
 *
 * Both ends live as long as a session, whose stream loses nothing: their lists of replicas always agree.
 */
import type {
  GroupMember,
  NodeReport,
  ReplicaReport,
  ReportedConfiguration,
} from '../../cluster/topology.js';

/** `replicas` are those that are new or have changed. */
export interface ReportNews extends NodeReport {
  readonly goneGroupIds: readonly number[];
}

/** The node's side: the replicas that it has reported. */
export class ReportedReplicas {
  private reported = new Map<number, ReplicaReport>();
  private last: readonly ReplicaReport[] | undefined;

  newsOf(report: NodeReport): ReportNews {
    if (report.replicas === this.last) return { ...report, replicas: [], goneGroupIds: [] };
    this.last = report.replicas;
    const now = new Map(report.replicas.map((replica) => [replica.groupId, replica]));
    const replicas = report.replicas.filter(
      (replica) => !isSame(replica, this.reported.get(replica.groupId)),
    );
    const goneGroupIds = [...this.reported.keys()].filter((groupId) => !now.has(groupId));
    this.reported = now;
    return { ...report, replicas, goneGroupIds };
  }
}

/** PM's side: the replicas that were reported to it. */
export class KnownReplicas {
  private readonly heard = new Map<number, ReplicaReport>();
  private replicas: readonly ReplicaReport[] = [];

  /** Rebuilds the full report. If no replica has changed, `replicas` is the same array object as last time. */
  wholeOf({ goneGroupIds, ...news }: ReportNews): NodeReport {
    if (goneGroupIds.length + news.replicas.length === 0) return { ...news, replicas: this.replicas };
    for (const groupId of goneGroupIds) this.heard.delete(groupId);
    for (const replica of news.replicas) this.heard.set(replica.groupId, replica);
    this.replicas = [...this.heard.values()];
    return { ...news, replicas: this.replicas };
  }
}

function isSame(a: ReplicaReport, b: ReplicaReport | undefined): boolean {
  if (a === b) return true;
  return (
    b !== undefined &&
    a.role === b.role &&
    a.leaderNodeId === b.leaderNodeId &&
    a.term === b.term &&
    a.lastIndex === b.lastIndex &&
    a.lastTerm === b.lastTerm &&
    a.commitIndex === b.commitIndex &&
    a.appliedIndex === b.appliedIndex &&
    a.keys === b.keys &&
    a.bytes === b.bytes &&
    a.keysOf === b.keysOf &&
    a.cutAt === b.cutAt &&
    isSameConfiguration(a.configuration, b.configuration)
  );
}

function isSameConfiguration(
  a: ReportedConfiguration | undefined,
  b: ReportedConfiguration | undefined,
): boolean {
  if (a === undefined || b === undefined) return a === b;
  return (
    a.joint === b.joint &&
    areSame(a.voters, b.voters) &&
    areSame(a.learners, b.learners) &&
    areSame(a.votersOutgoing ?? [], b.votersOutgoing ?? [])
  );
}

function areSame(a: readonly GroupMember[], b: readonly GroupMember[]): boolean {
  return (
    a.length === b.length &&
    a.every(({ nodeId, incarnation }, i) => nodeId === b[i]!.nodeId && incarnation === b[i]!.incarnation)
  );
}
