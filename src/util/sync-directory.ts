/** Calls fsync on a directory, which makes the creation, renaming and deletion of its files durable. */
import { open } from 'node:fs/promises';
import { firstError } from './closing.js';

/**
 * The errors that network shares and some other file systems return when they cannot sync a directory. Redis
 * ignores them too.
 */
const UNSUPPORTED_SYNC_CODES = ['EBADF', 'EINVAL', 'EISDIR'];

export async function syncDirectory(path: string): Promise<void> {
  try {
    await using directory = await open(path, 'r');
    await directory.sync();
  } catch (thrown) {
    const error = firstError(thrown) as NodeJS.ErrnoException;
    if (!UNSUPPORTED_SYNC_CODES.includes(error.code ?? '')) throw error;
  }
}
