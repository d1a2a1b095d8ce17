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
export interface Piece {
  readonly pack: string;
  readonly at: number;
  readonly bytes: number;
  /** CRC32C. */
  readonly checksum: number;
}

export interface KeptState {
  /** Earlier times can't be restored from this state: other slots may lack their parts of its units. */
  readonly usableFromMs: number;
  /** For the same reason the log must be restored at least up to this entry. */
  readonly settledIndex: number;
  /** The state's meta as in the engine, in base64; empty when the slot never had an entry. */
  readonly meta: string;
  readonly rows: readonly Piece[];
}

/** Runs of entries, each behind a u32 of its length. */
export interface KeptLog {
  readonly first: number;
  readonly last: number;
  readonly entries: readonly Piece[];
}

export interface KeptSlot {
  readonly groupId: number;
  /** Sorted by age, the oldest first. */
  readonly states: readonly KeptState[];
  /** Pieces of the log, without gaps between them. */
  readonly log: readonly KeptLog[];
  /** The last entry to restore, unless a time is named. The log goes on behind it, as units over several slots may need more. */
  readonly settledIndex: number;
}

export interface Manifest {
  readonly format: 1;
  /** The backup has everything that was acknowledged before this time. */
  readonly throughMs: number;
  readonly topology: Topology;
  readonly slots: readonly KeptSlot[];
}

const RUNS = 'runs/';
export const PACKS = 'packs/';

export async function writeManifest(store: BackupStore, manifest: Manifest): Promise<void> {
  // Names order the runs. After the cluster's clock was set back, a run must still be named later than the runs before it.
  const newestMs = throughOf((await namesOf(store)).at(-1) ?? '');
  const nameMs = newestMs > manifest.throughMs ? newestMs + 1 : manifest.throughMs;
  const name = new Date(nameMs).toISOString().replace(/:/g, '-');
  await store.put(`${RUNS}${name}.json`, Buffer.from(JSON.stringify(manifest)));
}

/** Called with a sentence for each thing that is left out. */
export type Note = (text: string) => void;

/** The newest complete manifest. */
export async function newestManifest(store: BackupStore, note: Note): Promise<Manifest | undefined> {
  return firstWhole(store, (await namesOf(store)).reverse(), note);
}

/** The first manifest that has everything up to that time. */
export async function manifestAt(
  store: BackupStore,
  timeMs: number,
  note: Note,
): Promise<Manifest | undefined> {
  const names = (await namesOf(store)).filter((name) => throughOf(name) >= timeMs);
  return firstWhole(store, names, note);
}

/**
 * Removes runs that end before that time, except the newest, and the packs that only they name: a pack that the oldest run left doesn't name is
 * named by no later one either.
 */
export async function forgetBefore(store: BackupStore, timeMs: number, note: Note): Promise<void> {
  const names = await namesOf(store);
  const old = names.slice(0, -1).filter((name) => throughOf(name) < timeMs);
  if (old.length === 0) return;
  const oldestKept = await firstWhole(store, names.slice(old.length), note);
  if (oldestKept === undefined) return;
  const used = packsOf(oldestKept);
  for (const name of old) {
    const manifest = await readManifest(store, name);
    // The manifest goes last: where this ends half-way, the next run finds the packs by it.
    const packs = manifest === undefined ? [] : packsOf(manifest);
    for (const pack of packs) if (!used.has(pack)) await store.remove(pack);
    await store.remove(name);
  }
}

function packsOf({ slots }: Manifest): ReadonlySet<string> {
  const pieces = slots.flatMap(({ states, log }) => [
    ...states.flatMap(({ rows }) => rows),
    ...log.flatMap(({ entries }) => entries),
  ]);
  return new Set(pieces.map(({ pack }) => pack));
}

/** The slot without states, and log entries behind them, that only serve earlier times. */
export function trimmed(slot: KeptSlot, timeMs: number): KeptSlot {
  const first = slot.states.findLastIndex(({ usableFromMs }) => usableFromMs <= timeMs);
  if (first <= 0) return slot;
  const states = slot.states.slice(first);
  const after = metaOf(states[0]!)?.appliedIndex ?? 0;
  return { ...slot, states, log: slot.log.filter(({ last }) => last > after) };
}

/** The time in a manifest's name; NaN when it is no manifest. */
function throughOf(name: string): number {
  const [, time = ''] = /^runs\/(.*)\.json$/.exec(name) ?? [];
  return Date.parse(time.replace(/T(\d+)-(\d+)-/, 'T$1:$2:'));
}

/** Names of manifests, oldest first. */
async function namesOf(store: BackupStore): Promise<string[]> {
  return (await store.list(RUNS)).filter((name) => !Number.isNaN(throughOf(name)));
}

async function firstWhole(
  store: BackupStore,
  names: readonly string[],
  note: Note,
): Promise<Manifest | undefined> {
  for (const name of names) {
    const manifest = await readManifest(store, name);
    if (manifest !== undefined) return manifest;
    note(`${name} in the backup is cut off or damaged: that run is passed over`);
  }
  return undefined;
}

/** Undefined when the manifest isn't complete, as when a copy of the backup was interrupted. */
async function readManifest(store: BackupStore, name: string): Promise<Manifest | undefined> {
  const bytes = await store.get(name);
  if (bytes === undefined) throw new Error(`${name} has gone from the backup`);
  const manifest = parsed(bytes.toString());
  if (manifest === undefined) return undefined;
  if (manifest.format !== 1)
    throw new Error(`${name} is of format ${manifest.format}: a newer version of Talus wrote it`);
  return manifest;
}

function parsed(text: string): Manifest | undefined {
  try {
    return JSON.parse(text) as Manifest;
  } catch {
    return undefined;
  }
}

/** The state's meta: the last entry of the log that it contains. */
export function metaOf({ meta }: KeptState): StateMeta | undefined {
  return meta === '' ? undefined : decodeMeta(Buffer.from(meta, 'base64'));
}
