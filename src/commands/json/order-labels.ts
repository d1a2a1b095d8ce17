/**
 * Labels that keep the elements of a large array in order, so that one can be put between two others without touching the rest.
 *
 * Elements that are appended leave gaps. Where a gap is full, the smallest aligned window around it that isn't crowded is labelled anew:
 * the larger the window, the fewer elements per label count as crowded. So an insertion moves few elements on average, wherever
 * they go. Elements often come one after the other at one place: then each is put close to the one before, which uses up a gap much later than
 * halving it each time.
 */

export const FIRST_LABEL = 2 ** 46;
export const LABEL_GAP = 2 ** 16;
const LABEL_BITS = 48;
export const LABELS_END = 2 ** LABEL_BITS;
/** A window of 2^n labels is crowded from `DENSITY_BASE`^n / `HEADROOM` elements on: so what is labelled anew has room for several insertions. */
const DENSITY_BASE = 5 / 3;
const HEADROOM = 32;
/** The least that is left between elements that are put close to each other, while there is room. */
const CLOSE_GAP_MIN = 16;

/** Labels around a place: of the two elements before it, and of the two behind. Undefined where there is none. */
export interface NeighborLabels {
  readonly beforeLeft: number | undefined;
  readonly left: number | undefined;
  readonly right: number | undefined;
  readonly afterRight: number | undefined;
}

/** For `count` elements at a place; undefined: there is no room. */
export function labelsBetween(neighbors: NeighborLabels, count: number): readonly number[] | undefined {
  const { left, right } = neighbors;
  const appended = (left ?? FIRST_LABEL - LABEL_GAP) + LABEL_GAP * count;
  if (right === undefined && appended < LABELS_END)
    return evenlySpaced(appended - LABEL_GAP * count, LABEL_GAP, count);
  const before = (right ?? 0) - LABEL_GAP * (count + 1);
  if (left === undefined && before >= 0) return evenlySpaced(before, LABEL_GAP, count);
  const [from, to] = [left ?? -1, right ?? LABELS_END];
  const step = Math.floor((to - from) / (count + 1));
  if (step < 1) return undefined;
  // The smaller gap is where the last elements were put.
  const gapBefore = from - (neighbors.beforeLeft ?? Number.NEGATIVE_INFINITY);
  const gapAfter = (neighbors.afterRight ?? Number.POSITIVE_INFINITY) - to;
  if (gapBefore === gapAfter) return evenlySpaced(from, step, count);
  const closeStep = Math.min(step, Math.max(CLOSE_GAP_MIN, Math.floor(Math.min(gapBefore, gapAfter) / 8)));
  return evenlySpaced(gapBefore < gapAfter ? from : to - closeStep * (count + 1), closeStep, count);
}

/** `count` labels behind `from`. */
function evenlySpaced(from: number, step: number, count: number): readonly number[] {
  return Array.from({ length: count }, (_, i) => from + step * (i + 1));
}

export interface Window {
  readonly from: number;
  readonly to: number;
}

/** Around `label`, with room for `count` more. `countIn`: the elements that lie in a window. */
export function findRelabelWindow(label: number, count: number, countIn: (window: Window) => number): Window {
  let capacity = 1 / HEADROOM;
  for (let bits = 1; bits <= LABEL_BITS; bits++) {
    capacity *= DENSITY_BASE;
    const from = Math.floor(label / 2 ** bits) * 2 ** bits;
    const window = { from, to: from + 2 ** bits };
    if (countIn(window) + count <= capacity) return window;
  }
  throw new Error('JSON array has too many elements to relabel');
}

/** For all that lie in the window. */
export function spreadLabels({ from, to }: Window, count: number): readonly number[] {
  return evenlySpaced(from - 1, Math.floor((to - from) / count), count);
}
