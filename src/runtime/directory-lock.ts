/**
 * An exclusive lock on a data directory, so that only one process uses it at a time. The holder listens on a
 * socket whose name is derived from the directory's device and inode numbers.
 *
 * The kernel allows only one process to bind that name, and releases it however the process exits. A pid file
 * cannot provide this guarantee: pids are reused, a container gets the same few pids at every start, and
 * threads use ids from the same range.
 *
 * The socket is a Linux abstract socket, which leaves no file behind and is scoped to one network namespace.
 * On other platforms, and between containers that share a volume, LevelDB's own lock
 * (`storage/engine/level-lock.ts`) keeps out a second process.
 */
import { readFileSync } from 'node:fs';
import { stat } from 'node:fs/promises';
import { createServer, type Server } from 'node:net';
import { join } from 'node:path';

/**
 * Locks the directory, and returns a function that releases the lock. Rejects with a one-line error if a
 * running process holds the lock.
 */
export async function lockDirectory(directory: string): Promise<() => Promise<void>> {
  if (process.platform !== 'linux') return async () => {};
  const { dev, ino } = await stat(directory, { bigint: true });
  const server = createServer((socket) => socket.destroy());
  try {
    await listen(server, `\0talus/${dev}/${ino}`);
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code === 'EADDRINUSE')
      throw new Error(`data-dir ${directory} is in use by ${describeHolder(directory)}`);
    // In a sandbox without abstract sockets, rely on LevelDB's lock.
    return async () => {};
  }
  return () => new Promise((resolve) => server.close(() => resolve()));
}

/**
 * Rejects if a running process holds the lock, without writing anything. A directory that does not exist is
 * not locked.
 */
export async function rejectIfDirectoryLocked(directory: string): Promise<void> {
  const exists = await stat(directory).then(
    (stats) => stats.isDirectory(),
    () => false,
  );
  if (exists) await (await lockDirectory(directory))();
}

function listen(server: Server, path: string): Promise<void> {
  return new Promise((resolve, reject) => {
    server.once('error', reject);
    server.listen({ path }, () => {
      server.unref();
      resolve();
    });
  });
}

function describeHolder(directory: string): string {
  try {
    return `process ${Number(readFileSync(join(directory, 'pid'), 'utf8'))}`;
  } catch {
    return 'another process';
  }
}
