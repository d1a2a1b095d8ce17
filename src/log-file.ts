/**
 * The log file of a process, with a size limit. A full `log` is renamed to `log.1`, which replaces the previous one.
 */
import { renameSync, statSync } from 'node:fs';
import { type DestinationStream, destination } from 'pino';

const LOG_BYTES_MAX = 64 * 1024 * 1024;
/** How often the size is checked while a file fills up. It is read from the file, because an operator may have truncated that. */
const CHECKS_PER_FILE = 64;

/** Opens the log file at `path`, or standard error. Write errors are ignored: a full disk must not stop the process that reports it. */
export function openLog(path: string | undefined, bytesMax = LOG_BYTES_MAX): DestinationStream {
  const lines = destination({ dest: path ?? 2, sync: true, append: true });
  lines.on('error', () => {});
  if (path === undefined) return lines;
  const rotateIfFull = (): void => {
    try {
      const bytes = statSync(path, { throwIfNoEntry: false })?.size;
      if (bytes !== undefined && bytes < bytesMax) return;
      if (bytes !== undefined) renameSync(path, `${path}.1`);
      lines.reopen();
    } catch {
      // Logging continues in the open file, and the next check tries again.
    }
  };
  let uncheckedBytes = Number.POSITIVE_INFINITY;
  return {
    write: (line) => {
      if (uncheckedBytes >= bytesMax / CHECKS_PER_FILE) {
        uncheckedBytes = 0;
        rotateIfFull();
      }
      uncheckedBytes += line.length;
      lines.write(line);
    },
  };
}
