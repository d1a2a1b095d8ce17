/**
 * Top-k lists in the serialization of Redis: the table of cells, and the heap as it lies in memory there, then the elements.
 *
 *   cell  u32 print | u32 count
 *   heap  u32 print | u32 length | u64 (an address) | u32 count | u32
 *   each element ends with a zero; of an empty place there is nothing else
 */

import { MalformedValue } from '../../rdb/input.js';
import { doubleElement, integerElement, stringElement } from '../../rdb/module-element-reader.js';
import type { Change, Stream } from '../../slot/model/txn.js';
import type { ModuleType } from '../core/module-type.js';
import { sketchBytesMax } from './size-limits.js';
import {
  cellKey,
  countedOf,
  elementKey,
  encodeCounted,
  encodePlace,
  encodeTop,
  numberOfKey,
  placedOf,
  placeKey,
  type TopHead,
  topOf,
} from './topk.js';

const VERSION = 0;
const CELL_BYTES = 8;
const PLACE_BYTES = 24;
const [LENGTH_AT, COUNT_AT] = [4, 16];
/** What Redis needs beside cells and heap, powers of the decay included. */
const OVERHEAD_BYTES = 2088;
const ZERO = Buffer.alloc(1);
const UINT32_MAX = 0xffffffff;

export function topBytes({ k, width, depth }: Pick<TopHead, 'k' | 'width' | 'depth'>): number {
  return OVERHEAD_BYTES + CELL_BYTES * width * depth + PLACE_BYTES * k;
}

function cellsOf({ rows }: Stream, { width, depth }: TopHead): Buffer {
  const cells = Buffer.alloc(CELL_BYTES * width * depth);
  const to = rows.below(placeKey(0));
  if (to > 0)
    for (const { key, value } of rows.from(0, 'up', to)) value.copy(cells, CELL_BYTES * numberOfKey(key));
  return cells;
}

export const topType: ModuleType = {
  version: VERSION,
  *elementsOf(view, key) {
    const value = view.stream(key, 'TopK-TYPE');
    const head = topOf(value.head!);
    for (const number of [head.k, head.width, head.depth]) yield integerElement(number);
    yield doubleElement(head.decay);
    yield stringElement(cellsOf(value, head));
    const heap = Buffer.alloc(PLACE_BYTES * head.k);
    const elements: Buffer[] = Array.from({ length: head.k }, () => ZERO);
    const from = value.rows.below(placeKey(0));
    const to = value.rows.below(elementKey(Buffer.alloc(0)));
    if (from < to)
      for (const row of value.rows.from(from, 'up', to - from)) {
        const place = numberOfKey(row.key);
        const { print, count, element } = placedOf(row.value);
        heap.writeUInt32LE(print, PLACE_BYTES * place);
        heap.writeUInt32LE(element.length, PLACE_BYTES * place + LENGTH_AT);
        heap.writeUInt32LE(count, PLACE_BYTES * place + COUNT_AT);
        elements[place] = Buffer.concat([element, ZERO]);
      }
    yield stringElement(heap);
    for (const element of elements) yield stringElement(element);
  },
  restore(txn, key, elements, version) {
    if (version > VERSION) throw new MalformedValue(`a top-k list of the unknown encoding ${version}`);
    const [k, width, depth] = [0, 1, 2].map(() => elements.count(UINT32_MAX)) as [number, number, number];
    const decay = elements.double();
    const cells = elements.bytes();
    const heap = elements.bytes();
    const isSound = k > 0 && width > 0 && depth > 0 && cells.length === CELL_BYTES * width * depth;
    if (!isSound || heap.length !== PLACE_BYTES * k || topBytes({ k, width, depth }) > sketchBytesMax)
      throw new MalformedValue('a top-k list of another size');
    const rows: Change[] = [];
    for (let at = 0; at < cells.length; at += CELL_BYTES) {
      const cell = countedOf(cells.subarray(at));
      if (cell.count > 0) rows.push({ key: cellKey(at / CELL_BYTES), value: encodeCounted(cell) });
    }
    for (let place = 0; place < k; place++) {
      const element = elements.bytes().subarray(0, -1);
      const [print, count] = [0, COUNT_AT].map((at) => heap.readUInt32LE(PLACE_BYTES * place + at));
      if (element.length === 0) continue;
      rows.push({ key: placeKey(place), value: encodeCounted({ print: print!, count: count! }, element) });
      rows.push({ key: elementKey(element), value: encodePlace(place) });
    }
    elements.end();
    txn.editStream(key, 'TopK-TYPE').write(rows, encodeTop({ k, width, depth, decay }));
  },
  bytesOf: (view, key) => topBytes(topOf(view.stream(key, 'TopK-TYPE').head!)),
};
