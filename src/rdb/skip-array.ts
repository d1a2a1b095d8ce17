/**
 * Passes over arrays of Redis 8.8, which Talus doesn't have.
 *
 *   n | 0, or 1 and the place of the next insertion | n times: place | kind | value
 *   kind   0 and 3 string, 1 i64le, 2 f64le
 */
import { type Input, MalformedValue } from './input.js';
import { readLength, readLong, readString } from './strings.js';

const NUMBER_BYTES = 8;

/** Returns a function that passes over one element; it answers false at the end. */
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
