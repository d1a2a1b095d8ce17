/** The hash by which the buffer pool finds and remembers key names. It is never stored or sent. */

/** A command usually looks up the same name several times in a row. */
const latest = { name: undefined as string | undefined, hash: 0 };
let seed = 0;

/** Keeps clients from choosing names that collide. Must be called before any slot exists. */
export function seedNameHashes(value: number): void {
  seed = value | 0;
  latest.name = undefined;
}

/** Returns a 32-bit integer other than 0. */
export function hashName(name: string): number {
  if (name === latest.name) return latest.hash;
  let first = 0x811c9dc5 ^ seed;
  let second = name.length ^ seed;
  for (let at = 0; at < name.length; at++) {
    const byte = name.charCodeAt(at);
    first = Math.imul(first ^ byte, 0x01000193);
    second = Math.imul(second + byte, 0x2c1b3c6d) ^ (second >>> 15);
  }
  latest.hash = mix(first) ^ mix(second) || 1;
  latest.name = name.length <= REMEMBERED_LENGTH_MAX ? name : undefined;
  return latest.hash;
}

const REMEMBERED_LENGTH_MAX = 1024;

export function mix(value: number): number {
  const once = Math.imul(value ^ (value >>> 16), 0x7feb352d);
  const twice = Math.imul(once ^ (once >>> 15), 0x846ca68b);
  return twice ^ (twice >>> 16);
}
