/**
 * The handles to values: what a handler sees of a string, hash, set, sorted set, list or stream, whatever it is made of.
 *
 * Any call, and any step of an iteration, may throw PageFault (see txn.ts). Iterations are lazy: what is not asked for is
 * not read. Nothing may be edited while an iteration over it is under way. An editing handle makes the key with the first element
 * and removes it with the last one; a stream may be empty.
 *
 * Left out: type checks. A handler checks the type (View.get) before it opens a handle; a handle of the wrong kind is a bug.
 */

export interface Pair {
  readonly key: Buffer;
  readonly value: Buffer;
}

/** A string's bytes. */
export interface Text {
  readonly length: number;
  /** The bytes from `from` up to but excluding `to`, which must all exist. Only their pages are read. */
  slice(from: number, to: number): Buffer;
}

export interface EditableText extends Text {
  /** May write beyond the end: the gap is filled with zeros. */
  write(at: number, bytes: Buffer): void;
}

/** A key's new value; undefined deletes the key. */
export interface Change {
  readonly key: Buffer;
  readonly value: Buffer | undefined;
}

/** `up` goes to higher ranks, `down` to lower ones. */
export type Direction = 'up' | 'down';

/** Pairs in the byte order of their keys; ranks count from 0. */
export interface Ordered {
  readonly count: number;
  get(key: Buffer): Buffer | undefined;
  /** Looks up all keys in one pass; they may come in any order. */
  getAll(keys: readonly Buffer[]): readonly (Buffer | undefined)[];
  at(rank: number): Pair | undefined;
  /** The number of keys that sort before this one, which need not exist. */
  countBelow(key: Buffer): number;
  /** Iterates from the pair at `rank`. `most`: an upper bound on the pairs, of which nearly all will be read; they are loaded together. */
  iterateFrom(rank: number, direction: Direction, limit?: number): Iterable<Pair>;
  /** Loads what the run will need of these ranks, together. */
  prefetchRanks(ranks: readonly number[]): void;
}

export interface EditableOrdered extends Ordered {
  /** Returns the previous value. */
  put(key: Buffer, value: Buffer): Buffer | undefined;
  /** Returns the previous value. */
  delete(key: Buffer): Buffer | undefined;
  /** Applies the changes in one pass; they must be sorted by key, each key once. Returns each key's previous value. */
  change(changes: readonly Change[]): readonly (Buffer | undefined)[];
  /** Removes the pairs with `from` <= rank < `to`. */
  deleteRange(from: number, to: number): void;
}

/** Fields of a hash, members of a set, members of a sorted set with their scores: by name, in hash order. */
export interface Fields {
  readonly count: number;
  get(name: Buffer): Buffer | undefined;
  /** Looks up all names in one pass. */
  getAll(names: readonly Buffer[]): readonly (Buffer | undefined)[];
  /** Pairs at these ranks in hash order, which is how random ones are picked. All of the ranks exist. */
  atRanks(ranks: readonly number[]): Pair[];
  all(): Iterable<Pair>;
  /** All members of a set or sorted set in stored form, with their hashes, so that `putStored` need not compute these again. */
  storedPairs(): Iterable<Pair>;
  /** About `count` pairs from a position in hash order (0 <= position < 2^32). Names that share a position come in the same page. */
  scan(position: number, count: number): FieldPage;
  /** For a hash: when each of these fields expires; undefined: never, or it isn't there. */
  expiries(names: readonly Buffer[]): readonly (number | undefined)[];
  /** For a hash: when the next of its fields expires; undefined: none ever does. */
  readonly nextExpiryMs: number | undefined;
}

/** `atMs` undefined: never. */
export interface FieldExpiry {
  readonly name: Buffer;
  readonly atMs: number | undefined;
}

export interface FieldPage {
  readonly pairs: readonly Pair[];
  /** Where to go on; undefined at the end. */
  readonly next: number | undefined;
}

export interface EditableFields extends Fields {
  put(name: Buffer, value: Buffer): Buffer | undefined;
  delete(name: Buffer): Buffer | undefined;
  /** Puts the pairs in one pass, with the same result as one by one. Returns how many names are new. */
  putAll(pairs: readonly Pair[]): number;
  /** `putAll` for members in stored form (`kept`). */
  putStored(members: readonly Pair[]): number;
  /** Deletes in one pass. Returns how many of the names existed. */
  deleteAll(names: readonly Buffer[]): number;
  /** For a hash: sets the expiries of fields, which must exist and be named once. Putting a field again removes its expiry. */
  expire(expiries: readonly FieldExpiry[]): void;
}

/** A sorted set: `scores` are pairs of score and member in one key (see sortKeyOf in key-encoding.ts), without values. */
export interface Sorted {
  readonly members: Fields;
  readonly scores: Ordered;
}

export interface EditableSorted extends Sorted {
  /** `score`: eight sortable bytes. Returns the previous score. */
  put(member: Buffer, score: Buffer): Buffer | undefined;
  delete(member: Buffer): Buffer | undefined;
  /** Puts members with their scores in one pass, with the same result as one by one. Returns how many members are new. */
  putAll(scored: readonly Pair[]): number;
  /** `putAll` for members in stored form (`kept`). `join` combines two scores that are given for one member. */
  putStored(scored: readonly Pair[], join: (earlier: Buffer, later: Buffer) => Buffer): number;
  /** Deletes in one pass. Returns how many of the members existed. */
  deleteAll(members: readonly Buffer[]): number;
  /** Deletes by rank in the order of scores. */
  deleteRange(from: number, to: number): void;
}

/** A list. */
export interface Items {
  readonly count: number;
  at(rank: number): Buffer | undefined;
  /** See `Ordered.from`. */
  iterateFrom(rank: number, direction: Direction, limit?: number): Iterable<Buffer>;
  /** Yields, lazily, the ranks at which `item` occurs among the items that `from` would give. */
  ranksOf(item: Buffer, rank: number, direction: Direction, limit?: number): Iterable<number>;
}

export interface EditableItems extends Items {
  set(rank: number, item: Buffer): void;
  /** Inserts the items, in their order, before the item at `rank`; `rank` = count appends. */
  insert(rank: number, items: readonly Buffer[]): void;
  deleteRange(from: number, to: number): void;
}

/**
 * A stream: a head, and rows in the order of their keys. It exists as long as it has a head, even without rows. Its commands define what
 * both mean (commands/streams/storage-format.ts).
 */
export interface Stream {
  /** undefined: there is no stream. */
  readonly head: Buffer | undefined;
  readonly rows: Ordered;
  /** All rows are in memory: there is nothing to load ahead. */
  readonly isLoaded: boolean;
}

export interface EditableStream extends Stream {
  /**
   * Applies the changes in one pass, with the same result as one by one. `head` replaces the head, and creates the stream if there is none.
   * Returns by how many bytes the rows have grown.
   */
  write(changes: readonly Change[], head?: Buffer): number;
  /** Marks the key as written without changing it. */
  touch(): void;
  /** Replaces all rows and the head; the key keeps its expiry. */
  replace(rows: readonly Pair[], head: Buffer): void;
  /** Deletes by rank among the rows. */
  deleteRange(from: number, to: number): void;
}

/** A head and a long run of bytes, in which unwritten bytes are zero. The value exists as long as it has a head. */
export interface SparseBytes {
  /** undefined: there is no value. */
  readonly head: Buffer | undefined;
  readonly length: number;
  /** All of it is in memory: there is nothing to load ahead. */
  readonly isLoaded: boolean;
  /** Names offsets that the run will read, so that one fault loads them together. */
  prefetch(offsets: readonly number[]): void;
  at(offset: number): number;
  /** The bytes from `from` up to but excluding `to`. */
  slice(from: number, to: number): Buffer;
}

/** Changes are visible through this handle at once, and through others after `save`. */
export interface EditableSparseBytes extends SparseBytes {
  set(offset: number, byte: number): void;
  write(offset: number, bytes: Buffer): void;
  /** Makes the value if there is none. `length`: a longer one than before adds zeros, a shorter one truncates the bytes. */
  save(head: Buffer, length?: number): void;
}
