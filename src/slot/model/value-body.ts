/**
 * What a collection, or a long string, is made of, as plain immutable data in its key's record.
 *
 * A body has one *tree*, a sorted set two: its members in hash order (with their scores), and its scores in order. A hash that has had
 * field expiries has three (slot/state/expiry/field-expiry.ts). Small collections hold their trees *inline*, as sorted arrays; larger ones are *paged*:
 * the record holds the roots of B+trees whose pages lie in the pool and the engine beside the records. A paged body never becomes inline
 * again. A changed body is a new object.
 *
 * A pair's key begins with the hash of its name (hash, set, members) or with the score (scores); see key-encoding.ts. What is inline is kept
 * as JavaScript strings of one character a byte, as small strings are (slot/state/pool/cached-record.ts): found and copied without a call out of JavaScript.
 */

import type { ModuleKind } from '../../util/module-kinds.js';
import { PAGE_BYTES_TARGET, type TreeRoot } from '../tree/tree.js';
import type { Position } from './position.js';

export type CollectionKind = 'hash' | 'set' | 'zset' | 'list';
/** Kinds of value that have a head and one tree of rows. Their commands define what both mean. */
export type RowsKind = 'stream' | ModuleKind;
export type BodyKind = CollectionKind | RowsKind;

export interface InlinePairs {
  /** Sorted in byte order. */
  readonly keys: readonly string[];
  /** One value for each key. */
  readonly values: readonly string[];
  /** Bytes of keys and values. */
  readonly bytes: number;
}

export interface InlineItems {
  readonly items: readonly string[];
  readonly bytes: number;
}

export type Body =
  | { readonly form: 'pairs'; readonly members: InlinePairs }
  | SortedBody
  | ExpiringBody
  | { readonly form: 'items'; readonly list: InlineItems }
  | PagedBody;

/** A small sorted set. */
export interface SortedBody {
  readonly form: 'sorted';
  readonly members: InlinePairs;
  /** The members in score order: built when first needed, and kept up to date from then on (`InlineScores`). */
  scores: InlinePairs | undefined;
}

/** A small hash of which some fields expire. `expiries` has their times by field, `byExpiry` the same by time (slot/state/expiry/field-expiry.ts). */
export interface ExpiringBody {
  readonly form: 'expiring';
  readonly members: InlinePairs;
  readonly expiries: InlinePairs;
  readonly byExpiry: InlinePairs;
  readonly fieldExpiry: FieldExpirySummary;
}

/** A summary of a hash's field expiries, kept in its record so that it can be read without opening the hash. */
export interface FieldExpirySummary {
  /** When the first field expires. */
  readonly firstMs: number;
  /** When the last field expires, and the key with it; undefined: some fields never expire. */
  readonly lastMs: number | undefined;
}

export type InlineBody = Exclude<Body, PagedBody>;

export interface PagedBody {
  readonly form: 'paged';
  readonly generation: Generation;
  /** Two for a sorted set (members, scores), three for a hash with expiries, else one. */
  readonly roots: readonly TreeRoot[];
  /** undefined: no field expires. */
  readonly fieldExpiry: FieldExpirySummary | undefined;
}

/** A string in pages of one size: page n holds what follows the first (n - 1) * chunkBytes bytes; only the last may be short. */
export interface LongString {
  readonly form: 'chunks';
  readonly generation: Generation;
  readonly bytes: number;
  readonly chunkBytes: number;
}

/** One existence of a paged key; see page-keys.ts. */
export interface Generation {
  readonly index: number;
  readonly ordinal: number;
  readonly home: Position;
  /** Its key in maps; computed once, because every access to a page needs it. */
  readonly name: string;
}

export function createGeneration(index: number, ordinal: number, originPosition: Position): Generation {
  return { index, ordinal, home: originPosition, name: `${index}.${ordinal}.${originPosition}` };
}

/** The sizes at which bodies turn from inline to paged. They must be the same on every node; tests choose their own. */
export interface BodyLimits {
  readonly inlineEntriesMax: number;
  /** Largest value without pages, counted in bytes of keys and values, or items. */
  readonly inlineBytesMax: number;
  readonly pageBytesTarget: number;
  /** A longer string is put in pages, and stays paged until it is replaced. */
  readonly stringBytesMax: number;
  /** Bytes of a long string in one page: a change of one byte writes this much. */
  readonly chunkBytes: number;
}

export const BODY_LIMITS: BodyLimits = {
  inlineEntriesMax: 128,
  inlineBytesMax: 4096,
  pageBytesTarget: PAGE_BYTES_TARGET,
  stringBytesMax: 64 * 1024,
  chunkBytes: 16 * 1024,
};

export function inlinePairs(keys: readonly string[], values: readonly string[]): InlinePairs {
  let bytes = 0;
  for (let i = 0; i < keys.length; i++) bytes += keys[i]!.length + values[i]!.length;
  return { keys, values, bytes };
}

export const EMPTY_PAIRS: InlinePairs = { keys: [], values: [], bytes: 0 };
const EMPTY_ROWS_BODY: InlineBody = { form: 'pairs', members: EMPTY_PAIRS };
const EMPTY_BODIES: Readonly<Record<CollectionKind, InlineBody>> = {
  hash: { form: 'pairs', members: EMPTY_PAIRS },
  set: { form: 'pairs', members: EMPTY_PAIRS },
  zset: { form: 'sorted', members: EMPTY_PAIRS, scores: undefined },
  list: { form: 'items', list: { items: [], bytes: 0 } },
};

export function isCollection(kind: string): kind is CollectionKind {
  return kind in EMPTY_BODIES;
}

export function emptyBody(kind: BodyKind): InlineBody {
  return isCollection(kind) ? EMPTY_BODIES[kind] : EMPTY_ROWS_BODY;
}

export function fieldExpiryOf(body: Body): FieldExpirySummary | undefined {
  return body.form === 'expiring' || body.form === 'paged' ? body.fieldExpiry : undefined;
}

export function bodyCount(body: Body): number {
  if (body.form === 'paged') return body.roots[0]!.count;
  return body.form === 'items' ? body.list.items.length : body.members.keys.length;
}

/** Memory overhead of a pair with its two strings, and of an item with its string; measured, rounded up. */
const PAIR_OVERHEAD_BYTES = 72;
const ITEM_OVERHEAD_BYTES = 40;

/** What a paged value counts for in memory, without its pages. */
export const PAGED_BYTES = 320;

export function fitsInline(body: InlineBody, { inlineEntriesMax, inlineBytesMax }: BodyLimits): boolean {
  return bodyCount(body) <= inlineEntriesMax && inlineBytes(body) <= inlineBytesMax;
}

function inlineBytes(body: InlineBody): number {
  if (body.form === 'items') return body.list.bytes;
  const { bytes } = body.members;
  return body.form === 'expiring' ? bytes + body.expiries.bytes + body.byExpiry.bytes : bytes;
}

/** What the body costs in memory, without its pages. */
export function bodyBytes(body: Body): number {
  switch (body.form) {
    case 'pairs':
      return pairsBytes(body.members);
    case 'sorted':
      // Counts both trees even if the second is not built yet: a body's cost must not change while it is cached.
      return 2 * pairsBytes(body.members);
    case 'expiring':
      return pairsBytes(body.members) + pairsBytes(body.expiries) + pairsBytes(body.byExpiry);
    case 'items':
      return body.list.bytes + body.list.items.length * ITEM_OVERHEAD_BYTES;
    case 'paged':
      return PAGED_BYTES;
  }
}

function pairsBytes({ keys, bytes }: InlinePairs): number {
  return bytes + keys.length * PAIR_OVERHEAD_BYTES;
}
