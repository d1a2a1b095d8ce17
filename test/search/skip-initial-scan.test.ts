/** SKIPINITIALSCAN, which leaves existing keys out of an index until they are written. */

import assert from 'node:assert/strict';
import { test } from 'node:test';
import { areOperationsDone } from '../sim/admin-operations.js';
import { withPipeline, words } from './client.js';
import { range } from './model.js';
import { sendAll } from './requests.js';
import { CLUSTER_EVENTS, startClusterEvent, withSearchCluster } from './scenario.js';
import { checkStoredSegments } from './stored-segments.js';

const CREATE = 'FT.CREATE i SKIPINITIALSCAN SCHEMA t TAG';
const count = (query: string): string => `FT.SEARCH i '${query}' LIMIT 0 0`;
const documents = (total: number): string[] => range(total).map((at) => `HSET d:${at} t x u y id ${at}`);

test('skipped keys stay out of the index through splits, merges, failovers and snapshots, and DD keeps them', () =>
  withSearchCluster(1, 0, {}, async (workload) => {
    const send = (...lines: string[]) => workload.run(...lines.map(words));
    await send(...documents(30), CREATE);
    for (const [at, event] of CLUSTER_EVENTS.entries()) {
      startClusterEvent(workload, event);
      await workload.pass(50);
      await send(`HSET d:${at} other 1`, `HSET d:0 other ${event}`, `DEL d:${29 - at}`);
      do await workload.pass(500);
      while (!areOperationsDone(workload.sim.placement));
      await checkStoredSegments(
        workload.sim,
        range(at + 1).map((number) => `d:${number}`),
      );
      assert.deepEqual(await send(count('*'), count('@t:{x}')), [[at + 1], [at + 1]], event);
    }
    assert.deepEqual(await send('FT.DROPINDEX i DD', 'DBSIZE'), ['OK', 30 - 2 * CLUSTER_EVENTS.length]);
  }));

test('the number of documents follows writes to skipped and indexed keys', () =>
  withSearchCluster(2, 0, { machines: 1, replicas: 1 }, async (workload) => {
    const { random } = workload;
    await workload.run(...[...documents(40), CREATE].map(words));
    const indexed = new Set<number>();
    for (const _ of range(60)) {
      const writes = range(3).map(() => {
        const [at, isDeleted] = [random.below(40), random.below(3) === 0];
        indexed[isDeleted ? 'delete' : 'add'](at);
        return isDeleted ? `DEL d:${at}` : `HINCRBY d:${at} n 1`;
      });
      assert.deepEqual((await workload.run(...[...writes, count('*')].map(words))).at(-1), [indexed.size]);
      await workload.pass(random.below(60));
    }
  }));

test('the backfill of another index adds no skipped keys to a running query', () =>
  withSearchCluster(3, 0, { machines: 1, replicas: 1 }, async (workload) => {
    await workload.run(...[...documents(50), CREATE].map(words));
    const rebuilds = range(5).flatMap(() => ['FT.CREATE j SCHEMA t TAG', 'FT.DROPINDEX j'].map(words));
    const searches = range(4).map(() => range(30).map(() => words(count('@t:{a|b|c|d|x}'))));
    const [, ...totals] = await sendAll(workload.sim, workload.random, [rebuilds, ...searches]);
    assert.deepEqual(new Set(totals.flat(2)), new Set([0]));
  }));

test('FT.ALTER indexes the existing keys unless it has SKIPINITIALSCAN', () =>
  withPipeline(1, async (send) => {
    await send(...documents(200), 'FT.CREATE i SCHEMA t TAG id TAG');
    await send('FT.ALTER i SKIPINITIALSCAN SCHEMA ADD u TAG', ...documents(150));
    const counts = ['*', '@u:{y}', '@id:{1|199} @u:{y}'].map(count);
    assert.deepEqual(await send(...counts), [[200], [150], [1]]);
    assert.deepEqual(await send('FT.ALTER i SCHEMA ADD v TAG', ...counts), ['OK', [200], [200], [2]]);
  }));
