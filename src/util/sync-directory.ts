/** Calls fsync on a directory, which makes the creation, renaming and deletion of its files durable. */
import { open } from 'node:fs/promises';

/**
 * The errors that network shares and some other file systems return when they cannot sync a directory. Redis
 * ignores them too.
 */
const UNSUPPORTED_SYNC_CODES = ['EBADF', 'EINVAL', 'EISDIR'];

export async function syncDirectory(path: string): Promise<void> {
  try {
    const directory = await open(path, 'r');
    await directory.sync().finally(() => directory.close());
  } catch (error) {
    if (!UNSUPPORTED_SYNC_CODES.includes((error as NodeJS.ErrnoException).code ?? '')) throw error;
  }
}
