/**
 * Delta encoding of the status reports that a node sends to the placement manager (PM). The first report of a
 * session lists all replicas, and later ones list only the replicas that changed or were removed. Idle slots
 * therefore cost almost nothing on either side.
 *
 * The encoder and the decoder each last for one session. Its stream is reliable, so their lists of replicas
 * always agree.
 */
import type {
  GroupMember,
  NodeReport,
  ReplicaReport,
  ReportedConfiguration,
} from '../../cluster/topology.js';

/**
 * A report in which `replicas` lists only new and changed replicas, and `goneGroupIds` lists the removed
 * ones.
 */
export interface ReportDelta extends NodeReport {
  readonly goneGroupIds: readonly number[];
}

/** The node's side: remembers the replicas that it has reported. */
export class ReportDeltaEncoder {
  private reported = new Map<number, ReplicaReport>();
  private lastReplicas: readonly ReplicaReport[] | undefined;

  computeDelta(report: NodeReport): ReportDelta {
    const { lastReplicas } = this;
    this.lastReplicas = report.replicas;
    if (lastReplicas !== undefined && isSameList(report.replicas, lastReplicas))
      return { ...report, replicas: [], goneGroupIds: [] };
    const current = new Map(report.replicas.map((replica) => [replica.groupId, replica]));
    const replicas = report.replicas.filter(
      (replica) => !isSameReplicaReport(replica, this.reported.get(replica.groupId)),
    );
    const goneGroupIds = [...this.reported.keys()].filter((groupId) => !current.has(groupId));
    this.reported = current;
    return { ...report, replicas, goneGroupIds };
  }
}

/** PM's side: remembers the replicas that a node has reported. */
export class ReportDeltaDecoder {
  private readonly replicasByGroup = new Map<number, ReplicaReport>();
  private replicas: readonly ReplicaReport[] = [];

  /**
   * Rebuilds the full report from a delta. If no replica has changed, `replicas` is the same array object as
   * last time.
   */
  applyDelta({ goneGroupIds, ...delta }: ReportDelta): NodeReport {
    if (goneGroupIds.length + delta.replicas.length === 0) return { ...delta, replicas: this.replicas };
    for (const groupId of goneGroupIds) this.replicasByGroup.delete(groupId);
    for (const replica of delta.replicas) this.replicasByGroup.set(replica.groupId, replica);
    this.replicas = [...this.replicasByGroup.values()];
    return { ...delta, replicas: this.replicas };
  }
}

/** Compares by identity, because a node reuses the report of a quiesced replica. */
function isSameList(a: readonly ReplicaReport[], b: readonly ReplicaReport[]): boolean {
  return a === b || (a.length === b.length && a.every((replica, i) => replica === b[i]));
}

/**
 * Compares two reports of a replica. `keys` is its number of keys, `keysOf` is its key range as text, and
 * `cutAt` is the split key that it suggests.
 */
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
    a.ownsKeys === b.ownsKeys &&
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
