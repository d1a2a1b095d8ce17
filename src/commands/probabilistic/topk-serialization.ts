/**
 * Serializes top-k lists in Redis' RDB module format: the table of cells, the heap in Redis' in-memory
 * layout, and then the elements.
 *
 * - cell: u32 fingerprint | u32 count
 * - heap entry: u32 fingerprint | u32 length | u64 pointer (unused) | u32 count | u32 padding
 * - element: its bytes followed by a zero byte. An empty heap entry has only the zero byte.
 *
 * A *cell* is one counter of the HeavyKeeper sketch, and the heap holds the k most frequent elements. Talus
 * stores a list like a stream, as a sorted map of key-value pairs called *rows*: first one row for each
 * non-empty cell, then one for each heap entry, and then one for each element, which gives its heap index.
 */

import { MalformedValue } from '../../rdb/input.js';
import { doubleElement, integerElement, stringElement } from '../../rdb/module-element-reader.js';
import type { Change, Stream } from '../../slot/model/txn.js';
import type { ModuleType } from '../core/module-type.js';
import { sketchBytesMax } from './size-limits.js';
import {
  cellKey,
  decodeCounter,
  decodeHeapEntry,
  decodeTopKHeader,
  elementKey,
  encodeCounter,
  encodeHeapIndex,
  encodeTopKHeader,
  heapKey,
  indexFromKey,
  type TopKHeader,
} from './topk.js';

const VERSION = 0;
const CELL_BYTES = 8;
const HEAP_ENTRY_BYTES = 24;
const [LENGTH_OFFSET, COUNT_OFFSET] = [4, 16];
/** Redis' memory overhead apart from the cells and the heap, including its table of powers of the decay. */
const OVERHEAD_BYTES = 2088;
const ZERO = Buffer.alloc(1);
const UINT32_MAX = 0xffffffff;

export function topKMemoryUsage({ k, width, depth }: Pick<TopKHeader, 'k' | 'width' | 'depth'>): number {
  return OVERHEAD_BYTES + CELL_BYTES * width * depth + HEAP_ENTRY_BYTES * k;
}

function encodeCells({ rows }: Stream, { width, depth }: TopKHeader): Buffer {
  const cells = Buffer.alloc(CELL_BYTES * width * depth);
  const to = rows.countBelow(heapKey(0));
  if (to > 0)
    for (const { key, value } of rows.iterateFrom(0, 'up', to))
      value.copy(cells, CELL_BYTES * indexFromKey(key));
  return cells;
}

export const topKType: ModuleType = {
  version: VERSION,
  *serialize(view, key) {
    const value = view.stream(key, 'TopK-TYPE');
    const head = decodeTopKHeader(value.head!);
    for (const number of [head.k, head.width, head.depth]) yield integerElement(number);
    yield doubleElement(head.decay);
    yield stringElement(encodeCells(value, head));
    const heap = Buffer.alloc(HEAP_ENTRY_BYTES * head.k);
    const elements: Buffer[] = Array.from({ length: head.k }, () => ZERO);
    const from = value.rows.countBelow(heapKey(0));
    const to = value.rows.countBelow(elementKey(Buffer.alloc(0)));
    if (from < to)
      for (const row of value.rows.iterateFrom(from, 'up', to - from)) {
        const heapIndex = indexFromKey(row.key);
        const { fingerprint, count, element } = decodeHeapEntry(row.value);
        heap.writeUInt32LE(fingerprint, HEAP_ENTRY_BYTES * heapIndex);
        heap.writeUInt32LE(element.length, HEAP_ENTRY_BYTES * heapIndex + LENGTH_OFFSET);
        heap.writeUInt32LE(count, HEAP_ENTRY_BYTES * heapIndex + COUNT_OFFSET);
        elements[heapIndex] = Buffer.concat([element, ZERO]);
      }
    yield stringElement(heap);
    for (const element of elements) yield stringElement(element);
  },
  restore(txn, key, elements, version) {
    if (version > VERSION) throw new MalformedValue(`unknown top-k list encoding version ${version}`);
    const [k, width, depth] = [0, 1, 2].map(() => elements.count(UINT32_MAX)) as [number, number, number];
    const decay = elements.double();
    const cells = elements.bytes();
    const heap = elements.bytes();
    const isValid = k > 0 && width > 0 && depth > 0 && cells.length === CELL_BYTES * width * depth;
    if (
      !isValid ||
      heap.length !== HEAP_ENTRY_BYTES * k ||
      topKMemoryUsage({ k, width, depth }) > sketchBytesMax
    )
      throw new MalformedValue('top-k list has an invalid size');
    const rows: Change[] = [];
    for (let at = 0; at < cells.length; at += CELL_BYTES) {
      const cell = decodeCounter(cells.subarray(at));
      if (cell.count > 0) rows.push({ key: cellKey(at / CELL_BYTES), value: encodeCounter(cell) });
    }
    for (let heapIndex = 0; heapIndex < k; heapIndex++) {
      const element = elements.bytes().subarray(0, -1);
      const [fingerprint, count] = [0, COUNT_OFFSET].map((at) =>
        heap.readUInt32LE(HEAP_ENTRY_BYTES * heapIndex + at),
      );
      if (element.length === 0) continue;
      rows.push({
        key: heapKey(heapIndex),
        value: encodeCounter({ fingerprint: fingerprint!, count: count! }, element),
      });
      rows.push({ key: elementKey(element), value: encodeHeapIndex(heapIndex) });
    }
    elements.expectEnd();
    txn.editStream(key, 'TopK-TYPE').write(rows, encodeTopKHeader({ k, width, depth, decay }));
  },
  memoryUsage: (view, key) => topKMemoryUsage(decodeTopKHeader(view.stream(key, 'TopK-TYPE').head!)),
};
