/**
 * Reads a value of any type with ordinary commands, as a sequence of *pieces* of limited size. DUMP is used
 * only for types that have no other way out, because hosted services may disable it and Kvrocks and Pika
 * support it partially or not at all.
 *
 * Kvrocks has two types that Redis lacks. A `bitmap` is read as a string, and a `sortedint` as a sorted set.
 */

import { decodeDumpPayload, isUnsupportedPayload } from '../../rdb/dump-payload.js';
import { KEY_EXPIRY_MS_MAX } from '../../rdb/value.js';
import { DATA_TYPES } from '../../util/data-types.js';
import { AdaptiveBatch } from '../client/adaptive-batch.js';
import {
  type CollectionPart,
  countElements,
  FIRST_CURSOR,
  readCollectionChunk,
  withFieldExpiries,
} from '../client/collection-chunks.js';
import {
  parseExpiryReply,
  replyBytes,
  replyItems,
  replyNumber,
  replyStrings,
  replyText,
} from '../client/reply-accessors.js';
import { CHUNK_LIMITS, type Piece, pieceBytes } from './piece.js';
import { KeyNotImportable, type ReadConnection } from './read-connection.js';
import { readStream } from './stream-reader.js';

type Pieces = AsyncGenerator<Piece, void>;

interface TypeReader {
  /** Yields nothing if the key no longer exists. */
  read(server: ReadConnection, key: Buffer): Pieces;
  /** The type of the imported key, if it differs from the source's. */
  readonly importedAs?: string;
  /** The command that returns the number of elements. */
  readonly lengthCommand?: string;
  /** True if one piece can be much larger than a chunk. */
  readonly hasLargePieces?: boolean;
}

/** The reply of TYPE for a key that does not exist. */
export const NO_TYPE = 'none';
const STRING_CHUNK_BYTES = 1024 * 1024;
/** The reply of PTTL and PEXPIRETIME for a key that does not exist. */
const NO_KEY = -2;

const READERS: ReadonlyMap<string, TypeReader> = new Map<string, TypeReader>([
  ['string', { read: readString }],
  ['list', { read: (server, key) => readCollection(server, key, 'list') }],
  ['set', { read: (server, key) => readCollection(server, key, 'set') }],
  ['hash', { read: (server, key) => readCollection(server, key, 'hash') }],
  ['zset', { read: (server, key) => readCollection(server, key, 'zset') }],
  ['stream', { read: readStream }],
  ['bitmap', { read: readWholeString, importedAs: 'string', hasLargePieces: true }],
  ['sortedint', { read: readSortedInt, importedAs: 'zset', lengthCommand: 'SICARD' }],
  ['ReJSON-RL', { read: readJson, hasLargePieces: true }],
  ['MBbloom--', { read: (server, key) => readFilter(server, key, 'BF'), hasLargePieces: true }],
  ['MBbloomCF', { read: (server, key) => readFilter(server, key, 'CF'), hasLargePieces: true }],
]);

/** The reasons for the types that are known to have no reader. */
const UNREADABLE_TYPES: ReadonlyMap<string, string> = new Map([
  ['hyperloglog', 'the source has no command that returns the registers of a HyperLogLog'],
  ['multiple', 'the name refers to several values of different types'],
  ['unknown', 'the source rejected TYPE for this key'],
  ['reserved', 'the import uses names with this prefix for its own markers'],
]);

export function findReader(type: string): TypeReader | undefined {
  const descriptor = DATA_TYPES.get(type);
  const reader = READERS.get(type);
  return descriptor ? { ...descriptor, ...(reader ?? { read: readDump, hasLargePieces: true }) } : reader;
}

export function requireReader(type: string): TypeReader {
  const reader = findReader(type);
  if (reader !== undefined) return reader;
  throw new KeyNotImportable(UNREADABLE_TYPES.get(type) ?? 'Talus does not support this type');
}

/** Returns the reply of TYPE, or one of the names in `UNREADABLE_TYPES`. */
export async function readType(server: ReadConnection, key: Buffer): Promise<string> {
  try {
    // Before version 4, Pika has one keyspace per type. EXISTS counts the values, and TYPE reports only one.
    if (server.traits.isPika && replyNumber(await server.send(['EXISTS', key]))! > 1) return 'multiple';
    return replyText(await server.send(['TYPE', key]))!;
  } catch (error) {
    if (error instanceof KeyNotImportable) return 'unknown';
    throw error;
  }
}

/** Returns the key's expiry time, or undefined if it has none. A key that has just disappeared expires at 1 ms. */
export async function readExpiry(server: ReadConnection, key: Buffer): Promise<number | undefined> {
  const { hasExpireTime } = server.traits;
  const reply = await server.send([hasExpireTime ? 'PEXPIRETIME' : 'PTTL', key]);
  const time = replyNumber(reply)!;
  if (time === NO_KEY) return 1;
  const expireAtMs =
    hasExpireTime || time < 0 ? parseExpiryReply(reply) : Math.floor(server.env.wallMs()) + time;
  return expireAtMs === undefined ? undefined : Math.min(expireAtMs, KEY_EXPIRY_MS_MAX);
}

async function* readString(server: ReadConnection, key: Buffer): Pieces {
  for (let offset = 0; ; offset += STRING_CHUNK_BYTES) {
    const bytes = replyBytes(await server.send(['GETRANGE', key, offset, offset + STRING_CHUNK_BYTES - 1]));
    if (bytes === undefined || bytes.length === 0) {
      // GETRANGE does not distinguish an empty string from a missing key.
      if (offset === 0) yield* readWholeString(server, key);
      return;
    }
    yield { kind: 'bytes', offset, bytes };
    if (bytes.length < STRING_CHUNK_BYTES) return;
  }
}

/** Kvrocks does not support GETRANGE on a bitmap. It limits the reply of GET to `max-bitmap-to-string-mb`. */
async function* readWholeString(server: ReadConnection, key: Buffer): Pieces {
  const bytes = replyBytes(await server.send(['GET', key]));
  if (bytes === undefined) return;
  for (let offset = 0; offset === 0 || offset < bytes.length; offset += STRING_CHUNK_BYTES)
    yield { kind: 'bytes', offset, bytes: bytes.subarray(offset, offset + STRING_CHUNK_BYTES) };
}

async function* readCollection(server: ReadConnection, key: Buffer, kind: CollectionPart['kind']): Pieces {
  const batch = new AdaptiveBatch(CHUNK_LIMITS);
  for (let cursor: Buffer | undefined = FIRST_CURSOR; cursor !== undefined;) {
    const { part, next } = await readCollectionChunk(server.send, { kind, key, cursor, count: batch.size });
    batch.record(countElements(part), pieceBytes(part));
    if (part.kind === 'hash' && part.fields.length > 0 && server.traits.hasFieldExpiries)
      yield { kind: 'hash', fields: await withFieldExpiries(server.send, key, part.fields) };
    else if (countElements(part) > 0) yield part;
    cursor = next;
  }
}

/** Each integer becomes a member whose score is the same integer, rounded to a double. */
async function* readSortedInt(server: ReadConnection, key: Buffer): Pieces {
  const count = CHUNK_LIMITS.max;
  for (let from = '-inf'; ;) {
    const ids = replyStrings(await server.send(['SIRANGEBYVALUE', key, from, '+inf', 'LIMIT', 0, count]));
    if (ids.length > 0)
      yield { kind: 'zset', members: ids.map((member) => ({ member, score: Number(member.toString()) })) };
    if (ids.length < count) return;
    from = `(${ids.at(-1)}`;
  }
}

async function* readJson(server: ReadConnection, key: Buffer): Pieces {
  const bytes = replyBytes(await server.send(['JSON.GET', key]));
  if (bytes !== undefined) yield { kind: 'json', bytes };
}

async function* readFilter(server: ReadConnection, key: Buffer, prefix: 'BF' | 'CF'): Pieces {
  for (let cursor = 0; ;) {
    const [next, chunk] = replyItems(await server.send([`${prefix}.SCANDUMP`, key, cursor]));
    const isFirst = cursor === 0;
    cursor = replyNumber(next) ?? 0;
    if (cursor === 0) {
      // CF.SCANDUMP returns no chunks for an empty filter.
      if (isFirst) yield* readDump(server, key);
      return;
    }
    yield { kind: 'filterChunk', prefix, cursor, bytes: replyBytes(chunk)! };
  }
}

async function* readDump(server: ReadConnection, key: Buffer): Pieces {
  const bytes = replyBytes(await server.send(['DUMP', key]));
  if (bytes === undefined) return;
  if (decodeDumpPayload(bytes) === undefined || isUnsupportedPayload(bytes))
    throw new KeyNotImportable("Talus does not support the format of the source's DUMP payload");
  yield { kind: 'dump', bytes };
}
