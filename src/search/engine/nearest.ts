/** KNN and `VECTOR_RANGE`. The index narrows the candidates down, and their exact vectors come from the documents. */

import type { Reservation } from '../../runtime/memory/account.js';
import { sumOf } from '../../util/lists.js';
import type { VectorField } from '../index/definition.js';
import { distanceFrom } from '../index/vectors.js';
import type { Knn, VectorProbe } from '../query/syntax.js';
import type { Segment } from '../storage/segment.js';
import { compareNaturally, sortInSteps, TopItems } from '../storage/sorting.js';
import { CellScan, type Collector } from './cell-scan.js';
import { BitmapIterator, type DocIterator, forEachMatch } from './iterators.js';
import { type DocRef, keysOf, type MatchSet } from './match-set.js';
import type { Snapshot } from './snapshot.js';

const CANDIDATE_BYTES = 100;
/** Reading a document takes about as long as scanning this many bytes of packed vectors. */
const SCANNED_BYTES_PER_DOCUMENT = 25_000;
const MEASURED_PER_BATCH = { min: 4, max: 256 };
/** A range has no number of results, so the scan is as thorough as for this many. */
const RANGE_RESULTS = 10;

export interface Neighbor extends DocRef {
  readonly key: string;
  readonly distance: number;
}

interface Candidate extends DocRef {
  /** The exact distance is at least this. */
  bound: number;
}

/** Collects the documents that may be among the nearest `k`, given the errors of the estimates. */
class Candidates implements Collector {
  threshold = Number.POSITIVE_INFINITY;
  private readonly bySegment = new Map<Segment, Map<number, Candidate>>();
  /** One for each document, although it may have several vectors. */
  private readonly upperBounds: TopItems<number>;

  constructor(
    k: number,
    private readonly memory: Reservation,
  ) {
    this.upperBounds = new TopItems(k, compareNaturally);
  }

  get remaining(): readonly Candidate[] {
    return [...this.bySegment.values()].flatMap((found) =>
      [...found.values()].filter(({ bound }) => bound <= this.threshold),
    );
  }

  add(segment: Segment, doc: number, distance: number, error: number): boolean {
    if (!this.bySegment.has(segment)) this.bySegment.set(segment, new Map());
    const found = this.bySegment.get(segment)!;
    const known = found.get(doc);
    if (known !== undefined) {
      known.bound = Math.min(known.bound, distance - error);
      return false;
    }
    this.memory.grow(CANDIDATE_BYTES);
    found.set(doc, { segment, doc, bound: distance - error });
    const isKept = this.upperBounds.add(distance + error);
    this.threshold = this.upperBounds.worst ?? Number.POSITIVE_INFINITY;
    return isKept;
  }
}

/** Returns a function that reads documents, and leaves out those that have expired or have no vector. */
function measurer(
  snapshot: Snapshot,
  { field, blob }: VectorProbe,
): (refs: readonly DocRef[]) => Promise<readonly Neighbor[]> {
  const distanceTo = distanceFrom(snapshot.index.fields[field] as VectorField, snapshot.index.keyType, blob);
  return async (refs) => {
    const keys = await keysOf(snapshot, refs);
    const distances = await snapshot.readDocuments(keys, (document) => {
      const vectors = document.valuesOf(field);
      return vectors === 'invalid' || vectors.length === 0 ? undefined : distanceTo(vectors.join(''));
    });
    return refs
      .map(({ segment, doc }, at) => ({ segment, doc, key: keys[at]!, distance: distances[at]! }))
      .filter(({ distance }) => distance !== undefined);
  };
}

/** Returns the nearest matches in order. */
export async function findNearest(
  snapshot: Snapshot,
  knn: Knn,
  sets: readonly MatchSet[],
): Promise<readonly Neighbor[]> {
  const { task, memory, index } = snapshot;
  const matches = sumOf(sets, ({ count }) => count);
  if (knn.k === 0 || matches === 0) return [];
  const packedBytes =
    sumOf(sets, ({ segment }) => segment.base.header.vectors[knn.field]?.count ?? 0) *
    (index.fields[knn.field] as VectorField).dimensions;
  const isSelective =
    snapshot.hasAllColumns &&
    sets.every(({ docs }) => docs !== undefined) &&
    matches * SCANNED_BYTES_PER_DOCUMENT < packedBytes;
  const measure = measurer(snapshot, knn);
  for (let wanted = knn.k; ; wanted *= 4) {
    const candidates = new Candidates(wanted, memory);
    if (!isSelective) await new CellScan(snapshot, knn, candidates).run(sets, wanted, knn.effort);
    else
      for (const { segment, docs } of sets)
        await forEachMatch(
          task,
          new BitmapIterator(docs!),
          (doc) => void candidates.add(segment, doc, 0, Number.POSITIVE_INFINITY),
        );
    const sorted = await sortInSteps(candidates.remaining, task.pause, (a, b) =>
      compareNaturally(a.bound, b.bound),
    );
    const top = new TopItems<Neighbor>(
      knn.k,
      (a, b) => a.distance - b.distance || compareNaturally(a.key, b.key),
    );
    const mayBeNearer = ({ bound }: Candidate): boolean => bound <= (top.worst?.distance ?? bound);
    for (let at = 0; at < sorted.length && mayBeNearer(sorted[at]!);) {
      const batch = sorted.slice(
        at,
        at + Math.min(MEASURED_PER_BATCH.max, Math.max(MEASURED_PER_BATCH.min, Math.abs(at - knn.k))),
      );
      for (const neighbor of await measure(batch.filter(mayBeNearer))) top.add(neighbor);
      at += batch.length;
    }
    const hasEnough = (top.worst?.distance ?? Number.POSITIVE_INFINITY) <= candidates.threshold;
    if (hasEnough || !snapshot.mayHaveExpired) return top.sorted(task.pause);
  }
}

/** Returns one iterator for each segment. */
export async function findInRange(
  snapshot: Snapshot,
  node: VectorProbe & { readonly radius: number },
): Promise<readonly DocIterator[]> {
  const { radius, distanceName: name } = node;
  const found = new Map(
    snapshot.segments.map((segment) => [
      segment,
      { docs: snapshot.newSet(segment), distances: new Map<number, number>() },
    ]),
  );
  const uncertain: DocRef[] = [];
  const add: Collector['add'] = (segment, doc, distance, error) => {
    if (name === undefined && distance + error <= radius) found.get(segment)!.docs.add(doc);
    else {
      snapshot.memory.grow(CANDIDATE_BYTES);
      uncertain.push({ segment, doc });
    }
    return true;
  };
  const sets = snapshot.segments.map((segment) => ({ segment, count: segment.size, docs: undefined }));
  await new CellScan(snapshot, node, { threshold: radius, add }).run(sets, RANGE_RESULTS);
  const measure = measurer(snapshot, node);
  for (let at = 0; at < uncertain.length; at += MEASURED_PER_BATCH.max)
    for (const { segment, doc, distance } of await measure(
      uncertain.slice(at, at + MEASURED_PER_BATCH.max),
    )) {
      if (distance > radius) continue;
      found.get(segment)!.docs.add(doc);
      found.get(segment)!.distances.set(doc, distance);
    }
  return Array.from(
    found.values(),
    ({ docs, distances }) => new BitmapIterator(docs, name === undefined ? undefined : { name, distances }),
  );
}
