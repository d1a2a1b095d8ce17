/**
 * Chooses what to merge. One rule covers all cases: runs are merged once the smaller ones add up to a *ratio* of the largest. A
 * high ratio rewrites each entry less often, and a low one leaves fewer runs for queries to read.
 */

import { isBefore, type Position } from '../../slot/model/position.js';
import { maxOf, sumOf } from '../../util/lists.js';
import { straddles } from '../state/records.js';
import type { Segment } from '../storage/segment.js';

const RATIOS = { busy: 9, patches: 2, memory: 1, idle: 1 / 8 };
/** They bound the time and the disk space of one merge. */
const SEGMENT_LIMITS = { bytes: 256 * 1024 * 1024, documents: 2 ** 21 };
/** An idle index makes no segment larger than this, at which the fixed cost of querying one no longer matters. */
const IDLE_DOCUMENTS_MAX = 2 ** 18;
/** Added to the size of a stored run, because even a tiny one costs each query a lookup. */
const RUN_COST_BYTES = 32 * 1024;
/** A segment is rewritten once its patches concern this share of its documents. */
const PATCHED_SHARE_MAX = 0.3;

/** The runs of the segments from `firstRun` on become one run. */
export interface MergePlan {
  readonly segments: readonly Segment[];
  readonly firstRun: number;
}

/** Returns how many of the first runs to merge. */
function countToMerge(sizes: readonly number[], ratio: number): number {
  let [count, sum, largest] = [0, 0, 0];
  for (const [at, size] of sizes.entries()) {
    sum += size;
    largest = Math.max(largest, size);
    if (at > 0 && sum - largest >= ratio * largest) count = at + 1;
  }
  return count;
}

function fillOf({ bytes, size }: Segment): number {
  return Math.max(bytes / SEGMENT_LIMITS.bytes, size / SEGMENT_LIMITS.documents);
}

/** The segments that may be merged with each other, smallest first. A split key keeps its two sides apart. */
function groupsOf(segments: readonly Segment[], boundary: Position | undefined): readonly Segment[][] {
  const small = segments
    .filter((segment) => fillOf(segment) < 1 / 2 && !straddles(segment.extent, boundary))
    .sort((a, b) => a.bytes - b.bytes);
  return [true, false].map((isLeft) =>
    small.filter(({ extent }) => isLeftOf(extent.first, boundary) === isLeft),
  );
}

export function isLeftOf(position: Position, boundary: Position | undefined): boolean {
  return boundary === undefined || isBefore(position, boundary);
}

/** Plans a merge of the runs that no commit has taken. Before a commit, it merges all of them. */
export function planInMemory(
  segments: readonly Segment[],
  boundary: Position | undefined,
  isCommitting: boolean,
): MergePlan | undefined {
  const ratio = isCommitting ? 0 : RATIOS.memory;
  for (const group of groupsOf(
    segments.filter(({ base }) => base.name === undefined),
    boundary,
  )) {
    const count = countToMerge(
      group.map(({ bytes }) => bytes),
      ratio,
    );
    if (count > 0) return { segments: group.slice(0, count), firstRun: 0 };
  }
  for (const segment of segments) {
    const patches = segment.runs.slice(1).filter(({ name }) => name === undefined);
    const count = countToMerge(patches.map(({ header }) => header.bytes).reverse(), ratio);
    if (count > 0) return { segments: [segment], firstRun: segment.runs.length - count };
  }
  return undefined;
}

/** Plans a merge that leaves less data than it reads. */
export function planCleanup(segments: readonly Segment[]): MergePlan | undefined {
  for (const segment of segments.toSorted((a, b) => b.runs.length - a.runs.length)) {
    const patches = segment.runs.slice(1).reverse();
    const count = countToMerge(
      patches.map(({ header }) => header.bytes + RUN_COST_BYTES),
      RATIOS.patches,
    );
    if (sumOf(patches, ({ header }) => header.documents) >= PATCHED_SHARE_MAX * segment.size)
      return { segments: [segment], firstRun: 0 };
    if (count > 0) return { segments: [segment], firstRun: segment.runs.length - count };
  }
  return undefined;
}

export function planGrowth(
  segments: readonly Segment[],
  boundary: Position | undefined,
  isIdle: boolean,
): MergePlan | undefined {
  const choose = (group: readonly Segment[], ratio: number): Segment[] =>
    group.slice(
      0,
      countToMerge(
        group.map(({ bytes }) => bytes + RUN_COST_BYTES),
        ratio,
      ),
    );
  for (const group of groupsOf(segments, boundary)) {
    let chosen = choose(group, RATIOS.busy);
    if (chosen.length === 0 && isIdle) {
      while (sumOf(group, ({ size }) => size) > IDLE_DOCUMENTS_MAX) group.pop();
      chosen = choose(group, RATIOS.idle);
    }
    while (sumOf(chosen, fillOf) > 1) chosen.pop();
    if (chosen.length > 1) return { segments: chosen, firstRun: 0 };
  }
  return undefined;
}

/** Returns how many runs await a merge, which is a measure of the work that they add to a query. */
export function backlogOf(segments: readonly Segment[]): number {
  return maxOf(
    segments.map(({ runs }) => runs.length),
    groupsOf(segments, undefined)[0]!.length,
  );
}
