/**
 * Values as the readers and writers of Redis' serialization exchange them: a string, or the elements of a collection, some at a time.
 */

import type { ModuleKind } from '../util/module-kinds.js';

/** Year 144,683. Talus keeps later times inexactly, and a live import adds to them (import-export/target/deferred-expiries.ts), so later ones become this one. */
export const KEY_EXPIRY_MS_MAX = 2 ** 52;

/** Year 4199: the latest expiry that Redis accepts for a hash field. Valkey, and earlier versions of Talus, store later ones. */
export const FIELD_EXPIRY_MS_MAX = 2 ** 46 - 1;

export type Value =
  | { readonly kind: 'string'; readonly bytes: Buffer }
  | { readonly kind: 'list' | 'set'; readonly elements: Iterable<Buffer>; readonly count: number }
  /** `firstExpiryMs` is set when fields expire: the time of the first. */
  | {
      readonly kind: 'hash';
      readonly fields: Iterable<Field>;
      readonly count: number;
      readonly firstExpiryMs?: number;
    }
  | { readonly kind: 'zset'; readonly members: Iterable<ScoredMember>; readonly count: number }
  | { readonly kind: 'stream'; readonly entries: Iterable<StreamEntry>; readonly metadata: StreamMetadata }
  /** `version` is that of the module's own encoding. */
  | {
      readonly kind: 'module';
      readonly module: ModuleKind;
      readonly version: number;
      readonly elements: Iterable<ModuleElement>;
    };

/** A string, or some elements of a collection. Names may occur in it twice: nothing has checked that. */
export type ValuePart =
  | { readonly kind: 'string'; readonly bytes: Buffer }
  | { readonly kind: 'list' | 'set'; readonly elements: readonly Buffer[] }
  | { readonly kind: 'hash'; readonly fields: readonly Field[] }
  | { readonly kind: 'zset'; readonly members: readonly ScoredMember[] }
  /** `rest` comes with the last part. */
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
  /** undefined: never. */
  readonly expireAtMs?: number;
}

export interface ScoredMember {
  readonly member: Buffer;
  readonly score: number;
}

/** Ids are numbers of 128 bits: milliseconds, then a sequence. */
export interface StreamEntry {
  readonly id: bigint;
  /** Fields and values by turns. */
  readonly fieldsAndValues: readonly Buffer[];
}

/** Everything of a stream except its entries. */
export interface StreamMetadata {
  readonly count: number;
  readonly lastId: bigint;
  /** Undefined when the writer's version didn't know them. */
  readonly counters: StreamCounters | undefined;
  readonly groups: readonly StreamGroup[];
  /** Redis 8.6 and later write them. Talus reads them and does not write them. */
  readonly producers?: StreamProducers;
}

/** The idempotent messages that a stream remembers, and its limits for them. */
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
  /** -1: unknown; undefined as above. */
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
 * Entries that XNACK has released have no consumer, which Redis 7 cannot load. They are represented as the entries of a consumer without a name
 * that was never seen, with a delivery time of 0.
 */
export function isReleasePlaceholder({ name, seenMs }: StreamConsumer): boolean {
  return name.length === 0 && seenMs === 0;
}

export interface StreamConsumer {
  readonly name: Buffer;
  readonly seenMs: number;
  /** undefined: never. */
  readonly activeMs: number | undefined;
  /** Ids of the group's pending entries that this consumer has. */
  readonly ids: readonly bigint[];
}
