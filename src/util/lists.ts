/**
 * List operations that are safe for lists of any length.
 *
 * `list.push(...items)` and `Math.max(...numbers)` put every item on the call stack, and throw beyond a few
 * hundred thousand items. A client can send that many keys in one command, and a log entry that throws while
 * it is applied crashes every replica, again on each restart.
 */

export function pushAll<Item>(list: Item[], items: Iterable<Item>): void {
  for (const item of items) list.push(item);
}

/** Returns the largest of `numbers` and `floor`. */
export function maxOf(numbers: Iterable<number>, floor = Number.NEGATIVE_INFINITY): number {
  let max = floor;
  for (const number of numbers) max = Math.max(max, number);
  return max;
}

/** Returns the smallest of `numbers` and `ceiling`. */
export function minOf(numbers: Iterable<number>, ceiling = Number.POSITIVE_INFINITY): number {
  let min = ceiling;
  for (const number of numbers) min = Math.min(min, number);
  return min;
}

/** Binary search: returns the first index below `length` for which `isBefore` is false, or else `length`. */
export function partitionPoint(length: number, isBefore: (index: number) => boolean): number {
  let low = 0;
  for (let high = length; low < high;) {
    const middle = (low + high) >>> 1;
    if (isBefore(middle)) low = middle + 1;
    else high = middle;
  }
  return low;
}

export function sumOf<T>(items: readonly T[], amountOf: (item: T) => number): number {
  return items.reduce((sum, item) => sum + amountOf(item), 0);
}
