/**
 * A data folder holds what users store, and the hashes of their passwords: only its owner may read it.
 *
 * Earlier versions left folders open to everybody. They are closed at the next start: the files that Talus made, and the folder itself where
 * nothing else is in it. A folder that is shared with others, such as `/srv`, stays as it is.
 */
import { chmod, readdir, stat } from 'node:fs/promises';
import { join } from 'node:path';
import { isMainThread } from 'node:worker_threads';

const GROUP_AND_OTHER_BITS = 0o077;
const TALUS_FILE_NAMES =
  /^(pid|log|metadata|binlog|engine[-.\w]*|(identity|boot|topology|registration|damage|binlog-bounds)\.json|(node|pm)\.yaml)$/;

/** What this process creates from now on is its user's alone. */
export function setPrivateUmask(): void {
  // A thread may not choose that for the process.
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
  // Another user's, such as a volume's root: its rights are not ours to change.
  if ((mode & GROUP_AND_OTHER_BITS) !== 0) await chmod(path, mode & 0o7700).catch(() => {});
}
