/**
 * Reads and prunes the backups of releases up to 0.2. Each is one manifest, `runs/<time>.json`, which describes one
 * layout of slots and refers to everything that a restore needs. It is converted to a catalog with one restore point.
 */

import { SHARED_PASSWORD_LEVEL } from '../../cluster/features.js';
import { hashesOf } from '../../cluster/table-passwords.js';
import { DEFAULT_TABLE_ID, type TableInfo, type Topology } from '../../cluster/topology.js';
import { intervalOf } from '../../slot/model/table-layout.js';
import { decodeMeta } from '../../slot/state/record-codec.js';
import { maxOf } from '../../util/lists.js';
import type { BackupStore } from '../store.js';
import { type Cleanup, removeAll } from './cleanup.js';
import {
  type Base,
  bytesOf,
  type Catalog,
  type Extent,
  emptyCatalog,
  emptyGroup,
  emptyTable,
  type GroupHistory,
  type LogRange,
} from './history.js';
import { PACKS_PREFIX } from './packs.js';
import { type Note, parseBackupName, unsupportedFormat } from './records.js';

export interface Manifest {
  readonly format: 1;
  /** The backup contains every write that was acknowledged before this time. */
  readonly throughMs: number;
  readonly topology: Topology;
  readonly slots: readonly ManifestSlot[];
}

interface ManifestSlot {
  readonly groupId: number;
  /** Oldest first. */
  readonly states: readonly ManifestSnapshot[];
  readonly log: readonly Omit<LogRange, 'summary'>[];
  /** The slot's last entry in the backup. The stored log extends further, for cross-slot transactions. */
  readonly settledIndex: number;
}

interface ManifestSnapshot {
  /** The earliest time, and the lowest index, to which the slot can be restored from this snapshot. */
  readonly usableFromMs: number;
  readonly settledIndex: number;
  /** The meta row as base64. Empty if the slot had no checkpoint yet. */
  readonly meta: string;
  readonly rows: readonly Extent[];
}

export interface ManifestName {
  readonly name: string;
  readonly timeMs: number;
}

/** Oldest first. */
export async function listManifests(store: BackupStore): Promise<ManifestName[]> {
  return (await store.list('runs/'))
    .map((name) => ({ name, timeMs: parseBackupName(/^runs\/(.*)\.json$/.exec(name)?.[1] ?? '') }))
    .filter(({ timeMs }) => !Number.isNaN(timeMs));
}

/** Returns undefined if the manifest is incomplete, for example because copying the backup was interrupted. */
export async function readManifest(
  store: BackupStore,
  name: string,
  note: Note,
): Promise<Manifest | undefined> {
  const text = String(await store.get(name));
  let manifest: Manifest;
  try {
    manifest = JSON.parse(text) as Manifest;
  } catch {
    return void note(`skipping backup manifest ${name}: it is truncated or corrupt`);
  }
  if (manifest.format !== 1) throw unsupportedFormat(name, manifest.format);
  return manifest;
}

/** `record` stands for the manifest in the periods. */
export function toCatalog({ topology, slots, throughMs }: Manifest, record: number): Catalog {
  const { tables, ...cluster } = topology;
  const catalog = { ...emptyCatalog(cluster), timeMs: throughMs };
  const slotsById = new Map(slots.map((slot) => [slot.groupId, slot]));
  // A backup with new snapshots is usable only from a time after its own. Both times select all of it.
  const usableFromMs = maxOf(
    slots.map(({ states }) => states[0]!.usableFromMs),
    0,
  );
  const [fromMs, toMs] = [Math.min(usableFromMs, throughMs), Math.max(usableFromMs, throughMs)];
  // An old backup process does not record whether an upgraded cluster shares its password, so assume that it does.
  const mayShare = (topology.featureLevel ?? 0) >= SHARED_PASSWORD_LEVEL;
  for (const info of tables) {
    const isShared = mayShare && info.tableId === DEFAULT_TABLE_ID;
    if (isShared) catalog.sharedPassword = hashesOf(info);
    const table = emptyTable(0, isShared ? { ...info, sharesPassword: true } : info, fromMs);
    table.periods = [{ fromMs, toMs, firstRecord: record, lastRecord: record }];
    for (const [at, { groupId }] of info.groups.entries())
      table.groups[groupId] = toGroup(info, at, slotsById.get(groupId)!);
    catalog.tables[`0.${info.tableId}`] = table;
  }
  return catalog;
}

function toGroup(
  table: TableInfo,
  slot: number,
  { groupId, states, log, settledIndex }: ManifestSlot,
): GroupHistory {
  const interval = intervalOf(table, slot);
  const bases = states.map((snapshot): Base => {
    if (snapshot.meta === '') return { index: 0, interval };
    return { index: decodeMeta(Buffer.from(snapshot.meta, 'base64')).appliedIndex, interval, snapshot };
  });
  return {
    ...emptyGroup(groupId),
    bases,
    log: { recent: Object.fromEntries(log.map((range) => [range.first, range])) },
    lastIndex: Math.max(log.at(-1)?.last ?? 0, settledIndex),
    floorIndex: Math.max(bases[0]!.index, states[0]!.settledIndex),
    pointIndex: settledIndex,
    logCost: bytesOf(log.flatMap(({ entries }) => entries)),
  };
}

/**
 * Deletes the backups that end before `beforeMs`. If the oldest remaining manifest does not refer to an old pack, no
 * later one does either. The last manifest takes the packs of unfinished backups with it.
 */
export async function* pruneManifests(store: BackupStore, beforeMs: number, note: Note): Cleanup {
  const names = await listManifests(store);
  const expired = names.filter(({ timeMs }) => timeMs < beforeMs);
  if (expired.length === 0) return;
  const next = names[expired.length];
  const retained = next && (await readManifest(store, next.name, note));
  if (next !== undefined && retained === undefined) return;
  const used = packsOf(retained);
  if (next === undefined) {
    const objects = [...(await store.list(PACKS_PREFIX)), ...(await store.list('unfinished/'))];
    yield* removeAll(
      store,
      objects.filter((name) => /\/[0-9a-f]{16}(-\d+)?$/.test(name)),
    );
  }
  for (const { name } of expired) {
    const packs = packsOf(next && (await readManifest(store, name, note)));
    yield* removeAll(
      store,
      [...packs].filter((pack) => !used.has(pack)),
    );
    yield* removeAll(store, [name]);
  }
}

function packsOf(manifest: Manifest | undefined): ReadonlySet<string> {
  const extents = manifest?.slots.flatMap(({ states, log }) => [
    ...states.flatMap(({ rows }) => rows),
    ...log.flatMap(({ entries }) => entries),
  ]);
  return new Set(extents?.map(({ pack }) => pack));
}
