/**
 * The folder of a node's engine: opened only when it is whole, put aside when it isn't.
 *
 * What is put aside stays for whoever wants to look into it, one at a time: `engine.damaged-<n>`.
 */

import { readdir, rename, rm } from 'node:fs/promises';
import { basename, dirname, join, resolve } from 'node:path';
import { maxOf } from '../../util/lists.js';
import { syncDirectory } from '../../util/sync-directory.js';
import { CorruptionError, isCorruption } from '../corruption.js';
import type { Engine } from './engine.js';
import { checkTableFile, inspectLevelDirectory, tableBytes } from './level-check.js';
import { type LevelEngineOptions, MAPPED_BYTES_MAX, openLevelEngine } from './level-engine.js';
import { LOG_FILE_BYTES_MAX } from './level-files.js';
import { isLevelLocked } from './level-lock.js';
import { rewriteManifest } from './level-manifest.js';
import { findSuspectKeys } from './level-repair.js';

/** Up to this much every block of every table is looked at before the engine opens: a fraction of a second. */
const CHECKED_AT_START_BYTES = 256 * 1024 * 1024;

/** Rejects with a DamageError that names the file. `suspect`: everything is looked at, however long it takes. */
export async function openEngineDirectory(
  path: string,
  options: LevelEngineOptions & { readonly suspect?: boolean } = {},
): Promise<{ readonly engine: Engine; readonly unchecked: readonly string[] }> {
  const bytes = await tableBytes(path);
  const checkAll = options.suspect === true || bytes <= CHECKED_AT_START_BYTES;
  const { tables, manifest } = await inspectLevelDirectory(path, { tables: checkAll });
  const unchecked = checkAll ? [] : tables;
  // Before any of them is opened; and once.
  const hasLargeTables = bytes > MAPPED_BYTES_MAX;
  if (hasLargeTables) await options.onLargeTables?.();
  try {
    const isOversized =
      manifest !== undefined && manifest.fileBytes > (options.logFileBytesMax ?? LOG_FILE_BYTES_MAX);
    if (isOversized && !(await isLevelLocked(path))) await rewriteManifest(manifest);
    const suspectKeys = manifest === undefined ? [] : await findSuspectKeys(path, manifest);
    const onLargeTables = hasLargeTables ? undefined : options.onLargeTables;
    const engine = await openLevelEngine(path, { ...options, onLargeTables, suspectKeys });
    return { engine, unchecked };
  } catch (error) {
    const cause = error instanceof Error && error.cause instanceof Error ? error.cause : error;
    const message = cause instanceof Error ? cause.message : String(cause);
    if (isCorruption(error)) throw new CorruptionError(`${path}: ${message}`);
    throw new Error(`cannot open the storage engine in ${path}: ${message}`);
  }
}

/** Answers where it lies now. An older one that lay there goes. */
export async function quarantineEngine(path: string): Promise<string> {
  const directory = dirname(resolve(path));
  const prefix = `${basename(path)}.damaged-`;
  const older = (await readdir(directory)).filter((name) => name.startsWith(prefix));
  const numbers = older.map((name) => Number(name.slice(prefix.length))).filter(Number.isSafeInteger);
  const quarantinePath = join(directory, `${prefix}${maxOf(numbers, 0) + 1}`);
  await rename(path, quarantinePath);
  for (const name of older) await rm(join(directory, name), { recursive: true, force: true });
  await syncDirectory(directory);
  return quarantinePath;
}

/** Looks at tables that no start has looked at, one every `pauseMs`; rejects with a DamageError. Ends when `isCanceled` says so. */
export async function scrubTables(
  path: string,
  names: readonly string[],
  pause: () => Promise<void>,
  isCanceled: () => boolean,
): Promise<void> {
  for (const name of names) {
    if (isCanceled()) return;
    await checkTableFile(join(path, name));
    await pause();
  }
}
