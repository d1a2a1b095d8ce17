/** Tests transactions with the keys of other nodes. Machine 1 leads the keys with `{b}`, and machine 2 those with `{a}`. */
import assert from 'node:assert/strict';
import { type TestContext, test } from 'node:test';
import { RemoteParticipant } from '../../src/node/txn/remote-participant.js';
import { seededRandom } from '../../src/runtime/random.js';
import { pick } from './scenario.js';
import { type ScriptedClient, withScriptedFailover } from './scripted-failover.js';

const times = <T>(count: number, item: (at: number) => T): T[] =>
  Array.from({ length: count }, (_, at) => item(at));
const call = (...args: string[]): string =>
  `EVAL return(redis.call(unpack(ARGV))) 1 {b}declared ${args.join(' ')}`;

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

/** `$` stands for a key prefix, and `#` for a number. */
const FILL = ['ZADD $z # job:#', 'HSET $h field-# value-#', 'RPUSH $l element-#', 'XADD $x #-1 field value'];
const CHANGES = [
  ...['ZREM $z job:#', 'ZINCRBY $z # job:#', 'ZREMRANGEBYSCORE $z # #', 'ZRANK $z job:#'],
  ...['HDEL $h field-#', 'HSET $h new-# value', 'HEXPIRE $h 1000 FIELDS 1 field-#', 'HLEN $h'],
  ...['LPOP $l', 'LTRIM $l 3 -2', 'LMOVE $l $l RIGHT LEFT', 'LINDEX $l #', 'XDEL $x #-1', 'XLEN $x'],
];

test('pipelines of scripts that change large remote values give the same replies as single commands', (t) =>
  withLeadersApart(t, async (client) => {
    const random = seededRandom(1);
    const count = 200;
    const forKeys = (prefix: string, lines: readonly string[]) =>
      lines.map((line) => line.replaceAll('$', prefix));
    const fill = FILL.flatMap((line) => times(count, (at) => line.replaceAll('#', `${at}`)));
    await client.run(...forKeys('{a}', fill));
    await client.run(...forKeys('{b}', fill));
    const draining = times(count, (at) => `ZREM $z job:${at}`);
    const mixed = () => times(60, () => pick(random, CHANGES).replaceAll('#', `${random.below(count)}`));
    for (const lines of [draining, fill.slice(0, count), mixed(), mixed(), mixed()]) {
      const scripts = forKeys('{a}', lines).map((line) => call(...line.split(' ')));
      assert.deepEqual(await client.run(...scripts), await client.run(...forKeys('{b}', lines)));
      // The next batch inherits nothing.
      await client.run('INCR {a}other');
    }
  }));

test('the calls of a rehearsed script are not counted, however large they are', (t) =>
  withLeadersApart(t, async (client) => {
    const count = 100;
    await client.run(...times(count, (at) => `SET {a}${at} 1`));
    const fill = "redis.call('setnx','{b}x',string.rep('x',2e5))";
    const unlessSet = `if(not(redis.call('get',ARGV[1])))then\t${fill}${fill}end`;
    await client.run(...times(count, (at) => `EVAL ${unlessSet};redis.call('incr',KEYS[1]) 1 {b}n {a}${at}`));
    assert.deepEqual(await client.run('GET {b}n'), [`${count}`]);
    assert.doesNotMatch(String(await client.run('INFO commandstats')), /cmdstat_setnx/);
  }));
