/**
 * What `talus pm move` does to the destination store (the new home, see migration-state.ts): it reserves the store, then fills it.
 *
 * The metadata may be larger than one transaction. So each record is written by itself, on the condition that the mark is still there, and the
 * cluster record replaces the mark last. Until then no manager looks at the other records.
 */
import { invariant } from '../../util/assert.js';
import { PmError } from '../errors.js';
import { CLUSTER_KEY, decodeState, emptyState, METADATA_PREFIX, type State, stateWrites } from '../model.js';
import type { MetadataStore, StoreCompare, StoreRecord, StoreWrite } from '../store.js';

type Store = Pick<MetadataStore, 'list' | 'txn'>;

/** What a store holds. */
export interface Found {
  readonly state: State | undefined;
  readonly records: readonly StoreRecord[];
  /** A compare that holds until the cluster record changes. */
  readonly unchanged: StoreCompare;
}

export async function readHome(store: Store): Promise<Found> {
  const { records } = await store.list(METADATA_PREFIX);
  const revision = records.find(({ key }) => key === CLUSTER_KEY)?.revision ?? 0;
  return { state: decodeState(records), records, unchanged: { key: CLUSTER_KEY, revision } };
}

export function awaitedState(clusterId: string, id: string): State {
  const empty = emptyState(clusterId);
  return { ...empty, cluster: { ...empty.cluster, commitId: id, move: { kind: 'awaited', id } } };
}

/** The new home's first state: the old home's last one without its mark, under the next epoch. */
export function arrivedState(left: State): State {
  const { move, ...cluster } = left.cluster;
  invariant(move?.kind === 'left', 'metadata arrives that has not left its home', { epoch: cluster.epoch });
  return { ...left, cluster: { ...cluster, epoch: cluster.epoch + 1, commitId: `after-${move.id}` } };
}

/** Whether `there` is the live metadata of the same cluster, and at least as new as `state`. */
export function isSuccessor(there: State | undefined, { cluster }: State): boolean {
  if (there?.cluster.clusterId !== cluster.clusterId) return false;
  return there.cluster.move === undefined && there.cluster.epoch >= cluster.epoch;
}

/** The id in the store's `awaited` mark; undefined unless the store is reserved for this cluster. */
export function awaitedId(there: State | undefined, { cluster }: State): string | undefined {
  const move = there?.cluster.clusterId === cluster.clusterId ? there.cluster.move : undefined;
  return move?.kind === 'awaited' ? move.id : undefined;
}

/** Throws unless this cluster may take the store: it must be empty, have a cluster without nodes and tables, or have a mark of this cluster. */
export function refuseTaken(there: State | undefined, { cluster }: State, description: string): void {
  if (there === undefined) return;
  const { clusterId, move } = there.cluster;
  const isOurs = clusterId === cluster.clusterId;
  if (move === undefined ? there.nodes.length + there.tables.length === 0 : isOurs) return;
  const what = isOurs ? "an older copy of this cluster's metadata" : `metadata of cluster ${clusterId}`;
  throw new PmError(
    'FAILED_PRECONDITION',
    `nothing was changed: ${description} has ${what}: name an empty data-dir, or another prefix in etcd`,
  );
}

export async function reserve(store: Store, found: Found, clusterId: string, id: string): Promise<void> {
  await writeIf(store, found.unchanged, stateWrites(awaitedState(clusterId, id))[0]!);
}

/** Copies the metadata into the store reserved for this move, and makes it live. Resumes an interrupted attempt; does nothing if that is done. */
export async function fill(store: Store, left: State): Promise<void> {
  const arrived = arrivedState(left);
  const { state, records, unchanged } = await readHome(store);
  if (isSuccessor(state, arrived)) return;
  if (awaitedId(state, left) !== left.cluster.move?.id)
    throw new PmError('UNAVAILABLE', 'the new home does not wait for this metadata');
  const [cluster, ...rest] = stateWrites(arrived);
  invariant(cluster?.key === CLUSTER_KEY, 'the record that makes a home live is not written last');
  const there = new Map(records.map(({ key, value }) => [key, value]));
  for (const write of rest) {
    const isThere = write.kind === 'put' ? there.get(write.key) === write.value : !there.has(write.key);
    if (!isThere) await writeIf(store, unchanged, write);
    there.delete(write.key);
  }
  // A store that was this cluster's home before still has the records of that time: delete those that are obsolete.
  for (const key of there.keys())
    if (key !== CLUSTER_KEY) await writeIf(store, unchanged, { kind: 'delete', key });
  await writeIf(store, unchanged, cluster);
}

async function writeIf(store: Store, unchanged: StoreCompare, write: StoreWrite): Promise<void> {
  const { kind } = await store.txn([unchanged], [write]);
  if (kind === 'conflict') throw new PmError('UNAVAILABLE', 'another process has written to the new home');
}
