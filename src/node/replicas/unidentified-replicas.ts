/**
 * Handles replicas whose descriptor is lost from the binlog, or may be, so that their groups are unknown. Each group that this node could have
 * belonged to, and that no other replica accounts for, is assumed to be one of theirs.
 *
 * The topology on disk names all such groups, because a topology is saved before any descriptor that it causes. For each of them a descriptor and
 * a tombstone are written in one batch, before the unidentified replicas get their tombstones. From then on the member is retired and never
 * created here again; the placement manager learns that it is desired but gone, and replaces it. A member that was desired but never created is
 * replaced needlessly, which does no harm.
 */
import {
  encodeDescriptor,
  memberOf,
  nodeOf,
  type ReplicaDescriptor,
} from '../../slot/model/replica-descriptor.js';
import type { Binlog, BinlogRecord } from '../../storage/binlog/binlog.js';
import type { NodeSlot } from '../node-slot.js';
import { desiredOf } from '../topology/members.js';
import type { GroupPlace, TopologyView } from '../topology/topology-view.js';
import { loneGroups } from './corrupt-replicas.js';
import type { RetiredMembers } from './retired-members.js';

export class UnidentifiedReplicas {
  private readonly reasons = new Map<number, string>();
  private suspicion: string | undefined;

  constructor(
    private readonly binlog: Binlog,
    private readonly past: RetiredMembers,
  ) {}

  get ids(): Iterable<number> {
    return this.reasons.keys();
  }

  add(replicaId: number, why: string): void {
    this.reasons.set(replicaId, why);
  }

  /** Notes that replicas may have been lost without any trace. */
  suspect(why: string): void {
    this.suspicion ??= why;
  }

  /** Writes tombstones for replicas that this node may have had, and returns the last replica id used. Rejects if no topology names the groups. */
  async writeTombstones(
    view: TopologyView,
    nodeId: number,
    here: ReadonlyMap<number, NodeSlot>,
    lastReplicaId: number,
  ): Promise<number> {
    const [why = this.suspicion] = this.reasons.values();
    if (why === undefined) return lastReplicaId;
    if (view.epoch === 0)
      throw new Error(
        `binlog: the replicas of this node are unknown, and there is no topology that names them: ${why}`,
      );
    const presumed = [...this.presumed(view, nodeId, here)];
    refuseLastCopies(presumed, view, nodeId, why);
    let replicaId = lastReplicaId;
    const records: BinlogRecord[] = [];
    for (const descriptor of presumed) {
      replicaId++;
      records.push({ kind: 'birth', replicaId, descriptor: encodeDescriptor(descriptor) });
      records.push({ kind: 'tombstone', replicaId, tombstone: encodeDescriptor(descriptor) });
      this.past.add(descriptor);
    }
    if (records.length > 0) await this.binlog.append(records);
    const tombstone = Buffer.alloc(0);
    const tombstones = [...this.ids].map((id) => ({ kind: 'tombstone', replicaId: id, tombstone }) as const);
    if (tombstones.length > 0) await this.binlog.append(tombstones);
    return replicaId;
  }

  private *presumed(
    view: TopologyView,
    nodeId: number,
    here: ReadonlyMap<number, NodeSlot>,
  ): Iterable<ReplicaDescriptor> {
    for (const place of view.groups()) {
      const { groupId } = place.group;
      const desired = desiredOf(place.group).find((member) => nodeOf(member) === nodeId);
      const isHere = here.get(groupId)?.descriptor.memberId === desired;
      if (desired !== undefined && !isHere && !this.past.has(groupId, desired))
        yield descriptorOf(place, desired);
      else if (place.group.birthNodeIds.includes(nodeId) && !here.has(groupId) && !this.past.hasAny(groupId))
        yield descriptorOf(place, memberOf(nodeId, 0));
    }
  }
}

/** Throws if a presumed replica is its slot's only copy: its files may still be restored, and a tombstone would make that useless. */
function refuseLastCopies(
  presumed: readonly ReplicaDescriptor[],
  view: TopologyView,
  nodeId: number,
  why: string,
): void {
  const lone = new Set(loneGroups(view, nodeId).map(({ group }) => group.groupId));
  const first = presumed.find(({ groupId }) => lone.has(groupId));
  if (first === undefined) return;
  throw new Error(
    `the binlog is damaged (${why}), and slot ${first.slot} of table ${first.tableId} has its only copy here: ` +
      'bring the file back, or give the node an empty data-dir and drop the table',
  );
}

function descriptorOf({ table, slot, group }: GroupPlace, memberId: number): ReplicaDescriptor {
  return { groupId: group.groupId, tableId: table.tableId, slot, memberId, voters: [] };
}
