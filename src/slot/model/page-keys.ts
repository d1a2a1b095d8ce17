/**
 * Encoding of the storage engine keys for the pages of large values, and for the *reclaim rows* that schedule
 * those pages for garbage collection (docs/internals/key-layout.md). Both are stored under the state's prefix
 * but apart from its records, so SCAN never sees them.
 *
 *   page      u32 stateId | u16 0x4000 + origin | u64 index | u32 ordinal | u32 page
 *   reclaim   u32 stateId | u16 0x9000 | u64 index | u32 ordinal | u16 origin
 *
 * In a range-partitioned table the origin is a key name instead of a hash slot:
 *
 *   page      u32 stateId | u16 0x4000 | u32 0 | escaped name | u64 index | u32 ordinal | u32 page
 *   reclaim   u32 stateId | u16 0x9000 | u64 index | u32 ordinal | u16 0x4000 | name
 *
 * A *generation* is one incarnation of a large key, from creation to deletion (Kvrocks calls this the key's
 * version). It is identified by the index of the log entry that created it, and by an ordinal within that
 * entry. Generations are never reused, so the leftover pages of a deleted key cannot be mistaken for pages of
 * a new one.
 *
 * The *origin* is the position in the table of the key for which the generation was created. A renamed key
 * keeps its pages without moving them.
 *
 * `stateId` is the key prefix of one replica's current data (its *state*), and a *record* is the row that
 * holds a Redis key itself. A key's *position* is its hash slot, or its name in a range-partitioned table,
 * which is sharded by key order. Pages are sorted by origin so that a split can assign them to shards by key
 * range, as it does with records.
 */

import type { EngineRange } from '../../storage/engine/engine.js';
import { fromLatin1, joinUint64, toLatin1 } from '../../util/bytes.js';
import type { PageNumber } from '../tree/tree.js';
import { parseRecordKey, positionKey } from './key-encoding.js';
import { isByName, type Position } from './position.js';
import { createGeneration, type Generation } from './value-body.js';

export const PAGE_AREA = 0x4000;
const RECLAIM_AREA = 0x9000;
/** Length of a page key's prefix (state id and origin) when the origin is a hash slot. */
const HASH_ORIGIN_BYTES = 6;
const [GENERATION_BYTES, PAGE_BYTES] = [12, 4];

export function pageKey(stateId: number, generation: Generation, page: PageNumber): Buffer {
  const out = generationKey(stateId, generation, PAGE_BYTES);
  out.writeUInt32BE(page, out.length - PAGE_BYTES);
  return out;
}

export function generationOfPageKey(bytes: Buffer): Generation {
  const at = bytes.length - GENERATION_BYTES - PAGE_BYTES;
  return parseGeneration(bytes, at, parseOriginPosition(bytes.subarray(0, at)));
}

/** Parses the origin position from the prefix of a page key. */
function parseOriginPosition(bytes: Buffer): Position {
  if (bytes.length === HASH_ORIGIN_BYTES) return bytes.readUInt16BE(4) - PAGE_AREA;
  return toLatin1(parseRecordKey(bytes).key);
}

export function pageNumberOfKey(bytes: Buffer): PageNumber {
  return bytes.readUInt32BE(bytes.length - PAGE_BYTES);
}

/** Returns the key range that covers all pages of a generation. */
export function generationRange(stateId: number, generation: Generation): EngineRange {
  const from = generationKey(stateId, generation, 0);
  // Page numbers are below 2^32 - 1 and end the key, so this bound sorts after every page of the generation.
  return { from, to: Buffer.concat([from, Buffer.alloc(5, 0xff)]) };
}

export function reclaimKey(stateId: number, generation: Generation): Buffer {
  const { originPosition } = generation;
  const name = isByName(originPosition) ? fromLatin1(originPosition) : undefined;
  const out = Buffer.allocUnsafe(20 + (name?.length ?? 0));
  out.writeUInt32BE(stateId, 0);
  out.writeUInt16BE(RECLAIM_AREA, 4);
  writeGeneration(out, 6, generation);
  out.writeUInt16BE(isByName(originPosition) ? PAGE_AREA : originPosition, 18);
  name?.copy(out, 20);
  return out;
}

export function parseReclaimKey(bytes: Buffer): Generation {
  const originPosition = bytes.readUInt16BE(18);
  return parseGeneration(
    bytes,
    6,
    originPosition === PAGE_AREA ? toLatin1(bytes.subarray(20)) : originPosition,
  );
}

export function reclaimRange(stateId: number): EngineRange {
  const areaStart = (area: number): Buffer => {
    const out = Buffer.allocUnsafe(6);
    out.writeUInt32BE(stateId, 0);
    out.writeUInt16BE(area, 4);
    return out;
  };
  return { from: areaStart(RECLAIM_AREA), to: areaStart(RECLAIM_AREA + 1) };
}

/** Returns the prefix of a generation's page keys, followed by `extraBytes` uninitialized bytes. */
function generationKey(stateId: number, generation: Generation, extraBytes: number): Buffer {
  const prefix = positionKey(stateId, PAGE_AREA, generation.originPosition);
  const out = Buffer.allocUnsafe(prefix.length + GENERATION_BYTES + extraBytes);
  prefix.copy(out);
  writeGeneration(out, prefix.length, generation);
  return out;
}

function writeGeneration(out: Buffer, at: number, { index, ordinal }: Generation): void {
  out.writeUInt32BE(Math.floor(index / 4294967296), at);
  out.writeUInt32BE(index % 4294967296, at + 4);
  out.writeUInt32BE(ordinal, at + 8);
}

function parseGeneration(bytes: Buffer, at: number, originPosition: Position): Generation {
  const index = joinUint64(bytes.readUInt32BE(at), bytes.readUInt32BE(at + 4));
  return createGeneration(index, bytes.readUInt32BE(at + 8), originPosition);
}
