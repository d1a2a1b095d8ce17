/**
 * The checksum that follows the value of each row: its CRC32C, seeded with the FNV-1a hash of the key. Under FNV-1a, keys
 * that differ in one byte never collide. Keys are short, so it is cheaper than a second CRC.
 */
import { crc32c } from '@node-rs/crc32';
import { Slicer, sliceOf } from '../../util/bytes.js';
import { CorruptionError } from '../corruption.js';
import {
  isDeletedAt,
  keyBytesAt,
  ROW_HEADER_BYTES,
  rowBytesAt,
  type Slabs,
  writeRowHeader,
} from './packed-batch.js';

const CHECKSUM_BYTES = 4;
/** The table of CRC32C, for one byte at a time. */
const CRC_TABLE = Int32Array.from({ length: 256 }, (_, byte) => {
  let crc = byte;
  for (let bit = 0; bit < 8; bit++) crc = (crc >>> 1) ^ (crc & 1 ? 0x82f63b78 : 0);
  return crc;
});
/** For a value of up to this size, such as a pointer, a loop is faster than a native call. */
const SHORT_VALUE_BYTES = 100;

/** Copies packed rows to `out`, with a checksum after each value. */
export function appendChecksums(packed: Uint8Array, out: Slabs): void {
  const rows = new Slicer(sliceOf(packed, 0));
  const { bytes } = rows;
  for (let at = 0, end = 0; at < bytes.length; at = end) {
    end += rowBytesAt(bytes, at);
    const slab = out.reserve(end - at + CHECKSUM_BYTES);
    const start = out.used;
    slab.set(rows.slice(at, end - at), start);
    out.used += end - at;
    if (isDeletedAt(bytes, at)) continue;
    const keyBytes = keyBytesAt(bytes, at);
    const valueStart = at + ROW_HEADER_BYTES + keyBytes;
    const checksum = checksumOf(bytes, valueStart, end, hashKey(bytes, at + ROW_HEADER_BYTES, valueStart));
    writeRowHeader(slab, start, keyBytes, end - valueStart + CHECKSUM_BYTES);
    for (let shift = 24; shift >= 0; shift -= 8) slab[out.used++] = checksum >> shift;
  }
}

/**
 * Verifies the checksum of a stored value, and returns the value without it. The result aliases `stored`.
 * Throws a `CorruptionError` on a mismatch.
 */
export function verifyChecksum(key: Buffer, stored: Buffer): Buffer {
  const end = stored.length - CHECKSUM_BYTES;
  if (end < 0 || checksumOf(stored, 0, end, hashKey(key, 0, key.length)) !== stored.readInt32BE(end))
    throw new CorruptionError(
      `storage engine: checksum mismatch for key ${key.subarray(0, 64).toString('hex')}`,
    );
  return sliceOf(stored, 0, end);
}

function hashKey(bytes: Buffer, start: number, end: number): number {
  let hash = 0x811c9dc5 | 0;
  for (let at = start; at < end; at++) hash = Math.imul(hash ^ bytes[at]!, 0x01000193);
  return hash;
}

function checksumOf(bytes: Buffer, start: number, end: number, seed: number): number {
  if (end - start > SHORT_VALUE_BYTES) return crc32c(sliceOf(bytes, start, end - start), seed >>> 0) | 0;
  let crc = ~seed;
  for (let at = start; at < end; at++) crc = (crc >>> 8) ^ CRC_TABLE[(crc ^ bytes[at]!) & 0xff]!;
  return ~crc;
}
