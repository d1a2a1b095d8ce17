/**
 * B+tree page split policy: decides where to split an overfull page, and when a page is underfull. All
 * functions are pure.
 *
 * A page consists of *cells*: entries in a leaf, and references to children in an inner page.
 *
 * Each resulting page is at most `pageBytesTarget` bytes, unless it holds a single oversized entry or at most
 * three children. (Splitting those would leave an inner page with one child, which wastes a level.) The fill
 * policy selects the split points:
 *
 * - `even`: split in half, recursively, so that each page has free space for later inserts.
 * - `first`: fill pages from the first cell on. The remainder goes in the last page, where the next inserts
 *   are expected.
 * - `last`: the mirror image of `first`.
 */
import { cellCount, sizeOfCells, type TreePage } from './page.js';

export type FillPolicy = 'even' | 'first' | 'last';

/**
 * Returns the index of the first cell of each resulting page, starting with 0. Returns no indexes for an
 * empty page.
 */
export function computeSplitPoints(page: TreePage, bytesTarget: number, fillPolicy: FillPolicy): number[] {
  const cells = cellCount(page);
  if (cells === 0) return [];
  if (fitsInPage(page, 0, cells, bytesTarget)) return [0];
  if (fillPolicy === 'even') return splitEvenly(page, bytesTarget);
  return fillPolicy === 'first' ? fillForward(page, bytesTarget) : fillBackward(page, bytesTarget);
}

/** Returns whether the cells in [`from`, `to`) can be stored as one page. */
export function fitsInPage(page: TreePage, from: number, to: number, bytesTarget: number): boolean {
  return to - from <= unsplittableCells(page) || sizeOfCells(page, from, to) <= bytesTarget;
}

/** Returns the number of cells up to which a page is never split, whatever its size. */
export function unsplittableCells(page: TreePage): number {
  return page.kind === 'leaf' ? 1 : 3;
}

/** A page smaller than this fraction of the target size is merged with a sibling. */
const UNDERFULL_FRACTION = 1 / 3;

export function isUnderfullSize(
  kind: TreePage['kind'],
  cells: number,
  sizeBytes: number,
  bytesTarget: number,
): boolean {
  return (kind === 'inner' && cells < 2) || sizeBytes < bytesTarget * UNDERFULL_FRACTION;
}

function splitEvenly(page: TreePage, bytesTarget: number): number[] {
  const splitPoints: number[] = [];
  const pending: [from: number, to: number][] = [[0, cellCount(page)]];
  for (let range = pending.pop(); range !== undefined; range = pending.pop()) {
    const [from, to] = range;
    if (fitsInPage(page, from, to, bytesTarget)) {
      splitPoints.push(from);
      continue;
    }
    const middle = findMidpoint(page, from, to);
    pending.push([middle, to], [from, middle]);
  }
  return splitPoints;
}

/**
 * Returns the index that divides the bytes most evenly. For an inner page, each side keeps at least two
 * children.
 */
function findMidpoint(page: TreePage, from: number, to: number): number {
  const cellsMin = page.kind === 'leaf' ? 1 : 2;
  let low = from + cellsMin;
  let high = to - cellsMin;
  while (low < high) {
    const index = (low + high) >>> 1;
    if (sizeOfCells(page, from, index) < sizeOfCells(page, index, to)) low = index + 1;
    else high = index;
  }
  const imbalance = (index: number): number =>
    Math.abs(sizeOfCells(page, from, index) - sizeOfCells(page, index, to));
  return low > from + cellsMin && imbalance(low - 1) <= imbalance(low) ? low - 1 : low;
}

function fillForward(page: TreePage, bytesTarget: number): number[] {
  const splitPoints = [0];
  for (let index = 1; index < cellCount(page); index++) {
    if (!fitsInPage(page, splitPoints.at(-1)!, index + 1, bytesTarget)) splitPoints.push(index);
  }
  return splitPoints;
}

function fillBackward(page: TreePage, bytesTarget: number): number[] {
  const splitPoints: number[] = [];
  let to = cellCount(page);
  for (let index = to - 1; index > 0; index--) {
    if (fitsInPage(page, index - 1, to, bytesTarget)) continue;
    splitPoints.push(index);
    to = index;
  }
  return [0, ...splitPoints.reverse()];
}
