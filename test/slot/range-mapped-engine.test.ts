/**
 * Tests `RangeMappedEngine`: rows stored under the IDs of earlier states are read and written as if they had
 * the state's own ID.
 */
import assert from 'node:assert/strict';
import test from 'node:test';
import { seededRandom } from '../../src/runtime/random.js';
import { RangeMappedEngine, type RangeMapping } from '../../src/slot/engine/range-mapped-engine.js';
import { hash14 } from '../../src/slot/model/hash-slot.js';
import {
  expiryKey,
  expiryRange,
  internalKey,
  keyHashesOf,
  keyWithoutState,
  metaKey,
  nodeKey,
  recordKey,
  recordRangeEnd,
  recordRangeStart,
  stateRange,
  toKeyName,
} from '../../src/slot/model/key-encoding.js';
import { generationRange, pageKey, reclaimKey, reclaimRange } from '../../src/slot/model/page-keys.js';
import { ALL_NAMES, isWithin, type Position } from '../../src/slot/model/position.js';
import { createGeneration } from '../../src/slot/model/value-body.js';
import type { Engine, EngineRange } from '../../src/storage/engine/engine.js';
import { MemoryEngine } from '../../src/storage/engine/memory-engine.js';
import { PackedBatch } from '../../src/storage/engine/packed-batch.js';
import { readAllRows } from '../../src/storage/engine/rows.js';

const VALUE = Buffer.from('value');
/** Two states that share the physical IDs 3 and 4, and one state without mappings. */
const [LEFT, RIGHT, UNMAPPED] = [7, 8, 9];

interface Kind {
  readonly isByRange: boolean;
  positionOf(key: Buffer): Position;
  readonly left: readonly RangeMapping[];
  readonly right: readonly RangeMapping[];
}

const BY_HASH: Kind = {
  isByRange: false,
  positionOf: hash14,
  left: [
    { from: 0, to: 2000, physicalId: 4 },
    { from: 2000, to: 8000, physicalId: 3 },
  ],
  right: [
    { from: 8000, to: 12_000, physicalId: 3 },
    { from: 12_000, to: 16_384, physicalId: 4 },
  ],
};
const BY_RANGE: Kind = {
  isByRange: true,
  positionOf: toKeyName,
  left: [
    { from: '', to: 'key:1\0', physicalId: 4 },
    { from: 'key:1\0', to: 'key:3', physicalId: 3 },
  ],
  right: [
    { from: 'key:3', to: 'key:37\xff', physicalId: 3 },
    { from: 'key:37\xff', to: ALL_NAMES.to, physicalId: 4 },
  ],
};
const KINDS = [BY_HASH, BY_RANGE];

/** Returns rows of every kind for keys in the given ranges. */
function rowsOf(
  stateId: number,
  mappings: readonly RangeMapping[],
  { isByRange, positionOf }: Kind,
): readonly Buffer[] {
  const random = seededRandom(stateId);
  const keys = Array.from({ length: 400 }, () => Buffer.from(`key:${random.u32()}\0x`)).filter((key) =>
    mappings.some((mapping) => isWithin(positionOf(key), mapping)),
  );
  const rows = keys.flatMap((key, i) => {
    const generation = createGeneration(random.below(50), i, positionOf(key));
    return [
      recordKey(stateId, keyHashesOf(key, isByRange), key),
      expiryKey(stateId, random.below(1000), key),
      ...[1, 2, 3].map((page) => pageKey(stateId, generation, page)),
      reclaimKey(stateId, generation),
    ];
  });
  return [...rows, internalKey(stateId, 'script/1'), metaKey(stateId)];
}

async function rowsIn(engine: Engine, range: EngineRange): Promise<readonly string[]> {
  return (await readAllRows(engine, range)).map(([key, value]) => `${key.toString('hex')}=${value}`);
}

test('a mapped state is read completely and in order, without rows of other states that share its physical IDs', async () => {
  for (const kind of KINDS) await checkReads(kind);
});

async function checkReads(kind: Kind): Promise<void> {
  const underlying = new MemoryEngine();
  const engine = await RangeMappedEngine.open(underlying);
  const mappingWrites = [...engine.setMappings(LEFT, kind.left), ...engine.setMappings(RIGHT, kind.right)];
  await engine.write(mappingWrites, { sync: true });
  const states = [
    { stateId: LEFT, rows: rowsOf(LEFT, kind.left, kind) },
    { stateId: RIGHT, rows: rowsOf(RIGHT, kind.right, kind) },
    { stateId: UNMAPPED, rows: rowsOf(UNMAPPED, [...kind.left, ...kind.right], kind) },
  ];
  const all = states.flatMap(({ rows }) => rows);
  await engine.write(
    all.map((key) => ({ kind: 'put', key, value: VALUE })),
    { sync: true },
  );
  // Also check the engine after a restart.
  for (const opened of [engine, await RangeMappedEngine.open(underlying)]) {
    for (const { stateId, rows } of states) {
      const reference = new MemoryEngine();
      await reference.write(
        rows.map((key) => ({ kind: 'put', key, value: VALUE })),
        { sync: true },
      );
      const generation = createGeneration(7, 7, kind.isByRange ? 'key:2' : 2500);
      const from = recordRangeStart(stateId, kind.isByRange ? 'key:14' : 1990 * 2 ** 32);
      const records = { from, to: recordRangeEnd(stateId) };
      const ranges: readonly EngineRange[] = [
        stateRange(stateId),
        { from: rows[40]!, to: stateRange(stateId).to },
        records,
        { ...records, isBackwards: true },
        expiryRange(stateId),
        { from: expiryKey(stateId, 500, Buffer.from('k')), to: expiryRange(stateId).to },
        reclaimRange(stateId),
        generationRange(stateId, generation),
      ];
      for (const range of ranges)
        assert.deepEqual(await rowsIn(opened, range), await rowsIn(reference, range));
      assert.deepEqual(
        await opened.getMany(rows),
        rows.map(() => VALUE),
      );
    }
  }
  assert.equal(
    (await readAllRows(underlying, stateRange(LEFT))).length,
    2,
    'rows that belong to no key stay under the ID of the state',
  );
}

test('deleting the rows of a mapped state does not affect other states', async () => {
  for (const kind of KINDS) await checkDeletes(kind);
});

async function checkDeletes(kind: Kind): Promise<void> {
  const engine = await RangeMappedEngine.open(new MemoryEngine());
  await engine.write([...engine.setMappings(LEFT, kind.left), ...engine.setMappings(RIGHT, kind.right)], {
    sync: true,
  });
  const left = rowsOf(LEFT, kind.left, kind);
  const right = rowsOf(RIGHT, kind.right, kind);
  await engine.write(
    [...left, ...right].map((key) => ({ kind: 'put', key, value: VALUE })),
    { sync: true },
  );
  const found = await readAllRows(engine, { ...stateRange(LEFT), keysOnly: true });
  assert.equal(found.length, left.length);
  await engine.write(
    found.map(([key]) => ({ kind: 'delete', key })),
    { sync: true },
  );
  assert.deepEqual(await readAllRows(engine, stateRange(LEFT)), []);
  const remaining = (await readAllRows(engine, stateRange(RIGHT))).map(([key]) =>
    keyWithoutState(key).toString('hex'),
  );
  assert.deepEqual(remaining.sort(), right.map((key) => keyWithoutState(key).toString('hex')).sort());
}

test('a key outside the mapped ranges reads as missing and cannot be written', async () => {
  const underlying = new MemoryEngine();
  const engine = await RangeMappedEngine.open(underlying);
  await engine.write(engine.setMappings(LEFT, BY_HASH.left), { sync: true });
  const key = Buffer.from('foo');
  assert.ok(hash14(key) > 7999);
  const row = recordKey(LEFT, keyHashesOf(key), key);
  assert.equal(await engine.get(row), undefined);
  assert.deepEqual(await engine.getMany([row]), [undefined]);
  // The rows of a batch are mapped lazily, while the batch is written.
  underlying.write = async (batch) => void [...batch];
  await assert.rejects(
    engine.write([{ kind: 'put', key: row, value: key }], { sync: true }),
    /another state/,
  );
});

test('a replaced mapping stays readable until the next mapping is set', async () => {
  const [next, last] = [10, 11];
  const engine = await RangeMappedEngine.open(new MemoryEngine());
  await engine.write(engine.setMappings(LEFT, BY_HASH.left), { sync: true });
  const rows = rowsOf(LEFT, BY_HASH.left, BY_HASH).filter((row) => !row.equals(metaKey(LEFT)));
  await engine.write(
    rows.map((key) => ({ kind: 'put', key, value: VALUE })),
    { sync: true },
  );
  const before = await rowsIn(engine, stateRange(LEFT));
  const mappingWrites = [
    ...engine.setMappings(next, BY_HASH.left),
    { kind: 'delete', key: nodeKey('parts', LEFT) } as const,
  ];
  await engine.write(mappingWrites, { sync: true });
  assert.deepEqual(await rowsIn(engine, stateRange(LEFT)), before);
  engine.setMappings(last, BY_HASH.right);
  assert.equal(await engine.get(rows[0]!), undefined);
});

test('packed rows stay packed, and are mapped like any others without being changed', async () => {
  for (const kind of KINDS) {
    const underlying = new MemoryEngine();
    const engine = await RangeMappedEngine.open(underlying);
    engine.setMappings(LEFT, kind.left);
    const writes = rowsOf(LEFT, kind.left, kind).map((key) => ({ kind: 'put' as const, key, value: VALUE }));
    const packed = PackedBatch.from(writes);
    const sent: Buffer[] = [];
    underlying.write = async (batch) => {
      for (const part of batch.parts!()) {
        assert.ok(part instanceof PackedBatch);
        for (const { key } of part) sent.push(Buffer.from(key));
      }
    };
    await engine.write(packed, { sync: true });
    assert.deepEqual(
      sent,
      writes.map(({ key }) => engine.keyForRead(key)),
    );
    assert.deepEqual([...packed], writes);
  }
});
