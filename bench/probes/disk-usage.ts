/** Measures the disk space that a directory uses, and the bytes that a process has written. */
import { readFileSync } from 'node:fs';
import { lstat, readdir } from 'node:fs/promises';
import { join } from 'node:path';

const BLOCK_BYTES = 512;

export interface DiskUsage {
  /** Allocated space, as `du` reports it. */
  readonly bytes: number;
  readonly files: number;
}

/** Includes subdirectories. It is asynchronous, so that it does not delay the clients in this process. */
export async function readDiskUsage(directory: string): Promise<DiskUsage> {
  let bytes = 0;
  let files = 0;
  for (const name of (await readdir(directory).catch(ignoreDeleted)) ?? []) {
    const path = join(directory, name);
    const entry = await lstat(path).catch(ignoreDeleted);
    if (entry === undefined) continue;
    const usage = entry.isDirectory()
      ? await readDiskUsage(path)
      : { bytes: entry.blocks * BLOCK_BYTES, files: 1 };
    bytes += usage.bytes;
    files += usage.files;
  }
  return { bytes, files };
}

/** A running server can delete a file after it has been listed. */
function ignoreDeleted(error: NodeJS.ErrnoException): undefined {
  if (error.code !== 'ENOENT') throw error;
  return undefined;
}

/** Returns the bytes that the process has passed to write calls, including those on sockets. */
export function readWrittenBytes(pid: number): number {
  return Number(/^wchar: (\d+)$/m.exec(readFileSync(`/proc/${pid}/io`, 'utf8'))?.[1]);
}

export function formatMb(bytes: number): string {
  return (bytes / 1e6).toFixed(0);
}
