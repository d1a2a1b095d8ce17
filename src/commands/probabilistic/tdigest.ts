/**
 * t-digests (Dunning's merging digest): a distribution as *centroids*, each a mean and how many observations it stands for; few of them at the
 * ends, so that high and low quantiles are nearly exact.
 *
 * What is added waits behind the merged centroids until there is no room left; then all are sorted, and neighbours merged that may be. Whoever
 * reads merges first: for itself alone, because a read changes nothing.
 *
 *   head   f64 compression | f64 lowest | f64 highest | u32 merged | u32 waiting | f64 weight of the merged | f64 of the waiting | f64 merges
 *   bytes  f64 mean | f64 weight     of each centroid
 */
import type { EditableSparseBytes, SparseBytes } from '../../slot/model/txn.js';
import { logarithm } from './logarithm.js';

export interface DigestHead {
  readonly compression: number;
  /** The lowest and the highest observation; the other way round while there is none. */
  readonly lowest: number;
  readonly highest: number;
  readonly merged: number;
  readonly waiting: number;
  readonly mergedWeight: number;
  readonly waitingWeight: number;
  readonly merges: number;
}

export interface Centroid {
  readonly mean: number;
  readonly weight: number;
}

const HEAD_BYTES = 56;
export const CENTROID_BYTES = 16;

export function emptyDigest(compression: number): DigestHead {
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

/** How many centroids there is room for. */
export function capacityOf(compression: number): number {
  return 6 * Math.floor(compression) + 10;
}

const DOUBLES = ['compression', 'lowest', 'highest', 'mergedWeight', 'waitingWeight', 'merges'] as const;

export function encodeDigest(head: DigestHead): Buffer {
  const out = Buffer.alloc(HEAD_BYTES);
  DOUBLES.forEach((name, i) => void out.writeDoubleLE(head[name], 8 * i));
  out.writeUInt32LE(head.merged, 48);
  out.writeUInt32LE(head.waiting, 52);
  return out;
}

export function digestOf(head: Buffer): DigestHead {
  const [compression, lowest, highest, mergedWeight, waitingWeight, merges] = DOUBLES.map((_, i) =>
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

export function centroidsOf({ merged, waiting }: DigestHead, bytes: SparseBytes): Centroid[] {
  const all = bytes.slice(0, CENTROID_BYTES * (merged + waiting));
  return Array.from({ length: merged + waiting }, (_, i) => ({
    mean: all.readDoubleLE(CENTROID_BYTES * i),
    weight: all.readDoubleLE(CENTROID_BYTES * i + 8),
  }));
}

/** A digest without waiting centroids. */
export interface Merged {
  readonly head: DigestHead;
  readonly centroids: readonly Centroid[];
}

export function merged(head: DigestHead, bytes: SparseBytes): Merged {
  return withAllMerged(head, centroidsOf(head, bytes));
}

export function withAllMerged(head: DigestHead, centroids: readonly Centroid[]): Merged {
  if (head.waiting === 0) return { head, centroids };
  const weight = head.mergedWeight + head.waitingWeight;
  const sorted = [...centroids].sort((one, other) => one.mean - other.mean);
  const together = weight <= 1 ? sorted : neighboursMerged(sorted, weight, head.compression);
  const rest = { merged: together.length, waiting: 0, mergedWeight: weight, waitingWeight: 0 };
  return { head: { ...head, ...rest, merges: head.merges + 1 }, centroids: together };
}

/** Two become one where what they stand for is a small part of all, the smaller the nearer it lies to an end. */
function neighboursMerged(sorted: readonly Centroid[], weight: number, compression: number): Centroid[] {
  const scale = compression / (2 * Math.PI * weight * logarithm(weight));
  const merged: Centroid[] = [];
  let last = sorted[0]!;
  let before = 0;
  for (const next of sorted.slice(1)) {
    const both = last.weight + next.weight;
    const [from, to] = [before / weight, (before + both) / weight];
    const size = both * scale;
    if (size <= from * (1 - from) && size <= to * (1 - to)) {
      last = { mean: last.mean + ((next.mean - last.mean) * next.weight) / both, weight: both };
      continue;
    }
    before += last.weight;
    merged.push(last);
    last = next;
  }
  merged.push(last);
  return merged;
}

/** Adds centroids to a digest that lies in `bytes`, and answers the head to save it with. */
export function addTo(head: DigestHead, bytes: EditableSparseBytes, added: readonly Centroid[]): DigestHead {
  const capacity = capacityOf(head.compression);
  let now = head;
  let waiting: Centroid[] = [];
  const flush = (): void => {
    bytes.write(CENTROID_BYTES * (now.merged + now.waiting - waiting.length), encodeCentroids(waiting));
    waiting = [];
  };
  for (const centroid of added) {
    if (now.merged + now.waiting >= capacity - 1) {
      flush();
      const whole = merged(now, bytes);
      bytes.write(0, encodeCentroids(whole.centroids));
      now = whole.head;
    }
    waiting.push(centroid);
    now = {
      ...now,
      waiting: now.waiting + 1,
      waitingWeight: now.waitingWeight + centroid.weight,
      lowest: Math.min(now.lowest, centroid.mean),
      highest: Math.max(now.highest, centroid.mean),
    };
  }
  flush();
  return now;
}

export function sizeOf({ mergedWeight, waitingWeight }: DigestHead): number {
  return mergedWeight + waitingWeight;
}

/** The share of observations below a value, half of those that are equal to it included. */
export function shareBelow({ head, centroids }: Merged, value: number): number {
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

/** Observations from the outermost one, which is known exactly, up to a value before the outermost centroid's mean. */
function tailBelow(value: number, end: number, { mean, weight }: Centroid): number {
  return value === end ? 0.5 : 1 + ((value - end) / (mean - end)) * (weight / 2 - 1);
}

function weightBelow(centroids: readonly Centroid[], value: number, total: number): number {
  let before = 0;
  for (let i = 0; i < centroids.length - 1; i++) {
    const [here, next] = [centroids[i]!, centroids[i + 1]!];
    if (here.mean === value) return before + weightAt(centroids, i, value) / 2;
    if (here.mean < value && value < next.mean) return before + between(here, next, value);
    before += here.weight;
  }
  return total - 0.5;
}

/** The weight of all centroids from the i-th on that lie at this very value. */
function weightAt(centroids: readonly Centroid[], i: number, value: number): number {
  let weight = 0;
  for (let at = i; at < centroids.length && centroids[at]!.mean === value; at++)
    weight += centroids[at]!.weight;
  return weight;
}

/** A single observation lies at its mean, and has no part in what lies between. */
function between(here: Centroid, next: Centroid, value: number): number {
  const [isSingle, isNextSingle] = [here.weight === 1, next.weight === 1];
  if (isSingle && isNextSingle) return 1;
  const [left, right] = [isSingle ? 0.5 : 0, isNextSingle ? 0.5 : 0];
  const weight = (here.weight + next.weight) / 2 - left - right;
  return here.weight / 2 + left + (weight * (value - here.mean)) / (next.mean - here.mean);
}

/** The value below which this share of all observations lies. `share`: from 0 to 1. */
export function valueAt(digest: Merged, share: number): number {
  const { head, centroids } = digest;
  const [first] = centroids;
  const last = centroids.at(-1);
  if (first === undefined || last === undefined) return Number.NaN;
  if (centroids.length === 1) return first.mean;
  const { lowest, highest, mergedWeight: total } = head;
  const index = share * total;
  if (index < 1) return lowest;
  if (first.weight > 1 && index < first.weight / 2)
    return lowest + ((index - 1) / (first.weight / 2 - 1)) * (first.mean - lowest);
  if (index > total - 1) return highest;
  if (last.weight > 1 && total - index <= last.weight / 2)
    return highest - ((total - index - 1) / (last.weight / 2 - 1)) * (highest - last.mean);
  let before = first.weight / 2;
  for (let i = 0; i < centroids.length - 1; i++) {
    const [here, next] = [centroids[i]!, centroids[i + 1]!];
    const weight = (here.weight + next.weight) / 2;
    if (before + weight > index) return valueBetween(here, next, index - before, before + weight - index);
    before += weight;
  }
  return highest;
}

/** `after` and `ahead`: observations from the one centroid to the place, and from there to the next. */
function valueBetween(here: Centroid, next: Centroid, after: number, ahead: number): number {
  const [isSingle, isNextSingle] = [here.weight === 1, next.weight === 1];
  if (isSingle && after < 0.5) return here.mean;
  if (isNextSingle && ahead <= 0.5) return next.mean;
  const [left, right] = [after - (isSingle ? 0.5 : 0), ahead - (isNextSingle ? 0.5 : 0)];
  const value = (here.mean * right + next.mean * left) / (left + right);
  return Math.max(here.mean, Math.min(value, next.mean));
}

/** The mean of what lies between two shares of all observations. */
export function meanBetween({ head, centroids }: Merged, low: number, high: number): number {
  const [first] = centroids;
  if (first === undefined) return Number.NaN;
  if (centroids.length === 1) return first.mean;
  const from = Math.floor(head.mergedWeight * low);
  const to = Math.ceil(head.mergedWeight * high);
  let [before, sum, count] = [0, 0, 0];
  for (const { mean, weight } of centroids) {
    const skipped = Math.min(Math.max(0, from - before), weight);
    const taken = Math.min(Math.max(0, to - before), weight - skipped);
    before += weight;
    sum += mean * taken;
    count += taken;
    if (before >= to) break;
  }
  return sum / count;
}

/** A new digest of all that these have. */
export function combined(digests: readonly Merged[], compression: number): Merged {
  const capacity = capacityOf(compression);
  let whole: Merged = { head: emptyDigest(compression), centroids: [] };
  for (const { head, centroids } of digests) {
    whole = withAllMerged(whole.head, whole.centroids);
    for (let from = 0; from < centroids.length; ) {
      const room = Math.max(0, capacity - 1 - whole.centroids.length);
      const some = centroids.slice(from, from + room);
      from += room;
      const weight = some.reduce((sum, one) => sum + one.weight, whole.head.waitingWeight);
      const waiting = whole.head.waiting + some.length;
      whole = {
        head: { ...whole.head, waiting, waitingWeight: weight },
        centroids: [...whole.centroids, ...some],
      };
      if (from < centroids.length) whole = withAllMerged(whole.head, whole.centroids);
    }
    const lowest = Math.min(whole.head.lowest, head.lowest);
    whole = {
      ...whole,
      head: { ...whole.head, lowest, highest: Math.max(whole.head.highest, head.highest) },
    };
  }
  return whole;
}
