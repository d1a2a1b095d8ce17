/** Measures how much disk space a node's data occupies. */
import { readdir, stat } from 'node:fs/promises';
import { join } from 'node:path';
import { BINLOG_DIRECTORY } from '../../storage/binlog/segment.js';

/** Returns the total size of the files of the binlog and the storage engine, including the value log. */
export async function measureDiskUsage(dataDir: string): Promise<number> {
  return (await sizeOf(join(dataDir, BINLOG_DIRECTORY))) + (await sizeOf(join(dataDir, 'engine')));
}

async function sizeOf(path: string): Promise<number> {
  try {
    const stats = await stat(path);
    if (!stats.isDirectory()) return stats.size;
    let bytes = 0;
    for (const name of await readdir(path)) bytes += await sizeOf(join(path, name));
    return bytes;
  } catch (error) {
    // The node deletes files while they are being counted.
    if ((error as NodeJS.ErrnoException).code === 'ENOENT') return 0;
    throw error;
  }
}
