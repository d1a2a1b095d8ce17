/**
 * Detects whether a running process has a LevelDB database open, without opening the database.
 *
 * LevelDB acquires its lock before it checks whether the database exists. An open with `errorIfExists`
 * therefore tests the lock and then fails without loading any data. The lock is a file lock, so it is visible
 * to every container that mounts the directory.
 */
import { access } from 'node:fs/promises';
import { join } from 'node:path';
import { ClassicLevel } from 'classic-level';

export async function isLevelLocked(path: string): Promise<boolean> {
  const exists = await access(join(path, 'CURRENT')).then(
    () => true,
    () => false,
  );
  if (!exists) return false;
  const database = new ClassicLevel(path, { createIfMissing: false, errorIfExists: true });
  try {
    await database.open();
  } catch (error) {
    const cause = error instanceof Error ? error.cause : undefined;
    return cause instanceof Error && 'code' in cause && cause.code === 'LEVEL_LOCKED';
  }
  await database.close();
  return false;
}
