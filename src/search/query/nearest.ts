/** Computes the distances for a KNN query. */
import { keyNameOf, postingRow } from '../../slot/model/secondary-index.js';
import type { IndexDefinition, VectorField } from '../index/definition.js';
import { prefixRange, termOf } from '../index/terms.js';
import { distanceFrom } from '../index/vectors.js';
import { addMatch, combine, type Matches, UNSCORED } from './matches.js';
import type { PostingSource } from './sources.js';
import type { Knn } from './syntax.js';

const VECTORS_PER_BATCH = 256;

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
