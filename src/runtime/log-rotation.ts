/** Limits the size of a process's log: a full file is renamed to `<name>.1`, replacing the previous one. */
import { renameSync, statSync } from 'node:fs';
import type { destination } from 'pino';

const LOG_BYTES_MAX = 64 * 1024 * 1024;
/** Lines that cannot be written, for example on a full disk, are kept in memory up to this size. Further lines are dropped. */
export const LOG_BUFFER_BYTES_MAX = 4 * 1024 * 1024;
/** The file's size is checked this many times while it fills. It is not counted, because another program may rotate the file too. */
const SIZE_CHECKS_PER_FILE = 64;

/** `path` is undefined if the log does not go to a file. */
export function limitLog(
  stream: ReturnType<typeof destination>,
  path: string | undefined,
  bytesMax = LOG_BYTES_MAX,
): void {
  // A full buffer is not written by the next line, which is dropped before that.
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
    // The stream is still in the middle of its write.
    queueMicrotask(() => ignoringErrors(rotateIfFull));
  });
}

/** A problem with the log must not stop the process, and cannot be logged. */
function ignoringErrors(run: () => void): void {
  try {
    run();
  } catch {}
}
