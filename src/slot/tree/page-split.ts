/**
 * Decides where an overfull page is cut, and when a page is underfull. Pure.
 *
 * Pieces are `pageBytesTarget` at most, except one that is a single larger entry or has three children at most: an inner page
 * with a single child would not be worth its level.
 * - `even`: halves, again where a half is still too large, so that there is room on both sides of whatever comes next
 * - `first`: pieces are filled from the first row on, and the rest is at the end, where the next rows are expected
 * - `last`: the same from the other end
 */
import { cellCount, sizeOfCells, type TreePage } from './page.js';

export type FillPolicy = 'even' | 'first' | 'last';

/** The rows at which pieces begin, the first of them 0; none for a page without rows. */
export function computeSplitPoints(page: TreePage, bytesTarget: number, fillPolicy: FillPolicy): number[] {
  const cells = cellCount(page);
  if (cells === 0) return [];
  if (fitsInPage(page, 0, cells, bytesTarget)) return [0];
  if (fillPolicy === 'even') return splitEvenly(page, bytesTarget);
  return fillPolicy === 'first' ? fillForward(page, bytesTarget) : fillBackward(page, bytesTarget);
}

/** Whether these rows may be one page. */
export function fitsInPage(page: TreePage, from: number, to: number, bytesTarget: number): boolean {
  return to - from <= unsplittableCells(page) || sizeOfCells(page, from, to) <= bytesTarget;
}

/** Pages with this many rows are never cut for their size. */
export function unsplittableCells(page: TreePage): number {
  return page.kind === 'leaf' ? 1 : 3;
}

/** A page is joined with a neighbour when it is smaller than this part of the target. */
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

/** The row that halves the bytes most evenly, with at least two children on either side of an inner page. */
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
