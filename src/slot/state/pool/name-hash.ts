/** The hashes by which the buffer pool finds and remembers key names. They are never stored or sent. */

const HASHES = new Int32Array(2);
let seed = 0;
/** The name whose hashes `HASHES` holds. A command usually looks up the same name several times in a row. */
let lastName: string | undefined;

/** Keeps clients from choosing names that collide. Must be called before any slot exists. */
export function seedNameHashes(value: number): void {
  seed = value | 0;
  lastName = undefined;
}

/** Returns two independent hashes of a key name, in an array that the next call overwrites. */
export function hashName(name: string): Int32Array {
  if (name === lastName) return HASHES;
  let first = 0x811c9dc5 ^ seed;
  let second = name.length ^ seed;
  for (let at = 0; at < name.length; at++) {
    const byte = name.charCodeAt(at);
    first = Math.imul(first ^ byte, 0x01000193);
    second = Math.imul(second + byte, 0x2c1b3c6d) ^ (second >>> 15);
  }
  HASHES[0] = mix(first);
  HASHES[1] = mix(second);
  lastName = name.length <= REMEMBERED_LENGTH_MAX ? name : undefined;
  return HASHES;
}

const REMEMBERED_LENGTH_MAX = 1024;

export function mix(value: number): number {
  const once = Math.imul(value ^ (value >>> 16), 0x7feb352d);
  const twice = Math.imul(once ^ (once >>> 15), 0x846ca68b);
  return twice ^ (twice >>> 16);
}
