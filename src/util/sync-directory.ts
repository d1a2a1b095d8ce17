/** Makes the names in a folder durable: those of files that were created, renamed or removed. */
import { open } from 'node:fs/promises';

/** What network shares and some other file systems answer for a folder; Redis passes these over, too. */
const CANNOT_SYNC_FOLDERS = ['EBADF', 'EINVAL', 'EISDIR'];

export async function syncFolder(path: string): Promise<void> {
  try {
    const folder = await open(path, 'r');
    await folder.sync().finally(() => folder.close());
  } catch (error) {
    if (!CANNOT_SYNC_FOLDERS.includes((error as NodeJS.ErrnoException).code ?? '')) throw error;
  }
}
