/**
 * The entries that this leader has appended and not yet applied, each with the requests that wait for it.
 *
 * A list and not a map: entries come and go in log order, and a map that is emptied and refilled for each of them burdens the garbage
 * collector (lanes.ts).
 */
export interface Pending {
  readonly index: number;
}

export class PendingEntries<Entry extends Pending> implements Iterable<Entry> {
  /** In the order of the log. */
  private readonly entries: Entry[] = [];

  get size(): number {
    return this.entries.length;
  }

  [Symbol.iterator](): Iterator<Entry> {
    return this.entries.values();
  }

  /** Adds an entry. No other entry may have its index. */
  put(entry: Entry): void {
    const { entries } = this;
    // Entries left from an earlier term may have higher indexes; they stay until those indexes are appended again or applied.
    let at = entries.length;
    while (at > 0 && entries[at - 1]!.index > entry.index) at--;
    if (at === entries.length) entries.push(entry);
    else entries.splice(at, 0, entry);
  }

  find(index: number): Entry | undefined {
    const { entries } = this;
    return entries[0]?.index === index ? entries[0] : entries.find((entry) => entry.index === index);
  }

  /** Removes and returns the entry at `index`. */
  take(index: number): Entry | undefined {
    const { entries } = this;
    if (entries[0]?.index === index) return entries.shift();
    const at = entries.findIndex((entry) => entry.index === index);
    return at < 0 ? undefined : entries.splice(at, 1)[0];
  }

  /** Removes and returns all entries up to and including `index`. */
  takeUpTo(index: number): Entry[] {
    const { entries } = this;
    let count = 0;
    while (count < entries.length && entries[count]!.index <= index) count++;
    return entries.splice(0, count);
  }
}
