/** What a state by range remembers of names: which are unwritten, which SCAN cursors stand for them, and where it is written to. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { computeSplitKey } from '../../src/node/splits/split-key.js';
import { seededRandom } from '../../src/runtime/random.js';
import { recordKey } from '../../src/slot/model/key-encoding.js';
import { KeyOwnership } from '../../src/slot/state/key-ownership.js';
import { RecordOrder } from '../../src/slot/state/pool/record-order.js';
import { SortedNameIndex } from '../../src/slot/state/pool/sorted-name-index.js';
import { isCursorOfGroup, ScanCursors } from '../../src/slot/state/scan/cursors.js';
import { MemoryEngine } from '../../src/storage/engine/memory-engine.js';

const NO_HASHES = { hash14: 0, hash32: 0 };
const GROUP = 7;

test('names that were added in any order are found in theirs, from one to another', () => {
  const random = seededRandom(1);
  for (const isGrowing of [true, false]) {
    const names = Array.from({ length: 5000 }, (_, at) => `k${isGrowing ? 100_000 + at : random.u32()}`);
    const ordered = new SortedNameIndex();
    for (const [place, name] of names.entries()) ordered.add(name, place);
    for (const [from, to] of [
      ['', undefined],
      ['k1', 'k3'],
      [names[77]!, undefined],
      ['z', undefined],
    ] as const) {
      const found = [...ordered.between(from, to)].map((place) => names[place]);
      const wanted = names.filter((name) => name >= from && (to === undefined || name < to)).sort();
      assert.deepEqual(found, wanted);
    }
  }
});

test('a SCAN cursor stands for its name as long as it is among the newest, and leads to its slot always', () => {
  const cursors = new ScanCursors(GROUP);
  const given = Array.from({ length: 6000 }, (_, at) => ({
    name: `k${at}`,
    cursor: cursors.cursorFor(`k${at}`),
  }));
  assert.equal(new Set(given.map(({ cursor }) => cursor)).size, given.length);
  for (const { cursor } of given) assert.ok(Number.isSafeInteger(cursor) && isCursorOfGroup(cursor, GROUP));
  for (const { name, cursor } of given.slice(-4000)) assert.equal(cursors.nameFor(cursor), name);
  assert.equal(cursors.nameFor(given[0]!.cursor), undefined);
  assert.equal(new ScanCursors(GROUP + 1).nameFor(given.at(-1)!.cursor), undefined);
  const large = cursors.cursorFor('x'.repeat(2_000_000));
  assert.ok(cursors.nameFor(large));
  assert.equal(cursors.nameFor(cursors.cursorFor('y')), 'y');
  assert.equal(cursors.nameFor(large), undefined, 'long names are not kept for long');
});

test('a slot is cut in the middle of what it has; where it is written to at one end, there', async () => {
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
    const order = new RecordOrder(true, GROUP);
    const ownership = new KeyOwnership();
    const place = (): Promise<string | undefined> =>
      computeSplitKey(engine, { stateId: 3, keys: count, order, ownership });
    const middle = names.indexOf((await place())!);
    assert.ok(Math.abs(middle - count / 2) <= 1 + count / 20, `${middle} of ${count}`);
    for (const name of names) order.writeSampler!.observe(name);
    const last = names.indexOf((await place())!);
    assert.ok(count < 4000 || last > count * 0.7, `${last} of ${count}`);
    // What was written elsewhere before a split says nothing.
    ownership.interval = { from: '', to: names[1]! };
    assert.equal(names.indexOf((await place())!), middle);
  }
});
