/**
 * The state that lets a scan import resume: for each source database, a file with the names of its keys and a
 * checkpoint with the position in that file up to which they have been copied.
 *
 * The names are stored because a SCAN cursor cannot serve as a checkpoint. Kvrocks, Pika and range-partitioned
 * Talus tables keep their cursors in a small cache, and silently restart the scan if a cursor has been evicted.
 */

import { appendFile, mkdir, open, readdir, readFile, rename, rm, rmdir, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import type { CreatedIndex } from '../import/index-import.js';
import type { CreatedLibrary } from './library-import.js';

export interface Checkpoint {
  /** Identifies the import. The target table holds the same ID in a marker key until the import completes. */
  readonly id: string;
  /** Whether the table was allowed to contain other keys when the import started. */
  readonly mayMerge: boolean;
  /** The number of keys in the key list, or undefined until the list is complete. */
  readonly listed?: number;
  /** The number of keys that have been processed, and the offset in the key list of the next page. */
  readonly copied: number;
  readonly offset: number;
  /** What the import has created besides keys. A later run deletes only these if the source no longer has them. */
  readonly indexes?: readonly CreatedIndex[];
  readonly libraries?: readonly CreatedLibrary[];
}

export interface KeyPage {
  readonly keys: readonly Buffer[];
  /** The offset of the following page. */
  readonly nextOffset: number;
}

const LENGTH_BYTES = 4;
const FILE_MODE = 0o600;
const DIRECTORY_MODE = 0o700;

export class ScanState {
  /** Lists the keys that were not imported, one JSON object per line. It outlives the import. */
  readonly reportPath: string;
  private readonly checkpointPath: string;
  private readonly keysPath: string;

  constructor(
    private readonly directory: string,
    database: number,
  ) {
    this.checkpointPath = join(directory, `checkpoint-${database}.json`);
    this.keysPath = join(directory, `keys-${database}`);
    this.reportPath = join(directory, `not-imported-${database}.jsonl`);
  }

  /** Returns the checkpoint of an earlier run, if there is one. */
  async load(): Promise<Checkpoint | undefined> {
    try {
      return JSON.parse(await readFile(this.checkpointPath, 'utf8')) as Checkpoint;
    } catch (error) {
      if ((error as NodeJS.ErrnoException).code === 'ENOENT') return undefined;
      throw unusable(this.directory, error as Error);
    }
  }

  async save(checkpoint: Checkpoint): Promise<void> {
    const temporary = `${this.checkpointPath}.tmp`;
    try {
      await mkdir(this.directory, { recursive: true, mode: DIRECTORY_MODE });
      await writeFile(temporary, JSON.stringify(checkpoint), { mode: FILE_MODE, flush: true });
      await rename(temporary, this.checkpointPath);
    } catch (error) {
      throw unusable(this.directory, error as Error);
    }
  }

  /** Replaces the key list. Each page is stored as its length, followed by each key with its length. */
  async writeKeys(pages: AsyncIterable<readonly Buffer[]>): Promise<void> {
    await writeFile(this.keysPath, encodePages(pages), { mode: FILE_MODE, flush: true });
  }

  async *readKeys(from: number): AsyncGenerator<KeyPage> {
    await using file = await open(this.keysPath, 'r');
    const readAt = async (offset: number, length: number): Promise<Buffer> => {
      const { buffer, bytesRead } = await file.read(Buffer.allocUnsafe(length), 0, length, offset);
      if (bytesRead < length) throw new Error(`the key list ${this.keysPath} is truncated`);
      return buffer;
    };
    const { size } = await file.stat();
    for (let offset = from; offset < size;) {
      const length = (await readAt(offset, LENGTH_BYTES)).readUInt32LE();
      const keys = splitByLengths(await readAt(offset + LENGTH_BYTES, length));
      offset += LENGTH_BYTES + length;
      yield { keys, nextOffset: offset };
    }
  }

  async appendToReport(lines: readonly string[]): Promise<void> {
    if (lines.length > 0) await appendFile(this.reportPath, `${lines.join('\n')}\n`, { mode: FILE_MODE });
  }

  async clearReport(): Promise<void> {
    await rm(this.reportPath, { force: true });
  }

  /** Deletes the checkpoint and the key list, and the directory if nothing else is in it. */
  async remove(): Promise<void> {
    for (const path of [this.checkpointPath, this.keysPath]) await rm(path, { force: true });
    await rmdir(this.directory).catch(() => {});
  }
}

/** Returns the databases whose import an earlier run has started but not completed. */
export async function listCheckpointedDatabases(directory: string): Promise<readonly number[]> {
  try {
    const names = await readdir(directory);
    return names.flatMap((name) => /^checkpoint-(\d+)\.json$/.exec(name)?.[1] ?? []).map(Number);
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code === 'ENOENT') return [];
    throw unusable(directory, error as Error);
  }
}

function unusable(directory: string, { message }: Error): Error {
  return new Error(`cannot use the state directory ${directory} (see --state-dir): ${message}`);
}

async function* encodePages(pages: AsyncIterable<readonly Buffer[]>): AsyncGenerator<Buffer, void> {
  for await (const keys of pages) if (keys.length > 0) yield withLength(Buffer.concat(keys.map(withLength)));
}

function withLength(bytes: Buffer): Buffer {
  const out = Buffer.allocUnsafe(LENGTH_BYTES + bytes.length);
  bytes.copy(out, out.writeUInt32LE(bytes.length));
  return out;
}

function splitByLengths(page: Buffer): Buffer[] {
  const keys: Buffer[] = [];
  for (let at = 0; at < page.length;) {
    const end = at + LENGTH_BYTES + page.readUInt32LE(at);
    keys.push(page.subarray(at + LENGTH_BYTES, end));
    at = end;
  }
  return keys;
}
