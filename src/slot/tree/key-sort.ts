/**
 * Radix-style sort for the keys of a batched B+tree operation. It sorts bytewise by treating four bytes at a
 * time as a number, which is much faster than a comparison sort on Buffers.
 *
 * Most keys start with a hash or a score (`slot/state/values/hash-ordered-fields.ts`), so the first four
 * bytes distinguish nearly all of them, and eight bytes distinguish the rest.
 */

/**
 * Maximum number of keys for the numeric sort. Four key bytes (32 bits) and the key's index (21 bits) must
 * fit in one double.
 */
const KEYS_MAX = 2 ** 21;
/** Up to this many keys are sorted with a plain comparison sort. */
const COMPARISON_SORT_MAX = 16;
const PREFIX_BYTES_MAX = 8;

/** Sorts items by key. If several items have the same key, only the last one is kept. */
export function sortKeepingLast<Keyed extends { readonly key: Buffer }>(
  items: readonly Keyed[],
): readonly Keyed[] {
  return sortMergingDuplicates(items, (_earlier, later) => later);
}

/** Sorts items by key. Items with the same key are combined by `merge`, in their original order. */
export function sortMergingDuplicates<Keyed extends { readonly key: Buffer }>(
  items: readonly Keyed[],
  merge: (earlier: Keyed, later: Keyed) => Keyed,
): readonly Keyed[] {
  if (items.length < 2) return items;
  const result: Keyed[] = [];
  for (const at of sortedIndexes(items.map(({ key }) => key))) {
    const next = items[at]!;
    const previous = result.at(-1);
    if (previous !== undefined && keysEqual(previous.key, next.key))
      result[result.length - 1] = merge(previous, next);
    else result.push(next);
  }
  return result;
}

/** Compares in JavaScript, because the first bytes nearly always differ and a native call would cost more. */
function keysEqual(a: Buffer, b: Buffer): boolean {
  if (a.length !== b.length) return false;
  for (let i = 0; i < a.length; i++) if (a[i] !== b[i]) return false;
  return true;
}

/** Returns the indexes of `keys` in sorted order. The sort is stable. */
export function sortedIndexes(keys: readonly Buffer[]): number[] {
  const order = keys.map((_, i) => i);
  return isSorted(keys) ? order : sortFromOffset(keys, order, 0);
}

/** The keys of stream rows usually arrive in order. They share a long prefix, which makes sorting them slow. */
function isSorted(keys: readonly Buffer[]): boolean {
  for (let i = 1; i < keys.length; i++) {
    const previous = keys[i - 1]!;
    const key = keys[i]!;
    let at = 0;
    while (at < previous.length && at < key.length && previous[at] === key[at]) at++;
    if (at < previous.length && (at === key.length || previous[at]! > key[at]!)) return false;
  }
  return true;
}

/** Sorts the indexes in `order`, whose keys are all equal in the bytes before `offset`. */
function sortFromOffset(keys: readonly Buffer[], order: number[], offset: number): number[] {
  if (order.length <= COMPARISON_SORT_MAX) return insertionSort(keys, order);
  if (order.length > KEYS_MAX || offset >= PREFIX_BYTES_MAX) {
    return order.sort((a, b) => Buffer.compare(keys[a]!, keys[b]!) || a - b);
  }
  const packed = new Float64Array(order.length);
  for (let i = 0; i < order.length; i++) packed[i] = prefixAt(keys[order[i]!]!, offset) * KEYS_MAX + i;
  packed.sort();
  const out: number[] = [];
  let ties: number[] = [];
  for (let i = 0; i < packed.length; i++) {
    ties.push(order[packed[i]! % KEYS_MAX]!);
    const isLastTie = i + 1 === packed.length || !samePrefix(packed[i]!, packed[i + 1]!);
    if (!isLastTie) continue;
    for (const at of ties.length === 1 ? ties : sortFromOffset(keys, ties, offset + 4)) out.push(at);
    ties = [];
  }
  return out;
}

/**
 * Returns the four key bytes at `offset` as a number, padded with zeros beyond the key's end. Ties caused by
 * the padding are resolved in the next round.
 */
function prefixAt(key: Buffer, offset: number): number {
  if (key.length >= offset + 4) return key.readUInt32BE(offset);
  let prefix = 0;
  for (let at = offset; at < offset + 4; at++) prefix = prefix * 256 + (key[at] ?? 0);
  return prefix;
}

/** `Array.prototype.sort` allocates a kilobyte, however few the items are. */
function insertionSort(keys: readonly Buffer[], order: number[]): number[] {
  for (let next = 1; next < order.length; next++) {
    const index = order[next]!;
    let at = next;
    for (; at > 0 && isLess(keys[index]!, keys[order[at - 1]!]!); at--) order[at] = order[at - 1]!;
    order[at] = index;
  }
  return order;
}

function isLess(a: Buffer, b: Buffer): boolean {
  return ((a[0] ?? 0) - (b[0] ?? 0) || Buffer.compare(a, b)) < 0;
}

function samePrefix(a: number, b: number): boolean {
  return Math.floor(a / KEYS_MAX) === Math.floor(b / KEYS_MAX);
}
