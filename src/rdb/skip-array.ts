/**
 * Skips over the array values of Redis 8.8, which Talus does not support.
 *
 * Layout: the element count; then 0, or 1 and the next insertion index; then the index, kind and value of
 * each element. Kinds 0 and 3 are strings, 1 is an i64le, and 2 is an f64le.
 */
import { type Input, MalformedValue } from './input.js';
import { readLength, readLong, readString } from './strings.js';

const NUMBER_BYTES = 8;

/**
 * Reads the array's header and returns a function that skips one element per call. The function returns false
 * when no elements remain.
 */
export function beginSkippingArray(input: Input): () => boolean {
  let remaining = readLength(input);
  if (readLength(input) === 1) readLong(input);
  return () => {
    if (remaining === 0) return false;
    input.atomically(() => skipElement(input));
    remaining--;
    return true;
  };
}

function skipElement(input: Input): void {
  readLong(input);
  const kind = readLength(input);
  if (kind > 3) throw new MalformedValue(`unknown array element kind ${kind}`);
  if (kind === 1 || kind === 2) input.take(NUMBER_BYTES);
  else readString(input);
}
