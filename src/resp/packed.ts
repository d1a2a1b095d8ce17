/**
 * An aggregate of very many elements, kept as the bytes in which nodes send it to each other: an object for each of a million elements
 * costs the garbage collector seconds, in which the node answers no client.
 *
 * It is a reply like any other of its kind: `items` or `entries` decodes all of them at once.
 */
import { ReplyDecoder } from './decoder.js';
import type { Reply } from './reply.js';

/** Aggregates with fewer elements are kept as objects. */
export const PACKED_MIN = 4096;
/** Bytes that another dialect may need for an element besides those that are here. */
const DIALECT_OVERHEAD_BYTES = 8;

/** The elements, without the head that says how many they are. */
export interface PackedElements {
  /** A map's entry counts as two. */
  readonly count: number;
  /** An element may begin in one chunk and end in another. */
  readonly chunks: readonly Buffer[];
  /** True when each element is a string or an integer, which every dialect writes the same way. */
  readonly isDialectIndependent: boolean;
}

export type ListKind = 'array' | 'set';
export type MapKind = 'map' | 'pairs' | 'keyed';

abstract class Packed {
  constructor(readonly packed: PackedElements) {}

  /** About the bytes that they take once encoded. */
  get bytes(): number {
    const { chunks, count } = this.packed;
    return chunks.reduce((sum, { length }) => sum + length, count * DIALECT_OVERHEAD_BYTES);
  }

  /** Decodes the elements one by one, so that a caller can let go of each. */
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

/** Whether every dialect writes it the same way. */
export const encodesIdentically = ({ kind }: Reply): boolean =>
  kind === 'bulk' || kind === 'latin1' || kind === 'integer';
