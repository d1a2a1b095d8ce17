/**
 * Austin Appleby's MurmurHash functions. Redis uses them in HyperLogLogs and probabilistic filters, so the
 * results must match bit for bit for those values to be interchangeable.
 */
import { Word64 } from './word64.js';

const HIGH = 0xc6a4a793;
const LOW = 0x5bd1e995;

/** Computes MurmurHash64A. */
export function murmur64(bytes: Buffer, seedHigh: number, seedLow: number): Word64 {
  const { length } = bytes;
  const hash = new Word64(0, length).multiply(HIGH, LOW);
  hash.high ^= seedHigh;
  hash.low ^= seedLow;
  const block = new Word64(0, 0);
  const tailStart = length - (length % 8);
  for (let at = 0; at < tailStart; at += 8) {
    block.low = readWord32(bytes, at);
    block.high = readWord32(bytes, at + 4);
    block.multiply(HIGH, LOW);
    block.low ^= block.high >>> 15;
    hash.xor(block.multiply(HIGH, LOW)).multiply(HIGH, LOW);
  }
  if (tailStart < length) {
    hash.low ^= readWord32(bytes, tailStart);
    hash.high ^= readWord32(bytes, tailStart + 4);
    hash.multiply(HIGH, LOW);
  }
  hash.low ^= hash.high >>> 15;
  hash.multiply(HIGH, LOW);
  hash.low ^= hash.high >>> 15;
  return hash;
}

/** Computes the 32-bit MurmurHash2. */
export function murmur32(bytes: Buffer, seed: number): number {
  const { length } = bytes;
  const tailStart = length - (length % 4);
  let hash = seed ^ length;
  for (let at = 0; at < tailStart; at += 4) {
    let block = Math.imul(readWord32(bytes, at), LOW);
    block = Math.imul(block ^ (block >>> 24), LOW);
    hash = Math.imul(hash, LOW) ^ block;
  }
  if (tailStart < length) hash = Math.imul(hash ^ readWord32(bytes, tailStart), LOW);
  hash = Math.imul(hash ^ (hash >>> 13), LOW);
  return (hash ^ (hash >>> 15)) >>> 0;
}

/** Reads four bytes in little-endian order. Bytes past the end are read as zero. */
function readWord32(bytes: Buffer, at: number): number {
  return bytes[at]! | (bytes[at + 1]! << 8) | (bytes[at + 2]! << 16) | (bytes[at + 3]! << 24);
}
