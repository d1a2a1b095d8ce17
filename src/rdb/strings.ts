/**
 * Reads and writes the two primitives of the RDB format: lengths and strings. The first byte selects the
 * encoding:
 *
 * - `00nnnnnn`: a 6-bit length.
 * - `01nnnnnn nnnnnnnn`: a 14-bit length, big-endian.
 * - 0x80 or 0x81: a length as u32be or u64be.
 * - 0xc0, 0xc1 or 0xc2: a string stored as an integer (i8, i16le or i32le).
 * - 0xc3: an LZF-compressed string, as compressed length, original length and data (`rdb/lzf.ts`).
 */
import type { ByteWriter } from '../util/bytes.js';
import { type Input, MalformedValue } from './input.js';
import { decompressLzf } from './lzf.js';

const LENGTH_64 = 0x81;
const INTEGER_BYTES = [1, 2, 4];
const LZF_ENCODING = 3;
/** The same limit as in Redis. */
const STRING_BYTES_MAX = 512 * 1024 * 1024;

interface Prefix {
  /** True if `value` identifies a special string encoding instead of a length. */
  readonly isEncoded: boolean;
  readonly value: number;
}

function readPrefix(input: Input, first = input.u8()): Prefix {
  const isEncoded = first >= 0xc0;
  if (isEncoded || first < 0x40) return { isEncoded, value: first & 0x3f };
  if (first < 0x80) return { isEncoded, value: ((first & 0x3f) << 8) | input.u8() };
  if (first === 0x80) return { isEncoded, value: input.take(4).readUInt32BE() };
  if (first !== LENGTH_64) throw new MalformedValue(`invalid length prefix ${first}`);
  const value = Number(input.take(8).readBigUInt64BE());
  if (!Number.isSafeInteger(value)) throw new MalformedValue(`length ${value} is too large`);
  return { isEncoded, value };
}

export function readLength(input: Input): number {
  const { isEncoded, value } = readPrefix(input);
  if (isEncoded) throw new MalformedValue('expected a length, but found an encoded string');
  return value;
}

/** Reads an integer of up to 64 bits that is stored in the length encoding. */
export function readLong(input: Input): bigint {
  const first = input.u8();
  if (first === LENGTH_64) return input.take(8).readBigUInt64BE();
  const { isEncoded, value } = readPrefix(input, first);
  if (isEncoded) throw new MalformedValue('expected an integer, but found an encoded string');
  return BigInt(value);
}

export function writeLong(out: ByteWriter, value: bigint): void {
  if (value < 2n ** 32n) return writeLength(out, Number(value));
  out
    .u8(LENGTH_64)
    .u32(Number(value >> 32n))
    .u32(Number(value & 0xffffffffn));
}

export function readString(input: Input): Buffer {
  const { isEncoded, value } = readPrefix(input);
  if (!isEncoded) return takeString(input, value);
  const bytes = INTEGER_BYTES[value];
  if (bytes !== undefined) {
    input.charge(bytes);
    return input.integer(bytes);
  }
  if (value !== LZF_ENCODING) throw new MalformedValue(`unknown string encoding ${value}`);
  const compressedLength = readLength(input);
  const length = checkedLength(readLength(input));
  const compressed = input.take(checkedLength(compressedLength));
  input.charge(length);
  return decompressLzf(compressed, length);
}

function takeString(input: Input, length: number): Buffer {
  const bytes = input.take(checkedLength(length));
  input.charge(length);
  return bytes;
}

function checkedLength(length: number): number {
  if (length > STRING_BYTES_MAX)
    throw new MalformedValue(`a string of ${length} bytes exceeds the size limit`);
  return length;
}

export function writeLength(out: ByteWriter, length: number): void {
  if (length < 0x40) out.u8(length);
  else if (length < 0x4000) out.u16(0x4000 | length);
  else if (length < 2 ** 32) out.u8(0x80).u32(length);
  else out.u8(LENGTH_64).u64(length);
}

export function writeString(out: ByteWriter, bytes: Buffer): void {
  writeLength(out, bytes.length);
  out.raw(bytes);
}
