/** Serializes cuckoo filters in Redis' RDB module format. */

import { MalformedValue } from '../../rdb/input.js';
import { integerElement, stringElement } from '../../rdb/module-element-reader.js';
import type { ModuleType } from '../core/module-type.js';
import {
  bucketCount,
  type CuckooHeader,
  decodeCuckooHeader,
  encodeCuckooHeader,
  filtersMax,
  isValidCuckooHeader,
  totalBucketBytes,
} from './cuckoo-filter.js';
import { checkDumpSize } from './size-limits.js';

const VERSION = 4;
/** The values to use for fields that older encoding versions don't store. */
const LEGACY_DEFAULTS = { deleted: 0, bucketSize: 2, maxIterations: 20, expansion: 1 } as const;
/** Redis' memory overhead per filter and per sub-filter, excluding the buckets. */
const [CHAIN_BYTES, FILTER_BYTES] = [40, 16];

export function cuckooMemoryUsage(head: CuckooHeader): number {
  return CHAIN_BYTES + head.filters * FILTER_BYTES + totalBucketBytes(head);
}

export const cuckooType: ModuleType = {
  version: VERSION,
  *serialize(view, key) {
    const value = view.sparseBytes(key, 'MBbloomCF');
    const head = decodeCuckooHeader(value.head!);
    const { filters, buckets, elements, deleted, bucketSize, maxIterations, expansion } = head;
    for (const number of [filters, buckets, elements, deleted, bucketSize, maxIterations, expansion])
      yield integerElement(number);
    checkDumpSize(totalBucketBytes(head));
    let from = 0;
    for (let i = 0; i < filters; i++) {
      const bytes = bucketCount(head, i) * bucketSize;
      yield integerElement(bucketCount(head, i));
      yield stringElement(value.slice(from, from + bytes));
      from += bytes;
    }
  },
  restore(txn, key, elements, version) {
    if (version > VERSION) throw new MalformedValue(`unknown cuckoo filter encoding version ${version}`);
    const isCurrentVersion = version === VERSION;
    const filters = elements.count(filtersMax);
    const buckets = elements.count();
    const count = elements.count();
    const options = isCurrentVersion
      ? {
          deleted: elements.count(),
          bucketSize: elements.count(0xffff),
          maxIterations: elements.count(0xffff),
          expansion: elements.count(0xffff),
        }
      : LEGACY_DEFAULTS;
    const head = { filters, buckets, elements: count, ...options };
    if (!isValidCuckooHeader(head)) throw new MalformedValue('cuckoo filter has an inconsistent header');
    const value = txn.editSparseBytes(key, 'MBbloomCF');
    let from = 0;
    for (let i = 0; i < filters; i++) {
      const storedBuckets = isCurrentVersion ? elements.count() : buckets;
      const content = elements.bytes();
      if (storedBuckets !== bucketCount(head, i) || content.length !== storedBuckets * head.bucketSize)
        throw new MalformedValue('cuckoo filter size does not match its header');
      value.write(from, content);
      from += content.length;
    }
    elements.expectEnd();
    value.save(encodeCuckooHeader(head), from);
  },
  memoryUsage: (view, key) => cuckooMemoryUsage(decodeCuckooHeader(view.sparseBytes(key, 'MBbloomCF').head!)),
};
