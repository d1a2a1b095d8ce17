/**
 * The checksum that follows the value of each row: its CRC32C, seeded with the FNV-1a hash of the key. Under FNV-1a, keys
 * that differ in one byte never collide. Keys are short, so it is cheaper than a second CRC.
 */
import { crc32c } from '@node-rs/crc32';
import { sliceOf } from '../../util/bytes.js';
import { Slab } from '../../util/slab.js';
import { CorruptionError } from '../corruption.js';
import {
  isDeletedAt,
  keyBytesAt,
  type PackedBatch,
  ROW_HEADER_BYTES,
  rowBytesAt,
  type Slabs,
  valueBytesAt,
  writeRowHeader,
} from './packed-batch.js';

const CHECKSUM_BYTES = 4;
/** The tables of CRC32C for a byte that is followed by none to three more ("slicing by four"). */
const CRC_TABLE = Int32Array.from({ length: 1024 }, (_, at) => {
  let crc = at & 0xff;
  for (let bit = 0; bit < 8 * (1 + (at >> 8)); bit++) crc = (crc >>> 1) ^ (crc & 1 ? 0x82f63b78 : 0);
  return crc;
});
/** For a value of up to this size, such as a pointer, a loop is faster than a native call. */
const SHORT_VALUE_BYTES = 100;

/** Holds a short row while it is verified. */
const scratch = new Slab(Buffer.allocUnsafeSlow(1024));

/** Copies the rows to `out`, with a checksum after each value. */
export function appendChecksums(batch: PackedBatch, out: Slabs): void {
  for (const row = batch.cursor(); row.advance();) {
    const { slab, at } = row;
    const copy = out.copyRow(slab, at, CHECKSUM_BYTES);
    if (isDeletedAt(slab, at)) continue;
    const keyBytes = keyBytesAt(slab, at);
    const valueBytes = valueBytesAt(slab, at);
    const seed = hashKey(slab, at + ROW_HEADER_BYTES, keyBytes);
    writeRowHeader(copy, out.used - rowBytesAt(slab, at), keyBytes, valueBytes + CHECKSUM_BYTES);
    copy.words.setInt32(out.used, checksumOf(slab, at + ROW_HEADER_BYTES + keyBytes, valueBytes, seed));
    out.used += CHECKSUM_BYTES;
  }
}

/**
 * Verifies the checksum of a stored value, and returns the value without it. The result aliases `stored`.
 * Throws a `CorruptionError` on a mismatch.
 */
export function verifyChecksum(key: Buffer, stored: Buffer): Buffer {
  const end = stored.length - CHECKSUM_BYTES;
  const seed = hashKey(asSlab(key), 0, key.length);
  const value = asSlab(stored);
  if (end < 0 || checksumOf(value, 0, end, seed) !== value.words.getInt32(end))
    throw new CorruptionError(
      `storage engine: checksum mismatch for key ${key.subarray(0, 64).toString('hex')}`,
    );
  return sliceOf(stored, 0, end);
}

/** The result is valid until the next call. */
function asSlab(bytes: Buffer): Slab {
  if (bytes.length > scratch.bytes.length) return new Slab(bytes);
  scratch.bytes.set(bytes);
  return scratch;
}

function hashKey({ words }: Slab, start: number, length: number): number {
  const prime = 0x01000193;
  const end = start + length;
  let hash = 0x811c9dc5 | 0;
  let at = start;
  for (; at + 4 <= end; at += 4) {
    const word = words.getInt32(at, true);
    hash = Math.imul(Math.imul(hash ^ (word & 0xff), prime) ^ ((word >> 8) & 0xff), prime);
    hash = Math.imul(Math.imul(hash ^ ((word >> 16) & 0xff), prime) ^ (word >>> 24), prime);
  }
  for (; at < end; at++) hash = Math.imul(hash ^ words.getUint8(at), prime);
  return hash;
}

function checksumOf(slab: Slab, start: number, length: number, seed: number): number {
  if (length > SHORT_VALUE_BYTES) return crc32c(slab.slice(start, length), seed >>> 0) | 0;
  const { words } = slab;
  const table = CRC_TABLE;
  const end = start + length;
  let crc = ~seed;
  let at = start;
  for (; at + 4 <= end; at += 4) {
    crc ^= words.getInt32(at, true);
    crc =
      table[768 + (crc & 0xff)]! ^
      table[512 + ((crc >> 8) & 0xff)]! ^
      table[256 + ((crc >> 16) & 0xff)]! ^
      table[crc >>> 24]!;
  }
  for (; at < end; at++) crc = (crc >>> 8) ^ table[(crc ^ words.getUint8(at)) & 0xff]!;
  return ~crc;
}
