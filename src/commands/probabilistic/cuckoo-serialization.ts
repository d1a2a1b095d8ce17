/** Cuckoo filters in the serialization of Redis. */

import { MalformedValue } from '../../rdb/input.js';
import { integerElement, stringElement } from '../../rdb/module-element-reader.js';
import type { ModuleType } from '../core/module-type.js';
import {
  bucketsIn,
  bytesOf,
  type CuckooHead,
  cuckooOf,
  encodeCuckoo,
  filtersMax,
  isSound,
} from './cuckoo-filter.js';
import { checkDumped } from './size-limits.js';

const VERSION = 4;
/** What the encodings before had instead of numbers of their own. */
const BEFORE = { deleted: 0, bucketSize: 2, moves: 20, growth: 1 } as const;
/** What Redis needs for the chain, and for a filter, beside the buckets. */
const [CHAIN_BYTES, FILTER_BYTES] = [40, 16];

export function cuckooBytes(head: CuckooHead): number {
  return CHAIN_BYTES + head.filters * FILTER_BYTES + bytesOf(head);
}

export const cuckooType: ModuleType = {
  version: VERSION,
  *elementsOf(view, key) {
    const value = view.sparseBytes(key, 'MBbloomCF');
    const head = cuckooOf(value.head!);
    const { filters, buckets, elements, deleted, bucketSize, moves, growth } = head;
    for (const number of [filters, buckets, elements, deleted, bucketSize, moves, growth])
      yield integerElement(number);
    checkDumped(bytesOf(head));
    let from = 0;
    for (let i = 0; i < filters; i++) {
      const bytes = bucketsIn(head, i) * bucketSize;
      yield integerElement(bucketsIn(head, i));
      yield stringElement(value.slice(from, from + bytes));
      from += bytes;
    }
  },
  restore(txn, key, elements, version) {
    if (version > VERSION) throw new MalformedValue(`a cuckoo filter of the unknown encoding ${version}`);
    const isWhole = version === VERSION;
    const filters = elements.count(filtersMax);
    const buckets = elements.count();
    const count = elements.count();
    const rest = isWhole
      ? {
          deleted: elements.count(),
          bucketSize: elements.count(0xffff),
          moves: elements.count(0xffff),
          growth: elements.count(0xffff),
        }
      : BEFORE;
    const head = { filters, buckets, elements: count, ...rest };
    if (!isSound(head)) throw new MalformedValue('a cuckoo filter whose numbers contradict each other');
    const value = txn.editSparseBytes(key, 'MBbloomCF');
    let from = 0;
    for (let i = 0; i < filters; i++) {
      const own = isWhole ? elements.count() : buckets;
      const content = elements.bytes();
      if (own !== bucketsIn(head, i) || content.length !== own * head.bucketSize)
        throw new MalformedValue('a cuckoo filter of another size');
      value.write(from, content);
      from += content.length;
    }
    elements.end();
    value.save(encodeCuckoo(head), from);
  },
  bytesOf: (view, key) => cuckooBytes(cuckooOf(view.sparseBytes(key, 'MBbloomCF').head!)),
};
