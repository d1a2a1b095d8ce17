/**
 * An immutable sorted list of keys, laid out for binary search. The four bytes after the keys' common prefix are kept in
 * an array of their own. They decide nearly all comparisons, so a search touches only a few lines of the CPU's cache.
 */

const HEAD_BYTES = 4;

export class SortedKeys {
  private readonly prefix: Buffer;
  private readonly heads: Int32Array;
  /** The keys without their prefix, and the offset at which each starts. */
  private readonly suffixes: Buffer;
  private readonly starts: Int32Array;

  /** Key `i` is the part of `keys` from `bounds[2 * i]` up to `bounds[2 * i + 1]`. No reference to either is kept. */
  constructor(
    keys: Buffer,
    bounds: readonly number[],
    allocate = (bytes: number): ArrayBufferLike => new ArrayBuffer(bytes),
  ) {
    const count = bounds.length / 2;
    const prefixBytes = count === 0 ? 0 : commonPrefixBytes(keys, bounds);
    this.prefix = Buffer.allocUnsafeSlow(prefixBytes);
    keys.copy(this.prefix, 0, bounds[0]);
    this.heads = new Int32Array(allocate(4 * count), 0, count);
    this.starts = new Int32Array(allocate(4 * (count + 1)), 0, count + 1);
    this.starts[0] = 0;
    for (let i = 0; i < count; i++)
      this.starts[i + 1] = this.starts[i]! + bounds[2 * i + 1]! - bounds[2 * i]! - prefixBytes;
    this.suffixes = Buffer.from(allocate(this.starts[count]!), 0, this.starts[count]);
    for (let i = 0, to = 0; i < count; i++) {
      const start = bounds[2 * i]! + prefixBytes;
      const end = bounds[2 * i + 1]!;
      this.heads[i] = headOf(keys, start, end);
      for (let at = start; at < end; at++) this.suffixes[to++] = keys[at]!;
    }
  }

  static of(keys: readonly Buffer[]): SortedKeys {
    let end = 0;
    const bounds = keys.flatMap(({ length }) => {
      end += length;
      return [end - length, end];
    });
    return new SortedKeys(Buffer.concat(keys), bounds);
  }

  /** Returns the number of keys that are less than `key`. */
  countBelow(key: Buffer): number {
    const { prefix, heads, starts } = this;
    for (let at = 0; at < prefix.length; at++) {
      if (at === key.length || key[at]! < prefix[at]!) return 0;
      if (key[at]! > prefix[at]!) return heads.length;
    }
    const head = headOf(key, prefix.length, key.length);
    let low = 0;
    for (let high = heads.length; low < high;) {
      const middle = (low + high) >> 1;
      const isBelow =
        heads[middle] === head
          ? compareWithKey(this.suffixes, starts[middle]!, starts[middle + 1]!, key, prefix.length) < 0
          : heads[middle]! < head;
      if (isBelow) low = middle + 1;
      else high = middle;
    }
    return low;
  }
}

/** Compares a part of `bytes` with the rest of `key`. A loop is several times faster than `Buffer.compare`. */
export function compareWithKey(bytes: Buffer, start: number, end: number, key: Buffer, keyStart = 0): number {
  const sharedBytes = Math.min(end - start, key.length - keyStart);
  for (let at = 0; at < sharedBytes; at++) {
    const difference = bytes[start + at]! - key[keyStart + at]!;
    if (difference !== 0) return difference;
  }
  return end - start - (key.length - keyStart);
}

/** The keys are sorted, so the first and the last one have no more in common than all of them. */
function commonPrefixBytes(keys: Buffer, bounds: readonly number[]): number {
  const [first, last] = [bounds[0]!, bounds.at(-2)!];
  const limit = Math.min(bounds[1]! - first, bounds.at(-1)! - last);
  let length = 0;
  while (length < limit && keys[first + length] === keys[last + length]) length++;
  return length;
}

/** Returns the first bytes, padded with zeros, as a signed integer that sorts as they do. */
function headOf(bytes: Buffer, start: number, end: number): number {
  let head = 0;
  for (let at = start; at < start + HEAD_BYTES; at++) head = (head << 8) | (at < end ? bytes[at]! : 0);
  return head ^ (1 << 31);
}
