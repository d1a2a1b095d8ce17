/** Makes the names in a folder durable: those of files that were created, renamed or removed. */
import { open } from 'node:fs/promises';

/** What network shares and some other file systems answer for a folder; Redis passes these over, too. */
const UNSUPPORTED_SYNC_CODES = ['EBADF', 'EINVAL', 'EISDIR'];

export async function syncDirectory(path: string): Promise<void> {
  try {
    const directory = await open(path, 'r');
    await directory.sync().finally(() => directory.close());
  } catch (error) {
    if (!UNSUPPORTED_SYNC_CODES.includes((error as NodeJS.ErrnoException).code ?? '')) throw error;
  }
}
