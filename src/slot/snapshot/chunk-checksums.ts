/** The CRC32C of each chunk of a row stream, and of the whole stream, from one pass over the data. */
import { crc32c } from '@node-rs/crc32';

/** Polynomials have their lowest power in the highest bit. */
const POLYNOMIAL = 0x82f63b78;
const X_TO_THE_8 = 1 << 23;

const known = new WeakMap<Buffer, number>();

/** The chunk must not change afterward. */
export function checksumOfChunk(chunk: Buffer): number {
  const checksum = known.get(chunk) ?? crc32c(chunk);
  known.set(chunk, checksum);
  return checksum;
}

/** Equals `crc32c(chunk, checksum)`. A CRC is linear, and each further byte multiplies it by x^8. */
export function extendChecksum(checksum: number, chunk: Buffer): number {
  let shifted = checksum;
  for (
    let bytes = chunk.length, factor = X_TO_THE_8;
    bytes > 0;
    bytes >>>= 1, factor = multiply(factor, factor)
  )
    if (bytes & 1) shifted = multiply(shifted, factor);
  return (shifted ^ checksumOfChunk(chunk)) >>> 0;
}

function multiply(left: number, right: number): number {
  let product = 0;
  for (
    let bits = left | 0, term = right;
    bits !== 0;
    bits <<= 1, term = (term >>> 1) ^ (term & 1 ? POLYNOMIAL : 0)
  )
    if (bits < 0) product ^= term;
  return product;
}
