/**
 * Opens what is left of a LevelDB database without changing it. LevelDB writes to every database that it opens, so it
 * gets a *working copy*: a directory with links to the immutable table files, and repaired copies of the other files.
 */

import { mkdir, symlink, writeFile } from 'node:fs/promises';
import { basename, join, resolve } from 'node:path';
import { ClassicLevel } from 'classic-level';
import { closeQuietly } from '../../util/closing.js';
import { catchCorruption } from '../corruption.js';
import type { Engine } from './engine.js';
import { filterTableFiles, listFileNames, parseLogNumber } from './level-check.js';
import { openLevelEngine } from './level-engine.js';
import {
  type CorruptTable,
  exciseBadBlocks,
  exciseUnlistedTable,
  findCorruptTables,
  type Gap,
  readRemains,
  tableFileName,
} from './level-excision.js';
import { scanLevelLog } from './level-format.js';
import { isLevelLocked } from './level-lock.js';
import { type Manifest, readManifest, rewriteManifest } from './level-manifest.js';

/** Open tables are memory-mapped. */
const OPTIONS = { openFilesMax: 100 };

export interface LevelRemains {
  readonly tree: Engine;
  /** The ranges in which rows may be missing or outdated. */
  readonly lost: readonly Gap[];
  /** True if that may also apply to rows outside of these ranges. */
  readonly hasUnknownGaps: boolean;
  /** The rows that were written after all lost ones, and so cannot be outdated. */
  readonly newer: Engine | undefined;
  readonly problems: readonly string[];
}

/** Like `isLevelLocked`, but leaves the directory unchanged, and works even if CURRENT is lost. */
export async function isLevelInUse(path: string, scratch: string): Promise<boolean> {
  if (!(await listFileNames(path)).includes('LOCK')) return false;
  const probe = join(scratch, 'lock');
  await mkdir(probe);
  await symlink(resolve(path, 'LOCK'), join(probe, 'LOCK'));
  await writeFile(join(probe, 'CURRENT'), '');
  return isLevelLocked(probe);
}

/** `onRead` is called with the size of each table that has been verified. */
export async function openLevelRemains(
  path: string,
  scratch: string,
  onRead: (bytes: number) => void,
): Promise<LevelRemains> {
  const copy = join(scratch, 'tree');
  const original = await readUsableManifest(path);
  const isRebuilt = original instanceof Error;
  const problems = await createWorkingCopy(path, copy, isRebuilt ? undefined : original);
  const excised: CorruptTable[] = [];
  if (isRebuilt) {
    problems.push(`${original.message}; the list of tables was rebuilt, so deleted keys may reappear`);
    // LevelDB's repair silently drops what it cannot read.
    for (const name of filterTableFiles(await listFileNames(copy))) {
      const table = await exciseUnlistedTable(copy, name);
      if (table !== undefined) excised.push(table);
    }
    await ClassicLevel.repair(copy);
  }
  const manifest = await readManifest(copy);
  const corrupt = await findCorruptTables(manifest, onRead);
  const all = excised.concat(corrupt);
  const lost = all.flatMap(({ lost }) => lost);
  await using onFailure = new AsyncDisposableStack();
  let newer: Engine | undefined;
  if (lost.length > 0 && !isRebuilt) {
    await createWorkingCopy(path, join(scratch, 'newer'), withNewerTables(original, corrupt));
    newer = onFailure.adopt(await openLevelEngine(join(scratch, 'newer'), OPTIONS), closeQuietly);
  }
  await exciseBadBlocks(manifest, corrupt);
  if (isRebuilt) await mergeTables(copy);
  const tree = await openLevelEngine(copy, OPTIONS);
  onFailure.move();
  const hasUnknownGaps = all.some(({ isUnbounded }) => isUnbounded);
  return {
    tree,
    lost,
    hasUnknownGaps,
    newer,
    problems: problems.concat(all.map(({ reason }) => join(path, reason))),
  };
}

/** A truncated MANIFEST looks valid, but names a log that a later one has replaced. */
async function readUsableManifest(path: string): Promise<Manifest | Error> {
  const manifest = await readManifest(path).catch(catchCorruption);
  if (manifest instanceof Error) return manifest;
  const names = new Set(await listFileNames(path));
  // A compaction deletes its inputs only after its record is durable, so a crash cannot have torn that record.
  if (manifest.isTorn && [...manifest.tables.keys()].some((number) => !names.has(tableFileName(number))))
    return new Error(`the last record of ${manifest.file} is corrupt`);
  const logs = [...names].flatMap((name) => parseLogNumber(name) ?? []);
  const isOutdated = manifest.nextFileNumber === 0 || (logs.length > 0 && !logs.includes(manifest.logNumber));
  return isOutdated ? new Error(`${manifest.file} is incomplete`) : manifest;
}

/** Returns the problems of the write-ahead logs. These are cut at the first, which leaves a consistent earlier state. */
async function createWorkingCopy(
  path: string,
  copy: string,
  manifest: Manifest | undefined,
): Promise<string[]> {
  await mkdir(copy);
  const names = await listFileNames(path);
  // LevelDB reuses the number of a table that is not listed, and would write through its link.
  const isListed = (name: string): boolean => manifest?.tables.has(Number.parseInt(name, 10)) ?? true;
  for (const name of filterTableFiles(names).filter(isListed))
    await symlink(resolve(path, name), join(copy, name));
  if (manifest !== undefined) {
    await rewriteManifest({ ...manifest, file: join(copy, basename(manifest.file)) });
    await writeFile(join(copy, 'CURRENT'), `${basename(manifest.file)}\n`);
  }
  const logs = names.filter((name) => (parseLogNumber(name) ?? -1) >= (manifest?.logNumber ?? 0));
  for (const name of logs.sort((a, b) => parseLogNumber(a)! - parseLogNumber(b)!)) {
    const bytes = await readRemains(path, name);
    const [offset] = scanLevelLog(bytes).corruption;
    await writeFile(join(copy, name), bytes.subarray(0, offset));
    if (offset !== undefined)
      return [`${join(path, name)} at offset ${offset}: a record is corrupt or missing`];
  }
  return logs.length === 0 ? [`the write-ahead log in ${path} is missing`] : [];
}

/** A key's newer versions are in shallower levels, and within level 0 in tables with higher numbers. */
function withNewerTables(manifest: Manifest, corrupt: readonly CorruptTable[]): Manifest {
  const newer = [...manifest.tables].filter(([number, { level }]) =>
    corrupt.every(
      (bad) => level < manifest.tables.get(bad.number)!.level || (level === 0 && number > bad.number),
    ),
  );
  return { ...manifest, tables: new Map(newer) };
}

/** LevelDB's repair puts all tables into level 0, where lookups would take their numbers for their age. */
async function mergeTables(path: string): Promise<void> {
  const database = new ClassicLevel<Buffer, Buffer>(path, {
    keyEncoding: 'buffer',
    maxOpenFiles: OPTIONS.openFilesMax,
  });
  await database.open();
  await database.compactRange(Buffer.from([0]), Buffer.alloc(16, 0xff));
  await database.close();
}
