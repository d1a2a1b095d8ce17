/** Queries the Bloom filters of a LevelDB table. A filter block is: filters | u32 offset of each | u32 their end | u8. */
import { type BlockHandle, FILTER_SPAN_BITS, readUint32 } from './level-format.js';

const [HASH_SEED, HASH_FACTOR] = [0xbc9f1d34, 0xc6a4a793];

/** Returns a copy of a data block's filter, which shows which keys the block cannot have held if it is corrupt. */
export function filterOf(filterBlock: Buffer, { offset }: BlockHandle): Buffer {
  const at = boundsOf(filterBlock, offset);
  return Buffer.from(filterBlock.subarray(filterBlock.readUInt32LE(at), filterBlock.readUInt32LE(at + 4)));
}

/** True for every key that the block stored or deleted, and for about 1% of all others. */
export function mayContain(filter: Buffer, key: Buffer): boolean {
  return matches(filter, 0, filter.length, filterHashOf(key));
}

/** Like `mayContain`, for the data block at an offset of the table. */
export function blockMayContain(filterBlock: Buffer, blockOffset: number, hash: number): boolean {
  const at = boundsOf(filterBlock, blockOffset);
  return matches(filterBlock, readUint32(filterBlock, at), readUint32(filterBlock, at + 4), hash);
}

export function filterHashOf(key: Buffer): number {
  let hash = HASH_SEED ^ Math.imul(key.length, HASH_FACTOR);
  let at = 0;
  for (; at + 4 <= key.length; at += 4) {
    hash = Math.imul(hash + (readUint32(key, at) | 0), HASH_FACTOR);
    hash ^= hash >>> 16;
  }
  if (at === key.length) return hash;
  for (let shift = 0; at < key.length; shift += 8) hash = (hash + (key[at++]! << shift)) | 0;
  hash = Math.imul(hash, HASH_FACTOR);
  return hash ^ (hash >>> 24);
}

function boundsOf(filterBlock: Buffer, blockOffset: number): number {
  return readUint32(filterBlock, filterBlock.length - 5) + 4 * (blockOffset >>> FILTER_SPAN_BITS);
}

/** A filter ends with its number of probes. */
function matches(bytes: Buffer, start: number, end: number, hash: number): boolean {
  if (end <= start) return true;
  const bits = 8 * (end - start - 1);
  const stride = (hash >>> 17) | (hash << 15);
  for (let probes = bytes[end - 1]!, next = hash; probes > 0; probes--, next = (next + stride) | 0) {
    const bit = (next >>> 0) % bits;
    if ((bytes[start + (bit >>> 3)]! & (1 << (bit & 7))) === 0) return false;
  }
  return true;
}
