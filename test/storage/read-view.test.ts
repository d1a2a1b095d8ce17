/** Tests that a read view returns the rows of one point in time, despite concurrent writes. */

import assert from 'node:assert/strict';
import { test } from 'node:test';
import { type Random, seededRandom } from '../../src/runtime/random.js';
import { RangeMappedEngine } from '../../src/slot/engine/range-mapped-engine.js';
import { recordKey, stateRange } from '../../src/slot/model/key-encoding.js';
import { encodeRecord } from '../../src/slot/state/record-codec.js';
import { ROW_LAYOUT } from '../../src/slot/state/row-layout.js';
import { isCorruption } from '../../src/storage/corruption.js';
import { withChecksums } from '../../src/storage/engine/checksum-engine.js';
import type { EngineIterator, EngineWrite } from '../../src/storage/engine/engine.js';
import { MemoryEngine, type Schedule } from '../../src/storage/engine/memory-engine.js';
import { type UndoSpace, ViewExpired } from '../../src/storage/engine/read-view.js';
import { readAllRows, readNextRows } from '../../src/storage/engine/rows.js';
import { VALUE_LOG_SETTINGS } from '../../src/storage/values/options.js';
import { u32 } from '../../src/util/bytes.js';
import { TINY_SETTINGS, ValueLogDisk } from './values/harness.js';

const SYNCED = { sync: true };
const ROWS = 60;
const UNDO_ID = 100;

const keyOf = (stateId: number, row: number): Buffer =>
  recordKey(stateId, { hash14: row, hash32: 0 }, Buffer.from('k'));
const put = (stateId: number, row: number, value: string | Buffer): EngineWrite => ({
  kind: 'put',
  key: keyOf(stateId, row),
  value: Buffer.from(value),
});
const remove = (stateId: number, row: number): EngineWrite => ({ kind: 'delete', key: keyOf(stateId, row) });
const readRemaining = (view: EngineIterator): Promise<string[]> =>
  readNextRows(view, ROWS, (_key, value) => value.toString());

function undoSpace(stateId = UNDO_ID, bytesMax = Number.POSITIVE_INFINITY): UndoSpace & { releases: number } {
  return {
    releases: 0,
    prefix: u32(stateId),
    mayHold: (bytes) => bytes <= bytesMax,
    yieldToEventLoop: async () => {},
    release() {
      this.releases++;
    },
  };
}

/** Completes operations in random order. */
function shuffled(random: Random): Schedule {
  const pending: (() => void)[] = [];
  return (_label, run) => {
    pending.push(run);
    setImmediate(() => pending.splice(random.below(pending.length), 1)[0]!());
  };
}

async function assertViewsAreConsistent(
  engine: RangeMappedEngine,
  random: Random,
  seed: number,
): Promise<void> {
  let ownerOf = (_row: number): number => 1;
  const readers: Promise<void>[] = [];
  const read = async (view: EngineIterator, expected: unknown): Promise<void> => {
    const rows: unknown[] = [];
    for (let count = 1; ; count = 1 + random.below(6)) {
      const step = await view.next(count);
      assert.ok(step.length <= count);
      if (step.length === 0) break;
      rows.push(...step);
    }
    await view.close();
    assert.deepEqual(rows, expected, `seed ${seed}`);
  };
  for (let round = 0; round < 24; round++) {
    const batch = Array.from({ length: random.below(25) }, () => {
      const row = random.below(ROWS);
      return random.below(3) === 0
        ? remove(ownerOf(row), row)
        : put(ownerOf(row), row, 'v'.repeat(random.below(round + 1)));
    });
    await engine.write(batch, SYNCED);
    if (round === 9) {
      const left = engine.setMappings(2, [{ from: 0, to: ROWS / 2, physicalId: 1 }]);
      await engine.write(
        [...left, ...engine.setMappings(3, [{ from: ROWS / 2, to: 16_384, physicalId: 1 }])],
        SYNCED,
      );
      ownerOf = (row) => (row < ROWS / 2 ? 2 : 3);
    }
    for (let step = 0; step < 3; step++) await engine.reclaimSpace('deleted');
    if (round % 4 !== 0) continue;
    const range = stateRange(ownerOf(random.below(ROWS)));
    const expected = await readAllRows(engine, range);
    readers.push(read(engine.openView(range, undoSpace(UNDO_ID + round)), expected));
  }
  await Promise.all(readers);
}

test('views opened at different times return their own rows during random writes and a split', async () => {
  for (let seed = 0; seed < 60; seed++) {
    const random = seededRandom(seed);
    const engine = new RangeMappedEngine(new MemoryEngine(shuffled(random), undefined, random));
    await assertViewsAreConsistent(engine, random, seed);
  }
});

test('views return their own rows while the value log garbage collects the old values', async () => {
  for (let seed = 0; seed < 4; seed++) {
    const random = seededRandom(seed);
    const disk = new ValueLogDisk({ ...TINY_SETTINGS, valueBytesMin: 2, blockBytes: 20 }, ROW_LAYOUT);
    disk.schedule = shuffled(random);
    const engine = new RangeMappedEngine(await disk.open());
    await assertViewsAreConsistent(engine, random, seed);
    assert.ok(engine.stats().collectedBytes > 0);
  }
});

test('a row is saved once, and only while the view has not read it', async () => {
  const engine = new RangeMappedEngine(new MemoryEngine());
  const writeAll = (value: string): Promise<void> =>
    engine.write(
      [0, 1, 2].map((row) => put(1, row, value)),
      SYNCED,
    );
  const savedRows = async (): Promise<number> =>
    (await readAllRows(engine, { from: u32(UNDO_ID), to: Buffer.concat([u32(UNDO_ID), u32(2)]) })).length;
  await writeAll('old');
  const undo = undoSpace();
  const view = engine.openView(stateRange(1), undo);
  await view.next(1);
  for (const value of ['new', 'newer']) await writeAll(value);
  assert.equal(await savedRows(), 2);
  assert.deepEqual(await readRemaining(view), ['old', 'old']);
  await view.close();
  await view.close();
  assert.equal(undo.releases, 1);
});

test('the old values of a large deletion are written ahead in bounded batches', async (t) => {
  const memory = new MemoryEngine();
  const engine = new RangeMappedEngine(memory);
  const rows = Array.from({ length: 2000 }, (_, row) => row);
  await engine.write(
    rows.map((row) => put(1, row, Buffer.alloc(8000, row))),
    SYNCED,
  );
  const view = engine.openView(stateRange(1), undoSpace());
  const write = t.mock.method(memory, 'write');
  await engine.write(
    rows.map((row) => remove(1, row)),
    SYNCED,
  );
  for (const call of write.mock.calls) {
    const bytes = [...call.arguments[0]].reduce(
      (sum, row) => sum + (row.kind === 'put' ? row.value.length : 0),
      0,
    );
    assert.ok(bytes < 7_000_000, `a batch of ${bytes} bytes`);
  }
  assert.deepEqual(
    await readNextRows(view, 3000, (_key, value) => value[0]),
    rows.map((row) => row % 256),
  );
});

test('huge old values are read and saved a few at a time, also if they have been saved before', async (t) => {
  const values = await new ValueLogDisk(VALUE_LOG_SETTINGS, ROW_LAYOUT).open();
  const engine = new RangeMappedEngine(values);
  const rows = Array.from({ length: 30 }, (_, row) => row);
  await engine.write(
    rows.map((row) => put(1, row, Buffer.alloc(1_000_000, row))),
    SYNCED,
  );
  const view = engine.openView(stateRange(1), undoSpace());
  const [read, write] = [t.mock.method(values, 'getMany'), t.mock.method(values, 'write')];
  await engine.write(
    rows.slice(10).map((row) => put(1, row, 'new')),
    SYNCED,
  );
  await engine.write(
    rows.map((row) => remove(1, row)),
    SYNCED,
  );
  const countHuge = (all: readonly (Buffer | undefined)[]) =>
    all.filter((value) => value && value.length > 100).length;
  for (const { result } of read.mock.calls) assert.ok(countHuge(await result!) <= 3);
  for (const call of write.mock.calls)
    assert.ok(
      countHuge([...call.arguments[0]].map((row) => (row.kind === 'put' ? row.value : undefined))) <= 7,
    );
  assert.deepEqual(await readNextRows(view, ROWS, (_key, value) => value[0]), rows);
});

test('a view that may not grow expires and releases its space, and the write succeeds', async () => {
  const engine = new RangeMappedEngine(new MemoryEngine());
  await engine.write([put(1, 0, 'old'.repeat(100))], SYNCED);
  const undo = undoSpace(UNDO_ID, 100);
  const view = engine.openView(stateRange(1), undo);
  await engine.write([put(1, 0, 'new')], SYNCED);
  assert.equal(undo.releases, 1);
  await assert.rejects(view.next(1), ViewExpired);
  assert.equal(String(await engine.get(keyOf(1, 0))), 'new');
});

test('a corrupt old value fails the view and not the write that replaces it', async () => {
  const memory = new MemoryEngine();
  const engine = new RangeMappedEngine(withChecksums(memory));
  await memory.write([put(1, 0, 'no checksum')], SYNCED);
  const view = engine.openView(stateRange(1), undoSpace());
  await engine.write([put(1, 0, 'new')], SYNCED);
  await assert.rejects(view.next(1), isCorruption);
});

for (const needsValues of [true, false])
  test(`overwrites put a view into debt only if it needs their old values (${needsValues})`, async () => {
    const engine = await RangeMappedEngine.open(await new ValueLogDisk(TINY_SETTINGS, ROW_LAYOUT).open());
    const value = encodeRecord({ kind: 'string', value: Buffer.alloc(2 ** 20), expireAtMs: undefined });
    const rows = Array.from({ length: 33 }, (_, row) => row);
    await engine.write(
      rows.map((row) => put(1, row, value)),
      SYNCED,
    );
    const view = engine.openView(
      { ...stateRange(1), ...(!needsValues && { headsOnly: 'ifEnough' }) },
      undoSpace(),
    );
    assert.equal(view.debt(), 0);
    await engine.write(
      rows.map((row) => remove(1, row)),
      SYNCED,
    );
    assert.equal(view.debt().toFixed(3), needsValues ? '1.000' : '0.000');
    assert.equal((await readRemaining(view)).length, rows.length);
    assert.ok(view.debt() < 1);
  });
