/**
 * A data folder holds what users store, and the hashes of their passwords: only its owner may read it.
 *
 * Earlier versions left folders open to everybody. They are closed at the next start: the files that Talus made, and the folder itself where
 * nothing else is in it. A folder that is shared with others, such as `/srv`, stays as it is.
 */
import { chmod, readdir, stat } from 'node:fs/promises';
import { join } from 'node:path';
import { isMainThread } from 'node:worker_threads';

const OTHERS = 0o077;
const OWN_NAMES =
  /^(pid|log|metadata|binlog|engine[-.\w]*|(identity|boot|topology|registration|damage|binlog-bounds)\.json|(node|pm)\.yaml)$/;

/** What this process creates from now on is its user's alone. */
export function createPrivately(): void {
  // A thread may not choose that for the process.
  if (isMainThread) process.umask(OTHERS);
}

export async function closeToOthers(folder: string): Promise<void> {
  const names = await readdir(folder);
  const own = names.filter((name) => OWN_NAMES.test(name)).map((name) => join(folder, name));
  const paths = own.length === names.length ? [folder, ...own] : own;
  for (const path of paths) await takeRights(path);
}

async function takeRights(path: string): Promise<void> {
  const { mode } = await stat(path);
  // Another user's, such as a volume's root: its rights are not ours to change.
  if ((mode & OTHERS) !== 0) await chmod(path, mode & 0o7700).catch(() => {});
}
