/**
 * Whether a live process has a LevelDB database open, asked without opening it.
 *
 * LevelDB takes its lock first and then looks whether the database is there, so an open that wants a new one ends between the two. That lock
 * belongs to the file: it is seen by every container that has the folder.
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
