/**
 * Writes what file-reader.ts reads, for Redis 7.0 and later: each item as it comes, and the checksum over all of it.
 */
import { ByteWriter } from '../util/bytes.js';
import { Crc64 } from './crc64.js';
import { writeLength, writeString } from './strings.js';
import { encodeTimestamp } from './write-stream.js';

/** Readers know newer kinds of values by their types, whatever version stands here. */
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

/** `value` is as in DUMP's payload: its type, between which and the rest the key goes, and the value. */
export function encodeKey(key: Buffer, expireAtMs: number | undefined, value: Buffer): readonly Buffer[] {
  const out = new ByteWriter();
  if (expireAtMs !== undefined) out.u8(EXPIRY_MS).raw(encodeTimestamp(expireAtMs));
  out.u8(value[0]!);
  writeString(out, key);
  return [out.finish(), value.subarray(1)];
}

/** A whole file: the items, the end, and the checksum. Small items are put into one chunk. */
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
