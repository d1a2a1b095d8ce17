/**
 * Streaming writer for RDB files that Redis 7.0 and later can load. It is the counterpart of
 * `rdb/file-reader.ts`.
 */
import { ByteWriter } from '../util/bytes.js';
import { Crc64 } from './crc64.js';
import { writeLength, writeString } from './strings.js';
import { encodeTimestamp } from './write-stream.js';

/** Readers recognize newer value encodings by their type byte, regardless of this version number. */
const MAGIC = Buffer.from('REDIS0010');
const LIBRARY = 245;
const AUX = 250;
const EXPIRY_MS = 252;
const DATABASE = 254;
const END = Buffer.of(255);
const CHUNK_BYTES = 65_536;

export function encodeFileHeader(auxFields: Readonly<Record<string, string>>): Buffer {
  const out = new ByteWriter().raw(MAGIC);
  for (const pair of Object.entries(auxFields)) {
    out.u8(AUX);
    for (const text of pair) writeString(out, Buffer.from(text));
  }
  return out.finish();
}

export function encodeSelectDatabase(number: number): Buffer {
  const out = new ByteWriter().u8(DATABASE);
  writeLength(out, number);
  return out.finish();
}

export function encodeLibrary(code: Buffer): Buffer {
  const out = new ByteWriter().u8(LIBRARY);
  writeString(out, code);
  return out.finish();
}

/**
 * Encodes a key and its value. `value` is in the format of a DUMP payload: a type byte, then the data. In a
 * file, the key goes between the two.
 */
export function encodeKey(key: Buffer, expireAtMs: number | undefined, value: Buffer): readonly Buffer[] {
  const out = new ByteWriter();
  if (expireAtMs !== undefined) out.u8(EXPIRY_MS).raw(encodeTimestamp(expireAtMs));
  out.u8(value[0]!);
  writeString(out, key);
  return [out.finish(), value.subarray(1)];
}

/**
 * Yields the items, followed by the EOF opcode and the checksum. Small items are combined into larger chunks.
 */
export async function* withRdbTrailer(items: AsyncIterable<Buffer>): AsyncGenerator<Buffer, void> {
  const crc = new Crc64();
  let out = new ByteWriter(CHUNK_BYTES);
  for await (const bytes of items) {
    crc.add(bytes);
    out.raw(bytes);
    if (out.length < CHUNK_BYTES) continue;
    yield out.finish();
    out = new ByteWriter(CHUNK_BYTES);
  }
  yield out.raw(END).raw(crc.add(END).finish()).finish();
}
