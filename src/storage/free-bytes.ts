/**
 * Measures the free space of a file system.
 *
 * `statfs` counts free blocks in units of the fragment size. On network and FUSE file systems, that can be
 * smaller than the preferred I/O block size, which is the only size that Node.js 20 reports. The fragment
 * size is therefore read with the `stat` command.
 */
import { execFile } from 'node:child_process';
import { statfs } from 'node:fs/promises';
import { promisify } from 'node:util';

/**
 * Returns a function that reports the bytes available to this process on the file system that contains
 * `root`.
 */
export function createFreeSpaceProbe(
  root: string,
  fragmentBytes = queryFragmentBytes,
): () => Promise<number> {
  let cachedFragmentBytes: number | undefined;
  return async () => {
    const { bavail, bsize } = await statfs(root);
    // The fragment size of a file system does not change, so it is queried only once.
    cachedFragmentBytes ??= (await fragmentBytes(root)) ?? bsize;
    return bavail * cachedFragmentBytes;
  };
}

/** Returns the fragment size of the file system, or undefined if the `stat` command is unavailable. */
async function queryFragmentBytes(root: string): Promise<number | undefined> {
  if (process.platform !== 'linux') return undefined;
  const output = promisify(execFile)('stat', ['--file-system', '--format=%S', root]);
  const bytes = await output.then(
    ({ stdout }) => Number(stdout),
    () => Number.NaN,
  );
  return bytes > 0 ? bytes : undefined;
}
