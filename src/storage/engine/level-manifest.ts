/**
 * Reads and rewrites LevelDB's MANIFEST, the log of every table file that was added or removed since the
 * database was opened (`version_edit.cc`).
 *
 * LevelDB starts a new MANIFEST only when it opens a database, and to do so it loads the metadata of every
 * table that the old one ever listed (google/leveldb#299). This module reads a MANIFEST of any size while
 * keeping only the live tables in memory, and can replace it with a short equivalent.
 */
import { open, readFile, rename, writeFile } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import { ByteWriter } from '../../util/bytes.js';
import { syncDirectory } from '../../util/sync-directory.js';
import { CorruptionError, toReadError } from '../corruption.js';
import { COMPARATOR, encodeLevelLog } from './level-encoder.js';
import { LevelLogScanner, LOG_BLOCK_BYTES, VarintReader } from './level-format.js';

export interface TableInfo {
  readonly level: number;
  readonly bytes: number;
  /**
   * The first and the last internal key, as latin1 text. An internal key is a user key followed by its
   * sequence number and type.
   */
  readonly smallest: string;
  readonly largest: string;
}

export interface Manifest {
  readonly file: string;
  readonly fileBytes: number;
  /** True if the last record was ignored, because it is invalid or incomplete. */
  readonly isTorn?: boolean;
  /** The oldest write-ahead log whose contents are not in tables yet; 0 if no log was started. */
  logNumber: number;
  previousLogNumber: number;
  nextFileNumber: number;
  lastSequence: number;
  /** The live tables, by file number. */
  readonly tables: Map<number, TableInfo>;
}

/** What some records of a MANIFEST do to the tables, by file number. A table that they remove is undefined. */
export type TableChanges = Map<number, TableInfo | undefined>;

type Numbers = Pick<Manifest, 'logNumber' | 'previousLogNumber' | 'nextFileNumber' | 'lastSequence'>;

/** What the records of a MANIFEST are applied to. */
interface EditTarget extends Numbers {
  readonly tables: { set(number: number, table: TableInfo): unknown; delete(number: number): unknown };
}

const NO_NUMBERS: Numbers = { logNumber: 0, previousLogNumber: 0, nextFileNumber: 0, lastSequence: 0 };

/** The field tags of a MANIFEST record. */
const TAG = {
  comparator: 1,
  logNumber: 2,
  nextFileNumber: 3,
  lastSequence: 4,
  compactPointer: 5,
  deletedTable: 6,
  newTable: 7,
  previousLogNumber: 9,
} as const;

const READ_BYTES = 256 * LOG_BLOCK_BYTES;
const SEQUENCE_BYTES = 8;
const TEMPORARY_FILE = 'MANIFEST.tmp';

/** Returns the name of the MANIFEST that CURRENT points to. */
export async function currentManifestName(path: string): Promise<string> {
  const file = join(path, 'CURRENT');
  const current = await readFile(file, 'latin1').catch((error) => Promise.reject(toReadError(file, error)));
  const name = /^(MANIFEST-\d+)\n$/.exec(current)?.[1];
  if (name === undefined) throw new CorruptionError(`${file} does not contain a valid MANIFEST name`);
  return name;
}

/**
 * Reads the current MANIFEST of the database in `path`. Rejects with a `CorruptionError` if it is missing or
 * corrupt.
 */
export async function readManifest(path: string): Promise<Manifest> {
  const file = join(path, await currentManifestName(path));
  await using handle = await open(file).catch((error) => Promise.reject(toReadError(file, error)));
  try {
    const { size: fileBytes } = await handle.stat();
    const manifest: Manifest = { file, fileBytes, ...NO_NUMBERS, tables: new Map() };
    const scanner = new LevelLogScanner();
    let records = 0;
    for (let at = 0; at < fileBytes; at += READ_BYTES) {
      const chunk = Buffer.alloc(Math.min(READ_BYTES, fileBytes - at));
      const { bytesRead } = await handle.read(chunk, 0, chunk.length, at);
      if (bytesRead < chunk.length) throw new Error(`cannot read ${file}: short read at offset ${at}`);
      const edits = scanner.add(chunk);
      if (scanner.corruption.length > 0)
        throw new CorruptionError(
          `${file} at offset ${scanner.corruption[0]}: a record is corrupt or missing`,
        );
      applyEdits(manifest, edits);
      records += edits.length;
    }
    if (records === 0) throw new CorruptionError(`${file} contains no records`);
    return { ...manifest, isTorn: scanner.isTorn };
  } catch (error) {
    throw toReadError(file, error);
  }
}

/** Atomically replaces the MANIFEST with one that lists only the live tables. The database must be closed. */
export async function rewriteManifest(manifest: Manifest): Promise<void> {
  const path = dirname(manifest.file);
  const temporary = join(path, TEMPORARY_FILE);
  await writeFile(temporary, encodeLevelLog(encodeManifest(manifest)), { flush: true });
  await rename(temporary, manifest.file);
  await syncDirectory(path);
}

/** Returns the effect of some records. `logNumber` is 0 if they do not set it. */
export function decodeEdits(records: readonly Buffer[]): { changes: TableChanges; logNumber: number } {
  const changes: TableChanges = new Map();
  const tables = {
    set: changes.set.bind(changes),
    delete: (number: number) => changes.set(number, undefined),
  };
  const target = { ...NO_NUMBERS, tables };
  for (const record of records) applyRecord(target, record);
  return { changes, logNumber: target.logNumber };
}

export function tableFileName(number: number): string {
  return `${String(number).padStart(6, '0')}.ldb`;
}

/** Strips the sequence number and type from an internal key. */
export function userKey(internalKey: string): string {
  return internalKey.slice(0, -SEQUENCE_BYTES);
}

function encodeManifest(manifest: Manifest): Buffer {
  const out = new ByteWriter();
  out.varint(TAG.comparator).text(COMPARATOR);
  for (const field of ['logNumber', 'previousLogNumber', 'nextFileNumber', 'lastSequence'] as const)
    out.varint(TAG[field]).varint(manifest[field]);
  for (const [number, { level, bytes, smallest, largest }] of manifest.tables) {
    out.varint(TAG.newTable).varint(level).varint(number).varint(bytes);
    out.bytes(Buffer.from(smallest, 'latin1')).bytes(Buffer.from(largest, 'latin1'));
  }
  return out.finish();
}

function applyEdits(manifest: Manifest, records: readonly Buffer[]): void {
  try {
    for (const record of records) applyRecord(manifest, record);
  } catch (error) {
    throw error instanceof CorruptionError
      ? new CorruptionError(`${manifest.file}: ${error.message}`)
      : error;
  }
}

function applyRecord(target: EditTarget, record: Buffer): void {
  for (const input = new VarintReader(record); !input.atEnd;) applyField(target, input);
}

function applyField(manifest: EditTarget, input: VarintReader): void {
  const tag = input.varint();
  if (tag === TAG.newTable) {
    const level = input.varint();
    const number = input.varint();
    const bytes = input.varint();
    manifest.tables.set(number, { level, bytes, smallest: input.latin1(), largest: input.latin1() });
  } else if (tag === TAG.deletedTable) {
    input.varint();
    manifest.tables.delete(input.varint());
  } else if (tag === TAG.compactPointer) {
    // The pointer only says where the next compaction of a level starts, so a rewritten MANIFEST can omit it.
    input.varint();
    input.skipBytes();
  } else if (tag === TAG.comparator) input.skipBytes();
  else if (tag === TAG.logNumber) manifest.logNumber = input.varint();
  else if (tag === TAG.previousLogNumber) manifest.previousLogNumber = input.varint();
  else if (tag === TAG.nextFileNumber) manifest.nextFileNumber = input.varint();
  else if (tag === TAG.lastSequence) manifest.lastSequence = input.varint();
  else throw new CorruptionError(`unknown MANIFEST field tag ${tag}`);
}
