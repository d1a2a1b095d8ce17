/**
 * Tracks this node's corrupt replicas, which may have lost part of their log, state or vote. A corrupt
 * replica is quarantined: it is closed, and never votes or replies again.
 *
 * The replica stays on disk until its group has shown that it works without it. The node reports the
 * corruption to the placement manager, which adds a new, empty member on this node. Corruption that the
 * binlog or the engine detects on open is detected again at every startup. Corruption that is detected while
 * reading rows is recorded in `damage.json`, because the next startup would otherwise consider the replica
 * intact.
 */

import type { CorruptMember } from '../../cluster/topology.js';
import type { Env } from '../../runtime/env.js';
import type { Checkpointer } from '../../slot/checkpoint/checkpointer.js';
import {
  encodeDescriptor,
  incarnationOf,
  nodeIdOf,
  type ReplicaDescriptor,
} from '../../slot/model/replica-descriptor.js';
import type { Binlog } from '../../storage/binlog/binlog.js';
import { catchCorruption, ignoreMissing } from '../../storage/corruption.js';
import type { Files } from '../../storage/files.js';
import { type createRetryingWriter, readJson, writeJson } from '../identity/json-files.js';
import { desiredMemberIds } from '../topology/members.js';
import type { GroupLocation, TopologyView } from '../topology/topology-view.js';
import type { RetiredMembers } from './retired-members.js';

export interface CorruptReplica {
  readonly replicaId: number;
  readonly descriptor: ReplicaDescriptor;
  /** A description for operators: the file, the position and the kind of corruption. */
  readonly reason: string;
}

export const CORRUPTION_FILE = 'damage.json';
export const SALVAGE_ADVICE =
  'Restore a backup, or run talus salvage on the data-dir to keep what is still readable';

/** An entry of `CORRUPTION_FILE`. `why` is the stored name of the field that describes the corruption. */
export interface CorruptionRecord {
  readonly replicaId: number;
  readonly why: string;
}

/**
 * Persists the corruption that was detected at runtime. If the file exists, the next startup verifies all
 * data.
 */
export class CorruptionLog {
  private records: readonly CorruptionRecord[] = [];
  /** Set if the file itself is corrupt. It may have listed any replica, so all of them count as corrupt. */
  private unreadableReason: string | undefined;
  private writing: Promise<void> = Promise.resolve();
  /** A running node replaces this in order to wait for disk space. At startup, a full disk is an error. */
  runWrite: ReturnType<typeof createRetryingWriter> = (_, write) => write();

  constructor(private readonly files: Files) {}

  async load(): Promise<void> {
    const stored = await readJson<readonly CorruptionRecord[]>(this.files, CORRUPTION_FILE).catch(
      catchCorruption,
    );
    if (stored instanceof Error) this.unreadableReason = `${CORRUPTION_FILE} is corrupt`;
    else this.records = stored ?? [];
  }

  /** Makes the file list only quarantined replicas. A crash may have left the record of a destroyed one. */
  async retain(quarantined: readonly CorruptReplica[]): Promise<void> {
    const records = quarantined.filter(({ replicaId }) => this.get(replicaId) !== undefined);
    if (this.unreadableReason === undefined && records.length === this.records.length) return;
    this.unreadableReason = undefined;
    await this.save(records.map(({ replicaId, reason }) => ({ replicaId, why: reason })));
  }

  get(replicaId: number): string | undefined {
    return this.records.find((record) => record.replicaId === replicaId)?.why ?? this.unreadableReason;
  }

  add(replicaId: number, reason: string): Promise<void> {
    if (this.get(replicaId) !== undefined) return this.writing;
    return this.save([...this.records, { replicaId, why: reason }]);
  }

  /** Removes a replica's record. The replica's tombstone must already be durable. */
  remove(replicaId: number): Promise<void> {
    if (this.get(replicaId) === undefined) return Promise.resolve();
    return this.save(this.records.filter((record) => record.replicaId !== replicaId));
  }

  /** Waits for the writes in progress. Their errors go to those who requested them. */
  async close(): Promise<void> {
    await Promise.allSettled([this.writing]);
  }

  private save(records: readonly CorruptionRecord[]): Promise<void> {
    this.records = records;
    this.writing = this.writing.then(() => this.runWrite(CORRUPTION_FILE, () => this.write()));
    return this.writing;
  }

  private async write(): Promise<void> {
    if (this.records.length > 0) return writeJson(this.files, CORRUPTION_FILE, this.records);
    await this.files.remove(CORRUPTION_FILE).catch(ignoreMissing);
    await this.files.syncDirectory('.');
  }
}

export interface CorruptReplicasDeps {
  readonly env: Env;
  readonly binlog: Binlog;
  readonly checkpointer: Checkpointer;
  /** Corruption that was detected at runtime, persisted for the next startup. */
  readonly corruptionLog?: CorruptionLog;
  readonly engineRepair?: { deleteReplacedEngines(): Promise<void> } | undefined;
}

export class CorruptReplicas {
  /** True if the node started without the descriptors of some members, whose removal it therefore cannot follow. */
  private hadMissingMembers = false;
  /** A group has several if the binlog has lost the tombstone of an earlier member. The newest comes last. */
  private readonly byGroup = new Map<number, readonly CorruptReplica[]>();

  constructor(
    private readonly deps: CorruptReplicasDeps,
    private readonly retired: RetiredMembers,
  ) {}

  get all(): Iterable<CorruptReplica> {
    return [...this.byGroup.values()].flat();
  }

  get size(): number {
    return this.byGroup.size;
  }

  get(groupId: number): CorruptReplica | undefined {
    return this.byGroup.get(groupId)?.at(-1);
  }

  add(replica: CorruptReplica): void {
    this.retired.add(replica.descriptor);
    const { groupId } = replica.descriptor;
    this.byGroup.set(groupId, [...(this.byGroup.get(groupId) ?? []), replica]);
    const fields = {
      ...logFields(replica.descriptor),
      replicaId: replica.replicaId,
      damaged: replica.reason,
    };
    this.deps.env.log.error('replica is corrupt; quarantined', fields);
  }

  /** Destroys the replica unless it has already been destroyed. */
  async destroyIfPresent(replica: CorruptReplica): Promise<void> {
    if (this.byGroup.get(replica.descriptor.groupId)?.includes(replica)) await this.destroy(replica);
  }

  /**
   * Destroys a corrupt replica after its group has removed it or has ceased to exist. The tombstone is made
   * durable before any other data is deleted.
   */
  async destroy({ replicaId, descriptor }: CorruptReplica): Promise<void> {
    const { env, binlog, checkpointer, corruptionLog } = this.deps;
    env.log.info('removed corrupt replica', logFields(descriptor));
    await binlog.append([{ kind: 'tombstone', replicaId, tombstone: encodeDescriptor(descriptor) }]);
    await corruptionLog?.remove(replicaId);
    const others =
      this.byGroup.get(descriptor.groupId)?.filter((other) => other.replicaId !== replicaId) ?? [];
    if (others.length > 0) this.byGroup.set(descriptor.groupId, others);
    else this.byGroup.delete(descriptor.groupId);
    await checkpointer.abandon(replicaId);
    this.releaseReplacedEngines();
  }

  async afterRecovery(view: TopologyView, nodeId: number): Promise<void> {
    this.hadMissingMembers = this.lostMembers(view, nodeId).some(({ groupId }) => !this.byGroup.has(groupId));
    await this.deps.corruptionLog?.retain([...this.all]);
    this.releaseReplacedEngines();
  }

  /** A replaced engine may hold the last copy of a quarantined or missing member's data, but of no other. */
  private releaseReplacedEngines(): void {
    if (this.size === 0 && !this.hadMissingMembers) void this.deps.engineRepair?.deleteReplacedEngines();
  }

  /**
   * Returns the members that the topology wants on this node but that are corrupt or no longer exist, so that
   * the placement manager can replace them. `incarnation` distinguishes successive members of a group on this
   * node, and `why` is the reason to show to operators.
   */
  lostMembers(view: TopologyView, nodeId: number): readonly CorruptMember[] {
    const lost: CorruptMember[] = [];
    for (const groupId of this.retired.groupIds) {
      const group = view.locate(groupId)?.group;
      const corrupt = this.get(groupId);
      // The new slot of a pending split has no desired members yet.
      const member =
        corrupt !== undefined && view.splitCreating(groupId) !== undefined
          ? corrupt.descriptor.memberId
          : group && desiredMemberIds(group).find((candidate) => nodeIdOf(candidate) === nodeId);
      if (member === undefined || !this.retired.has(groupId, member)) continue;
      const reason = corrupt?.reason ?? "the replica's descriptor is missing from the binlog";
      lost.push({ groupId, incarnation: incarnationOf(member), why: reason });
    }
    return lost;
  }

  /**
   * Logs each corrupt replica that is the only replica of its slot. Throws if that applies to every replica
   * on this node, so that the operator finds out immediately.
   */
  requireRecoverable(view: TopologyView, nodeId: number, healthyCount: number): void {
    const lost = findUnrecoverable(this.all, view, nodeId);
    for (const { descriptor, reason } of lost)
      this.deps.env.log.error('the only replica of a slot is corrupt', {
        ...logFields(descriptor),
        damaged: reason,
      });
    const [first] = lost;
    if (first === undefined || healthyCount > 0 || lost.length < this.size) return;
    const { slot, tableId } = first.descriptor;
    throw new Error(
      `every slot on this node (${lost.length} in total) is corrupt and has no other replica; slot ${slot} of table ${tableId}: ${first.reason}. ` +
        SALVAGE_ADVICE,
    );
  }
}

function logFields({
  groupId,
  tableId,
  slot,
}: ReplicaDescriptor): Pick<ReplicaDescriptor, 'groupId' | 'tableId' | 'slot'> {
  return { groupId, tableId, slot };
}

/** Returns the corrupt replicas that are the only replica of their slot, and therefore cannot be rebuilt. */
function findUnrecoverable(
  corrupt: Iterable<CorruptReplica>,
  view: TopologyView,
  nodeId: number,
): readonly CorruptReplica[] {
  return [...corrupt].filter(({ descriptor }) => {
    const location = view.locate(descriptor.groupId);
    const members = location === undefined ? descriptor.voters : desiredMemberIds(location.group);
    return members.every((member) => nodeIdOf(member) === nodeId);
  });
}

/** Returns the slots whose only replica is on this node. */
export function findSoleReplicas(view: TopologyView, nodeId: number): readonly GroupLocation[] {
  return [...view.groups()].filter(({ group }) => {
    const desired = desiredMemberIds(group);
    return desired.length > 0 && desired.every((member) => nodeIdOf(member) === nodeId);
  });
}
