/**
 * Works out which replicas a data directory has, and where the data of each is. The binlog maps a slot to a replica,
 * and the engine maps that to a state. If either link is lost, the topology supplies the slot, and a state is matched
 * to it only if there is no other possibility.
 */
import { decodeSnapshotRecord } from '../../slot/checkpoint/state-switch.js';
import type { RangeMapping } from '../../slot/engine/range-mapped-engine.js';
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
  intersectIntervals,
  isEmptyInterval,
  isSameInterval,
  joinIntervals,
} from '../../slot/model/position.js';
import {
  decodeInterval,
  decodeNewSlot,
  INITIAL_INTERVAL,
  INTERVAL,
  NEW_SLOT,
} from '../../slot/model/range-records.js';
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
import type { EngineRange } from '../../storage/engine/engine.js';
import { readFirstRows } from '../../storage/engine/rows.js';
import { CORRUPT_VALUE } from '../../storage/values/background-reads.js';
import { quoted } from '../../util/quote.js';
import { createDescriptor } from '../replicas/new-members.js';
import { desiredMemberIds } from '../topology/members.js';
import type { TopologyView } from '../topology/topology-view.js';
import { isRecordKey, LostMappings, type UnmappedState } from './lost-mappings.js';
import type { UnassignedState } from './report.js';
import type { SalvageSource } from './source.js';

const SAMPLE_KEYS = 3;

export interface FoundState {
  readonly stateId: number;
  readonly meta: StateMeta | undefined;
  readonly interval: Interval | undefined;
  readonly isGarbage: boolean;
  /** True if the record of where its rows are stored is lost. */
  readonly isMappingLost: boolean;
}

export interface FoundReplica {
  readonly descriptor: ReplicaDescriptor;
  /** Undefined if the binlog has lost the replica. */
  log: ReplicaLog | undefined;
  state: FoundState | undefined;
}

/** The rows that a state has for an interval of its table. */
export interface Checkpoint {
  readonly state: FoundState;
  readonly tableId: number;
  readonly interval: Interval;
  readonly parts: readonly RangeMapping[];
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
  /** The states that still have keys although their slots were merged away. */
  private readonly absorbed = new Map<FoundState, FoundReplica>();
  private readonly checkpoints: Checkpoint[] = [];
  private readonly groupIds = new Set<number>();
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

  async findReplicas(
    binlog: BinlogRemains,
    view: TopologyView,
    nodeId: number,
    assignments: readonly Assignment[],
  ): Promise<readonly FoundReplica[]> {
    for (const state of this.states.values()) if (state.meta && !state.isGarbage) this.unassigned.add(state);
    const replicas: FoundReplica[] = [];
    for (const log of binlog.index.sortedReplicas()) {
      const encoded = (log.descriptor ?? log.tombstone)?.value;
      if (!encoded?.length) continue;
      const descriptor = decodeDescriptor(encoded);
      const state = this.stateOf({ replicaId: log.replicaId, snapshot: log.snapshot?.value });
      if (state !== undefined) this.unassigned.delete(state);
      if (log.tombstone !== undefined) {
        const { groupId, tableId } = descriptor;
        if (state?.meta?.keys && view.isGroupGone(groupId) && view.tableById(tableId))
          this.absorbed.set(state, { descriptor, log, state });
        continue;
      }
      this.groupIds.add(descriptor.groupId);
      replicas.push({ descriptor, log, state });
    }
    if (binlog.corruption.length > 0 || this.unassigned.size > 0)
      for (const descriptor of expectedDescriptors(view, nodeId))
        if (!this.hasGroup(descriptor.groupId))
          replicas.push({ descriptor, log: undefined, state: undefined });
    const ofRows = assignments.filter(({ stateId }) => this.physicalIds.includes(stateId));
    for (const assignment of assignments)
      if (!ofRows.includes(assignment)) this.applyAssignment(assignment, replicas, view);
    this.assignUnambiguous(replicas, view);
    await this.restoreMappings(ofRows, replicas, view);
    for (const [replicaId, stateId] of this.pointers) {
      const replica = replicas.find(({ state }) => state?.stateId === stateId);
      if (replica !== undefined) replica.log ??= binlog.index.replicas.get(replicaId);
    }
    await this.addCheckpoints([...replicas, ...this.absorbed.values()], view);
    return replicas;
  }

  /** Returns true if the binlog has a replica of the group that was not removed. */
  hasGroup(groupId: number): boolean {
    return this.groupIds.has(groupId);
  }

  /** Returns the checkpoints that overlap an interval. Absorbed ones come last, and are unassigned until taken. */
  takeCheckpoints(tableId: number, interval: Interval): readonly Checkpoint[] {
    const found = this.checkpoints.filter(
      (other) => other.tableId === tableId && !isEmptyInterval(intersectIntervals(other.interval, interval)),
    );
    for (const { state } of found) this.absorbed.delete(state);
    return found;
  }

  async describeUnassigned(replicas: readonly FoundReplica[]): Promise<readonly UnassignedState[]> {
    const described: UnassignedState[] = [];
    for (const { stateId, meta, interval } of [...this.unassigned, ...this.absorbed.keys()]) {
      const sampleKeys = await this.sampleKeys(stateId);
      described.push({
        state: stateId,
        keys: meta!.keys,
        range: interval ? formatInterval(interval) : 'all',
        sampleKeys,
      });
    }
    return this.source.problems.length === 0
      ? described
      : described.concat(await this.describeUnownedRows(replicas));
  }

  private async addCheckpoints(replicas: readonly FoundReplica[], view: TopologyView): Promise<void> {
    for (const replica of replicas) {
      const { state, descriptor } = replica;
      if (state === undefined) continue;
      const { tableId, isByRange } = descriptor;
      const all = isByRange ? ALL_NAMES : ALL_HASH_SLOTS;
      const hasSiblings = replicas.some(
        (other) => other !== replica && other.state && other.descriptor.tableId === tableId,
      );
      const owned = state.interval ?? (hasSiblings ? intervalOf(replica, view) : all);
      const newSlot = await this.source.get(internalKey(state.stateId, NEW_SLOT));
      const interval = newSlot ? joinIntervals(owned, decodeNewSlot(newSlot).interval) : owned;
      this.checkpoints.push({
        state,
        tableId,
        interval,
        parts: this.source.engine.mappingsOf(state.stateId, all),
      });
    }
  }

  private async describeUnownedRows(replicas: readonly FoundReplica[]): Promise<UnassignedState[]> {
    const known = [...this.states.values()].filter(({ meta, isGarbage }) => meta !== undefined || isGarbage);
    const owners = known.concat(replicas.flatMap(({ state }) => state ?? [])).map(({ stateId }) => stateId);
    const described: UnassignedState[] = [];
    for (const state of this.physicalIds) {
      const sampleKeys: string[] = [];
      let keys = 0;
      for await (const row of this.source.unownedKeys(recordRange(state), owners)) {
        if (!isRecordKey(row, false) && !isRecordKey(row, true)) break;
        if (keys++ < SAMPLE_KEYS) sampleKeys.push(quoted(parseRecordKey(row).key));
      }
      if (keys > 0) described.push({ state, keys, range: 'unknown', sampleKeys });
    }
    return described;
  }

  private sampleKeys(stateId: number): Promise<string[]> {
    return readFirstRows(this.source.engine, recordRange(stateId), SAMPLE_KEYS, (row) =>
      quoted(parseRecordKey(row).key),
    );
  }

  /** The ids that have rows but are not known as states, such as those that were split or merged. */
  private get physicalIds(): readonly number[] {
    const current = new Set(this.pointers.values());
    return [...this.states.values()].flatMap(({ stateId, meta, isGarbage }) =>
      meta || isGarbage || current.has(stateId) ? [] : stateId,
    );
  }

  private async restoreMappings(
    assignments: readonly Assignment[],
    replicas: readonly FoundReplica[],
    view: TopologyView,
  ): Promise<void> {
    const physicalIds = new Set(this.physicalIds);
    const known = [...this.states.keys()].filter((stateId) => !physicalIds.has(stateId));
    const mappings = new LostMappings(this.source, known);
    const unmapped = new Map<number, UnmappedState>();
    for (const { stateId, meta, interval, isMappingLost } of this.states.values())
      if (isMappingLost) unmapped.set(stateId, { stateId, interval: interval!, keys: meta!.keys });
    for (const assignment of assignments) {
      const { table, slot } = assignment;
      const ids = assignments.flatMap((other) =>
        other.table === table && other.slot === slot ? other.stateId : [],
      );
      const replica = findReplica(assignment, replicas, view);
      if (replica === undefined || replica.state?.isMappingLost === false) throw misfitError(assignment);
      replica.state ??= {
        stateId: ++this.lastStateId,
        meta: undefined,
        interval: undefined,
        isGarbage: false,
        isMappingLost: true,
      };
      const { stateId, interval = intervalOf(replica, view) } = replica.state;
      if (!(await mappings.assign({ stateId, interval, keys: 0 }, ids))) throw misfitError(assignment);
      unmapped.delete(stateId);
    }
    const candidates: number[] = [];
    // An id whose meta row may be lost could be the state of another table.
    for (const id of physicalIds) if (!(await this.source.mayBeOutdated(metaKey(id)))) candidates.push(id);
    await mappings.infer([...unmapped.values()], candidates);
  }

  private async addState(stateId: number): Promise<void> {
    const { source } = this;
    const meta = await source.get(metaKey(stateId));
    const interval =
      (await source.get(internalKey(stateId, INTERVAL))) ??
      (await source.get(internalKey(stateId, INITIAL_INTERVAL)));
    const isGarbage = (await source.get(nodeKey('garbage', stateId))) !== undefined;
    const mappingKey = nodeKey('parts', stateId);
    const isMappingLost =
      meta !== undefined &&
      interval !== undefined &&
      decodeMeta(meta).keys > 0 &&
      (await source.mayBeOutdated(mappingKey)) &&
      (await source.get(mappingKey)) === undefined &&
      (await this.sampleKeys(stateId)).length === 0;
    this.states.set(stateId, {
      stateId,
      meta: meta && decodeMeta(meta),
      interval: interval && decodeInterval(interval),
      isGarbage,
      isMappingLost,
    });
    this.lastStateId = Math.max(this.lastStateId, stateId);
  }

  private applyAssignment(
    assignment: Assignment,
    replicas: readonly FoundReplica[],
    view: TopologyView,
  ): void {
    const { stateId } = assignment;
    const state = this.states.get(stateId);
    if (state === undefined || !this.unassigned.delete(state))
      throw new Error(`state ${stateId} is not one of the unassigned states`);
    const replica = findReplica(assignment, replicas, view);
    if (replica === undefined || replica.state !== undefined || !hasSameInterval(replica, state, view))
      throw misfitError(assignment);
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

function recordRange(stateId: number): EngineRange {
  return { ...stateRange(stateId), to: recordRangeEnd(stateId), keysOnly: true };
}

function findReplica(
  { table, slot }: Assignment,
  replicas: readonly FoundReplica[],
  view: TopologyView,
): FoundReplica | undefined {
  return replicas.find(({ descriptor }) => {
    const location = view.locate(descriptor.groupId);
    return location?.table.name === table && location.slot === slot;
  });
}

function misfitError({ stateId, table, slot }: Assignment): Error {
  return new Error(
    `slot ${slot} of table ${table} is not on this node, already has data, or has another range than state ${stateId}`,
  );
}

function intervalOf({ descriptor }: FoundReplica, view: TopologyView): Interval {
  return view.intervalOf(descriptor.groupId) ?? (descriptor.isByRange ? ALL_NAMES : ALL_HASH_SLOTS);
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
