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
export interface ReportDelta extends NodeReport {
  readonly goneGroupIds: readonly number[];
}

/** The node's side: the replicas that it has reported. */
export class ReportDeltaEncoder {
  private reported = new Map<number, ReplicaReport>();
  private lastReplicas: readonly ReplicaReport[] | undefined;

  computeDelta(report: NodeReport): ReportDelta {
    if (report.replicas === this.lastReplicas) return { ...report, replicas: [], goneGroupIds: [] };
    this.lastReplicas = report.replicas;
    const current = new Map(report.replicas.map((replica) => [replica.groupId, replica]));
    const replicas = report.replicas.filter(
      (replica) => !isSameReplicaReport(replica, this.reported.get(replica.groupId)),
    );
    const goneGroupIds = [...this.reported.keys()].filter((groupId) => !current.has(groupId));
    this.reported = current;
    return { ...report, replicas, goneGroupIds };
  }
}

/** PM's side: the replicas that were reported to it. */
export class ReportDeltaDecoder {
  private readonly replicasByGroup = new Map<number, ReplicaReport>();
  private replicas: readonly ReplicaReport[] = [];

  /** Rebuilds the full report. If no replica has changed, `replicas` is the same array object as last time. */
  applyDelta({ goneGroupIds, ...delta }: ReportDelta): NodeReport {
    if (goneGroupIds.length + delta.replicas.length === 0) return { ...delta, replicas: this.replicas };
    for (const groupId of goneGroupIds) this.replicasByGroup.delete(groupId);
    for (const replica of delta.replicas) this.replicasByGroup.set(replica.groupId, replica);
    this.replicas = [...this.replicasByGroup.values()];
    return { ...delta, replicas: this.replicas };
  }
}

function isSameReplicaReport(a: ReplicaReport, b: ReplicaReport | undefined): boolean {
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
    areSameMembers(a.voters, b.voters) &&
    areSameMembers(a.learners, b.learners) &&
    areSameMembers(a.votersOutgoing ?? [], b.votersOutgoing ?? [])
  );
}

function areSameMembers(a: readonly GroupMember[], b: readonly GroupMember[]): boolean {
  return (
    a.length === b.length &&
    a.every(({ nodeId, incarnation }, i) => nodeId === b[i]!.nodeId && incarnation === b[i]!.incarnation)
  );
}
