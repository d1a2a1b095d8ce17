/** Backups in a folder, which may be one of another machine. It holds users' data, so only its owner may read it. */
import { mkdir, open, readdir, readFile, rename, rm } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import { syncFolder } from '../util/sync-directory.js';
import type { BackupStore } from './store.js';

const OWNER_ONLY = 0o600;
const OWNER_ONLY_FOLDER = 0o700;

export class FolderStore implements BackupStore {
  constructor(private readonly folder: string) {}

  async put(name: string, bytes: Buffer): Promise<void> {
    const path = join(this.folder, name);
    const unfinished = `${path}.tmp`;
    try {
      await mkdir(dirname(path), { recursive: true, mode: OWNER_ONLY_FOLDER });
      await writeFile(unfinished, bytes);
      await rename(unfinished, path);
      await syncFolder(dirname(path));
    } catch (error) {
      await rm(unfinished, { force: true }).catch(() => {});
      throw new Error(`${path} could not be written: ${reasonOf(error as NodeJS.ErrnoException)}`);
    }
  }

  async get(name: string): Promise<Buffer | undefined> {
    return readFile(join(this.folder, name)).catch(noneIfMissing);
  }

  async list(prefix: string): Promise<readonly string[]> {
    const folder = dirname(`${prefix}.`);
    const names = (await readdir(join(this.folder, folder)).catch(noneIfMissing)) ?? [];
    return names
      .map((name) => (folder === '.' ? name : `${folder}/${name}`))
      .filter((name) => name.startsWith(prefix))
      .sort();
  }

  async remove(name: string): Promise<void> {
    await rm(join(this.folder, name), { force: true });
  }
}

async function writeFile(path: string, bytes: Buffer): Promise<void> {
  const file = await open(path, 'w', OWNER_ONLY);
  try {
    await file.writeFile(bytes);
    await file.sync();
  } finally {
    await file.close();
  }
}

function reasonOf({ code, message }: NodeJS.ErrnoException): string {
  return code === 'ENOSPC' || code === 'EDQUOT' ? 'the disk is full' : (code ?? message);
}

function noneIfMissing(error: NodeJS.ErrnoException): undefined {
  if (error.code === 'ENOENT') return undefined;
  throw error;
}
