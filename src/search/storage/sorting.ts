/** Selects and sorts without blocking the event loop. */

import { Heap } from '../../util/heap.js';
import type { Pause } from './task.js';

const SORTED_AT_ONCE = 1024;

/** Keeps the first `count` of the items that it is given. */
export class TopItems<Item> {
  private readonly heap: Heap<Item>;

  constructor(
    private readonly count: number,
    private readonly compare: (a: Item, b: Item) => number,
  ) {
    this.heap = new Heap((a, b) => compare(a, b) > 0);
  }

  /** In no particular order. */
  get items(): readonly Item[] {
    return this.heap.items;
  }

  /** The item that a new one has to precede, once there are enough. */
  get worst(): Item | undefined {
    return this.heap.items.length < this.count ? undefined : this.heap.first;
  }

  /** Returns false if the item is not kept. */
  add(item: Item): boolean {
    const { heap } = this;
    if (heap.items.length < this.count) heap.push(item);
    else if (this.count > 0 && this.compare(item, heap.first!) < 0) heap.replaceFirst(item);
    else return false;
    return true;
  }

  sorted(pause: Pause): Promise<readonly Item[]> {
    return sortInSteps(this.heap.items, pause, this.compare);
  }
}

export function compareNaturally<Value>(a: Value, b: Value): number {
  if (a === b) return 0;
  return a < b ? -1 : 1;
}

/** A stable merge sort. Without `compare`, the items must be strings. */
export async function sortInSteps<Item>(
  items: readonly Item[],
  pause: Pause,
  compare?: (a: Item, b: Item) => number,
): Promise<readonly Item[]> {
  if (items.length <= SORTED_AT_ONCE) return items.toSorted(compare);
  const left = await sortInSteps(items.slice(0, items.length >> 1), pause, compare);
  await pause();
  const right = await sortInSteps(items.slice(items.length >> 1), pause, compare);
  const merged: Item[] = [];
  for (let l = 0, r = 0; l + r < items.length;) {
    const isLeftNext =
      r === right.length ||
      (l < left.length && (compare ? compare(left[l]!, right[r]!) <= 0 : left[l]! <= right[r]!));
    if (merged.push(isLeftNext ? left[l++]! : right[r++]!) % SORTED_AT_ONCE === 0) await pause();
  }
  return merged;
}
