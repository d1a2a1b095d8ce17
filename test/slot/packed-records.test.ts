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
    assert.throws(() => add('later'), /packed twice/);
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
