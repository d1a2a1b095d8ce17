/**
 * Size limits for filters and sketches. They are constants instead of settings, because the result of
 * applying a log entry must not depend on a node's configuration.
 */
import { CommandError } from '../core/command-spec.js';

/** Maximum size of a Bloom or cuckoo filter. It can be large because a command accesses only a few pages. */
export const filterBytesMax = 2 ** 31;
/** Maximum size of a sketch. Some commands read a sketch in its entirety. */
export const sketchBytesMax = 64 * 1024 * 1024;

/**
 * Returns the error for a value that exceeds `bytesMax`. `redisMessage` is Redis' out-of-memory message for
 * the same command.
 */
export function tooLarge(redisMessage: string, bytesMax: number): CommandError {
  return new CommandError(`${redisMessage}: it may take at most ${bytesMax / 1024 / 1024} MiB`);
}

export function filterTooLarge(): CommandError {
  return tooLarge('ERR Insufficient memory to create filter', filterBytesMax);
}

/** The error for an insert that needs another sub-filter, when adding one would exceed the size limit. */
export const EXPANSION_TOO_LARGE = tooLarge('ERR problem inserting into filter', filterBytesMax).message;

/** The largest value that RESTORE accepts. */
const dumpBytesMax = 128 * 1024 * 1024;

/** Rejects a filter that is too large to serialize as a single value. */
export function checkDumpSize(lengthBytes: number): void {
  if (lengthBytes > dumpBytesMax)
    throw new CommandError(
      `ERR the filter has more than ${dumpBytesMax / 1024 / 1024} MiB: SCANDUMP and LOADCHUNK copy it in parts`,
    );
}
