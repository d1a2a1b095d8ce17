/**
 * Value handles: the interfaces through which command handlers access a string, hash, set, sorted set, list
 * or stream, regardless of how it is stored.
 *
 * A large value is stored in pages that are loaded on demand. Accessing a page that is not in memory throws
 * `PageFault`, after which the page is loaded and the command restarts. The batch and prefetch methods exist
 * to keep the number of restarts low.
 *
 * Any call, and any step of an iteration, may throw `PageFault` (see `slot/model/txn.ts`). Iteration is lazy,
 * so elements that are not consumed are not read. A value must not be modified while it is being iterated. An
 * editing handle creates the key when the first element is added and deletes it when the last element is
 * removed; only a stream may be empty.
 *
 * Handles do not check types. A handler must check the type with `View.get` before it opens a handle; opening
 * the wrong kind of handle is a bug.
 */

export interface Pair {
  readonly key: Buffer;
  readonly value: Buffer;
}

/** A string's bytes. */
export interface Text {
  readonly length: number;
  /**
   * Returns the bytes in [from, to), which must be within the string. Reads only the pages that contain them.
   */
  slice(from: number, to: number): Buffer;
}

export interface EditableText extends Text {
  /** Writes bytes at an offset. If the offset is past the end, the gap is filled with zeros. */
  write(at: number, bytes: Buffer): void;
}

/** A new value for a key. An undefined value deletes the key. */
export interface Change {
  readonly key: Buffer;
  readonly value: Buffer | undefined;
}

/** `up` iterates toward higher ranks, and `down` toward lower ranks. */
export type Direction = 'up' | 'down';

/** Key-value pairs sorted by key in byte order. Ranks start at 0. */
export interface Ordered {
  readonly count: number;
  get(key: Buffer): Buffer | undefined;
  /** Looks up all keys in one pass. The keys may be in any order. */
  getAll(keys: readonly Buffer[]): readonly (Buffer | undefined)[];
  at(rank: number): Pair | undefined;
  /** Returns the number of keys that sort before `key`, which does not have to exist. */
  countBelow(key: Buffer): number;
  /**
   * Iterates from the pair at `rank`, yielding at most `limit` pairs. Pass a limit only if nearly all of
   * those pairs will be read, because they are loaded in one batch.
   */
  iterateFrom(rank: number, direction: Direction, limit?: number): Iterable<Pair>;
  /** Loads the pairs at these ranks in one batch. */
  prefetchRanks(ranks: readonly number[]): void;
}

export interface EditableOrdered extends Ordered {
  /** Returns the previous value. */
  put(key: Buffer, value: Buffer): Buffer | undefined;
  /** Returns the previous value. */
  delete(key: Buffer): Buffer | undefined;
  /**
   * Applies the changes in one pass. They must be sorted by key and free of duplicates. Returns the previous
   * value of each key.
   */
  change(changes: readonly Change[]): readonly (Buffer | undefined)[];
  /** Removes the pairs with `from` <= rank < `to`. */
  deleteRange(from: number, to: number): void;
}

/**
 * The fields of a hash, the members of a set, or the members of a sorted set with their scores. They are
 * looked up by name and stored in *hash order*: sorted by a 32-bit hash of the name.
 */
export interface Fields {
  readonly count: number;
  get(name: Buffer): Buffer | undefined;
  /** Looks up all names in one pass. */
  getAll(names: readonly Buffer[]): readonly (Buffer | undefined)[];
  /**
   * Returns the pairs at these ranks in hash order, all of which must exist. Used to pick random elements.
   */
  atRanks(ranks: readonly number[]): Pair[];
  all(): Iterable<Pair>;
  /** Like `all`, as latin1 strings. Only a collection that is stored in that form has this method. */
  mapTexts?<Item>(map: (name: string, value: string) => Item): Item[];
  /** Like `get`, in latin1 and without copying. Only a small hash has it. */
  getText?(name: string): string | undefined;
  /**
   * Yields all members of a set or sorted set in stored form (with their hash prefix), so that `putStored`
   * does not have to hash them again.
   */
  storedPairs(): Iterable<Pair>;
  /**
   * Returns about `count` pairs, starting at the name hash `position` (0 <= position < 2^32), which serves as
   * the cursor of HSCAN and related commands. Names with the same hash are always returned together.
   */
  scan(position: number, count: number): FieldPage;
  /**
   * Returns the expiry time of each hash field, or undefined if the field has no expiry or does not exist.
   */
  expiries(names: readonly Buffer[]): readonly (number | undefined)[];
  /** The time at which the next hash field expires, or undefined if no field has an expiry. */
  readonly nextExpiryMs: number | undefined;
}

/** A hash field and its expiry time. An undefined `atMs` means no expiry. */
export interface FieldExpiry {
  readonly name: Buffer;
  readonly atMs: number | undefined;
}

export interface FieldPage {
  readonly pairs: readonly Pair[];
  /** The position at which to continue, or undefined at the end. */
  readonly next: number | undefined;
}

export interface EditableFields extends Fields {
  put(name: Buffer, value: Buffer): Buffer | undefined;
  delete(name: Buffer): Buffer | undefined;
  /**
   * Puts the pairs in one pass, with the same result as putting them one by one. Returns the number of new
   * names.
   */
  putAll(pairs: readonly Pair[]): number;
  /** Like `putAll`, for members in stored form (see `storedPairs`). */
  putStored(members: readonly Pair[]): number;
  /** Deletes the names in one pass. Returns how many of them existed. */
  deleteAll(names: readonly Buffer[]): number;
  /**
   * Sets the expiry of hash fields, which must exist and be distinct. Putting a field again clears its
   * expiry.
   */
  expire(expiries: readonly FieldExpiry[]): void;
}

/**
 * A sorted set. In `scores`, each key is the encoded score (see `encodeSortableScore`) followed by the
 * member, and the values are empty.
 */
export interface Sorted {
  readonly members: Fields;
  readonly scores: Ordered;
}

export interface EditableSorted extends Sorted {
  /** Sets a member's score, which is given as eight sortable bytes. Returns the previous score. */
  put(member: Buffer, score: Buffer): Buffer | undefined;
  delete(member: Buffer): Buffer | undefined;
  /**
   * Puts members with their scores in one pass, with the same result as putting them one by one. Returns the
   * number of new members.
   */
  putAll(scored: readonly Pair[]): number;
  /**
   * Like `putAll`, for members in stored form (see `storedPairs`). `join` combines two scores that are given
   * for the same member.
   */
  putStored(scored: readonly Pair[], join: (earlier: Buffer, later: Buffer) => Buffer): number;
  /** Deletes the members in one pass. Returns how many of them existed. */
  deleteAll(members: readonly Buffer[]): number;
  /** Deletes the members whose rank in score order is in [from, to). */
  deleteRange(from: number, to: number): void;
}

/** A list. An *item* is one of its elements, and a rank is an index from the head. */
export interface Items {
  readonly count: number;
  at(rank: number): Buffer | undefined;
  /** See `Ordered.iterateFrom`. */
  iterateFrom(rank: number, direction: Direction, limit?: number): Iterable<Buffer>;
  /** Lazily yields the ranks at which `item` occurs, among the items that `iterateFrom` would yield. */
  ranksOf(item: Buffer, rank: number, direction: Direction, limit?: number): Iterable<number>;
}

export interface EditableItems extends Items {
  set(rank: number, item: Buffer): void;
  /** Inserts the items, in order, before the item at `rank`. A `rank` equal to `count` appends them. */
  insert(rank: number, items: readonly Buffer[]): void;
  deleteRange(from: number, to: number): void;
}

/**
 * A stream: a header (`head`) and *rows*, which are key-value pairs sorted by key. It exists as long as it
 * has a header, even without rows. The stream commands define the meaning of both
 * (`commands/streams/storage-format.ts`).
 */
export interface Stream {
  /** Undefined if the stream does not exist. */
  readonly head: Buffer | undefined;
  readonly rows: Ordered;
  /** True if all rows are in memory, so that prefetching is unnecessary. */
  readonly isLoaded: boolean;
}

export interface EditableStream extends Stream {
  /**
   * Applies the changes in one pass, with the same result as applying them one by one. If `head` is given, it
   * replaces the header and creates the stream if necessary. Returns the growth of the rows in bytes.
   */
  write(changes: readonly Change[], head?: Buffer): number;
  /** Marks the key as written without changing it. */
  touch(): void;
  /** Replaces all rows and the header. The key keeps its expiry. */
  replace(rows: readonly Pair[], head: Buffer): void;
  /** Deletes the rows whose rank is in [from, to). */
  deleteRange(from: number, to: number): void;
}

/**
 * A header and a long byte array in which unwritten bytes read as zero. The value exists as long as it has a
 * header.
 */
export interface SparseBytes {
  /** Undefined if the value does not exist. */
  readonly head: Buffer | undefined;
  readonly length: number;
  /** Declares the offsets that the handler may read next. If one causes a page fault, that fault loads all of them. */
  expect(offsets: () => readonly number[]): void;
  at(offset: number): number;
  /** Returns the bytes in [from, to). */
  slice(from: number, to: number): Buffer;
}

/** Changes are visible through this handle immediately, and through other handles after `save`. */
export interface EditableSparseBytes extends SparseBytes {
  set(offset: number, byte: number): void;
  write(offset: number, bytes: Buffer): void;
  /**
   * Stores the changes, creating the value if necessary. A larger `length` pads the array with zeros, and a
   * smaller one truncates it.
   */
  save(head: Buffer, length?: number): void;
}
