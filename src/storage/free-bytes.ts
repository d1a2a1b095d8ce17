/**
 * How much a file system can still take. Its free blocks are counted in fragments, and where those are smaller than the blocks that it
 * likes to be read by (network and FUSE file systems), Node 20 tells the size of the latter only; `stat` knows both.
 */
import { execFile } from 'node:child_process';
import { statfs } from 'node:fs/promises';
import { promisify } from 'node:util';

/** Answers a function that tells the bytes which are free for this process below `root`. */
export function createFreeSpaceProbe(
  root: string,
  fragmentBytes = queryFragmentBytes,
): () => Promise<number> {
  let cachedFragmentBytes: number | undefined;
  return async () => {
    const { bavail, bsize } = await statfs(root);
    // Once: it belongs to the file system.
    cachedFragmentBytes ??= (await fragmentBytes(root)) ?? bsize;
    return bavail * cachedFragmentBytes;
  };
}

/** Undefined where there is no such program. */
async function queryFragmentBytes(root: string): Promise<number | undefined> {
  if (process.platform !== 'linux') return undefined;
  const output = promisify(execFile)('stat', ['--file-system', '--format=%S', root]);
  const bytes = await output.then(
    ({ stdout }) => Number(stdout),
    () => Number.NaN,
  );
  return bytes > 0 ? bytes : undefined;
}
