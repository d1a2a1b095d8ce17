/** Searches in pipelines, with expiry, and with slots whose catalogs disagree. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { decodeIndexRecord } from '../../src/search/index/catalog.js';
import { encodeMessage } from '../../src/search/messages.js';
import { internalBatch } from '../../src/slot/model/request-body.js';
import { INDEX_RECORD } from '../../src/slot/model/secondary-index.js';
import { withPipeline } from './client.js';
import { range } from './model.js';
import { withSearchCluster } from './scenario.js';
import type { SearchWorkload } from './workload.js';

const words = (line: string): string[] => line.split(' ');
const CREATE = words('FT.CREATE idx SCHEMA color TAG title TEXT');
const count = (query: string, index = 'idx'): string[] => ['FT.SEARCH', index, query, 'LIMIT', '0', '0'];

function onOneNode(slots: number, body: (workload: SearchWorkload) => Promise<void>): Promise<void> {
  return withSearchCluster(1, 0, { machines: 1, replicas: 1, slots }, body);
}

test('a search in a pipeline sees the writes before it, and none after it', () =>
  onOneNode(2, async (workload) => {
    const pairs = range(10).flatMap((at) => [words(`HSET key${at} color red`), count('@color:{red}')]);
    const replies = await workload.run(CREATE, ...pairs);
    assert.deepEqual(replies, ['OK', ...range(10).flatMap((at) => [1, [at + 1]])]);
  }));

test('a search does not match expired keys or fields that active expiry has not removed', () =>
  onOneNode(1, async (workload) => {
    await workload.run(CREATE, words('HSET a color red title one'), words('HSET b color red title two'));
    workload.sim.machines[0]!.node!.replicas.isActiveExpiryEnabled = false;
    await workload.run(words('HPEXPIRE a 20 FIELDS 1 color'));
    await workload.pass(50);
    assert.deepEqual(await workload.run(count('@color:{red}')), [[1]]);
    await workload.run(words('PEXPIRE b 20'));
    await workload.pass(50);
    assert.deepEqual(await workload.run(count('@color:{red}')), [[0]]);
  }));

test('a score that overflows is still a number', () =>
  onOneNode(1, async (workload) => {
    await workload.run(CREATE, words('HSET a title one'));
    const query = '((one)=>{$weight: 1e300})=>{$weight: 1e300}';
    const [reply] = await workload.run(['FT.SEARCH', 'idx', query, 'WITHSCORES', 'NOCONTENT']);
    assert.deepEqual((reply as unknown[]).map(Number), [1, Number.NaN, Number.MAX_VALUE]);
  }));

test('a catalog change that the first slot lacks, as after a point-in-time restore, is not overwritten', () =>
  onOneNode(2, async (workload) => {
    const { sim } = workload;
    await workload.run(CREATE, ...range(20).map((at) => words(`HSET key${at} color red size big`)));
    const [second] = sim.replicasOf(sim.groupIds()[1]!);
    const { catalog: old } = decodeIndexRecord(second!.state.internal.get(INDEX_RECORD));
    const indexes = [...old.indexes, { ...old.indexes[0]!, id: old.nextId, name: 'lost' }];
    const catalog = { ...old, version: old.version + 1, nextId: old.nextId + 1, indexes };
    const body = internalBatch({ kind: 'index', message: encodeMessage({ kind: 'setCatalog', catalog }) });
    const request = {
      session: 'test',
      kind: 'write',
      allowFollowerRead: false,
      body,
      done: () => {},
    } as const;
    const { proc } = sim.machines[0]!;
    proc!.defer(() =>
      second!.execute({ ...request, deadlineMs: proc!.monotonicMs() + 1000 }, second!.raft.term),
    );
    await workload.pass(100);
    assert.deepEqual(await workload.run(words('FT.CREATE sizes SCHEMA size TAG title TEXT')), ['OK']);
    const searches = [count('@size:{big}', 'sizes'), count('@color:{red}', 'lost')];
    assert.deepEqual(await workload.run(...searches), [[20], [20]]);
  }));

test('TOLIST follows SORTBY, a synonym can be a phrase, and each alias of a field can be highlighted', () =>
  withPipeline(2, async (send) => {
    const last = async (...lines: string[]) => String((await send(...lines)).at(-1));
    await send(
      'FT.CREATE i SCHEMA t AS a TEXT t AS b TEXT NOSTEM n NUMERIC',
      'HSET x t dogs n 1',
      "HSET y t 'New York' n 3",
      'HSET z n 2',
    );
    assert.equal(
      await last('FT.AGGREGATE i * SORTBY 2 @n DESC GROUPBY 0 REDUCE TOLIST 1 @n AS l'),
      '1,l,3,2,1',
    );
    assert.equal(await last("FT.SYNUPDATE i g nyc 'new york'", 'FT.SEARCH i nyc NOCONTENT'), '1,y');
    assert.equal(await last('FT.SEARCH i @a:dogs RETURN 1 a HIGHLIGHT FIELDS 1 a'), '1,x,a,<b>dogs</b>');
  }));
