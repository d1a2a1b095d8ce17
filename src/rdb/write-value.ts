/**
 * Writes values for any Redis since 4.0: collections as a list of their elements, which every version reads. Only streams, and hashes whose fields
 * expire, have layouts that older versions don't know (dump-payload.ts).
 */
import { ByteWriter } from '../util/bytes.js';
import { MODULE_TYPE, moduleElementWriters, writeModuleId } from './module-value.js';
import { writeLength, writeString } from './strings.js';
import type { Field, Value } from './value.js';
import { encodeTimestamp, streamWriters } from './write-stream.js';

/** A chunk is finished as soon as it is this long. The last element may make it longer. */
const CHUNK_BYTES = 65_536;

const TYPES = { string: 0, list: 1, set: 2, hash: 4, zset: 5 } as const;
const EXPIRING_HASH = 24;
const OLDEST_STREAM = 15;
const STREAM = 19;
/** Also has the time at which consumers last got something. Only Redis 7.2 and later read it. */
const NEWEST_STREAM = 21;

/** Writes the value in chunks, and reads its elements only as chunks are taken. `useNewestEncoding`: the reader knows all layouts of this version. */
export function writeValue(value: Value, useNewestEncoding = false): Generator<Buffer, void> {
  const out = new ByteWriter();
  const streamType = chooseStreamType(value, useNewestEncoding);
  if (value.kind === 'stream') out.u8(streamType);
  else if (value.kind === 'module') writeModuleId(out.u8(MODULE_TYPE), value);
  else if (value.kind === 'string') writeString(out.u8(TYPES.string), value.bytes);
  else writeCollectionHeader(out, value);
  return writeElements(value, out, streamType);
}

/** Writes what stands before a collection's elements. */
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

/** Writes the elements alone, behind what `out` has already. */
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

/** Times count from 1 ms before the first, because 0 stands for never. */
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
