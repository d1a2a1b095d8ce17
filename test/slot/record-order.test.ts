/**
 * Tests the key order of range-partitioned slots: the sorted name index, SCAN cursors and the choice of a
 * split key.
 */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { computeSplitKey } from '../../src/node/splits/split-key.js';
import { seededRandom } from '../../src/runtime/random.js';
import { recordKey } from '../../src/slot/model/key-encoding.js';
import { POSTINGS } from '../../src/slot/state/buffer/row-kinds.js';
import { KeyOwnership } from '../../src/slot/state/key-ownership.js';
import { RecordOrder } from '../../src/slot/state/pool/record-order.js';
import { isCursorOfGroup, ScanCursors } from '../../src/slot/state/scan/cursors.js';
import { MemoryEngine } from '../../src/storage/engine/memory-engine.js';
import { SortedSet } from '../../src/util/sorted-set.js';

const NO_HASHES = { hash14: 0, hash32: 0 };
const GROUP = 7;

test('the sorted name index returns ranges in order, regardless of insertion order', () => {
  const random = seededRandom(1);
  for (const isGrowing of [true, false]) {
    const names = Array.from({ length: 5000 }, (_, at) => `k${isGrowing ? 100_000 + at : random.u32()}`);
    const ordered = new SortedSet(POSTINGS);
    for (const name of names) ordered.put({ name, value: '' });
    for (const [from, to] of [
      ['', undefined],
      ['k1', 'k3'],
      [names[77]!, undefined],
      ['z', undefined],
    ] as const) {
      const found = [...ordered.seek(({ name }) => name < from)]
        .map(({ name }) => name)
        .filter((name) => to === undefined || name < to);
      const expected = names.filter((name) => name >= from && (to === undefined || name < to)).sort();
      assert.deepEqual(found, expected);
    }
  }
});

test('a recent SCAN cursor resolves to its key, and every cursor identifies its slot', () => {
  const cursors = new ScanCursors(GROUP);
  const issued = Array.from({ length: 6000 }, (_, at) => ({
    name: `k${at}`,
    cursor: cursors.cursorFor(`k${at}`),
  }));
  assert.equal(new Set(issued.map(({ cursor }) => cursor)).size, issued.length);
  for (const { cursor } of issued) assert.ok(Number.isSafeInteger(cursor) && isCursorOfGroup(cursor, GROUP));
  for (const { name, cursor } of issued.slice(-4000)) assert.equal(cursors.nameFor(cursor), name);
  assert.equal(cursors.nameFor(issued[0]!.cursor), undefined);
  assert.equal(new ScanCursors(GROUP + 1).nameFor(issued.at(-1)!.cursor), undefined);
  const large = cursors.cursorFor('x'.repeat(2_000_000));
  assert.ok(cursors.nameFor(large));
  assert.equal(cursors.nameFor(cursors.cursorFor('y')), 'y');
  assert.equal(cursors.nameFor(large), undefined, 'cursors for long keys are evicted early');
});

test('the split key is the median key, or near the end of the range if writes are sequential', async () => {
  for (const [count, valueBytes] of [
    [2, 100],
    [4000, 100],
    [30_000, 1100],
  ] as const) {
    const names = Array.from({ length: count }, (_, at) => `event:2026-12-21T${String(at).padStart(6, '0')}`);
    const engine = new MemoryEngine();
    const value = Buffer.alloc(valueBytes);
    const puts = names.map((name) => {
      return { kind: 'put', key: recordKey(3, NO_HASHES, Buffer.from(name)), value } as const;
    });
    await engine.write(puts, { sync: true });
    const order = new RecordOrder(true, new ScanCursors(GROUP));
    const ownership = new KeyOwnership();
    const splitKey = (): Promise<string | undefined> =>
      computeSplitKey(engine, { stateId: 3, keys: count, order, ownership });
    const middle = names.indexOf((await splitKey())!);
    assert.ok(Math.abs(middle - count / 2) <= 1 + count / 20, `${middle} of ${count}`);
    for (const name of names) order.writeSampler!.observe(name);
    const last = names.indexOf((await splitKey())!);
    assert.ok(count < 4000 || last > count * 0.7, `${last} of ${count}`);
    // Samples of writes outside the slot's current range are ignored.
    ownership.interval = { from: '', to: names[1]! };
    assert.equal(names.indexOf((await splitKey())!), middle);
  }
});
