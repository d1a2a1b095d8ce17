/**
 * How large filters and sketches may be. Constants of the build and no settings: an entry's outcome may not depend on a node's own
 * configuration.
 */
import { CommandError } from '../core/command-spec.js';

/** The largest Bloom or cuckoo filter: a command touches a few pages of it. */
export const filterBytesMax = 2 ** 31;
/** The largest sketch: some commands read it whole. */
export const sketchBytesMax = 64 * 1024 * 1024;

/** `what`: Redis' words for a value that it has no memory for. */
export function tooLarge(redisMessage: string, bytesMax: number): CommandError {
  return new CommandError(`${redisMessage}: it may take at most ${bytesMax / 1024 / 1024} MiB`);
}

export function filterTooLarge(): CommandError {
  return tooLarge('ERR Insufficient memory to create filter', filterBytesMax);
}

/** Where an element would need one more filter. */
export const EXPANSION_TOO_LARGE = tooLarge('ERR problem inserting into filter', filterBytesMax).message;

/** As much as RESTORE takes. */
const dumpBytesMax = 128 * 1024 * 1024;

/** Refuses filters that are too large for one serialized value. */
export function checkDumpSize(lengthBytes: number): void {
  if (lengthBytes > dumpBytesMax)
    throw new CommandError(
      `ERR the filter has more than ${dumpBytesMax / 1024 / 1024} MiB: SCANDUMP and LOADCHUNK copy it in parts`,
    );
}
