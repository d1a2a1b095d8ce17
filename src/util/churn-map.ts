/**
 * A `Map` replacement that avoids garbage collection overhead when a small number of entries are constantly
 * added and removed, such as pending requests to other nodes.
 *
 * V8 allocates a new backing table whenever a map's table fills up, counting deleted entries, and links the
 * old table to the new one for the sake of live iterators. A minor GC treats every reference from the old
 * generation as live, even from a dead object. Once one backing table is promoted, every later table is
 * therefore promoted too, along with the entries it held, and only a full GC frees them.
 *
 * This class breaks the chain by switching to a fresh `Map` before the current backing table fills up.
 */
const DELETIONS_MIN = 16;

export class ChurnMap<Key, Value> implements Iterable<readonly [Key, Value]> {
  private map = new Map<Key, Value>();
  /** The number of deletions since `map` was last replaced. */
  private deletions = 0;

  get size(): number {
    return this.map.size;
  }

  get(key: Key): Value | undefined {
    return this.map.get(key);
  }

  has(key: Key): boolean {
    return this.map.has(key);
  }

  set(key: Key, value: Value): void {
    this.map.set(key, value);
  }

  /** Deletes the key. Returns false if it was not present. */
  delete(key: Key): boolean {
    if (!this.map.delete(key)) return false;
    const { size } = this.map;
    if (size > 0 && ++this.deletions < Math.max(DELETIONS_MIN, size / 2)) return true;
    this.map = size === 0 ? new Map() : new Map(this.map);
    this.deletions = 0;
    return true;
  }

  clear(): void {
    this.map = new Map();
    this.deletions = 0;
  }

  /**
   * Iterates over the current entries. Entries that are added or deleted during the iteration may or may not
   * be visited.
   */
  [Symbol.iterator](): Iterator<readonly [Key, Value]> {
    return this.map[Symbol.iterator]();
  }
}
