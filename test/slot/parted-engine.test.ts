/** Rows of states in parts: read and written as if they lay under the state's own id. */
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
import { readAllRows } from '../../src/storage/engine/rows.js';

const VALUE = Buffer.from('value');
/** Two states that share the ids 3 and 4, and one of its own. */
const [LEFT, RIGHT, WHOLE] = [7, 8, 9];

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

/** All kinds of rows that a state may have, for keys of these parts. */
function rowsOf(
  stateId: number,
  parts: readonly RangeMapping[],
  { isByRange, positionOf }: Kind,
): readonly Buffer[] {
  const random = seededRandom(stateId);
  const keys = Array.from({ length: 400 }, () => Buffer.from(`key:${random.u32()}\0x`)).filter((key) =>
    parts.some((part) => isWithin(positionOf(key), part)),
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

test('a state in parts is read whole, in its order, and without what others have under the same ids', async () => {
  for (const kind of KINDS) await readsWhole(kind);
});

async function readsWhole(kind: Kind): Promise<void> {
  const below = new MemoryEngine();
  const engine = await RangeMappedEngine.open(below);
  const laid = [...engine.setMappings(LEFT, kind.left), ...engine.setMappings(RIGHT, kind.right)];
  await engine.write(laid, { sync: true });
  const states = [
    { stateId: LEFT, rows: rowsOf(LEFT, kind.left, kind) },
    { stateId: RIGHT, rows: rowsOf(RIGHT, kind.right, kind) },
    { stateId: WHOLE, rows: rowsOf(WHOLE, [...kind.left, ...kind.right], kind) },
  ];
  const all = states.flatMap(({ rows }) => rows);
  await engine.write(
    all.map((key) => ({ kind: 'put', key, value: VALUE })),
    { sync: true },
  );
  // After a restart, too.
  for (const opened of [engine, await RangeMappedEngine.open(below)]) {
    for (const { stateId, rows } of states) {
      const alone = new MemoryEngine();
      await alone.write(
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
      for (const range of ranges) assert.deepEqual(await rowsIn(opened, range), await rowsIn(alone, range));
      assert.deepEqual(
        await opened.getMany(rows),
        rows.map(() => VALUE),
      );
    }
  }
  assert.equal((await readAllRows(below, stateRange(LEFT))).length, 2, 'what no key has stays');
}

test('what is deleted of a state in parts is gone, and nothing else', async () => {
  for (const kind of KINDS) await deletesItsOwn(kind);
});

async function deletesItsOwn(kind: Kind): Promise<void> {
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
  const kept = (await readAllRows(engine, stateRange(RIGHT))).map(([key]) =>
    keyWithoutState(key).toString('hex'),
  );
  assert.deepEqual(kept.sort(), right.map((key) => keyWithoutState(key).toString('hex')).sort());
}

test('a key of another slot is no row of the state: there is nothing to be read, and nothing can be written', async () => {
  const below = new MemoryEngine();
  const engine = await RangeMappedEngine.open(below);
  await engine.write(engine.setMappings(LEFT, BY_HASH.left), { sync: true });
  const key = Buffer.from('foo');
  assert.ok(hash14(key) > 7999);
  const row = recordKey(LEFT, keyHashesOf(key), key);
  assert.equal(await engine.get(row), undefined);
  assert.deepEqual(await engine.getMany([row]), [undefined]);
  // Rows of a batch are made while it is written.
  below.write = async (batch) => void [...batch];
  await assert.rejects(
    engine.write([{ kind: 'put', key: row, value: key }], { sync: true }),
    /another state/,
  );
});

test('a state whose parts are laid anew is read until the next ones are', async () => {
  const [next, last] = [10, 11];
  const engine = await RangeMappedEngine.open(new MemoryEngine());
  await engine.write(engine.setMappings(LEFT, BY_HASH.left), { sync: true });
  const rows = rowsOf(LEFT, BY_HASH.left, BY_HASH).filter((row) => !row.equals(metaKey(LEFT)));
  await engine.write(
    rows.map((key) => ({ kind: 'put', key, value: VALUE })),
    { sync: true },
  );
  const before = await rowsIn(engine, stateRange(LEFT));
  const laid = [
    ...engine.setMappings(next, BY_HASH.left),
    { kind: 'delete', key: nodeKey('parts', LEFT) } as const,
  ];
  await engine.write(laid, { sync: true });
  assert.deepEqual(await rowsIn(engine, stateRange(LEFT)), before);
  engine.setMappings(last, BY_HASH.right);
  assert.equal(await engine.get(rows[0]!), undefined);
});
