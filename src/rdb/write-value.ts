/**
 * Encodes values as RDB data that any Redis since 4.0 can read. Collections are written as plain lists of
 * elements. Only streams and hashes with field expiries need newer encodings (`dump-payload.ts`).
 */
import { ByteWriter } from '../util/bytes.js';
import { MODULE_TYPE, moduleElementWriters, writeModuleId } from './module-value.js';
import { writeLength, writeString } from './strings.js';
import type { Field, Value } from './value.js';
import { encodeTimestamp, streamWriters } from './write-stream.js';

/** A chunk is emitted once it reaches this size. Its last element may make it larger. */
const CHUNK_BYTES = 65_536;

const TYPES = { string: 0, list: 1, set: 2, hash: 4, zset: 5 } as const;
const EXPIRING_HASH = 24;
const OLDEST_STREAM = 15;
const STREAM = 19;
/** This encoding adds each consumer's active time, and requires Redis 7.2 or later. */
const NEWEST_STREAM = 21;

/**
 * Encodes the value as a sequence of chunks. Elements are read lazily, as the chunks are consumed. Set
 * `useNewestEncoding` if the reader supports all encodings of this version.
 */
export function writeValue(value: Value, useNewestEncoding = false): Generator<Buffer, void> {
  const out = new ByteWriter();
  const streamType = chooseStreamType(value, useNewestEncoding);
  if (value.kind === 'stream') out.u8(streamType);
  else if (value.kind === 'module') writeModuleId(out.u8(MODULE_TYPE), value);
  else if (value.kind === 'string') writeString(out.u8(TYPES.string), value.bytes);
  else writeCollectionHeader(out, value);
  return writeElements(value, out, streamType);
}

/** Writes the type and element count that precede a collection's elements. */
export function writeCollectionHeader(
  out: ByteWriter,
  value: Pick<Exclude<Value, { kind: 'module' | 'string' | 'stream' }>, 'count' | 'kind'> & {
    firstExpiryMs?: number;
  },
): void {
  if (value.firstExpiryMs === undefined) out.u8(TYPES[value.kind]);
  else out.u8(EXPIRING_HASH).raw(encodeTimestamp(value.firstExpiryMs));
  writeLength(out, value.count);
}

/** Encodes only the elements, appending them to the existing contents of `out`. */
export function* writeElements(
  value: Value,
  out = new ByteWriter(),
  streamType = STREAM,
): Generator<Buffer, void> {
  for (const write of elementWriters(value, streamType)) {
    write(out);
    if (out.length < CHUNK_BYTES) continue;
    yield out.finish();
    out = new ByteWriter(CHUNK_BYTES);
  }
  if (out.length > 0) yield out.finish();
}

function chooseStreamType(value: Value, useNewestEncoding: boolean): number {
  if (value.kind === 'stream' && value.metadata.counters === undefined) return OLDEST_STREAM;
  return useNewestEncoding ? NEWEST_STREAM : STREAM;
}

function* elementWriters(value: Value, streamType: number): Generator<(out: ByteWriter) => void, void> {
  switch (value.kind) {
    case 'string':
      return;
    case 'list':
    case 'set':
      for (const element of value.elements) yield (out) => writeString(out, element);
      return;
    case 'hash':
      for (const field of value.fields) yield (out) => writeField(out, field, value.firstExpiryMs);
      return;
    case 'stream':
      yield* streamWriters(value.entries, value.metadata, {
        hasCounters: streamType >= STREAM,
        hasActive: streamType === NEWEST_STREAM,
      });
      return;
    case 'module':
      return yield* moduleElementWriters(value.elements);
    case 'zset':
      for (const { member, score } of value.members) {
        yield (out) => {
          writeString(out, member);
          out.raw(encodeScore(score));
        };
      }
  }
}

/**
 * Writes a hash field. Its expiry is stored relative to 1 ms before the earliest expiry, because 0 means no
 * expiry.
 */
function writeField(out: ByteWriter, { key, value, expireAtMs }: Field, firstExpiryMs?: number): void {
  if (firstExpiryMs !== undefined) {
    writeLength(out, expireAtMs === undefined ? 0 : 1 + expireAtMs - firstExpiryMs);
  }
  writeString(out, key);
  writeString(out, value);
}

function encodeScore(score: number): Buffer {
  const bytes = Buffer.allocUnsafe(8);
  bytes.writeDoubleLE(score);
  return bytes;
}
