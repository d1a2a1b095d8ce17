/**
 * The destination side of a metadata migration (`talus pm move`), which moves the metadata of the placement
 * manager (PM) to another store. This file reserves the destination store, and then copies the metadata into
 * it.
 *
 * Progress is recorded by a marker in the `move` field of each store's cluster record. `awaited` marks a
 * destination as reserved for one migration id, and `left` marks a source as finalized, so that it never
 * changes again. A store with metadata and no marker is live. See `pm/migration/migration-state.ts` for the
 * protocol.
 *
 * The metadata may be too large for one transaction. Each record is therefore written separately, on the
 * condition that the reservation is still in place, and the cluster record replaces the reservation last. No
 * PM reads the other records until then.
 */
import { invariant } from '../../util/assert.js';
import { PmError } from '../errors.js';
import { CLUSTER_KEY, decodeState, emptyState, encodeState, METADATA_PREFIX, type State } from '../model.js';
import type { MetadataStore, StoreCompare, StoreRecord, StoreWrite } from '../store.js';

type Store = Pick<MetadataStore, 'list' | 'txn'>;

/** The contents of a metadata store. */
export interface StoreContents {
  readonly state: State | undefined;
  readonly records: readonly StoreRecord[];
  /** A comparison that holds until the cluster record changes. */
  readonly unchangedCompare: StoreCompare;
}

export async function readStore(store: Store): Promise<StoreContents> {
  const { records } = await store.list(METADATA_PREFIX);
  const revision = records.find(({ key }) => key === CLUSTER_KEY)?.revision ?? 0;
  return { state: decodeState(records), records, unchangedCompare: { key: CLUSTER_KEY, revision } };
}

export function reservedState(clusterId: string, id: string): State {
  const empty = emptyState(clusterId);
  return { ...empty, cluster: { ...empty.cluster, commitId: id, move: { kind: 'awaited', id } } };
}

/**
 * Returns the destination's first state, which is the source's final state with the migration marker removed
 * and the epoch incremented.
 */
export function migratedState(sourceState: State): State {
  const { move, ...cluster } = sourceState.cluster;
  invariant(move?.kind === 'left', 'migrated metadata must come from a finalized source store', {
    epoch: cluster.epoch,
  });
  return { ...sourceState, cluster: { ...cluster, epoch: cluster.epoch + 1, commitId: `after-${move.id}` } };
}

/**
 * Returns whether `existing` is the live metadata of the same cluster, and is at least as recent as the given
 * state.
 */
export function isSuccessor(existing: State | undefined, { cluster }: State): boolean {
  if (existing?.cluster.clusterId !== cluster.clusterId) return false;
  return existing.cluster.move === undefined && existing.cluster.epoch >= cluster.epoch;
}

/**
 * Returns the migration id of the store's `awaited` marker, or undefined if the store is not reserved for
 * this cluster.
 */
export function reservationId(existing: State | undefined, { cluster }: State): string | undefined {
  const move = existing?.cluster.clusterId === cluster.clusterId ? existing.cluster.move : undefined;
  return move?.kind === 'awaited' ? move.id : undefined;
}

/**
 * Throws unless this cluster may use the store. The store must be empty, contain a cluster without nodes and
 * tables, or have a migration marker of this cluster.
 */
export function rejectIfStoreInUse(
  existing: State | undefined,
  { cluster }: State,
  description: string,
): void {
  if (existing === undefined) return;
  const { clusterId, move } = existing.cluster;
  const isSameCluster = clusterId === cluster.clusterId;
  if (move === undefined ? existing.nodes.length + existing.tables.length === 0 : isSameCluster) return;
  const occupant = isSameCluster
    ? "an older copy of this cluster's metadata"
    : `the metadata of cluster ${clusterId}`;
  throw new PmError(
    'FAILED_PRECONDITION',
    `nothing was changed: the destination (${description}) already contains ${occupant}; specify an empty data-dir or a different etcd prefix`,
  );
}

export async function reserveDestination(
  store: Store,
  contents: StoreContents,
  clusterId: string,
  id: string,
): Promise<void> {
  await writeIf(store, contents.unchangedCompare, encodeState(reservedState(clusterId, id))[0]!);
}

/**
 * Copies the metadata into the store that is reserved for this migration, and makes it live. Resumes an
 * interrupted attempt, and does nothing if the copy is already complete.
 */
export async function fillDestination(store: Store, sourceState: State): Promise<void> {
  const migrated = migratedState(sourceState);
  const { state, records, unchangedCompare } = await readStore(store);
  if (isSuccessor(state, migrated)) return;
  if (reservationId(state, sourceState) !== sourceState.cluster.move?.id)
    throw new PmError('UNAVAILABLE', 'the destination store is not reserved for this metadata migration');
  const [cluster, ...otherWrites] = encodeState(migrated);
  invariant(
    cluster?.key === CLUSTER_KEY,
    'the cluster record must be the first encoded record, so that it can be written last',
  );
  const existing = new Map(records.map(({ key, value }) => [key, value]));
  for (const write of otherWrites) {
    const isUpToDate =
      write.kind === 'put' ? existing.get(write.key) === write.value : !existing.has(write.key);
    if (!isUpToDate) await writeIf(store, unchangedCompare, write);
    existing.delete(write.key);
  }
  // A store that this cluster used in the past still has the records from that time. Delete those that are
  // obsolete.
  for (const key of existing.keys())
    if (key !== CLUSTER_KEY) await writeIf(store, unchangedCompare, { kind: 'delete', key });
  await writeIf(store, unchangedCompare, cluster);
}

async function writeIf(store: Store, unchangedCompare: StoreCompare, write: StoreWrite): Promise<void> {
  const { kind } = await store.txn([unchangedCompare], [write]);
  if (kind === 'conflict')
    throw new PmError('UNAVAILABLE', 'another process has written to the destination store');
}
