/**
 * Is a LevelDB folder whole? Asked before LevelDB opens it, because it opens much that isn't, and makes a new database where
 * CURRENT is missing. Reads only.
 *
 * At every start: CURRENT and the manifest it names; that every table in use is there in its full length; that the log that the
 * manifest names is there, every record's checksum, and that the numbers of the writes have no gap, also from one log to the next.
 * With `tables`: every block of every table, too. That reads all data, so a large engine has it done while it runs.
 *
 * What can't be told: a log that lost its last records looks like one that a crash has torn. Then the engine is what it was some
 * batches ago, whole; the binlog has the rest, or says of each replica that it is missing.
 */
import { readdir, readFile, stat } from 'node:fs/promises';
import { join } from 'node:path';
import { plural } from '../../util/plural.js';
import { CorruptionError } from '../corruption.js';
import { checkTable, readBatchHeader, scanLevelLog } from './level-format.js';
import { type Manifest, readManifest } from './level-manifest.js';

/**
 * Throws DamageError with the file and what is wrong with it; answers the tables in use. Others are what a crash or a stop left of a compaction:
 * unfinished maybe, and LevelDB removes them, or writes new ones in their place.
 */
export async function checkLevelDirectory(
  path: string,
  options: { readonly tables: boolean },
): Promise<readonly string[]> {
  return (await inspectLevelDirectory(path, options)).tables;
}

/** Like `checkLevelDirectory`, and also returns the manifest, which a new database does not have. */
export async function inspectLevelDirectory(
  path: string,
  options: { readonly tables: boolean },
): Promise<{ readonly tables: readonly string[]; readonly manifest?: Manifest }> {
  const names = await listFileNames(path);
  if (!names.includes('CURRENT')) {
    // Before the first CURRENT nothing was ever stored.
    const dataFile = names.find((name) => isTableFile(name) || parseLogNumber(name) !== undefined);
    if (dataFile !== undefined)
      throw new CorruptionError(`${join(path, 'CURRENT')} is missing, but ${dataFile} exists`);
    return { tables: [] };
  }
  const manifest = await readManifest(path);
  const tables = await checkTables(path, new Set(names), manifest);
  await checkLogs(path, names, manifest);
  if (options.tables) for (const table of tables) await checkTableFile(join(path, table));
  return { tables, manifest };
}

/** Size of all tables together. */
export async function tableBytes(path: string): Promise<number> {
  let bytes = 0;
  for (const name of filterTableFiles(await listFileNames(path)))
    bytes += (await fileSize(join(path, name))) ?? 0;
  return bytes;
}

export function filterTableFiles(names: readonly string[]): readonly string[] {
  return names.filter(isTableFile);
}

export async function listFileNames(path: string): Promise<readonly string[]> {
  return (await readdir(path).catch(ignoreMissing))?.sort() ?? [];
}

/** A table that is gone was compacted away meanwhile. */
export async function checkTableFile(file: string): Promise<void> {
  const bytes = await readFile(file).catch(ignoreMissing);
  if (bytes !== undefined) withFileContext(file, () => checkTable(bytes));
}

async function checkTables(
  path: string,
  names: ReadonlySet<string>,
  { tables }: Manifest,
): Promise<string[]> {
  const inUse: string[] = [];
  for (const [number, { bytes }] of tables) {
    const stem = String(number).padStart(6, '0');
    const name = names.has(`${stem}.sst`) ? `${stem}.sst` : `${stem}.ldb`;
    const file = join(path, name);
    const size = await fileSize(file);
    if (size === undefined) throw new CorruptionError(`${file} is missing`);
    if (size !== bytes) throw new CorruptionError(`${file} has ${plural(size, 'byte')}, expected ${bytes}`);
    inUse.push(name);
  }
  return inUse;
}

async function checkLogs(path: string, names: readonly string[], { logNumber }: Manifest): Promise<void> {
  const liveLogs = names.filter((name) => (parseLogNumber(name) ?? -1) >= logNumber);
  // File numbers outgrow their six digits, and then the order of the names is wrong.
  liveLogs.sort((a, b) => parseLogNumber(a)! - parseLogNumber(b)!);
  if (logNumber > 0 && !liveLogs.some((name) => parseLogNumber(name) === logNumber))
    throw new CorruptionError(`${join(path, `${String(logNumber).padStart(6, '0')}.log`)} is missing`);
  let nextSequence: number | undefined;
  for (const name of liveLogs) {
    const file = join(path, name);
    const { records, corruption } = scanLevelLog(await readFile(file));
    if (corruption.length > 0)
      throw new CorruptionError(`${file} at offset ${corruption[0]}: a record is corrupt or missing`);
    for (const record of records) {
      const { first, count } = withFileContext(file, () => readBatchHeader(record));
      if (nextSequence !== undefined && first !== nextSequence)
        throw new CorruptionError(`${file}: expected sequence number ${nextSequence}, found ${first}`);
      nextSequence = first + count;
    }
  }
}

function withFileContext<Result>(file: string, run: () => Result): Result {
  try {
    return run();
  } catch (error) {
    throw error instanceof CorruptionError ? new CorruptionError(`${file}: ${error.message}`) : error;
  }
}

function isTableFile(name: string): boolean {
  return /^\d+\.(ldb|sst)$/.test(name);
}

function parseLogNumber(name: string): number | undefined {
  return /^\d+\.log$/.test(name) ? Number.parseInt(name, 10) : undefined;
}

/** Returns the size of a file, or undefined if it does not exist. */
export async function fileSize(file: string): Promise<number | undefined> {
  return (await stat(file).catch(ignoreMissing))?.size;
}

function ignoreMissing(error: NodeJS.ErrnoException): undefined {
  if (error.code !== 'ENOENT') throw error;
  return undefined;
}
