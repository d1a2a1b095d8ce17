/**
 * Memoization table of the linearizability search: the set of configurations (linearized operations and
 * resulting state) that were already explored.
 *
 * A configuration is a short sequence of 32-bit words. The hash only selects the bucket. Words are always
 * compared in full, because a false match would make a linearizable history look like a violation. All
 * records are stored in one flat array, so millions of them allocate no objects.
 */
const INITIAL_BUCKETS = 1024;
const INITIAL_WORDS = 8192;

export class ConfigurationSet {
  /**
   * Each bucket holds a record's index in `words` plus one, or 0 if it is free. The length is a power of two.
   */
  private buckets = new Int32Array(INITIAL_BUCKETS);
  /** Records: length, hash, then the configuration itself. */
  private words = new Int32Array(INITIAL_WORDS);
  private wordsUsed = 0;
  private count = 0;

  get size(): number {
    return this.count;
  }

  /** Adds the first `length` words of `key`. Returns false if they were already in the set. */
  add(key: Int32Array, length: number): boolean {
    if (this.count * 2 >= this.buckets.length) this.rehash();
    const hash = hashOf(key, length);
    const mask = this.buckets.length - 1;
    let bucket = hash & mask;
    for (let at = this.buckets[bucket]!; at !== 0; at = this.buckets[bucket]!) {
      if (this.equals(at - 1, hash, key, length)) return false;
      bucket = (bucket + 1) & mask;
    }
    this.buckets[bucket] = this.append(hash, key, length) + 1;
    this.count++;
    return true;
  }

  private equals(at: number, hash: number, key: Int32Array, length: number): boolean {
    const words = this.words;
    if (words[at] !== length || words[at + 1] !== hash) return false;
    for (let index = 0; index < length; index++) {
      if (words[at + 2 + index] !== key[index]) return false;
    }
    return true;
  }

  private append(hash: number, key: Int32Array, length: number): number {
    const at = this.wordsUsed;
    if (at + length + 2 > this.words.length) {
      const grown = new Int32Array(Math.max(this.words.length * 2, at + length + 2));
      grown.set(this.words);
      this.words = grown;
    }
    this.words[at] = length;
    this.words[at + 1] = hash;
    for (let index = 0; index < length; index++) this.words[at + 2 + index] = key[index]!;
    this.wordsUsed = at + length + 2;
    return at;
  }

  private rehash(): void {
    const buckets = new Int32Array(this.buckets.length * 2);
    const mask = buckets.length - 1;
    for (let at = 0; at < this.wordsUsed; at += this.words[at]! + 2) {
      let bucket = this.words[at + 1]! & mask;
      while (buckets[bucket] !== 0) bucket = (bucket + 1) & mask;
      buckets[bucket] = at + 1;
    }
    this.buckets = buckets;
  }
}

function hashOf(key: Int32Array, length: number): number {
  let hash = length;
  for (let index = 0; index < length; index++) {
    hash = Math.imul(hash ^ key[index]!, 0x9e3779b1);
    hash ^= hash >>> 15;
  }
  hash = Math.imul(hash ^ (hash >>> 13), 0x85ebca6b);
  return hash ^ (hash >>> 16);
}
