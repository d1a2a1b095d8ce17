/** Reads a list, set, sorted set or hash from a server one chunk at a time, for exports and scan imports. */

import { FIELD_EXPIRY_MS_MAX, type Field, type ValuePart } from '../../rdb/value.js';
import { parseDouble } from '../../resp/number.js';
import type { Reply } from '../../resp/reply.js';
import type { Argv } from './command-encoding.js';
import { parseExpiryReply, parseScanReply, replyItems, replyStrings } from './reply-accessors.js';

export type CollectionPart = Extract<ValuePart, { kind: 'list' | 'set' | 'hash' | 'zset' }>;

/** Sends one command. Rejects on an error reply. */
export type Send = (argv: Argv) => Promise<Reply>;

export interface ChunkRequest {
  readonly kind: CollectionPart['kind'];
  readonly key: Buffer;
  /** `FIRST_CURSOR`, or the `next` of the previous chunk. */
  readonly cursor: Buffer;
  /** The approximate number of elements to read. */
  readonly count: number;
}

export interface CollectionChunk {
  readonly part: CollectionPart;
  /** The cursor of the next chunk, or undefined for the last chunk. */
  readonly next: Buffer | undefined;
}

export const FIRST_CURSOR: Buffer = Buffer.from('0');

const SCAN_COMMANDS = { set: 'SSCAN', hash: 'HSCAN', zset: 'ZSCAN' } as const;

/** Reads one chunk. The fields of a hash have no expiries; see `withFieldExpiries`. */
export async function readCollectionChunk(send: Send, request: ChunkRequest): Promise<CollectionChunk> {
  const { kind, key, cursor, count } = request;
  if (kind === 'list') {
    const from = Number(cursor.toString());
    const elements = replyStrings(await send(['LRANGE', key, from, from + count - 1]));
    const next = elements.length < count ? undefined : Buffer.from(String(from + count));
    return { part: { kind, elements }, next };
  }
  const { next, elements } = parseScanReply(await send([SCAN_COMMANDS[kind], key, cursor, 'COUNT', count]));
  if (kind === 'set') return { part: { kind, elements }, next };
  if (kind === 'hash')
    return { part: { kind, fields: mapPairs(elements, (name, value) => ({ key: name, value })) }, next };
  const members = mapPairs(elements, (member, score) => ({
    member,
    score: parseDouble(score.toString('latin1'))!,
  }));
  return { part: { kind, members }, next };
}

export async function withFieldExpiries(
  send: Send,
  key: Buffer,
  fields: readonly Field[],
): Promise<readonly Field[]> {
  if (fields.length === 0) return fields;
  const names = fields.map((field) => field.key);
  const times = replyItems(await send(['HPEXPIRETIME', key, 'FIELDS', names.length, ...names]));
  return fields.map((field, at) => {
    const expireAtMs = parseExpiryReply(times[at]);
    return expireAtMs === undefined
      ? field
      : { ...field, expireAtMs: Math.min(expireAtMs, FIELD_EXPIRY_MS_MAX) };
  });
}

export function countElements(part: CollectionPart): number {
  if (part.kind === 'hash') return part.fields.length;
  return part.kind === 'zset' ? part.members.length : part.elements.length;
}

function mapPairs<Pair>(items: readonly Buffer[], toPair: (first: Buffer, second: Buffer) => Pair): Pair[] {
  return Array.from({ length: items.length / 2 }, (_, at) => toPair(items[2 * at]!, items[2 * at + 1]!));
}
