/**
 * Sorts many keys bytewise, much faster than a comparing sort does: by four bytes at a time, as numbers.
 *
 * Most keys begin with a hash or a score (slot/state/values/hash-ordered-fields.ts), so four bytes distinguish nearly all of them, and eight the rest.
 */

/** Most keys for the numeric sort: four bytes of a key (32 bits) and its index (21 bits) must fit into one double. */
const KEYS_MAX = 2 ** 21;
/** Up to this many keys are sorted by comparing them. */
const COMPARED_MAX = 16;
const PREFIX_BYTES_MAX = 8;

/** Sorts by key. Of several items with one key the last stays. */
export function lastOfEach<Keyed extends { readonly key: Buffer }>(all: readonly Keyed[]): readonly Keyed[] {
  return oneOfEach(all, (_earlier, later) => later);
}

/** Sorts by key. `join` makes one of two items that have the same key, in the order in which they are given. */
export function oneOfEach<Keyed extends { readonly key: Buffer }>(
  all: readonly Keyed[],
  join: (earlier: Keyed, later: Keyed) => Keyed,
): readonly Keyed[] {
  if (all.length < 2) return all;
  const each: Keyed[] = [];
  for (const at of orderOf(all.map(({ key }) => key))) {
    const next = all[at]!;
    const before = each.at(-1);
    if (before !== undefined && isSame(before.key, next.key)) each[each.length - 1] = join(before, next);
    else each.push(next);
  }
  return each;
}

/** Compares in JavaScript: the first bytes nearly always differ, and a native call would cost more. */
function isSame(a: Buffer, b: Buffer): boolean {
  if (a.length !== b.length) return false;
  for (let i = 0; i < a.length; i++) if (a[i] !== b[i]) return false;
  return true;
}

/** The indexes of the keys in sorted order; equal keys stay as they are given. */
export function orderOf(keys: readonly Buffer[]): number[] {
  return sorted(
    keys,
    keys.map((_, i) => i),
    0,
  );
}

/** Sorts the indexes in `order`, whose keys all agree in the bytes before `offset`. */
function sorted(keys: readonly Buffer[], order: number[], offset: number): number[] {
  if (order.length <= COMPARED_MAX || order.length > KEYS_MAX || offset >= PREFIX_BYTES_MAX) {
    return order.sort((a, b) => Buffer.compare(keys[a]!, keys[b]!) || a - b);
  }
  const packed = new Float64Array(order.length);
  for (let i = 0; i < order.length; i++) packed[i] = numberAt(keys[order[i]!]!, offset) * KEYS_MAX + i;
  packed.sort();
  const out: number[] = [];
  let run: number[] = [];
  for (let i = 0; i < packed.length; i++) {
    run.push(order[packed[i]! % KEYS_MAX]!);
    const isEnd = i + 1 === packed.length || !sameNumber(packed[i]!, packed[i + 1]!);
    if (!isEnd) continue;
    for (const at of run.length === 1 ? run : sorted(keys, run, offset + 4)) out.push(at);
    run = [];
  }
  return out;
}

/** Four bytes of the key as a number. Zeros stand for bytes beyond its end: such keys are compared with the others in the next step. */
function numberAt(key: Buffer, offset: number): number {
  if (key.length >= offset + 4) return key.readUInt32BE(offset);
  let number = 0;
  for (let at = offset; at < offset + 4; at++) number = number * 256 + (key[at] ?? 0);
  return number;
}

function sameNumber(a: number, b: number): boolean {
  return Math.floor(a / KEYS_MAX) === Math.floor(b / KEYS_MAX);
}
