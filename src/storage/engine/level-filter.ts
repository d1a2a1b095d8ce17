/** Queries the Bloom filters of a LevelDB table, which show which keys a bad block cannot have held. */
import { type BlockHandle, FILTER_SPAN_BITS } from './level-format.js';

const [HASH_SEED, HASH_FACTOR] = [0xbc9f1d34, 0xc6a4a793];

/** Returns a copy of a data block's filter. The layout is: filters | u32 offset of each | u32 their end | u8. */
export function filterOf(filterBlock: Buffer, { offset }: BlockHandle): Buffer {
  const at = filterBlock.readUInt32LE(filterBlock.length - 5) + 4 * (offset >>> FILTER_SPAN_BITS);
  return Buffer.from(filterBlock.subarray(filterBlock.readUInt32LE(at), filterBlock.readUInt32LE(at + 4)));
}

/** True for every key that the block stored or deleted, and for about 1% of all others. */
export function mayContain(filter: Buffer, key: Buffer): boolean {
  const [bits, probes] = [8 * (filter.length - 1), filter.at(-1) ?? 0];
  const first = hashOf(key);
  const stride = (first >>> 17) | (first << 15);
  for (let probe = 0; probe < probes; probe++) {
    const bit = ((first + probe * stride) >>> 0) % bits;
    if ((filter[bit >>> 3]! & (1 << (bit & 7))) === 0) return false;
  }
  return true;
}

function hashOf(key: Buffer): number {
  let hash = HASH_SEED ^ Math.imul(key.length, HASH_FACTOR);
  for (let at = 0; at < key.length; at += 4) {
    const width = Math.min(4, key.length - at);
    hash = Math.imul(hash + key.readUIntLE(at, width), HASH_FACTOR);
    hash ^= hash >>> (width === 4 ? 16 : 24);
  }
  return hash;
}
