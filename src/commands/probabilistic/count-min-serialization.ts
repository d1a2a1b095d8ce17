/**
 * The storage format of a count-min sketch, and its serialization in Redis' RDB module format. The value is a
 * header followed by rows of 32-bit counters, one row per hash function.
 *
 * - header: varint width | varint depth | u64 total of all increments
 */

import { MalformedValue } from '../../rdb/input.js';
import { integerElement, stringElement } from '../../rdb/module-element-reader.js';
import { ByteReader, ByteWriter } from '../../util/bytes.js';
import type { ModuleType } from '../core/module-type.js';
import { sketchBytesMax } from './size-limits.js';

export interface CountMinHeader {
  readonly width: number;
  readonly depth: number;
  /** The total of all increments, as an unsigned 64-bit integer. */
  readonly count: bigint;
}

export const COUNTER_BYTES = 4;
/** Redis' memory overhead per sketch, excluding the counters. */
const OVERHEAD_BYTES = 32;
const VERSION = 0;

export function encodeCountMinHeader({ width, depth, count }: CountMinHeader): Buffer {
  return new ByteWriter()
    .varint(width)
    .varint(depth)
    .u32(Number(count >> 32n))
    .u32(Number(count & 0xffffffffn))
    .finish();
}

export function decodeCountMinHeader(head: Buffer): CountMinHeader {
  const input = new ByteReader(head);
  const width = input.varint();
  const depth = input.varint();
  return { width, depth, count: (BigInt(input.u32()) << 32n) | BigInt(input.u32()) };
}

export function countersBytes({ width, depth }: Pick<CountMinHeader, 'width' | 'depth'>): number {
  return width * depth * COUNTER_BYTES;
}

export const countMinType: ModuleType = {
  version: VERSION,
  *serialize(view, key) {
    const value = view.sparseBytes(key, 'CMSk-TYPE');
    const { width, depth, count } = decodeCountMinHeader(value.head!);
    for (const number of [width, depth, count]) yield integerElement(number);
    yield stringElement(value.slice(0, value.length));
  },
  restore(txn, key, elements, version) {
    if (version > VERSION) throw new MalformedValue(`unknown count-min sketch encoding version ${version}`);
    const width = elements.count();
    const depth = elements.count();
    const count = elements.integer();
    const counters = elements.bytes();
    elements.expectEnd();
    const isValid = width > 0 && depth > 0 && counters.length === countersBytes({ width, depth });
    if (!isValid || counters.length > sketchBytesMax)
      throw new MalformedValue('count-min sketch has an invalid number of counters');
    const value = txn.editSparseBytes(key, 'CMSk-TYPE');
    value.write(0, counters);
    value.save(encodeCountMinHeader({ width, depth, count }), counters.length);
  },
  memoryUsage: (view, key) => OVERHEAD_BYTES + view.sparseBytes(key, 'CMSk-TYPE').length,
};
