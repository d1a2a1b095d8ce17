/** The order of hits, which the slots and the coordinator share. Ties are broken by key, so pages never overlap. */

import { findField, type IndexDefinition } from '../index/definition.js';
import { sortTermOf } from '../index/field-values.js';
import type { Hit, SortOrder } from '../messages.js';
import { compareNaturally } from '../storage/sorting.js';

export type HitOrder = (a: Hit, b: Hit) => number;

const byKey: HitOrder = (a, b) => compareNaturally(a.key, b.key);
const byScore: HitOrder = (a, b) => b.score - a.score || byKey(a, b);
export const byKnnDistance: HitOrder = (a, b) => a.distances![0]![1] - b.distances![0]![1] || byKey(a, b);

/** Hits that lack the sort field come last in either direction. */
export function hitOrder(
  index: IndexDefinition,
  sortBy: SortOrder | undefined,
  distanceNames: readonly string[],
): HitOrder {
  if (sortBy === undefined) return byScore;
  const { name, isDescending } = sortBy;
  const field = distanceNames.includes(name) ? undefined : findField(index, name);
  const keyOf = ({ distances, sortValue }: Hit): number | string | undefined => {
    if (field === undefined) return distances?.find(([distanceName]) => distanceName === name)?.[1];
    if (sortValue === undefined) return undefined;
    if (field.type === 'NUMERIC') return Number(sortValue);
    return sortTermOf(index, field, sortValue);
  };
  return (a, b) => {
    const [first, second] = [keyOf(a), keyOf(b)];
    if (first === undefined || second === undefined)
      return Number(first === undefined) - Number(second === undefined) || byKey(a, b);
    return (isDescending ? -1 : 1) * compareNaturally(first, second) || byKey(a, b);
  };
}
