/**
 * Packed replies: aggregates with very many elements, stored in the encoding that nodes use between each
 * other instead of as objects. One object for each of a million elements would cost seconds of garbage
 * collection, during which the node serves no clients.
 *
 * A packed reply can be used like any other reply of its kind. Accessing `items` or `entries` decodes all
 * elements at once.
 *
 * A *dialect* is an encoding of replies: RESP2, RESP3, or the extended RESP3 that nodes use between each
 * other.
 */
import { ReplyDecoder } from './decoder.js';
import type { Reply } from './reply.js';

/** Aggregates with fewer elements are kept as objects. */
export const PACKED_MIN = 4096;
/** Extra bytes that an element may need when it is re-encoded in another dialect. */
const DIALECT_OVERHEAD_BYTES = 8;

/** The encoded elements, without the aggregate's header. */
export interface PackedElements {
  /** Number of elements. A map entry counts as two. */
  readonly count: number;
  /** An element may begin in one chunk and end in another. */
  readonly chunks: readonly Buffer[];
  /** True if every element is a string or an integer, which all dialects encode identically. */
  readonly isDialectIndependent: boolean;
}

export type ListKind = 'array' | 'set';
/**
 * The reply kinds that consist of two-element entries. They differ only in how RESP2 and RESP3 nest the
 * entries.
 */
export type MapKind = 'map' | 'pairs' | 'keyed';

abstract class Packed {
  constructor(readonly packed: PackedElements) {}

  /** Approximate encoded size of the elements. */
  get bytes(): number {
    const { chunks, count } = this.packed;
    return chunks.reduce((sum, { length }) => sum + length, count * DIALECT_OVERHEAD_BYTES);
  }

  /** Decodes the elements one at a time, so that the caller does not have to keep all of them in memory. */
  *elements(): Generator<Reply, void> {
    const decoder = new ReplyDecoder();
    for (const chunk of this.packed.chunks) {
      decoder.feed(chunk);
      for (let element = decoder.next(); element !== undefined; element = decoder.next()) yield element;
    }
  }
}

export class PackedList extends Packed {
  private decoded: readonly Reply[] | undefined;

  constructor(
    readonly kind: ListKind,
    packed: PackedElements,
  ) {
    super(packed);
  }

  get items(): readonly Reply[] {
    this.decoded ??= [...this.elements()];
    return this.decoded;
  }
}

export class PackedEntries extends Packed {
  private decoded: readonly (readonly [Reply, Reply])[] | undefined;

  constructor(
    readonly kind: MapKind,
    packed: PackedElements,
  ) {
    super(packed);
  }

  get entries(): readonly (readonly [Reply, Reply])[] {
    this.decoded ??= [...this.decodeEntries()];
    return this.decoded;
  }

  private *decodeEntries(): Generator<readonly [Reply, Reply], void> {
    let first: Reply | undefined;
    for (const element of this.elements()) {
      if (first !== undefined) yield [first, element];
      first = first === undefined ? element : undefined;
    }
  }
}

export const isPacked = (reply: Reply): reply is PackedList | PackedEntries => reply instanceof Packed;

/** Returns whether all dialects encode this reply identically. */
export const encodesIdentically = ({ kind }: Reply): boolean =>
  kind === 'bulk' || kind === 'latin1' || kind === 'integer';
