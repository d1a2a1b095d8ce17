/**
 * Works out which replicas a data directory has, and where the data of each is. The binlog maps a slot to a replica,
 * and the engine maps that to a state. If either link is lost, the topology supplies the slot, and a state is matched
 * to it only if there is no other possibility.
 */
import { decodeSnapshotRecord } from '../../slot/checkpoint/state-switch.js';
import {
  internalKey,
  metaKey,
  nodeAreaRange,
  nodeKey,
  parseNodeKey,
  parseRecordKey,
  recordRangeEnd,
  stateRange,
} from '../../slot/model/key-encoding.js';
import {
  ALL_HASH_SLOTS,
  ALL_NAMES,
  formatInterval,
  type Interval,
  isSameInterval,
} from '../../slot/model/position.js';
import { decodeInterval, INITIAL_INTERVAL, INTERVAL } from '../../slot/model/range-records.js';
import {
  decodeDescriptor,
  incarnationOf,
  nodeIdOf,
  type ReplicaDescriptor,
  toMemberId,
} from '../../slot/model/replica-descriptor.js';
import { decodeMeta, type StateMeta } from '../../slot/state/record-codec.js';
import type { ReplicaLog } from '../../storage/binlog/binlog-index.js';
import type { BinlogRemains, ReplicaIdentity } from '../../storage/binlog/recovery.js';
import { readFirstRows } from '../../storage/engine/rows.js';
import { CORRUPT_VALUE } from '../../storage/values/background-reads.js';
import { quoted } from '../../util/quote.js';
import { createDescriptor } from '../replicas/new-members.js';
import { desiredMemberIds } from '../topology/members.js';
import type { TopologyView } from '../topology/topology-view.js';
import type { UnassignedState } from './report.js';
import type { SalvageSource } from './source.js';

const SAMPLE_KEYS = 3;

export interface FoundState {
  readonly stateId: number;
  readonly meta: StateMeta | undefined;
  readonly interval: Interval | undefined;
  readonly isGarbage: boolean;
}

export interface FoundReplica {
  readonly descriptor: ReplicaDescriptor;
  /** Undefined if the binlog has lost the replica. */
  log: ReplicaLog | undefined;
  state: FoundState | undefined;
}

/** An operator's statement that a state holds the data of a slot. */
export interface Assignment {
  readonly stateId: number;
  readonly table: string;
  readonly slot: number;
}

export class Inventory {
  private readonly states = new Map<number, FoundState>();
  /** The state id of each replica id. */
  private readonly pointers = new Map<number, number>();
  private readonly unassigned = new Set<FoundState>();
  lastStateId = 0;

  private constructor(private readonly source: SalvageSource) {}

  static async read(source: SalvageSource): Promise<Inventory> {
    const inventory = new Inventory(source);
    for await (const stateId of source.stateIds()) await inventory.addState(stateId);
    for await (const [key, value] of source.rows(nodeAreaRange('state'))) {
      if (value === CORRUPT_VALUE) continue;
      inventory.pointers.set(parseNodeKey(key), value.readUInt32BE());
      await inventory.addState(value.readUInt32BE());
    }
    return inventory;
  }

  /** As in `resolveStoredState`, a snapshot whose installation was interrupted takes precedence. */
  stateOf({ replicaId, snapshot }: Omit<ReplicaIdentity, 'descriptor'>): FoundState | undefined {
    const current = this.states.get(this.pointers.get(replicaId) ?? 0);
    if (snapshot === undefined || snapshot.index <= (current?.meta?.appliedIndex ?? 0)) return current;
    const installed = this.states.get(decodeSnapshotRecord(snapshot.metadata));
    return installed?.meta?.appliedIndex === snapshot.index ? installed : current;
  }

  findReplicas(
    binlog: BinlogRemains,
    view: TopologyView,
    nodeId: number,
    assignments: readonly Assignment[],
  ): readonly FoundReplica[] {
    for (const state of this.states.values()) if (state.meta && !state.isGarbage) this.unassigned.add(state);
    const replicas: FoundReplica[] = [];
    const knownGroups = new Set<number>();
    for (const log of binlog.index.sortedReplicas()) {
      if (log.descriptor === undefined) continue;
      const descriptor = decodeDescriptor(log.descriptor.value);
      const state = this.stateOf({ replicaId: log.replicaId, snapshot: log.snapshot?.value });
      if (state !== undefined) this.unassigned.delete(state);
      if (log.tombstone !== undefined) continue;
      knownGroups.add(descriptor.groupId);
      replicas.push({ descriptor, log, state });
    }
    if (binlog.corruption.length > 0 || this.unassigned.size > 0)
      for (const descriptor of expectedDescriptors(view, nodeId))
        if (!knownGroups.has(descriptor.groupId))
          replicas.push({ descriptor, log: undefined, state: undefined });
    for (const assignment of assignments) this.applyAssignment(assignment, replicas, view);
    this.assignUnambiguous(replicas, view);
    for (const [replicaId, stateId] of this.pointers) {
      const replica = replicas.find(({ state }) => state?.stateId === stateId);
      if (replica !== undefined) replica.log ??= binlog.index.replicas.get(replicaId);
    }
    return replicas;
  }

  async describeUnassigned(): Promise<readonly UnassignedState[]> {
    const described: UnassignedState[] = [];
    for (const { stateId, meta, interval } of this.unassigned) {
      const records = { ...stateRange(stateId), to: recordRangeEnd(stateId), keysOnly: true } as const;
      const sampleKeys = await readFirstRows(this.source.engine, records, SAMPLE_KEYS, (row) =>
        quoted(parseRecordKey(row).key),
      );
      described.push({
        state: stateId,
        keys: meta!.keys,
        range: interval ? formatInterval(interval) : 'all',
        sampleKeys,
      });
    }
    return described;
  }

  private async addState(stateId: number): Promise<void> {
    const { source } = this;
    const meta = await source.get(metaKey(stateId));
    const interval =
      (await source.get(internalKey(stateId, INTERVAL))) ??
      (await source.get(internalKey(stateId, INITIAL_INTERVAL)));
    const isGarbage = (await source.get(nodeKey('garbage', stateId))) !== undefined;
    this.states.set(stateId, {
      stateId,
      meta: meta && decodeMeta(meta),
      interval: interval && decodeInterval(interval),
      isGarbage,
    });
    this.lastStateId = Math.max(this.lastStateId, stateId);
  }

  private applyAssignment(
    { stateId, table, slot }: Assignment,
    replicas: readonly FoundReplica[],
    view: TopologyView,
  ): void {
    const state = this.states.get(stateId);
    if (state === undefined || !this.unassigned.delete(state))
      throw new Error(`state ${stateId} is not one of the unassigned states`);
    const replica = replicas.find(({ descriptor }) => {
      const location = view.locate(descriptor.groupId);
      return location?.table.name === table && location.slot === slot;
    });
    if (replica === undefined || replica.state !== undefined || !hasSameInterval(replica, state, view))
      throw new Error(
        `slot ${slot} of table ${table} is not on this node, already has data, or has another range than state ${stateId}`,
      );
    replica.state = state;
  }

  private assignUnambiguous(replicas: readonly FoundReplica[], view: TopologyView): void {
    const fits = (replica: FoundReplica, state: FoundState): boolean => {
      const { appliedIndex, appliedTerm } = state.meta!;
      const fitsLog = replica.log === undefined || replica.log.termOf(appliedIndex) === appliedTerm;
      return replica.state === undefined && fitsLog && hasSameInterval(replica, state, view);
    };
    for (const state of this.unassigned) {
      const [replica, ...alternatives] = replicas.filter((candidate) => fits(candidate, state));
      if (replica === undefined || alternatives.length > 0) continue;
      if ([...this.unassigned].some((other) => other !== state && fits(replica, other))) continue;
      replica.state = state;
      this.unassigned.delete(state);
    }
  }
}

/** The only slot of a table may have no interval, or one that covers everything. */
function hasSameInterval(
  { descriptor }: FoundReplica,
  { interval }: FoundState,
  view: TopologyView,
): boolean {
  const all = descriptor.isByRange ? ALL_NAMES : ALL_HASH_SLOTS;
  return isSameInterval(view.intervalOf(descriptor.groupId) ?? all, interval ?? all);
}

/** Yields the members that the topology desires on the node, or would make it create. */
function* expectedDescriptors(view: TopologyView, nodeId: number): Iterable<ReplicaDescriptor> {
  for (const location of view.groups()) {
    const initial = location.group.birthNodeIds.map((id) => toMemberId(id, 0));
    const memberId = [...desiredMemberIds(location.group), ...initial].find(
      (member) => nodeIdOf(member) === nodeId,
    );
    if (memberId !== undefined)
      yield createDescriptor(location, memberId, incarnationOf(memberId) === 0 ? initial : []);
  }
}
