/**
 * In-memory representation of collections and long strings. The *body* of a value is plain immutable data
 * stored in its key's record; a change creates a new body.
 *
 * A *record* is the stored form of one Redis key: its type, its expiry and its value.
 *
 * A body consists of one or more *trees*. Most types have one. A sorted set has two: members in hash order
 * (with their scores), and members in score order. A hash that has had field expiries has three
 * (`slot/state/expiry/field-expiry.ts`).
 *
 * Small collections store their trees *inline*, as sorted arrays. Larger ones are *paged*: the record holds
 * the roots of B+trees, whose pages are stored separately in the buffer pool and the storage engine. A paged
 * body is never converted back to inline.
 *
 * An entry's key starts with the hash of the field or member name, or with the score in the score tree (see
 * `slot/model/key-encoding.ts`). Inline data uses latin1 strings (one character per byte), like small string
 * values (`slot/state/pool/cached-record.ts`), so it can be searched and copied without calling into native
 * code.
 */

import type { ModuleKind } from '../../util/data-types.js';
import { PAGE_BYTES_TARGET, type TreeRoot } from '../tree/tree.js';
import type { Position } from './position.js';

export type CollectionKind = 'hash' | 'set' | 'zset' | 'list';
/**
 * Value types that consist of a header (`head`) and one tree of *rows* (sorted key-value pairs): streams and
 * Redis module types. The commands of each type define the meaning of both.
 */
export type RowsKind = 'stream' | ModuleKind;
export type BodyKind = CollectionKind | RowsKind;

export interface InlinePairs {
  /** Sorted in byte order. */
  readonly keys: readonly string[];
  /** One value for each key. */
  readonly values: readonly string[];
  /** Total size of the keys and values. */
  readonly bytes: number;
}

/** The elements of a small list, and their total size. */
export interface InlineItems {
  readonly items: readonly string[];
  readonly bytes: number;
}

export type Body =
  PairsBody | SortedBody | ExpiringBody | { readonly form: 'items'; readonly list: InlineItems } | PagedBody;

export interface PairsBody {
  readonly form: 'pairs';
  readonly members: InlinePairs;
  /** The members as they are stored, if reading `members` would first have to decode them (`EncodedHash`). */
  readonly encoded?: string | undefined;
  /** The result of `bodyBytes`, if it is known. */
  readonly memoryBytes?: number;
}

/** A small sorted set. */
export interface SortedBody {
  readonly form: 'sorted';
  readonly members: InlinePairs;
  /** The members in score order. Built on first use and maintained from then on (see `InlineScores`). */
  scores: InlinePairs | undefined;
}

/**
 * A small hash with expiring fields. `expiries` indexes the expiry times by field, and `byExpiry` indexes
 * them by time.
 */
export interface ExpiringBody {
  readonly form: 'expiring';
  readonly members: InlinePairs;
  readonly expiries: InlinePairs;
  readonly byExpiry: InlinePairs;
  readonly fieldExpiry: FieldExpirySummary;
}

/**
 * Summary of a hash's field expiries. It is stored in the record, so it can be read without opening the hash.
 */
export interface FieldExpirySummary {
  /** The earliest expiry time of any field. */
  readonly firstMs: number;
  /**
   * The time at which the last field, and therefore the key, expires. Undefined if some field has no expiry.
   */
  readonly lastMs: number | undefined;
}

export type InlineBody = Exclude<Body, PagedBody>;

export interface PagedBody {
  readonly form: 'paged';
  readonly generation: Generation;
  /**
   * Two roots for a sorted set (members, scores), three for a hash with field expiries, and one otherwise.
   */
  readonly roots: readonly TreeRoot[];
  /** Undefined if no field has an expiry. */
  readonly fieldExpiry: FieldExpirySummary | undefined;
  /** The approximate size of all entries. Absent if the value was created below feature level 7. */
  readonly bytes?: number;
}

/**
 * A string stored in fixed-size pages. Page n starts at offset (n - 1) * `chunkBytes`. Only the last page may
 * be shorter.
 */
export interface LongString {
  readonly form: 'chunks';
  readonly generation: Generation;
  readonly bytes: number;
  readonly chunkBytes: number;
}

/**
 * The id under which the pages of one large value are stored, like a key's "version" in Kvrocks. A key that
 * is deleted and created again gets a new generation, so the old pages can be garbage collected in the
 * background. See `slot/model/page-keys.ts`.
 */
export interface Generation {
  /**
   * Index of the log entry that created the generation, plus the slot's `generationOffset`, which keeps
   * generations distinct after two shards have merged.
   */
  readonly index: number;
  /** Number of generations that the same log entry created before this one. */
  readonly ordinal: number;
  /**
   * Position of the key for which the generation was created: its hash slot, or the key itself in a table
   * that is partitioned by key order. The pages stay at this position if the key is renamed.
   */
  readonly originPosition: Position;
  /** Map key of this generation. Precomputed, because every page access needs it. */
  readonly name: string;
}

export function createGeneration(index: number, ordinal: number, originPosition: Position): Generation {
  return { index, ordinal, originPosition, name: `${index}.${ordinal}.${originPosition}` };
}

/**
 * Size thresholds at which a body is converted from inline to paged. They must be identical on every node;
 * tests use their own.
 */
export interface BodyLimits {
  readonly inlineEntriesMax: number;
  /** Maximum size of an inline body: the total bytes of its keys and values, or of its list items. */
  readonly inlineBytesMax: number;
  readonly pageBytesTarget: number;
  /** Longer strings are stored in pages, and stay paged until they are replaced. */
  readonly stringBytesMax: number;
  /** Page size of a long string. Changing one byte rewrites this many bytes. */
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

/** Returns the highest page number that a collection has ever used, or undefined for chunks, which may be sparse. */
export function lastPageOf(value: PagedBody | LongString): number | undefined {
  return value.form === 'paged'
    ? value.roots.reduce((last, { nextPage }) => Math.max(last, nextPage - 1), 0)
    : undefined;
}

export function bodyCount(body: Body): number {
  if (body.form === 'paged') return body.roots[0]!.count;
  return body.form === 'items' ? body.list.items.length : body.members.keys.length;
}

/** Memory overhead of a pair (two strings) and of a list item (one string). Measured and rounded up. */
const PAIR_OVERHEAD_BYTES = 72;
const ITEM_OVERHEAD_BYTES = 40;

/** Memory charged for a paged value, excluding its pages. */
export const PAGED_BYTES = 320;

export function fitsInline(body: InlineBody, { inlineEntriesMax, inlineBytesMax }: BodyLimits): boolean {
  return bodyCount(body) <= inlineEntriesMax && inlineBytes(body) <= inlineBytesMax;
}

function inlineBytes(body: InlineBody): number {
  if (body.form === 'items') return body.list.bytes;
  const { bytes } = body.members;
  return body.form === 'expiring' ? bytes + body.expiries.bytes + body.byExpiry.bytes : bytes;
}

/** Returns the memory cost of a body, excluding its pages. */
export function bodyBytes(body: Body): number {
  switch (body.form) {
    case 'pairs':
      return body.memoryBytes ?? pairsBytes(body.members);
    case 'sorted':
      // Count both trees even if the score tree is not built yet, because the cost of a body must not change
      // while it is cached.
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
