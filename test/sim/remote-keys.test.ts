/** Tests transactions with the keys of other nodes. Machine 1 leads the keys with `{b}`, and machine 2 those with `{a}`. */
import assert from 'node:assert/strict';
import { type TestContext, test } from 'node:test';
import { RemoteParticipant } from '../../src/node/txn/remote-participant.js';
import { type ScriptedClient, withScriptedFailover } from './scripted-failover.js';

const times = <T>(count: number, item: (at: number) => T): T[] =>
  Array.from({ length: count }, (_, at) => item(at));
const call = (...args: string[]): string =>
  `EVAL return(redis.call(${args.map((arg) => `'${arg}'`)})) 1 {b}declared`;

function withLeadersApart(
  { mock }: TestContext,
  body: (client: ScriptedClient, countFetches: () => number) => Promise<void>,
): Promise<void> {
  return withScriptedFailover({ slots: 2 }, async (cluster) => {
    await cluster.placeLeaders([1, 2]);
    const fetches = mock.method(RemoteParticipant.prototype, 'onFetched').mock;
    await body(cluster.connect(), () => {
      const count = fetches.calls.filter(
        ({ arguments: [, { keys, heads }] }) => keys.length + heads.length > 0,
      ).length;
      fetches.resetCalls();
      return count;
    });
  });
}

test('the scripts of a batch fetch their keys together, and each takes effect once', (t) =>
  withLeadersApart(t, async (client, countFetches) => {
    const count = 12;
    const script = `EVAL return(redis.call('incr','{a}job'..redis.call('incr',KEYS[1]))) 1 {b}id`;
    assert.deepEqual(
      await client.run(...times(count, () => script)),
      times(count, () => 1),
    );
    assert.equal(countFetches(), 2);
    assert.deepEqual(await client.run('GET {b}id', 'DBSIZE'), [`${count}`, count + 1]);
    const [stats] = await client.run('INFO commandstats');
    assert.match(String(stats), new RegExp(`cmdstat_incr:calls=${2 * count},`));
  }));

test('a batch inherits the rows of the previous one until something else changes the slot', (t) =>
  withLeadersApart(t, async (client, countFetches) => {
    assert.deepEqual(await client.run(call('incr', '{a}n')), [1]);
    assert.equal(countFetches(), 1);
    assert.deepEqual(await client.run(call('incr', '{a}n')), [2]);
    assert.deepEqual(await client.run(call('del', '{a}n')), [1]);
    assert.deepEqual(await client.run(call('incr', '{a}n')), [1]);
    assert.equal(countFetches(), 0);
    await client.run('SET {a}n 10');
    assert.deepEqual(await client.run(call('incr', '{a}n')), [11]);
    await client.run(call('flushdb'));
    assert.deepEqual(await client.run(call('incr', '{a}n')), [1]);
  }));

test('inherited rows follow a list that is paged, changed by effects and rows, and replaced', (t) =>
  withLeadersApart(t, async (client) => {
    let expected: string[] = [];
    for (const [round, count] of [40, 1, 1, 8, 0, 40, 1, 8].entries()) {
      const items = times(count, (at) => `${round}-${at}`.padEnd(200, '.'));
      const pushes = items.map((item) => call('rpush', '{a}list', item));
      await client.run(...(count === 0 ? [call('del', '{a}list')] : pushes));
      expected = count === 0 ? [] : expected.concat(items);
      assert.deepEqual(await client.run(call('lrange', '{a}list', '0', '-1')), [expected]);
    }
    assert.deepEqual(await client.run('LRANGE {a}list 0 -1'), [expected]);
  }));

test('a slot that rejects its part does not keep its grant', ({ mock }) =>
  withScriptedFailover({ slots: 2 }, async (cluster) => {
    await cluster.placeLeaders([1, 2]);
    const remote = cluster.leaders[1]!;
    mock.method(remote, 'isDiskFullFor', () => true);
    const client = cluster.connect();
    assert.match(String(await client.run('MSET {b}key 1 {a}key 1')), /disk/);
    await cluster.pass(20);
    assert.equal(remote.state.locks.grantee, undefined);
  }));
