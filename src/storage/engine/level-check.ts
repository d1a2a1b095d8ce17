/**
 * Read-only integrity check of a LevelDB directory. It runs before LevelDB opens the directory, because
 * LevelDB silently accepts many kinds of corruption, and creates a new database if CURRENT is missing.
 *
 * Every startup verifies that:
 * - CURRENT and the MANIFEST that it names are intact.
 * - Every live table file exists and has the expected size.
 * - The write-ahead log named in the MANIFEST exists, every log record has a valid checksum, and the sequence
 *   numbers have no gaps, even across log files.
 *
 * With the `tables` option, every block of every table file is verified too. That reads all data, so a large
 * engine does it in the background after startup.
 *
 * A log that has lost its last records cannot be distinguished from one that was torn by a crash. The engine
 * is then consistent, but a few batches behind. The binlog either supplies the missing entries, or reports
 * for each replica that they are gone.
 */
import { readdir, readFile, stat } from 'node:fs/promises';
import { join } from 'node:path';
import { plural } from '../../util/plural.js';
import { CorruptionError, ignoreMissing, toReadError } from '../corruption.js';
import { readRange } from '../node-files.js';
import { checkTable, readBatchHeader, scanLevelLog } from './level-format.js';
import { type Manifest, readManifest } from './level-manifest.js';

/**
 * Verifies a LevelDB directory and returns the names of the live table files. Throws a `CorruptionError` that
 * names the file and the problem. Other table files are ignored: they are possibly incomplete leftovers of an
 * interrupted compaction, which LevelDB deletes or overwrites.
 */
export async function checkLevelDirectory(
  path: string,
  options: { readonly tables: boolean },
): Promise<readonly string[]> {
  return (await inspectLevelDirectory(path, options)).tables;
}

/** Like `checkLevelDirectory`, but also returns the MANIFEST. A new database has none. */
export async function inspectLevelDirectory(
  path: string,
  options: { readonly tables: boolean },
): Promise<{ readonly tables: readonly string[]; readonly manifest?: Manifest }> {
  const names = await listFileNames(path);
  if (!names.includes('CURRENT')) {
    // LevelDB stores no data before it first writes CURRENT.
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

/** Returns the total size of all table files. */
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

/**
 * Verifies the checksums of a table file. A missing file is ignored, because a compaction may have deleted it
 * in the meantime.
 */
export async function checkTableFile(file: string, allocate?: (bytes: number) => Buffer): Promise<void> {
  const bytes = await readRange(file, 0, Number.POSITIVE_INFINITY, allocate)
    .catch(ignoreMissing)
    .catch((error) => Promise.reject(toReadError(file, error)));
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

export async function checkLogs(
  path: string,
  names: readonly string[],
  { logNumber }: Manifest,
): Promise<void> {
  const liveLogs = names.filter((name) => (parseLogNumber(name) ?? -1) >= logNumber);
  // Sort numerically, because file numbers can outgrow their six-digit padding.
  liveLogs.sort((a, b) => parseLogNumber(a)! - parseLogNumber(b)!);
  if (logNumber > 0 && !liveLogs.some((name) => parseLogNumber(name) === logNumber))
    throw new CorruptionError(`${join(path, `${String(logNumber).padStart(6, '0')}.log`)} is missing`);
  let nextSequence: number | undefined;
  for (const name of liveLogs) {
    const file = join(path, name);
    const { records, corruption } = scanLevelLog(
      await readFile(file).catch((error) => Promise.reject(toReadError(file, error))),
    );
    if (corruption.length > 0)
      throw new CorruptionError(`${file} at offset ${corruption[0]}: a record is corrupt or missing`);
    for (const record of records) {
      const { first, count } = withFileContext(file, () => readBatchHeader(record));
      if (nextSequence !== undefined && first !== nextSequence)
        throw new CorruptionError(
          `${file} is corrupt: expected sequence number ${nextSequence}, found ${first}`,
        );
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

export function parseLogNumber(name: string): number | undefined {
  return /^\d+\.log$/.test(name) ? Number.parseInt(name, 10) : undefined;
}

/** Returns the size of a file, or undefined if it does not exist. */
export async function fileSize(file: string): Promise<number | undefined> {
  return (await stat(file).catch(ignoreMissing))?.size;
}
