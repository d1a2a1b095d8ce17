/**
 * Encoding of storage engine keys (docs/internals/key-layout.md). The replicas on a node share one ordered
 * key-value engine, in which a key-value pair is called a *row*. A *state* is one version of a replica's
 * data; FLUSHALL, for example, starts a new one. All rows of a state share the prefix `stateId`, and records
 * are sorted by hash. As a result, dropping a state, scanning, counting the keys of a hash slot and splitting
 * are all range operations.
 *
 *   record   u32 stateId | u16 hash14 (< 0x4000) | u32 hash32 | escaped key
 *   expiry   u32 stateId | u16 0x8000 | u64 expireAtMs | escaped key
 *   internal u32 stateId | u16 0xa000 | name
 *   meta     u32 stateId | u16 0xffff
 *   node     u32 0 | u8 area | u32 id          (state id 0 is reserved for the node's own bookkeeping)
 *
 * A record holds one Redis key, and `hash14` is that key's Redis Cluster hash slot. Expiry rows index the
 * keys by expiry time. Internal rows hold replicated bookkeeping such as locks, and the meta row holds the
 * applied index. The u16 after the state id is called the *area*. The keys for the pages of large values are
 * defined in `slot/model/page-keys.ts`, and those of index entries in `slot/model/secondary-index.ts`.
 *
 * In a *range-partitioned* table (`isByRange`), which is sharded by key order instead of by hash, both hashes
 * are 0, so records are sorted by key.
 *
 * User keys are escaped (00 -> 00 ff) and terminated with 00 01, so that no encoded key is a prefix of
 * another and the sort order is preserved.
 */
import { fromLatin1, joinUint64, sliceOf, toLatin1 } from '../../util/bytes.js';
import { CRC16, HASH_SLOTS, hash14, OPEN_BRACE } from './hash-slot.js';
import { ALL_NAMES, isByName, type Position } from './position.js';

const EXPIRY_AREA = 0x8000;
const INTERNAL_AREA = 0xa000;
const META_AREA = 0xffff;
const FNV_BASIS = 0x811c9dc5 | 0;
const FNV_PRIME = 0x01000193;

/** The two hashes that determine a key's position in hash order. */
export interface KeyHashes {
  readonly hash14: number;
  readonly hash32: number;
}

/** In a range-partitioned table both hashes are 0, so that keys sort by name. */
const NO_HASHES: KeyHashes = { hash14: 0, hash32: 0 };

export function keyHashesOf(key: Buffer, isByRange = false): KeyHashes {
  return isByRange ? NO_HASHES : { hash14: hash14(key), hash32: hash32(key) };
}

/**
 * Converts a key to its *name*: a latin1 string (one character per byte) for use as a map key. Two names are
 * equal exactly if the keys are.
 */
export function toKeyName(key: Buffer): string {
  return toLatin1(key);
}

/** Converts a name from `toKeyName` back to the key. */
export function fromKeyName(name: string): Buffer {
  return fromLatin1(name);
}

/** One buffer for each length of a short key. */
const KEY_SCRATCH = Array.from({ length: 65 }, (_, length) => Buffer.alloc(length));

/** Like `fromKeyName`, but usually without an allocation. The result is valid until the next call. */
export function borrowKey(name: string): Buffer {
  if (name.length >= KEY_SCRATCH.length) return fromKeyName(name);
  const key = KEY_SCRATCH[name.length]!;
  for (let at = 0; at < name.length; at++) key[at] = name.charCodeAt(at);
  return key;
}

/** Combines a key's two hashes into one number below 2^46. SCAN visits keys in this order. */
export function hashPosition(hashes: KeyHashes): number {
  return hashes.hash14 * 4294967296 + hashes.hash32;
}

/** Computes FNV-1a with a final avalanche step. The hash is part of the disk format and must never change. */
export function hash32(key: Buffer, from = 0): number {
  let hash = FNV_BASIS;
  for (let i = from; i < key.length; i++) hash = Math.imul(hash ^ key[i]!, FNV_PRIME);
  return avalanche(hash);
}

function avalanche(fnv: number): number {
  let hash = Math.imul(fnv ^ (fnv >>> 16), 0x85ebca6b);
  hash = Math.imul(hash ^ (hash >>> 13), 0xc2b2ae35);
  return (hash ^ (hash >>> 16)) >>> 0;
}

/**
 * Encodes a score as eight bytes whose byte order matches numeric order. The score must not be NaN. Negative
 * zero is stored as zero.
 */
export function encodeSortableScore(score: number): Buffer {
  const out = Buffer.allocUnsafe(8);
  out.writeDoubleBE(score === 0 ? 0 : score);
  // Setting the sign bit sorts positive numbers above negative ones. Negative numbers have all bits inverted,
  // because their bit patterns sort in reverse.
  if (out[0]! < 0x80) out[0]! ^= 0x80;
  else for (let at = 0; at < 8; at++) out[at]! ^= 0xff;
  return out;
}

/** Decodes the score in the first eight bytes. */
export function decodeSortableScore(bytes: Buffer): number {
  const isPositive = bytes[0]! >= 0x80;
  for (let at = 0; at < 8; at++) SCORE_SCRATCH[at] = isPositive ? bytes[at]! : ~bytes[at]!;
  if (isPositive) SCORE_SCRATCH[0]! ^= 0x80;
  return SCORE_SCRATCH.readDoubleBE(0);
}

/**
 * A shared scratch buffer: allocating one for each member would double the time to read a large sorted set.
 */
const SCORE_SCRATCH = Buffer.alloc(8);

export function recordKey(stateId: number, hashes: KeyHashes, key: Buffer): Buffer {
  const out = Buffer.allocUnsafe(12 + key.length + countZeros(key));
  out.writeUInt32BE(stateId, 0);
  out.writeUInt16BE(hashes.hash14, 4);
  out.writeUInt32BE(hashes.hash32, 6);
  escapeInto(out, 10, key);
  return out;
}

/** Like `recordKey`. A name without a hash tag or a zero byte is hashed and copied in one pass instead of five. */
export function recordKeyOfName(
  stateId: number,
  name: string,
  isByRange: boolean,
  out: Buffer = Buffer.allocUnsafe(12 + name.length),
): Buffer {
  // V8 would load and check a constant of a module in each iteration.
  const crcs = CRC16;
  const brace = OPEN_BRACE | 0;
  const prime = FNV_PRIME | 0;
  let crc = 0;
  let fnv = FNV_BASIS;
  for (let at = 0; at < name.length; at++) {
    const byte = name.charCodeAt(at);
    if (byte === 0 || byte === brace) {
      const key = borrowKey(name);
      return recordKey(stateId, keyHashesOf(key, isByRange), key);
    }
    crc = ((crc << 8) & 0xffff) ^ crcs[(crc >> 8) ^ byte]!;
    fnv = Math.imul(fnv ^ byte, prime);
    out[10 + at] = byte;
  }
  writeWord(out, 0, stateId);
  writeWord(out, 6, isByRange ? 0 : avalanche(fnv));
  out[4] = isByRange ? 0 : (crc & (HASH_SLOTS - 1)) >> 8;
  out[5] = isByRange ? 0 : crc;
  out[10 + name.length] = 0;
  out[11 + name.length] = 1;
  return out;
}

/** Like `recordKeyOfName`, but usually without an allocation. The result is valid until the next call. */
export function borrowRecordKey(stateId: number, name: string, isByRange: boolean): Buffer {
  const out = name.length < RECORD_KEY_SCRATCH.length ? RECORD_KEY_SCRATCH[name.length] : undefined;
  return recordKeyOfName(stateId, name, isByRange, out);
}

const RECORD_KEY_SCRATCH = Array.from({ length: 85 }, (_, length) => Buffer.allocUnsafeSlow(12 + length));

/** Like `writeUInt32BE`, which takes longer to validate its arguments. */
function writeWord(out: Buffer, at: number, word: number): void {
  out[at] = word >>> 24;
  out[at + 1] = word >>> 16;
  out[at + 2] = word >>> 8;
  out[at + 3] = word;
}

/** Returns the `hashPosition` of the record whose engine key starts at `at`. */
export function rankOfRecordKey(bytes: Buffer, at: number): number {
  return ((bytes[at + 4]! << 8) | bytes[at + 5]!) * 4294967296 + bytes.readUInt32BE(at + 6);
}

/** Returns a record's engine key without the state id. */
export function rowName(key: Buffer, isByRange: boolean): Buffer {
  return keyWithoutState(recordKey(0, keyHashesOf(key, isByRange), key));
}

/** Returns the name of the user key in a record's engine key. */
export function nameOfRecordKey(bytes: Buffer): string {
  return bytes.toString('latin1', 10, bytes.length - 2).replaceAll('\x00\xff', '\x00');
}

/** Extracts the user key and its hashes from a record's engine key. */
export function parseRecordKey(bytes: Buffer): { readonly key: Buffer; readonly hashes: KeyHashes } {
  const hashes = { hash14: bytes.readUInt16BE(4), hash32: bytes.readUInt32BE(6) };
  return { key: unescapeKey(bytes, 10), hashes };
}

/**
 * Returns the first engine key at or after `position` among a state's records or pages, depending on `area`.
 * `position` is a hash slot, or a key name in a range-partitioned table.
 */
export function positionKey(stateId: number, area: number, position: Position): Buffer {
  if (!isByName(position)) return areaKey(stateId, area + position);
  if (position === ALL_NAMES.to) return areaKey(stateId, area + 1);
  const out = recordKey(stateId, NO_HASHES, fromLatin1(position));
  out.writeUInt16BE(area, 4);
  return out;
}

/**
 * Returns the first engine key of the records at or after a scan position: a result of `hashPosition`, or a
 * key name in a range-partitioned table.
 */
export function recordRangeStart(stateId: number, position: number | string): Buffer {
  if (isByName(position)) return positionKey(stateId, 0, position);
  const out = Buffer.allocUnsafe(10);
  out.writeUInt32BE(stateId, 0);
  out.writeUInt16BE(Math.floor(position / 4294967296), 4);
  out.writeUInt32BE(position % 4294967296, 6);
  return out;
}

/** Returns the exclusive upper bound of a state's records. */
export function recordRangeEnd(stateId: number): Buffer {
  return areaKey(stateId, 0x4000);
}

export function expiryKey(stateId: number, expireAtMs: number, key: Buffer): Buffer {
  const out = Buffer.allocUnsafe(16 + key.length + countZeros(key));
  out.writeUInt32BE(stateId, 0);
  out.writeUInt16BE(EXPIRY_AREA, 4);
  out.writeUInt32BE(Math.floor(expireAtMs / 4294967296), 6);
  out.writeUInt32BE(expireAtMs % 4294967296, 10);
  escapeInto(out, 14, key);
  return out;
}

export function parseExpiryKey(bytes: Buffer): { readonly key: Buffer; readonly expireAtMs: number } {
  const expireAtMs = joinUint64(bytes.readUInt32BE(6), bytes.readUInt32BE(10));
  return { key: unescapeKey(bytes, 14), expireAtMs };
}

export function expiryRange(stateId: number): { readonly from: Buffer; readonly to: Buffer } {
  return { from: areaKey(stateId, EXPIRY_AREA), to: areaKey(stateId, EXPIRY_AREA + 1) };
}

export function internalKey(stateId: number, name: string): Buffer {
  return Buffer.concat([areaKey(stateId, INTERNAL_AREA), fromLatin1(name)]);
}

export function parseInternalKey(bytes: Buffer): string {
  return toLatin1(bytes.subarray(6));
}

/** Returns the name of the internal record with this key, which has no state id, or undefined for any other row. */
export function internalNameOf(row: Buffer): string | undefined {
  return row.readUInt16BE() === INTERNAL_AREA ? toLatin1(row.subarray(2)) : undefined;
}

export function internalRange(stateId: number): { readonly from: Buffer; readonly to: Buffer } {
  return { from: areaKey(stateId, INTERNAL_AREA), to: areaKey(stateId, INTERNAL_AREA + 1) };
}

export function metaKey(stateId: number): Buffer {
  return areaKey(stateId, META_AREA);
}

/** Returns the key range that covers all rows of a state. */
export function stateRange(stateId: number): { readonly from: Buffer; readonly to: Buffer } {
  return { from: areaKey(stateId, 0), to: areaKey(stateId + 1, 0) };
}

export function stateIdOf(row: Buffer): number {
  return ((row[0]! << 24) | (row[1]! << 16) | (row[2]! << 8) | row[3]!) >>> 0;
}

export function setStateId(row: Buffer, stateId: number): void {
  writeWord(row, 0, stateId);
}

/** Strips the state id from an engine key. `keyInState` is the inverse. */
export function keyWithoutState(bytes: Buffer): Buffer {
  return sliceOf(bytes, 4);
}

export function keyInState(stateId: number, suffix: Buffer): Buffer {
  const out = Buffer.allocUnsafe(4 + suffix.length);
  writeWord(out, 0, stateId);
  out.set(suffix, 4);
  return out;
}

/**
 * The kinds of bookkeeping rows that a node stores under state id 0:
 *
 * - `state`: the id of a replica's current state (the *state pointer*).
 * - `garbage`: marks a state for deletion.
 * - `counter`: the highest allocated state id.
 * - `parts`: the ids of other states whose rows a state took over in a split or merge
 *   (`slot/engine/range-mapped-engine.ts`).
 */
export type NodeArea = 'state' | 'garbage' | 'counter' | 'parts';
const NODE_AREAS: readonly NodeArea[] = ['state', 'garbage', 'counter', 'parts'];

export function nodeKey(area: NodeArea, id: number): Buffer {
  const out = Buffer.alloc(9);
  out.writeUInt8(NODE_AREAS.indexOf(area), 4);
  out.writeUInt32BE(id, 5);
  return out;
}

export function nodeAreaRange(area: NodeArea): { readonly from: Buffer; readonly to: Buffer } {
  const to = Buffer.alloc(5);
  to.writeUInt8(NODE_AREAS.indexOf(area) + 1, 4);
  return { from: nodeKey(area, 0), to };
}

export function parseNodeKey(bytes: Buffer): number {
  return bytes.readUInt32BE(5);
}

function areaKey(stateId: number, area: number): Buffer {
  const out = Buffer.allocUnsafe(6);
  out.writeUInt32BE(stateId, 0);
  out.writeUInt16BE(area, 4);
  return out;
}

// Keys are usually short, so loops are faster here than calls to `indexOf` and `copy`.

function countZeros(key: Buffer): number {
  let zeros = 0;
  for (let at = 0; at < key.length; at++) if (key[at] === 0) zeros++;
  return zeros;
}

function escapeInto(out: Buffer, start: number, key: Buffer): void {
  let to = start;
  for (let at = 0; at < key.length; at++) {
    out[to++] = key[at]!;
    if (key[at] === 0) out[to++] = 0xff;
  }
  out[to++] = 0;
  out[to] = 1;
}

function unescapeKey(bytes: Buffer, start: number): Buffer {
  const out = Buffer.allocUnsafeSlow(bytes.length - start - 2);
  let length = 0;
  for (let i = start; i < bytes.length - 2; i++) {
    out[length++] = bytes[i]!;
    if (bytes[i] === 0) i++;
  }
  return out.subarray(0, length);
}
