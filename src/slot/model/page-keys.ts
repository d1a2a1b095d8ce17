/**
 * Byte layout of the engine's keys for the pages of large collections, and for those that are to be reclaimed
 * (docs/key-layout.md). Both lie inside their state and apart from its records, so that SCAN never meets them.
 *
 *   page      u32 stateId | u16 0x4000 + home | u64 index | u32 ordinal | u32 page
 *   reclaim   u32 stateId | u16 0x9000 | u64 index | u32 ordinal | u16 home
 *   in a table by range, where home is a name: u32 stateId | u16 0x4000 | u32 0 | escaped name | u64 index ...
 *                                              u32 stateId | u16 0x9000 | u64 index | u32 ordinal | u16 0x4000 | name
 *
 * A *generation* is one existence of a large key, from its creation to its end: index of the entry that made it, and how many others that
 * entry had made before. It is never used again, so what is left of a dead generation can't be taken for a part of a new one. `home` is the
 * position, in its table, of the key that the generation was made for; a key that is renamed takes its pages along without moving them.
 */

import type { EngineRange } from '../../storage/engine/engine.js';
import { fromLatin1, joinUint64, toLatin1 } from '../../util/bytes.js';
import type { PageNumber } from '../tree/tree.js';
import { parseRecordKey, positionKey } from './key-encoding.js';
import { isByName, type Position } from './position.js';
import { createGeneration, type Generation } from './value-body.js';

export const PAGE_AREA = 0x4000;
const RECLAIM_AREA = 0x9000;
/** Length of a page key's prefix (state id and home) where the home is a hash slot. */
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

/** Parses the home from the start of a page's key. */
function parseOriginPosition(bytes: Buffer): Position {
  if (bytes.length === HASH_ORIGIN_BYTES) return bytes.readUInt16BE(4) - PAGE_AREA;
  return toLatin1(parseRecordKey(bytes).key);
}

export function pageNumberOfKey(bytes: Buffer): PageNumber {
  return bytes.readUInt32BE(bytes.length - PAGE_BYTES);
}

/** All pages of a generation. */
export function generationRange(stateId: number, generation: Generation): EngineRange {
  const from = generationKey(stateId, generation, 0);
  // Page numbers are below 2^32 - 1, and no page's key is longer.
  return { from, to: Buffer.concat([from, Buffer.alloc(5, 0xff)]) };
}

export function reclaimKey(stateId: number, generation: Generation): Buffer {
  const { home: originPosition } = generation;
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

/** The prefix of a generation's page keys, with `extraBytes` of room after it. */
function generationKey(stateId: number, generation: Generation, extraBytes: number): Buffer {
  const prefix = positionKey(stateId, PAGE_AREA, generation.home);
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
