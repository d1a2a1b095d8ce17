/**
 * Serializes t-digests in Redis' RDB module format. The centroids are merged first; then all means are
 * written, followed by all weights.
 */

import { MalformedValue } from '../../rdb/input.js';
import { doubleElement, integerElement } from '../../rdb/module-element-reader.js';
import type { ModuleType } from '../core/module-type.js';
import {
  CENTROID_BYTES,
  centroidCapacity,
  decodeTDigestHeader,
  encodeCentroids,
  encodeTDigestHeader,
  merged,
} from './tdigest.js';

const VERSION = 0;
const OVERHEAD_BYTES = 80;
/** Redis accepts almost any compression, but a value of 1,000 is already considered extremely large. */
export const compressionMax = 16_384;

export function tdigestMemoryUsage(compression: number): number {
  return OVERHEAD_BYTES + CENTROID_BYTES * centroidCapacity(compression);
}

export const tdigestType: ModuleType = {
  version: VERSION,
  *serialize(view, key) {
    const value = view.sparseBytes(key, 'TDIS-TYPE');
    const { head, centroids } = merged(decodeTDigestHeader(value.head!), value, view.featureLevel);
    for (const number of [head.compression, head.lowest, head.highest]) yield doubleElement(number);
    for (const count of [centroidCapacity(head.compression), head.merged, 0, head.merges])
      yield integerElement(count);
    for (const weight of [head.mergedWeight, 0]) yield doubleElement(weight);
    for (const { mean } of centroids) yield doubleElement(mean);
    for (const { weight } of centroids) yield doubleElement(weight);
  },
  restore(txn, key, elements, version) {
    if (version > VERSION) throw new MalformedValue(`unknown t-digest encoding version ${version}`);
    const [compression, lowest, highest] = [0, 1, 2].map(() => elements.double()) as [number, number, number];
    if (!(compression >= 1 && compression <= compressionMax))
      throw new MalformedValue('t-digest compression is out of range');
    const [capacity, count] = [elements.count(), elements.count()];
    elements.count(0);
    const merges = elements.count();
    const mergedWeight = elements.double();
    elements.double();
    if (capacity !== centroidCapacity(compression) || count > capacity)
      throw new MalformedValue('t-digest size does not match its compression');
    const means = Array.from({ length: count }, () => elements.double());
    const centroids = means.map((mean) => ({ mean, weight: elements.double() }));
    elements.expectEnd();
    const value = txn.editSparseBytes(key, 'TDIS-TYPE');
    value.write(0, encodeCentroids(centroids));
    const head = {
      compression,
      lowest,
      highest,
      merged: count,
      waiting: 0,
      mergedWeight,
      waitingWeight: 0,
      merges,
    };
    value.save(encodeTDigestHeader(head), CENTROID_BYTES * capacity);
  },
  memoryUsage: (view, key) =>
    tdigestMemoryUsage(decodeTDigestHeader(view.sparseBytes(key, 'TDIS-TYPE').head!).compression),
};
