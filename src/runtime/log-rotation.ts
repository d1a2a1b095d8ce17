/**
 * Size-based rotation of a process's log file. A full file is renamed to `<name>.1`, replacing the previous
 * one.
 */
import { renameSync, statSync } from 'node:fs';
import type { destination } from 'pino';

const LOG_BYTES_MAX = 64 * 1024 * 1024;
/**
 * Lines that cannot be written, for example on a full disk, are kept in memory up to this size. Further lines
 * are dropped.
 */
export const LOG_BUFFER_BYTES_MAX = 4 * 1024 * 1024;
/**
 * The file's size is checked this many times while it fills. Counting the written bytes is not enough,
 * because another program may also rotate the file.
 */
const SIZE_CHECKS_PER_FILE = 64;

/** Sets up rotation for a log stream. `path` is undefined if the log does not go to a file. */
export function limitLog(
  stream: ReturnType<typeof destination>,
  path: string | undefined,
  bytesMax = LOG_BYTES_MAX,
): void {
  // Once the buffer is full, new lines are dropped without triggering a write, so flush explicitly.
  stream.on('drop', () => ignoringErrors(() => stream.flushSync()));
  if (path === undefined) return;
  const rotateIfFull = (): void => {
    if (statSync(path).size < bytesMax) return;
    renameSync(path, `${path}.1`);
    stream.reopen();
  };
  let uncheckedBytes = bytesMax;
  stream.on('write', (bytes: number) => {
    uncheckedBytes += bytes;
    if (uncheckedBytes < bytesMax / SIZE_CHECKS_PER_FILE) return;
    uncheckedBytes = 0;
    // Defer the rotation, because the stream is still in the middle of its write.
    queueMicrotask(() => ignoringErrors(rotateIfFull));
  });
}

/** A problem with the log must not stop the process, and cannot be logged. */
function ignoringErrors(run: () => void): void {
  try {
    run();
  } catch {}
}
