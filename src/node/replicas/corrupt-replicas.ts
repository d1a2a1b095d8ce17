/**
 * Damaged replicas of this node: part of their log, state or vote may be lost. They are closed, and never vote or answer again.
 *
 * Each stays on the disk until its group has shown that it goes on without it. The placement manager is informed, and puts another, empty member on
 * this node. Damage that binlog and engine detect when they are opened is found again at each start. Damage that was found while rows were read is
 * noted in a file: without it the next start would take the replica for intact.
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
import type { Files } from '../../storage/files.js';
import { readJson, writeJson } from '../identity/json-files.js';
import { desiredMemberIds } from '../topology/members.js';
import type { GroupLocation, TopologyView } from '../topology/topology-view.js';
import type { RetiredMembers } from './retired-members.js';

export interface CorruptReplica {
  readonly replicaId: number;
  readonly descriptor: ReplicaDescriptor;
  /** Description for operators: file, place, and kind of damage. */
  readonly reason: string;
}

export const CORRUPTION_FILE = 'damage.json';

export interface CorruptionRecord {
  readonly replicaId: number;
  readonly why: string;
}

/** Damage that was found while the node ran. If the file exists, the next start checks everything. */
export class CorruptionLog {
  private records: readonly CorruptionRecord[] = [];
  private writing: Promise<void> = Promise.resolve();

  constructor(private readonly files: Files) {}

  async load(): Promise<void> {
    this.records = (await readJson<readonly CorruptionRecord[]>(this.files, CORRUPTION_FILE)) ?? [];
  }

  get(replicaId: number): string | undefined {
    return this.records.find((record) => record.replicaId === replicaId)?.why;
  }

  add(replicaId: number, reason: string): Promise<void> {
    return this.save([...this.records, { replicaId, why: reason }]);
  }

  /** Removes a replica's note. Its tombstone must be durable first. */
  remove(replicaId: number): Promise<void> {
    if (this.get(replicaId) === undefined) return Promise.resolve();
    return this.save(this.records.filter((record) => record.replicaId !== replicaId));
  }

  private save(records: readonly CorruptionRecord[]): Promise<void> {
    this.records = records;
    this.writing = this.writing.then(async () => {
      if (this.records.length > 0) return writeJson(this.files, CORRUPTION_FILE, this.records);
      await this.files.remove(CORRUPTION_FILE);
      await this.files.syncDirectory('.');
    });
    return this.writing;
  }
}

export interface CorruptReplicasDeps {
  readonly env: Env;
  readonly binlog: Binlog;
  readonly checkpointer: Checkpointer;
  /** Damage that was found while the node ran, kept for the next start. */
  readonly corruptionLog?: CorruptionLog;
}

export class CorruptReplicas {
  private readonly byGroup = new Map<number, CorruptReplica>();

  constructor(
    private readonly deps: CorruptReplicasDeps,
    private readonly retired: RetiredMembers,
  ) {}

  get all(): Iterable<CorruptReplica> {
    return this.byGroup.values();
  }

  get size(): number {
    return this.byGroup.size;
  }

  get(groupId: number): CorruptReplica | undefined {
    return this.byGroup.get(groupId);
  }

  add(replica: CorruptReplica): void {
    this.retired.add(replica.descriptor);
    this.byGroup.set(replica.descriptor.groupId, replica);
    const fields = {
      ...logFields(replica.descriptor),
      replicaId: replica.replicaId,
      damaged: replica.reason,
    };
    this.deps.env.log.error('replica is corrupt; quarantined', fields);
  }

  /** Removes the replica unless that was done before. */
  async destroyIfPresent(replica: CorruptReplica): Promise<void> {
    if (this.get(replica.descriptor.groupId) === replica) await this.destroy(replica);
  }

  /** Removes a damaged replica whose group has removed it or has ended. Its tombstone is durable before anything else of it is removed. */
  async destroy({ replicaId, descriptor }: CorruptReplica): Promise<void> {
    const { env, binlog, checkpointer, corruptionLog } = this.deps;
    env.log.info('removed corrupt replica', logFields(descriptor));
    await binlog.append([{ kind: 'tombstone', replicaId, tombstone: encodeDescriptor(descriptor) }]);
    await corruptionLog?.remove(replicaId);
    this.byGroup.delete(descriptor.groupId);
    await checkpointer.abandon(replicaId);
  }

  /** Members on this node that are desired, and damaged or gone: others must take their place. */
  lostMembers(view: TopologyView, nodeId: number): readonly CorruptMember[] {
    const lost: CorruptMember[] = [];
    for (const groupId of this.retired.groupIds) {
      const group = view.locate(groupId)?.group;
      const member = group && desiredMemberIds(group).find((candidate) => nodeIdOf(candidate) === nodeId);
      if (member === undefined || !this.retired.has(groupId, member)) continue;
      const reason =
        this.byGroup.get(groupId)?.reason ?? "the replica's descriptor is missing from the binlog";
      lost.push({ groupId, incarnation: incarnationOf(member), why: reason });
    }
    return lost;
  }

  /** Logs each damaged replica that is its slot's only copy. Throws if that is true of all replicas here: the operator must know at once. */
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
        'Restore the corrupt files, or start the node with an empty data-dir and drop the tables',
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

/** Damaged replicas that are the only copies of their slots: they can't be rebuilt. */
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

/** Slots that have their only copy on this node. */
export function findSoleReplicas(view: TopologyView, nodeId: number): readonly GroupLocation[] {
  return [...view.groups()].filter(({ group }) => {
    const desired = desiredMemberIds(group);
    return desired.length > 0 && desired.every((member) => nodeIdOf(member) === nodeId);
  });
}
