/**
 * The backup manifest (format 1), and functions to read, write and prune manifests.
 *
 * Each backup writes its new data to `packs/` and finally writes a manifest to `runs/<time>.json`. The
 * manifest references everything needed for a restore, including data written by earlier backups. For each
 * slot it lists at least one snapshot, and the Raft log since the oldest snapshot.
 */
import type { Topology } from '../cluster/topology.js';
import { decodeMeta, type StateMeta } from '../slot/state/record-codec.js';
import type { BackupStore } from './store.js';

/**
 * A byte range in a *pack*, an object in the store that concatenates data from many slots (shards). `at` is
 * the range's offset and `bytes` its length.
 */
export interface Extent {
  readonly pack: string;
  readonly at: number;
  readonly bytes: number;
  /** CRC32C of the range. */
  readonly checksum: number;
}

/** A snapshot of one slot's state, as stored in a backup. */
export interface BackupSnapshot {
  /**
   * The earliest time that can be restored from this snapshot. At earlier times, other slots may lack their
   * part of a cross-slot transaction that the snapshot contains.
   */
  readonly usableFromMs: number;
  /** The log must be restored at least up to this index, for the same reason. */
  readonly settledIndex: number;
  /**
   * The snapshot's metadata in the storage engine's encoding, as base64. Empty if the slot has never had a
   * log entry.
   */
  readonly meta: string;
  /** The snapshot's contents, which are key-value pairs of the storage engine. */
  readonly rows: readonly Extent[];
}

/**
 * A range of log entries, from index `first` to `last`. The entries are stored in frames, each prefixed with
 * its length as a u32.
 */
export interface BackupLogRange {
  readonly first: number;
  readonly last: number;
  readonly entries: readonly Extent[];
}

export interface BackupSlot {
  readonly groupId: number;
  /** The slot's snapshots, oldest first. */
  readonly states: readonly BackupSnapshot[];
  /** Contiguous ranges of the slot's log. */
  readonly log: readonly BackupLogRange[];
  /**
   * The last index to restore if no time is specified. The stored log extends further, because cross-slot
   * transactions may need later entries.
   */
  readonly settledIndex: number;
}

export interface Manifest {
  readonly format: 1;
  /** The backup contains every write that was acknowledged before this time. */
  readonly throughMs: number;
  readonly topology: Topology;
  readonly slots: readonly BackupSlot[];
}

const MANIFESTS_PREFIX = 'runs/';
export const PACKS_PREFIX = 'packs/';

export async function writeManifest(store: BackupStore, manifest: Manifest): Promise<void> {
  // Backups are ordered by name, so the name must sort after all existing ones even if the cluster's clock
  // was set back.
  const newestMs = parseManifestTime((await listManifests(store)).at(-1) ?? '');
  const nameMs = newestMs > manifest.throughMs ? newestMs + 1 : manifest.throughMs;
  const name = new Date(nameMs).toISOString().replace(/:/g, '-');
  await store.put(`${MANIFESTS_PREFIX}${name}.json`, Buffer.from(JSON.stringify(manifest)));
}

/** Receives a message for each manifest that is skipped. */
export type WarningCallback = (text: string) => void;

/** Returns the newest valid manifest. */
export async function readLatestManifest(
  store: BackupStore,
  note: WarningCallback,
): Promise<Manifest | undefined> {
  return readFirstValidManifest(store, (await listManifests(store)).reverse(), note);
}

/** Returns the oldest valid manifest that contains all writes up to `timeMs`. */
export async function findManifestCovering(
  store: BackupStore,
  timeMs: number,
  note: WarningCallback,
): Promise<Manifest | undefined> {
  const names = (await listManifests(store)).filter((name) => parseManifestTime(name) >= timeMs);
  return readFirstValidManifest(store, names, note);
}

/**
 * Deletes the backups that end before `timeMs`, except for the newest backup, along with the packs that only
 * they reference. It is enough to check the oldest retained manifest: if it does not reference an old pack,
 * no later manifest does either.
 */
export async function pruneBackupsBefore(
  store: BackupStore,
  timeMs: number,
  note: WarningCallback,
): Promise<void> {
  const names = await listManifests(store);
  const expired = names.slice(0, -1).filter((name) => parseManifestTime(name) < timeMs);
  if (expired.length === 0) return;
  const oldestRetained = await readFirstValidManifest(store, names.slice(expired.length), note);
  if (oldestRetained === undefined) return;
  const used = referencedPacks(oldestRetained);
  for (const name of expired) {
    const manifest = await readManifest(store, name);
    // Delete the manifest last, so that an interrupted prune can still find its packs next time.
    const packs = manifest === undefined ? [] : referencedPacks(manifest);
    for (const pack of packs) if (!used.has(pack)) await store.remove(pack);
    await store.remove(name);
  }
}

function referencedPacks({ slots }: Manifest): ReadonlySet<string> {
  const extents = slots.flatMap(({ states, log }) => [
    ...states.flatMap(({ rows }) => rows),
    ...log.flatMap(({ entries }) => entries),
  ]);
  return new Set(extents.map(({ pack }) => pack));
}

/**
 * Returns the slot without the snapshots and log ranges that are only needed to restore to times before
 * `timeMs`.
 */
export function trimSlotBefore(slot: BackupSlot, timeMs: number): BackupSlot {
  const first = slot.states.findLastIndex(({ usableFromMs }) => usableFromMs <= timeMs);
  if (first <= 0) return slot;
  const states = slot.states.slice(first);
  const snapshotIndex = decodeSnapshotMeta(states[0]!)?.appliedIndex ?? 0;
  return { ...slot, states, log: slot.log.filter(({ last }) => last > snapshotIndex) };
}

/** Returns the time in a manifest's name, or NaN if the name is not that of a manifest. */
function parseManifestTime(name: string): number {
  const [, time = ''] = /^runs\/(.*)\.json$/.exec(name) ?? [];
  return Date.parse(time.replace(/T(\d+)-(\d+)-/, 'T$1:$2:'));
}

/** Returns the names of all manifests, oldest first. */
async function listManifests(store: BackupStore): Promise<string[]> {
  return (await store.list(MANIFESTS_PREFIX)).filter((name) => !Number.isNaN(parseManifestTime(name)));
}

async function readFirstValidManifest(
  store: BackupStore,
  names: readonly string[],
  note: WarningCallback,
): Promise<Manifest | undefined> {
  for (const name of names) {
    const manifest = await readManifest(store, name);
    if (manifest !== undefined) return manifest;
    note(`skipping backup manifest ${name}: it is truncated or corrupt`);
  }
  return undefined;
}

/**
 * Returns undefined if the manifest is incomplete, for example because copying the backup was interrupted.
 */
async function readManifest(store: BackupStore, name: string): Promise<Manifest | undefined> {
  const bytes = await store.get(name);
  if (bytes === undefined) throw new Error(`backup manifest ${name} no longer exists`);
  const manifest = tryParseManifest(bytes.toString());
  if (manifest === undefined) return undefined;
  if (manifest.format !== 1)
    throw new Error(
      `backup manifest ${name} has unsupported format ${manifest.format}: it was written by a newer version of Talus`,
    );
  return manifest;
}

function tryParseManifest(text: string): Manifest | undefined {
  try {
    return JSON.parse(text) as Manifest;
  } catch {
    return undefined;
  }
}

/** Decodes the snapshot's metadata, which includes the index of the last log entry that it contains. */
export function decodeSnapshotMeta({ meta }: BackupSnapshot): StateMeta | undefined {
  return meta === '' ? undefined : decodeMeta(Buffer.from(meta, 'base64'));
}
