/**
 * A backup store in a directory, which may be on a network file system. Backups contain user data, so only
 * the owner can read the files.
 */
import { mkdir, open, readdir, readFile, rename, rm, writeFile } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import { syncDirectory } from '../util/sync-directory.js';
import type { BackupStore, ByteRange } from './store.js';

const OWNER_ONLY = 0o600;
const OWNER_ONLY_DIRECTORY = 0o700;

export class DirectoryStore implements BackupStore {
  constructor(private readonly directory: string) {}

  async put(name: string, bytes: Buffer): Promise<void> {
    const path = join(this.directory, name);
    const temporaryPath = `${path}.${process.pid}.tmp`;
    try {
      await createDirectory(dirname(path));
      await writeFile(temporaryPath, bytes, { mode: OWNER_ONLY, flush: true });
      await rename(temporaryPath, path);
      await syncDirectory(dirname(path));
    } catch (error) {
      await rm(temporaryPath, { force: true }).catch(() => {});
      throw new Error(`failed to write ${path}: ${describeError(error as NodeJS.ErrnoException)}`);
    }
  }

  async get(name: string, range?: ByteRange): Promise<Buffer | undefined> {
    const path = join(this.directory, name);
    return (range === undefined ? readFile(path) : readRange(path, range)).catch(ignoreMissing);
  }

  async list(prefix: string, after = ''): Promise<readonly string[]> {
    const directory = dirname(`${prefix}.`);
    const names = (await readdir(join(this.directory, directory)).catch(ignoreMissing)) ?? [];
    return names
      .map((name) => (directory === '.' ? name : `${directory}/${name}`))
      .filter((name) => name.startsWith(prefix) && name > after)
      .sort();
  }

  async remove(name: string): Promise<void> {
    await rm(join(this.directory, name), { force: true });
  }
}

async function createDirectory(path: string): Promise<void> {
  const first = await mkdir(path, { recursive: true, mode: OWNER_ONLY_DIRECTORY });
  for (let created = path; first !== undefined && created.startsWith(first); created = dirname(created))
    await syncDirectory(dirname(created));
}

async function readRange(path: string, { at, bytes }: ByteRange): Promise<Buffer> {
  await using file = await open(path, 'r');
  const { buffer, bytesRead } = await file.read(Buffer.allocUnsafe(bytes), 0, bytes, at);
  return buffer.subarray(0, bytesRead);
}

function describeError({ code, message }: NodeJS.ErrnoException): string {
  return code === 'ENOSPC' || code === 'EDQUOT' ? 'the disk is full' : (code ?? message);
}

function ignoreMissing(error: NodeJS.ErrnoException): undefined {
  if (error.code === 'ENOENT') return undefined;
  throw error;
}
