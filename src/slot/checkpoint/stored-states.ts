/**
 * Startup recovery of each replica's state from the storage engine. This runs before the binlog is replayed,
 * because the stored applied index shows which entries need no replay.
 *
 * The binlog is the Raft write-ahead log that the node's replicas share. A *state* is one version of a
 * replica's data, stored under a key prefix called the state id. Its *meta row* holds its applied index, and
 * the replica's *state pointer* is the row that holds its current state id.
 *
 * Installing a snapshot writes a snapshot record to the binlog and then moves the replica's state pointer in
 * the engine. After a crash between the two, the snapshot record wins: `finishInstalls` moves the pointer
 * before anything is garbage collected or opened. A snapshot record is ignored if the state that the pointer
 * refers to has already reached its index.
 */

import type { Engine, EngineWrite } from '../../storage/engine/engine.js';
import { readAllRows } from '../../storage/engine/rows.js';
import { CORRUPT_VALUE, getManyTolerantly } from '../../storage/values/background-reads.js';
import { u32 } from '../../util/bytes.js';
import { maxOf, pushAll } from '../../util/lists.js';
import { metaKey, nodeAreaRange, nodeKey, parseNodeKey } from '../model/key-encoding.js';
import { decodeMeta, type StateMeta } from '../state/record-codec.js';
import { decodeSnapshotRecord, rootSwitchWrites } from './state-switch.js';

export interface StoredState {
  readonly stateId: number;
  readonly meta: StateMeta;
  /**
   * Set if a split created the replica. Its log starts after this state, but the binlog may not have recorded
   * that yet.
   */
  readonly isFromSplit?: true;
}

/**
 * Encodes the state pointer that a replica created by a split has until its first checkpoint. Earlier
 * releases refuse to open an engine with such rows.
 */
export function encodeSplitPointer(stateId: number): Buffer {
  return Buffer.concat([u32(stateId), Buffer.from([1])]);
}

export interface StoredStates {
  readonly byReplica: ReadonlyMap<number, StoredState>;
  /** Complete states that no pointer refers to. They were either abandoned, or received but not installed. */
  readonly unreferenced: ReadonlyMap<number, StoredState>;
  /** The replicas whose meta row is lost or whose state is marked as garbage, each with a description for operators. */
  readonly unreadable?: ReadonlyMap<number, string>;
  readonly lastStateId: number;
}

/** A replica as recorded in the binlog. */
export interface BinlogReplica {
  readonly replicaId: number;
  readonly snapshot: { readonly index: number; readonly term: number; readonly metadata: Buffer } | undefined;
}

export async function readStoredStates(engine: Engine): Promise<StoredStates> {
  const pointers = (await readNodeRows(engine, 'state')).map(([replicaId, value]) => {
    return [replicaId, value.readUInt32BE(), value.length > 4] as const;
  });
  const metas = await readMetas(
    engine,
    pointers.map(([, stateId]) => stateId),
  );
  const garbage = (await readNodeRows(engine, 'garbage')).map(([stateId]) => stateId);
  const marked = new Set(garbage);
  const byReplica = new Map<number, StoredState>();
  const unreadable = new Map<number, string>();
  for (const [replicaId, stateId, isFromSplit] of pointers) {
    const stored = metas.get(stateId);
    if (stored === undefined)
      unreadable.set(replicaId, `the storage engine is corrupt: state ${stateId} has no readable meta row`);
    // Earlier releases could reuse a marked id. Some of the state's rows may already have been collected.
    else if (marked.has(stateId))
      unreadable.set(replicaId, `the storage engine is corrupt: state ${stateId} is marked as garbage`);
    else byReplica.set(replicaId, isFromSplit ? { ...stored, isFromSplit } : stored);
  }
  const counter = await engine.get(nodeKey('counter', 0));
  return {
    byReplica,
    unreadable,
    unreferenced: await readMetas(engine, garbage),
    // Installing a snapshot marks the replaced states as garbage without advancing the counter. If such an id were
    // reused, the new state would be collected.
    lastStateId: maxOf(garbage, counter?.readUInt32BE() ?? 0),
  };
}

/**
 * Returns the state from which the replica resumes: the one that its pointer refers to, or the one in a newer
 * snapshot record.
 */
export function resolveStoredState(states: StoredStates, replica: BinlogReplica): StoredState | undefined {
  const current = states.byReplica.get(replica.replicaId);
  const { snapshot } = replica;
  if (snapshot === undefined || snapshot.index <= (current?.meta.appliedIndex ?? 0)) return current;
  const snapshotState = states.unreferenced.get(decodeSnapshotRecord(snapshot.metadata));
  const { appliedIndex, appliedTerm } = snapshotState?.meta ?? { appliedIndex: 0, appliedTerm: 0 };
  // The engine may have lost the snapshot's state. There is then a gap between the current state and the log,
  // and the replica is corrupt.
  return appliedIndex === snapshot.index && appliedTerm === snapshot.term ? snapshotState : current;
}

/**
 * Returns a function that gives the index from which a replica's log must continue. That is 0 if a split
 * created the state and the binlog has not recorded it yet.
 */
export function appliedIndexLookup(states: StoredStates): (replica: BinlogReplica) => number {
  return (replica) => {
    const stored = resolveStoredState(states, replica);
    return stored === undefined || lacksSplitRecord(replica, stored) ? 0 : stored.meta.appliedIndex;
  };
}

/**
 * Returns true if a split created the replica and the binlog still lacks the snapshot record with which its
 * log starts.
 */
export function lacksSplitRecord(
  { snapshot }: Pick<BinlogReplica, 'snapshot'>,
  stored: StoredState,
): boolean {
  return stored.isFromSplit === true && snapshot === undefined;
}

/**
 * Completes interrupted snapshot installations by moving the state pointers. Returns the state from which
 * each replica resumes.
 */
export async function finishInstalls(
  engine: Engine,
  states: StoredStates,
  replicas: Iterable<BinlogReplica>,
): Promise<ReadonlyMap<number, StoredState>> {
  const byReplica = new Map(states.byReplica);
  const batch: EngineWrite[] = [];
  for (const replica of replicas) {
    const { replicaId } = replica;
    const current = states.byReplica.get(replicaId);
    const stored = resolveStoredState(states, replica);
    if (stored === undefined || stored === current) continue;
    pushAll(
      batch,
      rootSwitchWrites(replicaId, stored.stateId, current === undefined ? [] : [current.stateId]),
    );
    byReplica.set(replicaId, stored);
  }
  if (batch.length > 0) await engine.write(batch, { sync: true });
  return byReplica;
}

/**
 * Returns the highest state id in any snapshot record. An engine that has lost its counter must not reuse
 * that id.
 */
export function maxSnapshotStateId(replicas: Iterable<BinlogReplica>): number {
  let last = 0;
  for (const { snapshot } of replicas)
    if (snapshot !== undefined) last = Math.max(last, decodeSnapshotRecord(snapshot.metadata));
  return last;
}

async function readNodeRows(
  engine: Engine,
  area: 'state' | 'garbage',
): Promise<[id: number, value: Buffer][]> {
  const rows = await readAllRows(engine, nodeAreaRange(area));
  return rows.map(([key, value]) => [parseNodeKey(key), value]);
}

/** Reads the meta rows of these states, omitting states that have none. */
async function readMetas(engine: Engine, stateIds: readonly number[]): Promise<Map<number, StoredState>> {
  const rows = await getManyTolerantly(engine, stateIds.map(metaKey));
  const found = new Map<number, StoredState>();
  stateIds.forEach((stateId, i) => {
    const bytes = rows[i];
    if (bytes !== undefined && bytes !== CORRUPT_VALUE)
      found.set(stateId, { stateId, meta: decodeMeta(bytes) });
  });
  return found;
}
