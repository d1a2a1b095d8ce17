/**
 * Order maintenance (list labeling) for large JSON arrays. Each element has an integer label that determines
 * its position, so an element can be inserted between two others without rewriting the rest.
 *
 * Appended elements leave gaps between their labels. When a gap is used up, the smallest aligned window
 * around it that is sparse enough is relabeled. Larger windows must be sparser, so an insertion moves few
 * elements on average, wherever it happens. Insertions are often consecutive at one position. In that case
 * each label is placed close to the previous one, which uses up the gap much more slowly than halving it each
 * time.
 */

export const FIRST_LABEL = 2 ** 46;
export const LABEL_GAP = 2 ** 16;
const LABEL_BITS = 48;
export const LABELS_END = 2 ** LABEL_BITS;
/**
 * A window of 2^n labels is too dense if it would hold more than `DENSITY_BASE`^n / `HEADROOM` elements. A
 * relabeled window therefore has space for several more insertions.
 */
const DENSITY_BASE = 5 / 3;
const HEADROOM = 32;
/** The minimum gap between consecutively inserted labels, as long as there is enough space. */
const CLOSE_GAP_MIN = 16;

/**
 * The labels of the two elements before an insertion point and the two after it. Undefined if there is no
 * such element.
 */
export interface NeighborLabels {
  readonly beforeLeft: number | undefined;
  readonly left: number | undefined;
  readonly right: number | undefined;
  readonly afterRight: number | undefined;
}

/** Returns labels for `count` new elements at an insertion point, or undefined if the gap is too small. */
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
  // The most recent insertions were on the side with the smaller gap.
  const gapBefore = from - (neighbors.beforeLeft ?? Number.NEGATIVE_INFINITY);
  const gapAfter = (neighbors.afterRight ?? Number.POSITIVE_INFINITY) - to;
  if (gapBefore === gapAfter) return evenlySpaced(from, step, count);
  const closeStep = Math.min(step, Math.max(CLOSE_GAP_MIN, Math.floor(Math.min(gapBefore, gapAfter) / 8)));
  return evenlySpaced(gapBefore < gapAfter ? from : to - closeStep * (count + 1), closeStep, count);
}

/** Returns `count` labels after `from`, `step` apart. */
function evenlySpaced(from: number, step: number, count: number): readonly number[] {
  return Array.from({ length: count }, (_, i) => from + step * (i + 1));
}

export interface Window {
  readonly from: number;
  readonly to: number;
}

/**
 * Returns the smallest aligned window around `label` that has space for `count` more elements. `countIn`
 * returns the number of elements in a window.
 */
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

/** Returns `count` labels that are spread evenly over the window. */
export function spreadLabels({ from, to }: Window, count: number): readonly number[] {
  return evenlySpaced(from - 1, Math.floor((to - from) / count), count);
}
