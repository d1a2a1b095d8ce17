/** Selects the candidates of a KNN query, and computes their exact distances. */

import { keyNameOf, postingRow } from '../../slot/model/secondary-index.js';
import type { IndexDefinition, VectorField } from '../index/definition.js';
import { distanceFrom } from '../index/vectors.js';
import type { Knn } from '../query/syntax.js';
import { ApproximateIndex } from './approximate-index.js';
import { addMatch, combine, type Matches, UNSCORED } from './matches.js';
import type { PostingSource, StoredPostings } from './sources.js';
import { prefixRange, termOf } from './terms.js';

const VECTORS_PER_BATCH = 256;
/** If a filter passes at most this many documents, all of them are measured. */
const EXACT_FILTER_MAX = 1000;
/** As in Redis. It stands for the calibrated number of probed cells, which other values scale. */
const DEFAULT_EF_RUNTIME = 10;
/** Extra candidates make up for quantization errors, and for keys that are written while the query runs. */
const EXTRA_CANDIDATES_MIN = 8;
const EXTRA_CANDIDATES_SHARE = 0.25;
/** A query for more than this share of the documents gains little from the approximate index. */
const CANDIDATE_SHARE_MAX = 0.25;
/** Limits the time for which the scan of one cell blocks other clients. */
const CANDIDATES_MAX = 2000;

/** Returns the filter's matches that are probably nearest, or the filter itself if the search is exact. */
export async function selectCandidates(
  index: IndexDefinition,
  stored: StoredPostings,
  knn: Knn,
  filter: Matches | undefined,
): Promise<Matches | undefined> {
  const { algorithm, tuning } = index.fields[knn.field] as VectorField;
  if (algorithm !== 'HNSW' || (filter !== undefined && filter.size <= EXACT_FILTER_MAX)) return filter;
  const { reader } = stored;
  const approximate = ApproximateIndex.of(reader, index, knn.field);
  const passing = Math.min(approximate.size, filter?.size ?? approximate.size);
  const count =
    Math.ceil(knn.k * (1 + EXTRA_CANDIDATES_SHARE)) + EXTRA_CANDIDATES_MIN + reader.changedKeys.size;
  if (count > Math.min(CANDIDATES_MAX, passing * CANDIDATE_SHARE_MAX)) return filter;
  const efRuntime = Math.max(1, (knn.effort ?? tuning.EF_RUNTIME) || DEFAULT_EF_RUNTIME);
  // With a filter, more cells are probed, so that they hold the same number of eligible vectors.
  const effort = (efRuntime / DEFAULT_EF_RUNTIME) * (approximate.size / passing);
  const keys = await approximate.findCandidates(knn.blob, {
    count,
    effort,
    filter,
    pause: () => stored.pause(),
  });
  return keys === undefined ? filter : new Map(keys.map((key) => [key, filter?.get(key) ?? UNSCORED]));
}

/**
 * Returns the documents that pass the filter and have a vector, each with its distance. An undefined filter passes
 * all documents.
 */
export async function measureDistances(
  index: IndexDefinition,
  source: PostingSource,
  knn: Knn,
  filter: Matches | undefined,
): Promise<Matches> {
  const distanceTo = distanceFrom(index.fields[knn.field] as VectorField, index.keyType, knn.blob);
  const term = termOf(index.id, knn.field);
  const matches: Matches = new Map();
  const add = (key: string, vectors: string): void => {
    const distances = [[knn.distanceName!, distanceTo(vectors)] as const];
    addMatch(matches, key, combine({ score: 0, distances }, filter?.get(key) ?? UNSCORED));
  };
  if (filter === undefined) {
    await source.scan(prefixRange(term), (row, vectors) => add(keyNameOf(row), vectors));
    return matches;
  }
  const keys = [...filter.keys()];
  for (let from = 0; from < keys.length; from += VECTORS_PER_BATCH) {
    const batch = keys.slice(from, from + VECTORS_PER_BATCH);
    const values = await source.getMany(batch.map((key) => postingRow(term, key)));
    values.forEach((vectors, at) => {
      if (vectors !== undefined) add(batch[at]!, vectors);
    });
  }
  return matches;
}
