/**
 * Operations on lists of any length.
 *
 * `list.push(...items)` and `Math.max(...numbers)` put each item on the call stack, and throw beyond some hundred thousand. A client can send that
 * many keys in one command, and an entry that throws while it is applied stops every replica, again at each start.
 */

export function pushAll<Item>(list: Item[], items: Iterable<Item>): void {
  for (const item of items) list.push(item);
}

/** The largest of the numbers and `floor`. */
export function maxOf(numbers: Iterable<number>, floor = Number.NEGATIVE_INFINITY): number {
  let max = floor;
  for (const number of numbers) max = Math.max(max, number);
  return max;
}

/** The smallest of the numbers and `ceiling`. */
export function minOf(numbers: Iterable<number>, ceiling = Number.POSITIVE_INFINITY): number {
  let min = ceiling;
  for (const number of numbers) min = Math.min(min, number);
  return min;
}
