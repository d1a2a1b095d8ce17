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
export async function lockFolder(folder: string): Promise<() => Promise<void>> {
  if (process.platform !== 'linux') return async () => {};
  const { dev, ino } = await stat(folder, { bigint: true });
  const server = createServer((socket) => socket.destroy());
  try {
    await listen(server, `\0talus/${dev}/${ino}`);
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code === 'EADDRINUSE')
      throw new Error(`data-dir ${folder} is in use by ${holderOf(folder)}`);
    // A sandbox without such sockets has LevelDB's lock.
    return async () => {};
  }
  return () => new Promise((resolve) => server.close(() => resolve()));
}

/** For those who want to write nothing before they know. A folder that isn't there is nobody's. */
export async function refuseLiveOwner(folder: string): Promise<void> {
  const isThere = await stat(folder).then(
    (found) => found.isDirectory(),
    () => false,
  );
  if (isThere) await (await lockFolder(folder))();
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

function holderOf(folder: string): string {
  try {
    return `process ${Number(readFileSync(join(folder, 'pid'), 'utf8'))}`;
  } catch {
    return 'another process';
  }
}
