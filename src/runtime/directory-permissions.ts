/**
 * Restricts a data directory to its owner, because it contains user data and password hashes.
 *
 * Older versions left these directories world-readable. At startup, Talus restricts the files that it
 * created, and also the directory itself if it contains nothing else. A directory that is shared with other
 * programs, such as `/srv`, keeps its permissions.
 */
import { chmod, readdir, stat } from 'node:fs/promises';
import { join } from 'node:path';
import { isMainThread } from 'node:worker_threads';

const GROUP_AND_OTHER_BITS = 0o077;
const TALUS_FILE_NAMES =
  /^(pid|log|metadata|binlog(-synced)?|engine[-.\w]*|(identity|boot|topology|registration|damage|binlog-bounds)\.json|(node|pm)\.yaml)$/;

/** Sets the umask so that only the owner can access files that this process creates from now on. */
export function setPrivateUmask(): void {
  // A worker thread is not allowed to change the process's umask.
  if (isMainThread) process.umask(GROUP_AND_OTHER_BITS);
}

export async function restrictToOwner(directory: string): Promise<void> {
  const names = await readdir(directory);
  const talusFiles = names.filter((name) => TALUS_FILE_NAMES.test(name)).map((name) => join(directory, name));
  const paths = talusFiles.length === names.length ? [directory, ...talusFiles] : talusFiles;
  for (const path of paths) await removeGroupAndOtherAccess(path);
}

async function removeGroupAndOtherAccess(path: string): Promise<void> {
  const { mode } = await stat(path);
  // Ignore failures, because the path may belong to another user, like the root of a volume.
  if ((mode & GROUP_AND_OTHER_BITS) !== 0) await chmod(path, mode & 0o7700).catch(() => {});
}
