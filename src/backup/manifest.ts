/**
 * The manifest of a backup. Each run writes `packs/` of what is new and, last, a manifest that names everything that it takes to restore,
 * what earlier runs wrote included: `runs/<time>.json`. Format 1.
 *
 * For each slot it has at least one state, and the log from the oldest state on.
 */
import type { Topology } from '../cluster/topology.js';
import { decodeMeta, type StateMeta } from '../slot/state/record-codec.js';
import type { BackupStore } from './store.js';

/** A part of a pack. */
export interface Extent {
  readonly pack: string;
  readonly at: number;
  readonly bytes: number;
  /** CRC32C. */
  readonly checksum: number;
}

export interface BackupSnapshot {
  /** Earlier times can't be restored from this state: other slots may lack their parts of its units. */
  readonly usableFromMs: number;
  /** For the same reason the log must be restored at least up to this entry. */
  readonly settledIndex: number;
  /** The state's meta as in the engine, in base64; empty when the slot never had an entry. */
  readonly meta: string;
  readonly rows: readonly Extent[];
}

/** Runs of entries, each behind a u32 of its length. */
export interface BackupLogRange {
  readonly first: number;
  readonly last: number;
  readonly entries: readonly Extent[];
}

export interface BackupSlot {
  readonly groupId: number;
  /** Sorted by age, the oldest first. */
  readonly states: readonly BackupSnapshot[];
  /** Pieces of the log, without gaps between them. */
  readonly log: readonly BackupLogRange[];
  /** The last entry to restore, unless a time is named. The log goes on behind it, as units over several slots may need more. */
  readonly settledIndex: number;
}

export interface Manifest {
  readonly format: 1;
  /** The backup has everything that was acknowledged before this time. */
  readonly throughMs: number;
  readonly topology: Topology;
  readonly slots: readonly BackupSlot[];
}

const MANIFESTS_PREFIX = 'runs/';
export const PACKS_PREFIX = 'packs/';

export async function writeManifest(store: BackupStore, manifest: Manifest): Promise<void> {
  // Names order the runs. After the cluster's clock was set back, a run must still be named later than the runs before it.
  const newestMs = parseManifestTime((await listManifests(store)).at(-1) ?? '');
  const nameMs = newestMs > manifest.throughMs ? newestMs + 1 : manifest.throughMs;
  const name = new Date(nameMs).toISOString().replace(/:/g, '-');
  await store.put(`${MANIFESTS_PREFIX}${name}.json`, Buffer.from(JSON.stringify(manifest)));
}

/** Called with a sentence for each thing that is left out. */
export type WarningCallback = (text: string) => void;

/** The newest complete manifest. */
export async function readLatestManifest(
  store: BackupStore,
  note: WarningCallback,
): Promise<Manifest | undefined> {
  return readFirstValidManifest(store, (await listManifests(store)).reverse(), note);
}

/** The first manifest that has everything up to that time. */
export async function findManifestCovering(
  store: BackupStore,
  timeMs: number,
  note: WarningCallback,
): Promise<Manifest | undefined> {
  const names = (await listManifests(store)).filter((name) => parseManifestTime(name) >= timeMs);
  return readFirstValidManifest(store, names, note);
}

/**
 * Removes runs that end before that time, except the newest, and the packs that only they name: a pack that the oldest run left doesn't name is
 * named by no later one either.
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
    // The manifest goes last: where this ends half-way, the next run finds the packs by it.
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

/** The slot without states, and log entries behind them, that only serve earlier times. */
export function trimSlotBefore(slot: BackupSlot, timeMs: number): BackupSlot {
  const first = slot.states.findLastIndex(({ usableFromMs }) => usableFromMs <= timeMs);
  if (first <= 0) return slot;
  const states = slot.states.slice(first);
  const snapshotIndex = decodeSnapshotMeta(states[0]!)?.appliedIndex ?? 0;
  return { ...slot, states, log: slot.log.filter(({ last }) => last > snapshotIndex) };
}

/** The time in a manifest's name; NaN when it is no manifest. */
function parseManifestTime(name: string): number {
  const [, time = ''] = /^runs\/(.*)\.json$/.exec(name) ?? [];
  return Date.parse(time.replace(/T(\d+)-(\d+)-/, 'T$1:$2:'));
}

/** Names of manifests, oldest first. */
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

/** Undefined when the manifest isn't complete, as when a copy of the backup was interrupted. */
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

/** The state's meta: the last entry of the log that it contains. */
export function decodeSnapshotMeta({ meta }: BackupSnapshot): StateMeta | undefined {
  return meta === '' ? undefined : decodeMeta(Buffer.from(meta, 'base64'));
}
