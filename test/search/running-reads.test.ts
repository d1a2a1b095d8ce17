/** Queries for which the coordinator needs several requests to one slot. */
import assert from 'node:assert/strict';
import { type TestContext, test } from 'node:test';
import { pause } from '../../src/runtime/env.js';
import { Coordinator } from '../../src/search/coordinator.js';
import { HitSearch } from '../../src/search/engine/hits.js';
import { RunningReads } from '../../src/search/running-reads.js';
import type { SimCluster } from '../sim/sim-cluster.js';
import { withPipeline } from './client.js';
import { range } from './model.js';

const CREATE = 'FT.CREATE i SCHEMA n NUMERIC';

/** Makes each search wait in simulated time, after it has taken its snapshot. */
function delaySearches(context: TestContext, sim: SimCluster, delayMs: number): { callCount(): number } {
  const { run } = HitSearch.prototype;
  return context.mock.method(HitSearch.prototype, 'run', async function (this: HitSearch) {
    await pause(sim.machines[0]!.proc!, delayMs);
    return run.call(this);
  }).mock;
}

function queryMemoryOf(sim: SimCluster): number {
  return sim.machines[0]!.proc!.memory.queries.usedBytes;
}

test('a query that outlasts the request timeout runs once, and is limited only by its TIMEOUT', (context) =>
  withPipeline(1, async (send, sim) => {
    const delayMs = 2 * sim.scenario.node.slot.requestTimeoutMs;
    await send(CREATE, 'HSET a n 1');
    const searches = delaySearches(context, sim, delayMs);
    assert.deepEqual(await send(`FT.SEARCH i * TIMEOUT ${2 * delayMs}`), [[1, 'a', ['n', '1']]]);
    assert.equal(searches.callCount(), 1);
    assert.match(String(await send(`FT.SEARCH i * TIMEOUT ${delayMs / 2}`)), /Timeout/);
    await sim.scheduler.runUntil(sim.scheduler.nowUs + 2 * delayMs * 1000);
    assert.equal(queryMemoryOf(sim), 0);
  }));

test('a large result arrives in parts, and starts over if the slot has lost it', (context) =>
  withPipeline(1, async (send, sim) => {
    const bodies = range(100).map((at) => `${at}`.padEnd(6000, '.'));
    await send(CREATE, ...bodies.map((body, at) => `HSET d${at} n ${at} body ${body}`));
    const { answer } = RunningReads.prototype;
    const { mock } = context.mock.method(RunningReads.prototype, 'answer');
    mock.mockImplementationOnce(function (this: RunningReads, ...args) {
      this.close();
      return answer.apply(this, args);
    }, 1);
    assert.deepEqual(await send('FT.SEARCH i * SORTBY n RETURN 1 body LIMIT 0 100'), [
      [100, ...bodies.flatMap((body, at) => [`d${at}`, ['body', body]])],
    ]);
    const areContinued = mock.calls.map(({ arguments: [call] }) => call!.received > 0);
    assert.deepEqual(areContinued, [false, true, false, true, true]);
    assert.equal(queryMemoryOf(sim), 0);
  }));

test('a query continues when an unrelated part of the catalog changes', (context) =>
  withPipeline(1, async (send, sim) => {
    await send(CREATE, 'HSET a n 1');
    const { requestTimeoutMs } = sim.scenario.node.slot;
    const searches = delaySearches(context, sim, requestTimeoutMs);
    const { query } = Coordinator.prototype;
    context.mock.method(
      Coordinator.prototype,
      'query',
      async function (this: Coordinator, ...args: Parameters<typeof query>) {
        const result = query.apply(this, args);
        await pause(this.table.env, requestTimeoutMs / 8);
        await this.changeCatalog((catalog) => ({ ...catalog, dictionaries: [['d', ['word']]] }));
        return result;
      },
    );
    assert.deepEqual(await send('FT.SEARCH i * NOCONTENT', 'FT.DICTDUMP d'), [[1, 'a'], ['word']]);
    assert.equal(searches.callCount(), 1);
  }));

test('a node does not mistake a catalog that was lost for a later one with the same version', (context) =>
  withPipeline(1, async (send) => {
    await send('FT.CREATE orders SCHEMA n NUMERIC', 'HSET a n 1');
    const { readCatalog } = Coordinator.prototype;
    context.mock.method(Coordinator.prototype, 'readCatalog').mock.mockImplementationOnce(async function (
      this: Coordinator,
    ) {
      const catalog = await readCatalog.call(this);
      return { ...catalog, nonce: catalog.nonce! + 1, indexes: [{ ...catalog.indexes[0]!, name: 'lost' }] };
    });
    assert.match(String(await send('FT.SEARCH lost *')), /no such index/);
  }));
