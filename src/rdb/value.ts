/**
 * The in-memory types that the RDB readers and writers use for Redis values. Writers take a complete `Value`,
 * and readers return a value as a sequence of parts.
 */

import type { ModuleKind } from '../util/data-types.js';

/**
 * The latest key expiry, in the year 144,683. Later times are clamped to it, because Talus cannot store them
 * exactly and a live import adds an offset (import-export/target/deferred-expiries.ts).
 */
export const KEY_EXPIRY_MS_MAX = 2 ** 52;

/**
 * The latest expiry that Redis accepts for a hash field, in the year 4199. Valkey and older versions of Talus
 * can store later ones.
 */
export const FIELD_EXPIRY_MS_MAX = 2 ** 46 - 1;

export type Value =
  | { readonly kind: 'string'; readonly bytes: Buffer }
  | { readonly kind: 'list' | 'set'; readonly elements: Iterable<Buffer>; readonly count: number }
  /** If any field has an expiry, `firstExpiryMs` is the earliest one. */
  | {
      readonly kind: 'hash';
      readonly fields: Iterable<Field>;
      readonly count: number;
      readonly firstExpiryMs?: number;
    }
  | { readonly kind: 'zset'; readonly members: Iterable<ScoredMember>; readonly count: number }
  | { readonly kind: 'stream'; readonly entries: Iterable<StreamEntry>; readonly metadata: StreamMetadata }
  /** `version` is the module's own encoding version. */
  | {
      readonly kind: 'module';
      readonly module: ModuleKind;
      readonly version: number;
      readonly elements: Iterable<ModuleElement>;
    };

/**
 * A string, or a subset of a collection's elements. Parts have not been checked for duplicate fields or
 * members.
 */
export type ValuePart =
  | { readonly kind: 'string'; readonly bytes: Buffer }
  | { readonly kind: 'list' | 'set'; readonly elements: readonly Buffer[] }
  | { readonly kind: 'hash'; readonly fields: readonly Field[] }
  | { readonly kind: 'zset'; readonly members: readonly ScoredMember[] }
  /** `metadata` is only set in the last part. */
  | { readonly kind: 'stream'; readonly entries: readonly StreamEntry[]; readonly metadata?: StreamMetadata }
  | {
      readonly kind: 'module';
      readonly module: ModuleKind;
      readonly version: number;
      readonly elements: readonly ModuleElement[];
    };

export type ModuleElement =
  | { readonly kind: 'signed' | 'unsigned'; readonly value: bigint }
  | { readonly kind: 'float' | 'double'; readonly value: number }
  | { readonly kind: 'string'; readonly bytes: Buffer };

export interface Field {
  readonly key: Buffer;
  readonly value: Buffer;
  /** Undefined if the field does not expire. */
  readonly expireAtMs?: number;
}

export interface ScoredMember {
  readonly member: Buffer;
  readonly score: number;
}

/**
 * A stream entry. Its ID is a 128-bit integer: milliseconds in the high half and the sequence number in the
 * low half.
 */
export interface StreamEntry {
  readonly id: bigint;
  /** Alternating fields and values. */
  readonly fieldsAndValues: readonly Buffer[];
}

/** All state of a stream other than its entries. */
export interface StreamMetadata {
  readonly count: number;
  readonly lastId: bigint;
  /** Undefined if the stream was written in an encoding that predates these counters. */
  readonly counters: StreamCounters | undefined;
  readonly groups: readonly StreamGroup[];
  /** Written by Redis 8.6 and later. Talus reads this but does not write it. */
  readonly producers?: StreamProducers;
}

/**
 * A stream's state for idempotent producers: the messages that it remembers, and the limits on their age and
 * number.
 */
export interface StreamProducers {
  readonly seconds: number;
  readonly messagesMax: number;
  readonly messages: readonly { readonly producer: Buffer; readonly name: Buffer; readonly id: bigint }[];
}

export interface StreamCounters {
  readonly firstId: bigint;
  readonly maxDeletedId: bigint;
  readonly entriesAdded: bigint;
}

export interface StreamGroup {
  readonly name: Buffer;
  readonly lastId: bigint;
  /** -1 if unknown. Undefined if the encoding predates this field. */
  readonly entriesRead: bigint | undefined;
  readonly pending: readonly StreamPending[];
  readonly consumers: readonly StreamConsumer[];
}

export interface StreamPending {
  readonly id: bigint;
  readonly deliveredMs: number;
  readonly deliveries: bigint;
}

/**
 * Returns true for the placeholder consumer that owns the entries released by XNACK. Such entries have no
 * consumer, which Redis 7 cannot load. They are therefore assigned to a consumer with an empty name that was
 * never seen, with a delivery time of 0.
 */
export function isReleasePlaceholder({ name, seenMs }: StreamConsumer): boolean {
  return name.length === 0 && seenMs === 0;
}

export interface StreamConsumer {
  readonly name: Buffer;
  readonly seenMs: number;
  /** Undefined if the consumer has never been active. */
  readonly activeMs: number | undefined;
  /** The IDs of the group's pending entries that this consumer owns. */
  readonly ids: readonly bigint[];
}
