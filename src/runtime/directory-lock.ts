/**
 * One process a data folder: who works in it listens on a socket that is named after the folder, by its device and inode.
 *
 * The kernel lets one process have such a name, and takes it back however that process ends. A pid in a file can't tell as much: numbers are
 * used again, in containers the same few at every start, and a thread has one, too.
 *
 * The names are Linux' (abstract sockets: no file that would be left behind), and one for each network namespace. Elsewhere, and between
 * containers that share a volume, it is LevelDB's own lock (storage/engine/level-lock.ts) that keeps the second one out.
 */
import { readFileSync } from 'node:fs';
import { stat } from 'node:fs/promises';
import { createServer, type Server } from 'node:net';
import { join } from 'node:path';

/** Answers how to give it back. Rejects with one line when a live process has it. */
export async function lockDirectory(directory: string): Promise<() => Promise<void>> {
  if (process.platform !== 'linux') return async () => {};
  const { dev, ino } = await stat(directory, { bigint: true });
  const server = createServer((socket) => socket.destroy());
  try {
    await listen(server, `\0talus/${dev}/${ino}`);
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code === 'EADDRINUSE')
      throw new Error(`data-dir ${directory} is in use by ${describeHolder(directory)}`);
    // A sandbox without such sockets has LevelDB's lock.
    return async () => {};
  }
  return () => new Promise((resolve) => server.close(() => resolve()));
}

/** For those who want to write nothing before they know. A folder that isn't there is nobody's. */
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
