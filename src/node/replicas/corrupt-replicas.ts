/**
 * Damaged replicas of this node: part of their log, state or vote may be lost. They are closed, and never vote or answer again.
 *
 * Each stays on the disk until its group has shown that it goes on without it. The placement manager is informed, and puts another, empty member on
 * this node. Damage that binlog and engine detect when they are opened is found again at each start. Damage that was found while rows were read is
 * noted in a file: without it the next start would take the replica for intact.
 */

import type { DamagedMember } from '../../cluster/topology.js';
import type { Env } from '../../runtime/env.js';
import type { Checkpointer } from '../../slot/checkpoint/checkpointer.js';
import {
  encodeDescriptor,
  incarnationOf,
  nodeOf,
  type ReplicaDescriptor,
} from '../../slot/model/replica-descriptor.js';
import type { Binlog } from '../../storage/binlog/binlog.js';
import type { Files } from '../../storage/files.js';
import { readJson, writeJson } from '../identity/json-files.js';
import { desiredOf } from '../topology/members.js';
import type { GroupPlace, TopologyView } from '../topology/topology-view.js';
import type { RetiredMembers } from './retired-members.js';

export interface DamagedReplica {
  readonly replicaId: number;
  readonly descriptor: ReplicaDescriptor;
  /** Description for operators: file, place, and kind of damage. */
  readonly why: string;
}

export const DAMAGE_FILE = 'damage.json';

export interface Note {
  readonly replicaId: number;
  readonly why: string;
}

/** Damage that was found while the node ran. If the file exists, the next start checks everything. */
export class DamageNotes {
  private notes: readonly Note[] = [];
  private writing: Promise<void> = Promise.resolve();

  constructor(private readonly files: Files) {}

  async load(): Promise<void> {
    this.notes = (await readJson<readonly Note[]>(this.files, DAMAGE_FILE)) ?? [];
  }

  of(replicaId: number): string | undefined {
    return this.notes.find((note) => note.replicaId === replicaId)?.why;
  }

  add(replicaId: number, why: string): Promise<void> {
    return this.change([...this.notes, { replicaId, why }]);
  }

  /** Removes a replica's note. Its tombstone must be durable first. */
  forget(replicaId: number): Promise<void> {
    if (this.of(replicaId) === undefined) return Promise.resolve();
    return this.change(this.notes.filter((note) => note.replicaId !== replicaId));
  }

  private change(notes: readonly Note[]): Promise<void> {
    this.notes = notes;
    this.writing = this.writing.then(async () => {
      if (this.notes.length > 0) return writeJson(this.files, DAMAGE_FILE, this.notes);
      await this.files.remove(DAMAGE_FILE);
      await this.files.syncFolder('.');
    });
    return this.writing;
  }
}

export interface DamageParts {
  readonly env: Env;
  readonly binlog: Binlog;
  readonly checkpointer: Checkpointer;
  /** Damage that was found while the node ran, kept for the next start. */
  readonly notes?: DamageNotes;
}

export class DamagedReplicas {
  private readonly byGroup = new Map<number, DamagedReplica>();

  constructor(
    private readonly parts: DamageParts,
    private readonly past: RetiredMembers,
  ) {}

  get all(): Iterable<DamagedReplica> {
    return this.byGroup.values();
  }

  get size(): number {
    return this.byGroup.size;
  }

  get(groupId: number): DamagedReplica | undefined {
    return this.byGroup.get(groupId);
  }

  add(replica: DamagedReplica): void {
    this.past.add(replica.descriptor);
    this.byGroup.set(replica.descriptor.groupId, replica);
    const fields = { ...placeOf(replica.descriptor), replicaId: replica.replicaId, damaged: replica.why };
    this.parts.env.log.error('replica is damaged and stays shut', fields);
  }

  /** Removes the replica unless that was done before. */
  async destroyIfHere(replica: DamagedReplica): Promise<void> {
    if (this.get(replica.descriptor.groupId) === replica) await this.removeForGood(replica);
  }

  /** Removes a damaged replica whose group has removed it or has ended. Its tombstone is durable before anything else of it is removed. */
  async removeForGood({ replicaId, descriptor }: DamagedReplica): Promise<void> {
    const { env, binlog, checkpointer, notes } = this.parts;
    env.log.info('damaged replica removed', placeOf(descriptor));
    await binlog.append([{ kind: 'tombstone', replicaId, tombstone: encodeDescriptor(descriptor) }]);
    await notes?.forget(replicaId);
    this.byGroup.delete(descriptor.groupId);
    await checkpointer.abandon(replicaId);
  }

  /** Members on this node that are desired, and damaged or gone: others must take their place. */
  lostMembers(view: TopologyView, nodeId: number): readonly DamagedMember[] {
    const lost: DamagedMember[] = [];
    for (const groupId of this.past.groupIds) {
      const group = view.place(groupId)?.group;
      const member = group && desiredOf(group).find((each) => nodeOf(each) === nodeId);
      if (member === undefined || !this.past.has(groupId, member)) continue;
      const why = this.byGroup.get(groupId)?.why ?? 'the record that created it is not in the binlog';
      lost.push({ groupId, incarnation: incarnationOf(member), why });
    }
    return lost;
  }

  /** Logs each damaged replica that is its slot's only copy. Throws if that is true of all replicas here: the operator must know at once. */
  requireHope(view: TopologyView, nodeId: number, healthy: number): void {
    const lost = withoutPeers(this.all, view, nodeId);
    for (const { descriptor, why } of lost)
      this.parts.env.log.error('the only copy of a slot is damaged', {
        ...placeOf(descriptor),
        damaged: why,
      });
    const [first] = lost;
    if (first === undefined || healthy > 0 || lost.length < this.size) return;
    const { slot, tableId } = first.descriptor;
    throw new Error(
      `all ${lost.length} slots here are damaged and have no other copy; slot ${slot} of table ${tableId}: ${first.why}. ` +
        'Bring back the damaged files, or give the node an empty data-dir and drop the tables',
    );
  }
}

function placeOf({
  groupId,
  tableId,
  slot,
}: ReplicaDescriptor): Pick<ReplicaDescriptor, 'groupId' | 'tableId' | 'slot'> {
  return { groupId, tableId, slot };
}

/** Damaged replicas that are the only copies of their slots: they can't be rebuilt. */
function withoutPeers(
  damaged: Iterable<DamagedReplica>,
  view: TopologyView,
  nodeId: number,
): readonly DamagedReplica[] {
  return [...damaged].filter(({ descriptor }) => {
    const place = view.place(descriptor.groupId);
    const members = place === undefined ? descriptor.voters : desiredOf(place.group);
    return members.every((member) => nodeOf(member) === nodeId);
  });
}

/** Slots that have their only copy on this node. */
export function loneGroups(view: TopologyView, nodeId: number): readonly GroupPlace[] {
  return [...view.groups()].filter(({ group }) => {
    const desired = desiredOf(group);
    return desired.length > 0 && desired.every((member) => nodeOf(member) === nodeId);
  });
}
