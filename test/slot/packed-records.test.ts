/** Tests the table of packed records at the size of a bulk load. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { recordKeyOfName, stateRange } from '../../src/slot/model/key-encoding.js';
import { readMerged } from '../../src/slot/state/buffer/merged-cursor.js';
import { RECORDS } from '../../src/slot/state/buffer/row-kinds.js';
import { WriteBuffer } from '../../src/slot/state/buffer/write-buffer.js';
import { MemoryEngine } from '../../src/storage/engine/memory-engine.js';

const NAMES = Array.from({ length: 40_000 }, (_, at) => `key\0${at}`);

for (const isByRange of [false, true])
  test(`packed records are found, scanned and written, in a table by ${isByRange ? 'range' : 'hash'}`, async (context) => {
    const buffer = new WriteBuffer(1);
    const { packed } = buffer.active;
    const keyOf = (name: string): Buffer => recordKeyOfName(1, name, isByRange);
    const add = (name: string): void => packed.add(name, keyOf(name), Buffer.from(name));
    for (const name of NAMES.slice(0, 100)) packed.add(name, keyOf(name), undefined);
    NAMES.forEach(add);
    const snapshot = buffer.snapshot();
    add('later');
    assert.ok(NAMES.every((name) => packed.copyValue(packed.find(name)!)?.toString() === name));
    assert.equal(packed.find('missing'), undefined);

    const engine = new MemoryEngine();
    const iterate = context.mock.method(engine, 'iterate');
    const reader = { kind: RECORDS, stored: (_key: Buffer, value: Buffer) => `${value}`, buffered: () => '' };
    const range = { ...stateRange(1), count: 2 * NAMES.length };
    const inKeyOrder = NAMES.map((name) => ({ name, key: keyOf(name) })).sort((a, b) => a.key.compare(b.key));
    assert.deepEqual(
      await readMerged({ engine, buffer: snapshot }, reader, range, (names) => names),
      inKeyOrder.map(({ name }) => name),
    );
    assert.ok(iterate.mock.callCount() > 1, 'the event loop ran during the sort');

    assert.ok(buffer.snapshot().layers()[0]!.packed.sortStep(), 'the next snapshot does not start over');
    assert.throws(() => snapshot.layers()[0]!.packed.find('later'), /a copy/);

    add('unsorted');
    const overtaken = buffer.snapshot();
    add('last');
    assert.ok(packed.sortStep());
    const seen = await readMerged({ engine, buffer: overtaken }, reader, range, (names) => new Set(names));
    assert.deepEqual(seen, new Set([...NAMES, 'later', 'unsorted']));

    await engine.write(packed.asBatch(), { sync: true });
    const names = [...NAMES.slice(0, 200), 'later'];
    assert.deepEqual((await engine.getMany(names.map(keyOf))).map(String), names);
  });

test('a key that is packed twice is detected before a search or a checkpoint', () => {
  for (const use of ['find', 'asBatch'] as const) {
    const { packed } = new WriteBuffer(1).active;
    for (const value of ['1', '2']) packed.add('key', recordKeyOfName(1, 'key', false), Buffer.from(value));
    assert.throws(() => packed[use]('other'), /packed twice/);
  }
});

test('a snapshot keeps its rows while later layers reuse memory', () => {
  const buffer = new WriteBuffer(1);
  const fill = (names: readonly string[], padding: string) => {
    for (const name of names)
      buffer.active.packed.add(name, recordKeyOfName(1, name, true), Buffer.from(name + padding));
  };
  fill(NAMES.slice(0, 100), '');
  const { packed } = buffer.snapshot().layers()[0]!;
  for (const padding of ['x', 'yyy']) {
    fill(NAMES.slice(100, 1000), padding);
    buffer.freeze();
    buffer.thaw();
  }
  assert.deepEqual(
    [...packed].map((address) => String(packed.copyValue(address))),
    NAMES.slice(0, 100),
  );
});
