/**
 * A sorted index of key names. A range-partitioned table, whose keys are scanned in byte order, uses it to
 * list its dirty records (the changed keys that await a checkpoint) in that order
 * (`slot/state/pool/dirty-records.ts`). Each name maps to the index of its record in the dirty list.
 *
 * Names are stored in short sorted arrays (chunks), so an insertion moves only a few of them. Names that
 * arrive in ascending order fill each chunk completely.
 */
const CHUNK_SIZE_MAX = 512;

interface Chunk {
  readonly names: string[];
  readonly indexes: number[];
}

export class SortedNameIndex {
  /** The chunks in sorted order. None of them is empty. */
  private readonly chunks: Chunk[] = [];

  /** Adds a name, which must not be present yet. */
  add(name: string, index: number): void {
    const chunkIndex = this.chunkIndexOf(name);
    const chunk = this.chunks[chunkIndex];
    if (chunk === undefined || (chunk.names.length === CHUNK_SIZE_MAX && chunk.names.at(-1)! < name)) {
      this.chunks.splice(chunkIndex + 1, 0, { names: [name], indexes: [index] });
      return;
    }
    const at = lowerBound(chunk.names, name);
    chunk.names.splice(at, 0, name);
    chunk.indexes.splice(at, 0, index);
    if (chunk.names.length <= CHUNK_SIZE_MAX) return;
    const half = CHUNK_SIZE_MAX >>> 1;
    this.chunks.splice(chunkIndex + 1, 0, {
      names: chunk.names.splice(half),
      indexes: chunk.indexes.splice(half),
    });
  }

  /** Yields the indexes of the names in [from, to). */
  *between(from: string, to: string | undefined): Iterable<number> {
    for (let chunkIndex = this.chunkIndexOf(from); chunkIndex < this.chunks.length; chunkIndex++) {
      const { names, indexes } = this.chunks[chunkIndex]!;
      for (let at = lowerBound(names, from); at < names.length; at++) {
        if (to !== undefined && names[at]! >= to) return;
        yield indexes[at]!;
      }
    }
  }

  /** Returns the name that is `count` names after `from`, or undefined if there are fewer names. */
  nameAfter(count: number, from: string): string | undefined {
    let remaining = count;
    for (let chunkIndex = this.chunkIndexOf(from); chunkIndex < this.chunks.length; chunkIndex++) {
      const { names } = this.chunks[chunkIndex]!;
      const at = lowerBound(names, from);
      if (at + remaining < names.length) return names[at + remaining];
      remaining -= names.length - at;
    }
    return undefined;
  }

  /** Returns the index of the last chunk that starts at or before the name, or 0 if there is none. */
  private chunkIndexOf(name: string): number {
    let [low, high] = [0, this.chunks.length - 1];
    while (low < high) {
      const middle = (low + high + 1) >>> 1;
      if (this.chunks[middle]!.names[0]! <= name) low = middle;
      else high = middle - 1;
    }
    return low;
  }
}

/** Returns the number of names that sort before `name`. */
function lowerBound(names: readonly string[], name: string): number {
  let [low, high] = [0, names.length];
  while (low < high) {
    const middle = (low + high) >>> 1;
    if (names[middle]! < name) low = middle + 1;
    else high = middle;
  }
  return low;
}
