/**
 * The t-digest (Dunning's merging digest), which summarizes a distribution as *centroids*. Each centroid has
 * a mean and a weight, which is the number of observations that it represents. Centroids near the tails are
 * kept small, so extreme quantiles are nearly exact.
 *
 * New observations are appended after the merged centroids as unmerged (`waiting`) centroids. When the array
 * is full, all centroids are sorted and neighbors are merged where the size limit allows. A read merges a
 * private copy first, because it must not modify the value.
 *
 * - header: f64 compression | f64 lowest | f64 highest | f64 merged weight | f64 unmerged weight | f64 merges
 *   | u32 merged count | u32 unmerged count
 * - each centroid: f64 mean | f64 weight
 */
import { FINITE_MEANS_LEVEL } from '../../cluster/features.js';
import type { EditableSparseBytes, SparseBytes } from '../../slot/model/txn.js';
import { logarithm } from './logarithm.js';

export interface TDigestHeader {
  readonly compression: number;
  /** The lowest and highest observations. In an empty t-digest, `lowest` is greater than `highest`. */
  readonly lowest: number;
  readonly highest: number;
  readonly merged: number;
  /** The number of unmerged centroids, which are stored after the merged ones. */
  readonly waiting: number;
  readonly mergedWeight: number;
  readonly waitingWeight: number;
  /** The number of merge passes so far. */
  readonly merges: number;
}

export interface Centroid {
  readonly mean: number;
  readonly weight: number;
}

const HEADER_BYTES = 56;
export const CENTROID_BYTES = 16;

export function emptyTDigest(compression: number): TDigestHeader {
  return {
    compression,
    lowest: Number.MAX_VALUE,
    highest: -Number.MAX_VALUE,
    merged: 0,
    waiting: 0,
    mergedWeight: 0,
    waitingWeight: 0,
    merges: 0,
  };
}

/** Returns the maximum number of centroids for a compression. */
export function centroidCapacity(compression: number): number {
  return 6 * Math.floor(compression) + 10;
}

const DOUBLE_FIELDS = [
  'compression',
  'lowest',
  'highest',
  'mergedWeight',
  'waitingWeight',
  'merges',
] as const;

export function encodeTDigestHeader(head: TDigestHeader): Buffer {
  const out = Buffer.alloc(HEADER_BYTES);
  DOUBLE_FIELDS.forEach((name, i) => void out.writeDoubleLE(head[name], 8 * i));
  out.writeUInt32LE(head.merged, 48);
  out.writeUInt32LE(head.waiting, 52);
  return out;
}

export function decodeTDigestHeader(head: Buffer): TDigestHeader {
  const [compression, lowest, highest, mergedWeight, waitingWeight, merges] = DOUBLE_FIELDS.map((_, i) =>
    head.readDoubleLE(8 * i),
  ) as [number, number, number, number, number, number];
  const [merged, waiting] = [head.readUInt32LE(48), head.readUInt32LE(52)];
  return { compression, lowest, highest, merged, waiting, mergedWeight, waitingWeight, merges };
}

export function encodeCentroids(centroids: readonly Centroid[]): Buffer {
  const out = Buffer.alloc(CENTROID_BYTES * centroids.length);
  centroids.forEach(({ mean, weight }, i) => {
    out.writeDoubleLE(mean, CENTROID_BYTES * i);
    out.writeDoubleLE(weight, CENTROID_BYTES * i + 8);
  });
  return out;
}

export function readCentroids({ merged, waiting }: TDigestHeader, bytes: SparseBytes): Centroid[] {
  const all = bytes.slice(0, CENTROID_BYTES * (merged + waiting));
  return Array.from({ length: merged + waiting }, (_, i) => ({
    mean: all.readDoubleLE(CENTROID_BYTES * i),
    weight: all.readDoubleLE(CENTROID_BYTES * i + 8),
  }));
}

/** A t-digest in memory, normally with all of its centroids merged. */
export interface MergedTDigest {
  readonly head: TDigestHeader;
  readonly centroids: readonly Centroid[];
}

export function merged(head: TDigestHeader, bytes: SparseBytes, featureLevel: number): MergedTDigest {
  return mergeCentroids({ head, centroids: readCentroids(head, bytes) }, featureLevel);
}

function mergeCentroids({ head, centroids }: MergedTDigest, featureLevel: number): MergedTDigest {
  if (head.waiting === 0) return { head, centroids };
  const weight = head.mergedWeight + head.waitingWeight;
  const areMeansFinite = featureLevel >= FINITE_MEANS_LEVEL;
  // The order in which `sort` leaves NaN depends on the version of V8. Older data and dumps may contain such means.
  const sortable = areMeansFinite ? centroids.map((centroid) => withFiniteMean(centroid, head)) : centroids;
  // Entries of earlier levels need the order of Node.js 20, which `toSorted` still has and `sort` does not.
  const sorted = sortable.toSorted((a, b) => a.mean - b.mean);
  const meanOf = areMeansFinite ? finiteMeanOf : incrementalMeanOf;
  const result = weight <= 1 ? sorted : mergeNeighbors(sorted, weight, head.compression, meanOf);
  const counts = { merged: result.length, waiting: 0, mergedWeight: weight, waitingWeight: 0 };
  return { head: { ...head, ...counts, merges: head.merges + 1 }, centroids: result };
}

function withFiniteMean(centroid: Centroid, { lowest, highest }: TDigestHeader): Centroid {
  if (Number.isFinite(centroid.mean)) return centroid;
  const nearest = centroid.mean > 0 ? highest : lowest;
  return { mean: Number.isFinite(nearest) ? nearest : 0, weight: centroid.weight };
}

/** The formula of Redis, which overflows if the means are far enough apart. */
function incrementalMeanOf(low: Centroid, high: Centroid): number {
  return low.mean + ((high.mean - low.mean) * high.weight) / (low.weight + high.weight);
}

function finiteMeanOf(low: Centroid, high: Centroid): number {
  const mean = incrementalMeanOf(low, high);
  if (Number.isFinite(mean)) return mean;
  const share = high.weight / (low.weight + high.weight);
  return Math.min(high.mean, Math.max(low.mean, low.mean * (1 - share) + high.mean * share));
}

/**
 * Merges adjacent centroids if their combined weight is a small enough fraction of the total. The limit
 * shrinks toward the tails.
 */
function mergeNeighbors(
  sorted: readonly Centroid[],
  weight: number,
  compression: number,
  meanOf: (low: Centroid, high: Centroid) => number,
): Centroid[] {
  const scale = compression / (2 * Math.PI * weight * logarithm(weight));
  const merged: Centroid[] = [];
  let last = sorted[0]!;
  let before = 0;
  for (const next of sorted.slice(1)) {
    const combinedWeight = last.weight + next.weight;
    const [from, to] = [before / weight, (before + combinedWeight) / weight];
    const size = combinedWeight * scale;
    if (size <= from * (1 - from) && size <= to * (1 - to)) {
      last = { mean: meanOf(last, next), weight: combinedWeight };
      continue;
    }
    before += last.weight;
    merged.push(last);
    last = next;
  }
  merged.push(last);
  return merged;
}

/** Adds centroids to the t-digest stored in `bytes`. Returns the header that the caller must save. */
export function addCentroids(
  head: TDigestHeader,
  bytes: EditableSparseBytes,
  added: readonly Centroid[],
  featureLevel: number,
): TDigestHeader {
  const capacity = centroidCapacity(head.compression);
  let current = head;
  let waiting: Centroid[] = [];
  const flush = (): void => {
    bytes.write(
      CENTROID_BYTES * (current.merged + current.waiting - waiting.length),
      encodeCentroids(waiting),
    );
    waiting = [];
  };
  for (const centroid of added) {
    if (current.merged + current.waiting >= capacity - 1) {
      flush();
      const result = merged(current, bytes, featureLevel);
      bytes.write(0, encodeCentroids(result.centroids));
      current = result.head;
    }
    waiting.push(centroid);
    current = {
      ...current,
      waiting: current.waiting + 1,
      waitingWeight: current.waitingWeight + centroid.weight,
      lowest: Math.min(current.lowest, centroid.mean),
      highest: Math.max(current.highest, centroid.mean),
    };
  }
  flush();
  return current;
}

export function totalWeight({ mergedWeight, waitingWeight }: TDigestHeader): number {
  return mergedWeight + waitingWeight;
}

/** Returns the fraction of observations below `value`, counting half of those equal to it. */
export function cdf({ head, centroids }: MergedTDigest, value: number): number {
  const { lowest, highest, mergedWeight: total } = head;
  const first = centroids[0];
  const last = centroids.at(-1);
  if (first === undefined || last === undefined) return Number.NaN;
  if (value < lowest) return 0;
  if (value > highest) return 1;
  if (centroids.length === 1)
    return value - lowest <= highest - lowest ? 0.5 : (value - lowest) / (highest - lowest);
  if (value < first.mean) return tailBelow(value, lowest, first) / total;
  if (value > last.mean) return 1 - tailBelow(-value, -highest, { ...last, mean: -last.mean }) / total;
  return weightBelow(centroids, value, total) / total;
}

/**
 * Estimates the number of observations below a value that is between the minimum (`end`, known exactly) and
 * the mean of the first centroid.
 */
function tailBelow(value: number, end: number, { mean, weight }: Centroid): number {
  return value === end ? 0.5 : 1 + ((value - end) / (mean - end)) * (weight / 2 - 1);
}

function weightBelow(centroids: readonly Centroid[], value: number, total: number): number {
  let before = 0;
  for (let i = 0; i < centroids.length - 1; i++) {
    const [current, next] = [centroids[i]!, centroids[i + 1]!];
    if (current.mean === value) return before + weightAt(centroids, i, value) / 2;
    if (current.mean < value && value < next.mean) return before + interpolateWeight(current, next, value);
    before += current.weight;
  }
  return total - 0.5;
}

/** Returns the total weight of the centroids from index `i` on whose mean equals `value`. */
function weightAt(centroids: readonly Centroid[], i: number, value: number): number {
  let weight = 0;
  for (let at = i; at < centroids.length && centroids[at]!.mean === value; at++)
    weight += centroids[at]!.weight;
  return weight;
}

/**
 * Interpolates the weight below `value` between two centroids. A centroid of weight 1 is exactly at its mean,
 * so it is excluded from the interpolation.
 */
function interpolateWeight(current: Centroid, next: Centroid, value: number): number {
  const [isSingle, isNextSingle] = [current.weight === 1, next.weight === 1];
  if (isSingle && isNextSingle) return 1;
  const [left, right] = [isSingle ? 0.5 : 0, isNextSingle ? 0.5 : 0];
  const weight = (current.weight + next.weight) / 2 - left - right;
  return current.weight / 2 + left + (weight * (value - current.mean)) / (next.mean - current.mean);
}

/** Returns the value below which the given fraction (0 to 1) of observations falls. */
export function quantile(digest: MergedTDigest, fraction: number): number {
  const { head, centroids } = digest;
  const [first] = centroids;
  const last = centroids.at(-1);
  if (first === undefined || last === undefined) return Number.NaN;
  if (centroids.length === 1) return first.mean;
  const { lowest, highest, mergedWeight: total } = head;
  const index = fraction * total;
  if (index < 1) return lowest;
  if (first.weight > 1 && index < first.weight / 2)
    return lowest + ((index - 1) / (first.weight / 2 - 1)) * (first.mean - lowest);
  if (index > total - 1) return highest;
  if (last.weight > 1 && total - index <= last.weight / 2)
    return highest - ((total - index - 1) / (last.weight / 2 - 1)) * (highest - last.mean);
  let before = first.weight / 2;
  for (let i = 0; i < centroids.length - 1; i++) {
    const [current, next] = [centroids[i]!, centroids[i + 1]!];
    const weight = (current.weight + next.weight) / 2;
    if (before + weight > index)
      return interpolateValue(current, next, index - before, before + weight - index);
    before += weight;
  }
  return highest;
}

/**
 * Interpolates a value between two centroids. `after` is the weight from `current` to the target, and `ahead`
 * is the weight from the target to `next`.
 */
function interpolateValue(current: Centroid, next: Centroid, after: number, ahead: number): number {
  const [isSingle, isNextSingle] = [current.weight === 1, next.weight === 1];
  if (isSingle && after < 0.5) return current.mean;
  if (isNextSingle && ahead <= 0.5) return next.mean;
  const [left, right] = [after - (isSingle ? 0.5 : 0), ahead - (isNextSingle ? 0.5 : 0)];
  const value = (current.mean * right + next.mean * left) / (left + right);
  return Math.max(current.mean, Math.min(value, next.mean));
}

/** Returns the mean of the observations between the quantiles `low` and `high`. */
export function trimmedMeanOf({ head, centroids }: MergedTDigest, low: number, high: number): number {
  const [first] = centroids;
  if (first === undefined) return Number.NaN;
  if (centroids.length === 1) return first.mean;
  const from = Math.floor(head.mergedWeight * low);
  const to = Math.ceil(head.mergedWeight * high);
  let [before, sum, count] = [0, 0, 0];
  for (const { mean, weight } of centroids) {
    const skipped = Math.min(Math.max(0, from - before), weight);
    const included = Math.min(Math.max(0, to - before), weight - skipped);
    before += weight;
    sum += mean * included;
    count += included;
    if (before >= to) break;
  }
  return sum / count;
}

/** Combines several t-digests into a new one. */
export function mergeTDigests(
  digests: readonly MergedTDigest[],
  compression: number,
  featureLevel: number,
): MergedTDigest {
  const capacity = centroidCapacity(compression);
  let result: MergedTDigest = { head: emptyTDigest(compression), centroids: [] };
  for (const { head, centroids } of digests) {
    result = mergeCentroids(result, featureLevel);
    for (let from = 0; from < centroids.length;) {
      const freeCapacity = Math.max(0, capacity - 1 - result.centroids.length);
      const batch = centroids.slice(from, from + freeCapacity);
      from += freeCapacity;
      const weight = batch.reduce((sum, a) => sum + a.weight, result.head.waitingWeight);
      const waiting = result.head.waiting + batch.length;
      result = {
        head: { ...result.head, waiting, waitingWeight: weight },
        centroids: [...result.centroids, ...batch],
      };
      if (from < centroids.length) result = mergeCentroids(result, featureLevel);
    }
    const lowest = Math.min(result.head.lowest, head.lowest);
    result = {
      ...result,
      head: { ...result.head, lowest, highest: Math.max(result.head.highest, head.highest) },
    };
  }
  return result;
}
