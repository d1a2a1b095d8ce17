/**
 * Sorts many keys bytewise, much faster than a comparing sort does: by four bytes at a time, as numbers.
 *
 * Most keys begin with a hash or a score (slot/state/values/hash-ordered-fields.ts), so four bytes distinguish nearly all of them, and eight the rest.
 */

/** Most keys for the numeric sort: four bytes of a key (32 bits) and its index (21 bits) must fit into one double. */
const KEYS_MAX = 2 ** 21;
/** Up to this many keys are sorted by comparing them. */
const COMPARISON_SORT_MAX = 16;
const PREFIX_BYTES_MAX = 8;

/** Sorts by key. Of several items with one key the last stays. */
export function sortKeepingLast<Keyed extends { readonly key: Buffer }>(
  items: readonly Keyed[],
): readonly Keyed[] {
  return sortMergingDuplicates(items, (_earlier, later) => later);
}

/** Sorts by key. `join` makes one of two items that have the same key, in the order in which they are given. */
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

/** Compares in JavaScript: the first bytes nearly always differ, and a native call would cost more. */
function keysEqual(a: Buffer, b: Buffer): boolean {
  if (a.length !== b.length) return false;
  for (let i = 0; i < a.length; i++) if (a[i] !== b[i]) return false;
  return true;
}

/** The indexes of the keys in sorted order; equal keys stay as they are given. */
export function sortedIndexes(keys: readonly Buffer[]): number[] {
  return sortFromOffset(
    keys,
    keys.map((_, i) => i),
    0,
  );
}

/** Sorts the indexes in `order`, whose keys all agree in the bytes before `offset`. */
function sortFromOffset(keys: readonly Buffer[], order: number[], offset: number): number[] {
  if (order.length <= COMPARISON_SORT_MAX || order.length > KEYS_MAX || offset >= PREFIX_BYTES_MAX) {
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

/** Four bytes of the key as a number. Zeros stand for bytes beyond its end: such keys are compared with the others in the next step. */
function prefixAt(key: Buffer, offset: number): number {
  if (key.length >= offset + 4) return key.readUInt32BE(offset);
  let prefix = 0;
  for (let at = offset; at < offset + 4; at++) prefix = prefix * 256 + (key[at] ?? 0);
  return prefix;
}

function samePrefix(a: number, b: number): boolean {
  return Math.floor(a / KEYS_MAX) === Math.floor(b / KEYS_MAX);
}
