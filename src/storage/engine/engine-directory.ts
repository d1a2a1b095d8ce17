/**
 * Opens a node's LevelDB directory after verifying its integrity, and quarantines a directory that is
 * corrupt.
 *
 * A quarantined directory is renamed to `engine.damaged-<n>`. It may hold the last copy of some data, so it
 * is kept until the groups of all its replicas have shown that they work without them.
 */

import { readdir, rename, rm } from 'node:fs/promises';
import { basename, dirname, resolve } from 'node:path';
import { maxOf } from '../../util/lists.js';
import { syncDirectory } from '../../util/sync-directory.js';
import { CorruptionError, isCorruption } from '../corruption.js';
import type { Engine } from './engine.js';
import { inspectLevelDirectory, tableBytes } from './level-check.js';
import { type LevelEngineOptions, MAPPED_BYTES_MAX, openLevelEngine } from './level-engine.js';
import { LOG_FILE_BYTES_MAX } from './level-files.js';
import { isLevelLocked } from './level-lock.js';
import { rewriteManifest } from './level-manifest.js';
import { findSuspectKeys } from './level-repair.js';

/**
 * If the table files total at most this size, all of their blocks are verified before the engine opens, which
 * takes a fraction of a second.
 */
const CHECKED_AT_START_BYTES = 256 * 1024 * 1024;
const QUARANTINE_INFIX = '.damaged-';

/**
 * Verifies and opens the engine. Rejects with a `CorruptionError` that names the corrupt file. With `suspect`, all
 * table files are verified first, however long that takes.
 */
export async function openEngineDirectory(
  path: string,
  options: LevelEngineOptions & { readonly suspect?: boolean } = {},
): Promise<Engine> {
  const bytes = await tableBytes(path);
  const checkAll = options.suspect === true || bytes <= CHECKED_AT_START_BYTES;
  const { manifest } = await inspectLevelDirectory(path, { tables: checkAll });
  // If the tables are already large, call `onLargeTables` before any of them is opened, and not again
  // afterward.
  const hasLargeTables = bytes > MAPPED_BYTES_MAX;
  if (hasLargeTables) await options.onLargeTables?.();
  try {
    const isOversized =
      manifest !== undefined && manifest.fileBytes > (options.logFileBytesMax ?? LOG_FILE_BYTES_MAX);
    if (isOversized && !(await isLevelLocked(path))) await rewriteManifest(manifest);
    const suspectKeys = manifest === undefined ? [] : await findSuspectKeys(path, manifest);
    const onLargeTables = hasLargeTables ? undefined : options.onLargeTables;
    return await openLevelEngine(path, {
      ...options,
      onLargeTables,
      suspectKeys,
      tableBytes: bytes,
      hasUncheckedTables: !checkAll,
    });
  } catch (error) {
    const cause = error instanceof Error && error.cause instanceof Error ? error.cause : error;
    const message = cause instanceof Error ? cause.message : String(cause);
    if (isCorruption(error)) throw new CorruptionError(`${path}: ${message}`);
    throw new Error(`cannot open the storage engine in ${path}: ${message}`);
  }
}

/** Renames a corrupt engine directory, and returns the new path. */
export async function quarantineEngine(path: string): Promise<string> {
  const quarantinePath = `${resolve(path)}${QUARANTINE_INFIX}${maxOf(await listQuarantined(path), 0) + 1}`;
  await rename(path, quarantinePath);
  await syncDirectory(dirname(quarantinePath));
  return quarantinePath;
}

/** Deletes the quarantined predecessors of an engine directory, and returns their number. */
export async function deleteQuarantinedEngines(path: string): Promise<number> {
  const numbers = await listQuarantined(path);
  for (const number of numbers)
    await rm(`${path}${QUARANTINE_INFIX}${number}`, { recursive: true, force: true });
  return numbers.length;
}

async function listQuarantined(path: string): Promise<number[]> {
  const prefix = `${basename(path)}${QUARANTINE_INFIX}`;
  const names = (await readdir(dirname(resolve(path)))).filter((name) => name.startsWith(prefix));
  return names.map((name) => Number(name.slice(prefix.length))).filter(Number.isSafeInteger);
}
