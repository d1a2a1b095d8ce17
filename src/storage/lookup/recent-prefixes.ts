/** The first bytes of the keys in LevelDB's memtables. They show in which ranges the table files have every row. */

/** This covers the state id and the kind of row (docs/internals/key-layout.md). */
const PREFIX_BYTES = 5;

export class RecentPrefixes {
  /** The same generations as in `RecentKeys`. */
  private current = new Set<number>();
  private older = new Set<number>();

  add(prefix: number): void {
    this.current.add(prefix);
  }

  rotate(): void {
    [this.current, this.older] = [this.older, this.current];
  }

  clearOlder(): void {
    this.older = new Set();
  }

  /** Returns the first key from `from` on that may be recent, if there is one. */
  limitAfter(from: Buffer): Buffer | undefined {
    const start = prefixOf(from);
    let first = Number.POSITIVE_INFINITY;
    for (const prefixes of [this.current, this.older]) {
      if (prefixes.has(start)) return from;
      for (const prefix of prefixes) if (prefix > start && prefix < first) first = prefix;
    }
    if (first === Number.POSITIVE_INFINITY) return undefined;
    const limit = Buffer.alloc(PREFIX_BYTES);
    limit.writeUIntBE(first, 0, PREFIX_BYTES);
    // The zeros may be padding.
    return limit.subarray(0, 1 + limit.findLastIndex((byte) => byte !== 0));
  }
}

export function prefixOf(key: Buffer): number {
  let prefix = 0;
  for (let at = 0; at < PREFIX_BYTES; at++) prefix = 256 * prefix + (at < key.length ? key[at]! : 0);
  return prefix;
}
