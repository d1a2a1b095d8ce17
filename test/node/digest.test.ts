/**
 * Tests that the digest of a row range depends only on the log, reflects what the engine holds, and takes a
 * limited amount of work.
 */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { NEW_PASS, type RowCursor } from '../../src/cluster/consistency.js';
import { FEATURE_LEVEL } from '../../src/cluster/features.js';
import { isRead, resolveCommand } from '../../src/commands/core/command-table.js';
import { type DigestResult, digestRange, type RangeDigest } from '../../src/node/consistency/digest.js';
import { seededRandom } from '../../src/runtime/random.js';
import type { CommandEntry } from '../../src/slot/model/log-entry.js';
import type { Argv } from '../../src/slot/model/state-machine.js';
import type { EngineWrite } from '../../src/storage/engine/engine.js';
import { randomModules, randomNewer } from '../conformance/random-newer.js';
import { LIMITS, onTheWire } from '../conformance/replicas.js';
import { StateHarness } from '../slot/state-harness.js';
import { argv } from '../slot/tiny-machine.js';

const START: RowCursor = { row: NEW_PASS.row, page: NEW_PASS.page };
const START_MS = 1_700_000_000_000;
const EVERYTHING = 1 << 30;

async function openReplica(seed: number, isByRange = false): Promise<StateHarness> {
  const replica = new StateHarness(seededRandom(seed), LIMITS, onTheWire(2));
  replica.isByRange = isByRange;
  await replica.open();
  return replica;
}

function entryOf(commands: readonly Argv[], timeMs = START_MS): CommandEntry {
  return {
    featureLevel: FEATURE_LEVEL,
    timeMs,
    seedHigh: 1,
    seedLow: 2,
    bodies: [{ kind: 'pipelined', commands }],
  };
}

async function write(replica: StateHarness, lines: readonly string[]): Promise<void> {
  await replica.append(entryOf(lines.map(argv)));
}

function checkpoint(replica: StateHarness): Promise<void> {
  return replica.tasks.until(replica.checkpointer.runRound());
}

function digest(
  replica: StateHarness,
  from = START,
  bytes = EVERYTHING,
  featureLevel = FEATURE_LEVEL,
): Promise<DigestResult> {
  return replica.tasks.until(digestRange(replica.engine, replica.state, { from, bytes, featureLevel }));
}

/** Returns the digests of a complete pass. */
async function pass(
  replica: StateHarness,
  bytes: number,
  level = FEATURE_LEVEL,
): Promise<readonly RangeDigest[]> {
  const digests: RangeDigest[] = [];
  for (let from: RowCursor | undefined = START; from !== undefined; from = digests.at(-1)!.next) {
    const result = await digest(replica, from, bytes, level);
    assert.ok(result.kind === 'digest', result.kind);
    digests.push(result);
  }
  return digests;
}

for (const [name, generate, isByRange] of [
  ['all data types', randomNewer, false],
  ['all data types in a table by range', randomNewer, true],
  ['documents, filters and sketches', randomModules, false],
] as const) {
  test(`replicas have equal digests whatever they have checkpointed, cached or applied since: ${name}`, async () => {
    const random = seededRandom(isByRange ? 2 : 1);
    const replicas = await Promise.all([1, 2, 3].map((seed) => openReplica(seed, isByRange)));
    // The first replica never writes a checkpoint, the second is always in the middle of one, and the third
    // also restarts and evicts.
    const [, writing, restarting] = replicas as [StateHarness, StateHarness, StateHarness];
    const writes = [...generate(3, 400)].filter((command) => {
      const request = resolveCommand(command);
      return request.kind !== 'rejected' && !isRead(request.spec);
    });
    let from = START;
    let passes = 0;
    let round = Promise.resolve();
    for (let at = 0; at < writes.length; at += 4) {
      if (random.below(4) === 0) {
        await writing.tasks.until(round);
        round = writing.checkpointer.runRound();
        await writing.tasks.runOne();
      }
      if (random.below(3) === 0) await checkpoint(restarting);
      if (random.below(30) === 0) await restarting.restart(true);
      if (random.below(3) === 0) restarting.state.evict(0);
      const step = { from, bytes: 1 + random.below(8000), featureLevel: FEATURE_LEVEL };
      const pending = replicas.map(({ engine, state }) => digestRange(engine, state, step));
      const entry = entryOf(writes.slice(at, at + 4), START_MS + 100 * at);
      for (const replica of replicas) await replica.append(entry);
      const [first, ...others] = await Promise.all(
        pending.map((result, i) => replicas[i]!.tasks.until(result)),
      );
      // A flush in the next entry makes all of them skip.
      for (const other of others) assert.deepEqual(other, first, `at write ${at}`);
      if (first?.kind !== 'digest') continue;
      from = first.next ?? START;
      if (first.next === undefined) passes++;
    }
    assert.ok(passes >= 2, `only ${passes} passes were completed`);
  });
}

for (const isByRange of [false, true]) {
  test(`thousands of unwritten keys, deletions and expiries give the digests of their checkpoint, by ${isByRange ? 'range' : 'hash'}`, async () => {
    const replica = await openReplica(1, isByRange);
    const each = (line: (at: number) => string): readonly string[] =>
      Array.from({ length: 1200 }, (_, at) => line(at));
    await write(
      replica,
      each((at) => `set key${at} old ex ${1000 + (at % 7)}`),
    );
    await checkpoint(replica);
    await write(
      replica,
      each((at) => (at % 4 > 0 ? `del key${at}` : `set key${at} new ex ${2000 + (at % 3)}`)),
    );
    const unwritten = await pass(replica, 12_000);
    await checkpoint(replica);
    assert.deepEqual(await pass(replica, 12_000), unwritten);
    assert.equal(
      unwritten.reduce((sum, { rows }) => sum + rows, 0),
      2 * 300,
    );
  });
}

const DATA = [
  'set plain value',
  'set expiring value ex 100',
  `rpush list ${Array.from({ length: 50 }, (_, at) => `item${at}`).join(' ')}`,
  `set long ${'x'.repeat(200)}`,
  'bf.reserve filter 0.01 100',
  'bf.add filter element',
];

async function replicaWithData(featureLevel = FEATURE_LEVEL): Promise<StateHarness> {
  const replica = await openReplica(1);
  await replica.append({ ...entryOf(DATA.map(argv)), featureLevel });
  replica.state.publishInternal(new Map([['script/1', Buffer.from('return 1')]]));
  await checkpoint(replica);
  return replica;
}

test('any row that is changed in the engine or missing from it changes the digest, although the pool has a clean version', async () => {
  const replica = await replicaWithData();
  const before = await digest(replica);
  const { poolBytes } = replica.state;
  const put = (write: EngineWrite): Promise<void> =>
    replica.tasks.until(replica.engine.write([write], { sync: true }));
  const areas = new Set<number>();
  // The last row is the meta row, which may differ between replicas.
  for (const [key, value] of (await replica.rows()).slice(0, -1)) {
    areas.add(key[4]! & (key[4]! < 0x80 ? 0x40 : 0xff));
    const changed = Buffer.concat([value.subarray(0, -1), Buffer.from([(value.at(-1) ?? 0) ^ 1])]);
    for (const corruption of [
      { kind: 'put', key, value: changed },
      { kind: 'delete', key },
    ] as const) {
      await put(corruption);
      assert.notDeepEqual(await digest(replica), before, `${corruption.kind} ${key.toString('hex')}`);
    }
    await put({ kind: 'put', key, value });
  }
  assert.deepEqual([...areas], [0x00, 0x40, 0x80, 0xa0], 'records, pages, expiries and internal records');
  assert.deepEqual(await digest(replica), before);
  assert.equal(replica.state.poolBytes, poolBytes);
});

test('a record that cannot be decoded is reported as unreadable', async () => {
  const replica = await replicaWithData();
  const [key] = (await replica.rows())[0]!;
  await replica.tasks.until(
    replica.engine.write([{ kind: 'put', key, value: Buffer.from('junk') }], { sync: true }),
  );
  assert.equal((await digest(replica)).kind, 'unreadable');
});

test('a huge value is checked in bounded steps, each row once, and nothing is loaded into the pool', async () => {
  const replica = await openReplica(1);
  await write(replica, [`set huge ${'x'.repeat(24 * 500)}`]);
  await checkpoint(replica);
  replica.state.evict(0);
  const { poolBytes } = replica.state;
  const steps = await pass(replica, 4000);
  assert.ok(steps.every(({ rows }) => rows <= 4000 / 256 + 1));
  assert.equal(
    steps.reduce((sum, { rows }) => sum + rows, 0),
    1 + 500,
  );
  assert.equal(replica.state.poolBytes, poolBytes);
});

test('there is no digest if a later checkpoint begins during the read', async () => {
  const replica = await replicaWithData();
  const result = digestRange(replica.engine, replica.state, {
    from: START,
    bytes: EVERYTHING,
    featureLevel: FEATURE_LEVEL,
  });
  await write(replica, ['set plain other']);
  replica.state.buffer.freeze();
  assert.deepEqual(await replica.tasks.until(result), { kind: 'skipped' });
});

test('a checkpoint without changes does not invalidate a digest', async () => {
  const replica = await replicaWithData();
  await replica.tasks.until(replica.checkpointer.runRound());
  const [expected] = await pass(replica, EVERYTHING);
  const result = digestRange(replica.engine, replica.state, {
    from: START,
    bytes: EVERYTHING,
    featureLevel: FEATURE_LEVEL,
  });
  replica.state.buffer.freeze();
  assert.deepEqual(await replica.tasks.until(result), expected);
});

test('digests stay the same across releases, which compare them with each other during an upgrade', async () => {
  // The level is fixed, because a later level may store the same writes differently.
  const replica = await replicaWithData(6);
  const hashesAt = async (level: number) =>
    (await pass(replica, 4000, level)).map(({ hash, rows }) => `${rows} ${hash.slice(0, 16)}`);
  assert.deepEqual(await hashesAt(7), ['13 f82c7da519fdf342', '11 8ddc5f2fef04ae72']);
  assert.deepEqual(await hashesAt(8), ['13 ec938ef7013bedf1', '11 d9f3b3b3b17f7d8c']);
});
