/** The hash by which the buffer pool finds and remembers key names. It is never stored or sent. */

/** No key has this name. Unlike undefined, it lets V8 assume that it compares strings. */
const NO_NAME = '\u0100';

/** A command usually looks up the same name several times in a row. */
const latest = { name: NO_NAME, hash: 0 };
let seed = 0;

/** Keeps clients from choosing names that collide. Must be called before any slot exists. */
export function seedNameHashes(value: number): void {
  seed = value | 0;
  latest.name = NO_NAME;
}

/** Returns a 32-bit integer other than 0. */
export function hashName(name: string): number {
  if (name !== latest.name) rememberHash(name, computeHash(name));
  return latest.hash;
}

/** Caches a known hash for the next calls to `hashName`. */
export function rememberHash(name: string, hash: number): void {
  latest.hash = hash;
  latest.name = name.length <= REMEMBERED_LENGTH_MAX ? name : NO_NAME;
}

function computeHash(name: string): number {
  const { length } = name;
  let hash = seed ^ (length << 16);
  let at = 0;
  for (; at + 1 < length; at += 2) hash = step(hash, name.charCodeAt(at), name.charCodeAt(at + 1));
  return mix(at < length ? step(hash, name.charCodeAt(at), 0) : hash) || 1;
}

/** Like `hashName`, for the key itself. */
export function hashKey(key: Buffer): number {
  const { length } = key;
  let hash = seed ^ (length << 16);
  let at = 0;
  for (; at + 1 < length; at += 2) hash = step(hash, key[at]!, key[at + 1]!);
  return mix(at < length ? step(hash, key[at]!, 0) : hash) || 1;
}

/** The bytes reach only the low half, so they cannot cancel a difference in the high one. */
const step = (hash: number, first: number, second: number): number => {
  const product = Math.imul(hash ^ first ^ (second << 8), 0x9e3779b1);
  return Math.imul(product ^ (product >>> 15), 0x2c1b3c6d);
};

const REMEMBERED_LENGTH_MAX = 1024;

export function mix(value: number): number {
  const once = Math.imul(value ^ (value >>> 16), 0x7feb352d);
  const twice = Math.imul(once ^ (once >>> 15), 0x846ca68b);
  return twice ^ (twice >>> 16);
}
