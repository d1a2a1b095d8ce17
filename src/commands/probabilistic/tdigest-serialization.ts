/** t-digests in the serialization of Redis: merged, all means, then all weights. */

import { MalformedValue } from '../../rdb/input.js';
import { doubleElement, integerElement } from '../../rdb/module-element-reader.js';
import type { ModuleType } from '../core/module-type.js';
import { CENTROID_BYTES, capacityOf, digestOf, encodeCentroids, encodeDigest, merged } from './tdigest.js';

const VERSION = 0;
const OVERHEAD_BYTES = 80;
/** Redis takes nearly any; a thousand is said to be extremely large. */
export const compressionMax = 16_384;

export function digestBytes(compression: number): number {
  return OVERHEAD_BYTES + CENTROID_BYTES * capacityOf(compression);
}

export const digestType: ModuleType = {
  version: VERSION,
  *elementsOf(view, key) {
    const value = view.sparseBytes(key, 'TDIS-TYPE');
    const { head, centroids } = merged(digestOf(value.head!), value);
    for (const number of [head.compression, head.lowest, head.highest]) yield doubleElement(number);
    for (const count of [capacityOf(head.compression), head.merged, 0, head.merges])
      yield integerElement(count);
    for (const weight of [head.mergedWeight, 0]) yield doubleElement(weight);
    for (const { mean } of centroids) yield doubleElement(mean);
    for (const { weight } of centroids) yield doubleElement(weight);
  },
  restore(txn, key, elements, version) {
    if (version > VERSION) throw new MalformedValue(`a t-digest of the unknown encoding ${version}`);
    const [compression, lowest, highest] = [0, 1, 2].map(() => elements.double()) as [number, number, number];
    if (!(compression >= 1 && compression <= compressionMax))
      throw new MalformedValue('a t-digest of another size');
    const [capacity, count] = [elements.count(), elements.count()];
    elements.count(0);
    const merges = elements.count();
    const mergedWeight = elements.double();
    elements.double();
    if (capacity !== capacityOf(compression) || count > capacity)
      throw new MalformedValue('a t-digest of another size');
    const means = Array.from({ length: count }, () => elements.double());
    const centroids = means.map((mean) => ({ mean, weight: elements.double() }));
    elements.end();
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
    value.save(encodeDigest(head), CENTROID_BYTES * capacity);
  },
  bytesOf: (view, key) => digestBytes(digestOf(view.sparseBytes(key, 'TDIS-TYPE').head!).compression),
};
