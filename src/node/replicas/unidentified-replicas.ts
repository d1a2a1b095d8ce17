/**
 * Handles replicas whose descriptor is, or may be, missing from a corrupt binlog (the node's shared
 * write-ahead log). The descriptor, a `'birth'` record, says which Raft group and member a replica is.
 * Without it, the node could recreate that member empty, and the member would have forgotten its votes and
 * acknowledgments. Any group that this node could have belonged to, and that no other local replica accounts
 * for, is therefore presumed to have lost its replica.
 *
 * The topology on disk lists all such groups, because a topology is persisted before any descriptor that
 * results from it. A descriptor and a tombstone (the record of a destroyed replica) for each presumed member
 * are written in one batch, before the unidentified replicas get their own tombstones. The member is then
 * retired and is never recreated on this node. The placement manager learns that the member is desired but
 * missing, and replaces it. A member that was desired but never created is replaced unnecessarily, which is
 * harmless.
 */
import {
  encodeDescriptor,
  nodeIdOf,
  type ReplicaDescriptor,
  toMemberId,
} from '../../slot/model/replica-descriptor.js';
import type { Binlog, BinlogRecord } from '../../storage/binlog/binlog.js';
import { maxOf } from '../../util/lists.js';
import type { NodeSlot } from '../node-slot.js';
import { desiredMemberIds } from '../topology/members.js';
import type { GroupLocation, TopologyView } from '../topology/topology-view.js';
import { findSoleReplicas, SALVAGE_ADVICE } from './corrupt-replicas.js';
import type { RetiredMembers } from './retired-members.js';

export class UnidentifiedReplicas {
  /**
   * The replicas that may have rows in the engine, but whose group is unknown. The rows are kept until the placement
   * manager has replaced every lost member, which it does only for groups with a healthy quorum.
   */
  readonly orphans: number[] = [];
  private readonly reasons = new Map<number, string>();
  private suspectedLossReason: string | undefined;

  constructor(
    private readonly binlog: Binlog,
    private readonly retired: RetiredMembers,
  ) {}

  get ids(): Iterable<number> {
    return this.reasons.keys();
  }

  add(replicaId: number, reason: string): void {
    this.reasons.set(replicaId, reason);
    this.orphans.push(replicaId);
  }

  /** Records that replicas may have been lost without leaving any trace. */
  suspectLoss(reason: string): void {
    this.suspectedLossReason ??= reason;
  }

  /**
   * Writes tombstones for the replicas that this node may have had, and returns the last replica id used.
   * Rejects if there is no topology that lists the groups.
   */
  async writeTombstones(
    view: TopologyView,
    nodeId: number,
    openReplicas: ReadonlyMap<number, NodeSlot>,
    lastReplicaId: number,
  ): Promise<number> {
    const [reason = this.suspectedLossReason] = this.reasons.values();
    if (reason === undefined) return lastReplicaId;
    if (view.epoch === 0)
      throw new Error(
        `binlog: cannot identify this node's replicas, and there is no stored topology that lists them: ${reason}`,
      );
    const presumed = [...this.findPresumedReplicas(view, nodeId, openReplicas)];
    requireNoSoleReplicas(presumed, view, nodeId, reason);
    let replicaId = maxOf([...this.ids], lastReplicaId);
    const records: BinlogRecord[] = [];
    for (const descriptor of presumed) {
      replicaId++;
      records.push({ kind: 'birth', replicaId, descriptor: encodeDescriptor(descriptor) });
      records.push({ kind: 'tombstone', replicaId, tombstone: encodeDescriptor(descriptor) });
      this.retired.add(descriptor);
    }
    if (records.length > 0) await this.binlog.append(records);
    const tombstone = Buffer.alloc(0);
    const tombstones = [...this.ids].map((id) => ({ kind: 'tombstone', replicaId: id, tombstone }) as const);
    if (tombstones.length > 0) await this.binlog.append(tombstones);
    return replicaId;
  }

  private *findPresumedReplicas(
    view: TopologyView,
    nodeId: number,
    openReplicas: ReadonlyMap<number, NodeSlot>,
  ): Iterable<ReplicaDescriptor> {
    for (const location of view.groups()) {
      const { groupId } = location.group;
      const desired = desiredMemberIds(location.group).find((member) => nodeIdOf(member) === nodeId);
      const isOpen = openReplicas.get(groupId)?.descriptor.memberId === desired;
      if (desired !== undefined && !isOpen && !this.retired.has(groupId, desired))
        yield presumedDescriptor(location, desired);
      else if (
        location.group.birthNodeIds.includes(nodeId) &&
        !openReplicas.has(groupId) &&
        !this.retired.hasAny(groupId)
      )
        yield presumedDescriptor(location, toMemberId(nodeId, 0));
    }
  }
}

/**
 * Throws if a presumed replica is the only replica of its slot. The operator may still be able to restore its
 * files, which a tombstone would make useless.
 */
function requireNoSoleReplicas(
  presumed: readonly ReplicaDescriptor[],
  view: TopologyView,
  nodeId: number,
  reason: string,
): void {
  const soleGroupIds = new Set(findSoleReplicas(view, nodeId).map(({ group }) => group.groupId));
  const first = presumed.find(({ groupId }) => soleGroupIds.has(groupId));
  if (first === undefined) return;
  throw new Error(
    `the binlog is corrupt (${reason}), and this node has the only replica of slot ${first.slot} of table ${first.tableId}. ${SALVAGE_ADVICE}`,
  );
}

function presumedDescriptor({ table, slot, group }: GroupLocation, memberId: number): ReplicaDescriptor {
  return { groupId: group.groupId, tableId: table.tableId, slot, memberId, voters: [] };
}
