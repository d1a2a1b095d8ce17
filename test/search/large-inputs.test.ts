/** Documents and commands whose size must not show in the node's stack, memory or row names. */

import assert from 'node:assert/strict';
import { test } from 'node:test';
import { fromUtf8 } from '../../src/search/arguments.js';
import { Coordinator } from '../../src/search/coordinator.js';
import { piecesOf } from '../../src/search/index/tokenizer.js';
import { storedRuns } from '../../src/search/state/records.js';
import { toArgs } from '../../src/util/bytes.js';
import { sumOf } from '../../src/util/lists.js';
import { withPipeline, words } from './client.js';
import { range } from './model.js';
import { startClusterEvent, withSearchCluster } from './scenario.js';
import { recordsOf } from './stored-segments.js';

test('a word of many megabytes next to a Chinese character is divided without recursion', () => {
  const word = fromUtf8(`中${'a'.repeat(10_000_000)}`);
  assert.equal(
    sumOf([...piecesOf(word)], ({ text }) => text.length),
    word.length,
  );
});

test('the memory of DD does not grow with the number of documents', () =>
  withPipeline(2, async (send, sim) => {
    await send('FT.CREATE i SCHEMA t TAG', ...range(1000).map((at) => `HSET d${at} t x`));
    sim.machines[0]!.proc!.memory.queries.limitBytes = 400_000;
    assert.deepEqual(await send('FT.DROPINDEX i DD', 'DBSIZE'), ['OK', 0]);
  }));

for (const by of [undefined, 'range'] as const)
  test(`runs of long keys have short names, and survive a split by ${by ?? 'hash'}`, () =>
    withSearchCluster(1, 0, { machines: 1, replicas: 1, by }, async (workload) => {
      const keys = [...'acekmz'].map((letter) => letter.repeat(2000));
      await workload.run(words('FT.CREATE i SCHEMA t TAG'), ...keys.map((key) => ['HSET', key, 't', 'x']));
      await workload.pass(500);
      startClusterEvent(workload, 'split');
      await workload.pass(3000);
      const runs = workload.sim.groupIds().flatMap((id) => storedRuns(recordsOf(workload.sim, id)));
      assert.deepEqual(
        runs.map(({ length }) => length < 200),
        [true, true],
      );
      assert.deepEqual(await workload.run(words('FT.SEARCH i @t:{x} NOCONTENT')), [[keys.length, ...keys]]);
    }));

test('DD deletes all earlier documents while clients add new ones', (context) =>
  withPipeline(1, async (send) => {
    await send('FT.CREATE i SCHEMA t TAG', ...range(500).map((at) => `HSET old${at} t x`));
    const { query } = Coordinator.prototype;
    let added = 0;
    context.mock.method(
      Coordinator.prototype,
      'query',
      async function (this: Coordinator, ...args: Parameters<typeof query>) {
        await Promise.all(range(50).map(() => this.table.execute(toArgs('hset', `new${added++}`, 't', 'x'))));
        return query.apply(this, args);
      },
    );
    assert.deepEqual(await send('FT.DROPINDEX i DD', 'KEYS old*'), ['OK', []]);
  }));

test('SUMMARIZE holds the words of one document at a time', () =>
  withPipeline(1, async (send, sim) => {
    await send(
      'FT.CREATE i SCHEMA t TEXT',
      ...range(10).map((at) => `HSET d${at} t '${'x '.repeat(2000)}needle'`),
    );
    sim.machines[0]!.proc!.memory.queries.limitBytes = 600_000;
    assert.equal(String(await send('FT.SEARCH i needle SUMMARIZE')).match(/needle/g)?.length, 10);
  }));
