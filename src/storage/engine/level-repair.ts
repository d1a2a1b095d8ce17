/**
 * Repairs keys affected by the LevelDB bug google/leveldb#320 in a database that an earlier Talus release
 * wrote. `storage/engine/level-snapshots.ts` describes the bug and prevents new occurrences.
 *
 * - A *split* key has versions in two adjacent tables of one level. It reads correctly now, but the next
 *   compaction may invert it.
 * - An *inverted* key has its old version in a shallower level than its new one. A lookup stops at the first
 *   level that has the key, and returns the old version. An iterator merges all levels by sequence number,
 *   and still returns the new one.
 *
 * Rewriting the value that the iterator returns fixes both cases, because the new write is above every old
 * version and replaces each one as it is compacted down.
 *
 * The old version of an inverted key is the first key of its table, so only those keys are checked. Two cases
 * cannot be detected: a later compaction has moved the old version away from the edge of its table, or has
 * already dropped the deletion that hid the old version.
 */
import { readFile, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import type { ClassicLevel } from 'classic-level';
import { maxOf } from '../../util/lists.js';
import { currentManifestName, type Manifest, userKey } from './level-manifest.js';
import { assertNoReadError } from './level-snapshots.js';

/**
 * This file names the latest MANIFEST that needs no repair. Each open starts a new MANIFEST, so running an
 * earlier release invalidates the marker.
 */
const MARKER_FILE = 'REPAIRED';

export interface SuspectKey {
  readonly key: Buffer;
  readonly isSplit: boolean;
}

/**
 * Returns the keys to check, in order. Returns none if the database was last opened by a release that
 * prevents the bug.
 */
export async function findSuspectKeys(path: string, { tables }: Manifest): Promise<SuspectKey[]> {
  const marker = await readFile(join(path, MARKER_FILE), 'latin1').catch(() => '');
  if (marker === (await currentManifestName(path))) return [];
  // Tables of level 0 may overlap, and LevelDB handles that correctly.
  const sorted = [...tables.values()].filter(({ level }) => level > 0);
  const deepest = maxOf(
    sorted.map(({ level }) => level),
    0,
  );
  const lastKeys = new Map<string, number>();
  for (const { level, largest } of sorted) {
    const end = `${level}${userKey(largest)}`;
    lastKeys.set(end, (lastKeys.get(end) ?? 0) + 1);
  }
  const suspects = new Map<string, boolean>();
  for (const { level, smallest, largest } of sorted) {
    const key = userKey(smallest);
    const isSplit = (lastKeys.get(`${level}${key}`) ?? 0) > Number(key === userKey(largest));
    if (isSplit || level < deepest) suspects.set(key, isSplit || suspects.get(key) === true);
  }
  return [...suspects.keys()]
    .sort()
    .map((key) => ({ key: Buffer.from(key, 'latin1'), isSplit: suspects.get(key)! }));
}

/**
 * Rewrites the suspect keys that are split or inverted, and returns their number. Must be called right after
 * opening, before any other use. The iterator pins the current tables, regardless of concurrent compactions.
 */
export async function repairKeys(
  database: ClassicLevel<Buffer, Buffer>,
  suspects: readonly SuspectKey[],
): Promise<number> {
  if (suspects.length === 0) return 0;
  const abort = new AbortController();
  const iterator = database.iterator({ signal: abort.signal });
  const batch = database.batch();
  try {
    for (const { key, isSplit } of suspects) {
      iterator.seek(key);
      const [row] = await iterator.nextv(1);
      const newest = row?.[0].equals(key) ? row[1] : undefined;
      // A deletion is always rewritten, because a compaction may drop the existing one at any moment.
      if (newest === undefined) batch.del(key);
      else if (isSplit || !(await database.get(key))?.equals(newest)) batch.put(key, newest);
    }
    await assertNoReadError(iterator, abort);
  } finally {
    await iterator.close();
  }
  const { length } = batch;
  await batch.write({ sync: true });
  return length;
}

/**
 * Records that the open database needs no repair. The marker is not synced: if it is lost, the check runs
 * again.
 */
export async function markRepaired(path: string): Promise<void> {
  await writeFile(join(path, MARKER_FILE), await currentManifestName(path)).catch(() => {});
}
