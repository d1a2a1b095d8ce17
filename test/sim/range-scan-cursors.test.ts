/** Tests that scripts and transactions can continue a SCAN of a range-partitioned table, whose cursors are not replicated. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { hash32 } from '../../src/slot/model/key-encoding.js';
import { type ScriptedClient, withScriptedFailover } from './scripted-failover.js';

const KEYS = Array.from({ length: 12 }, (_, at) => `k${10 + at}`);
const INCREMENT_PAGE = `page=redis.call('scan',cursor,'count',3)\tcursor=page[1]\tfor\t_,key\tin\tipairs(page[2])\tdo\tredis.call('incr',key)\tend`;
const START = 'local\tcursor,page=ARGV[1]';
const ONE_PAGE = `${START}\t${INCREMENT_PAGE}\treturn\tpage`;
const ALL_PAGES = `${START}\trepeat\t${INCREMENT_PAGE}\tuntil\tcursor=='0'`;

/** `commandsFor` returns a pipeline whose last reply is a page, or a list of one page. */
async function scanAll(
  client: ScriptedClient,
  commandsFor: (cursor: string) => string[],
): Promise<unknown[]> {
  const found: unknown[] = [];
  let cursor = '0';
  do {
    const [next, ...keys] = (await client.run(...commandsFor(cursor))).slice(-1).flat(3);
    cursor = next as string;
    found.push(...keys);
  } while (cursor !== '0' && found.length <= KEYS.length);
  return found;
}

for (const slots of [1, 2])
  test(`scripts and transactions visit each key once, with the same result on all replicas of ${slots} slots`, () =>
    withScriptedFailover({ by: 'range' }, async (cluster) => {
      const { sim } = cluster;
      const client = cluster.connect();
      await client.run(...KEYS.map((key) => `SET ${key} 0`));
      if (slots === 2) {
        const { operations } = sim.placement.pm!.manager;
        operations.splitSlot('default', 0, { key: KEYS[7]! }).catch((why) => sim.scheduler.fail(why));
        await sim.wait('the split', 20_000, () => sim.groupIds().length === 2);
      }
      await cluster.lead(2);
      assert.deepEqual(await scanAll(client, (cursor) => ['MULTI', `SCAN ${cursor} COUNT 3`, 'EXEC']), KEYS);
      assert.deepEqual(await scanAll(client, (cursor) => [`EVAL ${ONE_PAGE} 0 ${cursor}`]), KEYS);
      assert.deepEqual(await client.run(`EVAL ${ALL_PAGES} 0 0`), [null]);
      // Only the leader knows a cursor that it has returned to a read.
      const [[cursor]] = (await client.run('SCAN 0 COUNT 5')) as [[string]];
      const [[, page]] = (await client.run(`EVAL ${ONE_PAGE} 0 ${cursor}`)) as [[string, string[]]];
      if (slots === 1) assert.deepEqual(page, KEYS.slice(5, 8));
      for (const machine of [1, 2, 3]) {
        await cluster.lead(machine);
        const values = await client.run(...KEYS.map((key) => `GET ${key}`));
        assert.deepEqual(
          values,
          KEYS.map((key) => (page.includes(key) ? '3' : '2')),
        );
      }
    }));

test('a script can resume a scan inside MULTI, and behind other commands of a pipeline', () =>
  withScriptedFailover({ by: 'range' }, async (cluster) => {
    const client = cluster.connect();
    await client.run(...KEYS.map((key) => `SET ${key} 0`));
    const call = (cursor: string) => `EVAL return(redis.call('scan',ARGV[1],'count',3)) 0 ${cursor}`;
    assert.deepEqual(await scanAll(client, (cursor) => ['MULTI', call(cursor), 'EXEC']), KEYS);
    const [[cursor]] = (await client.run('SCAN 0 COUNT 5')) as [[string]];
    for (let round = 0; round < 3; round++) {
      const [, page] = await client.run(`INCR ${KEYS[0]}`, call(cursor), `GET ${KEYS[0]}`);
      assert.deepEqual((page as unknown[])[1], KEYS.slice(5, 8));
    }
  }));

test('a transaction with other scripts still runs in the only slot of a range-partitioned table', () =>
  withScriptedFailover({ by: 'range' }, async (cluster) => {
    const library = "#!lua\tname=library\nredis.register_function('seven',function()return(7)end)";
    const replies = await cluster.connect().run('MULTI', `FUNCTION LOAD ${library}`, 'FCALL seven 0', 'EXEC');
    assert.deepEqual(replies.at(-1), ['library', 7]);
  }));

test('a script in a transaction resumes at the cursor of an earlier SCAN', () =>
  withScriptedFailover({ by: 'range' }, async (cluster) => {
    const client = cluster.connect();
    await client.run(...KEYS.map((key) => `SET ${key} 0`));
    const [[cursor]] = (await client.run('SCAN 0 COUNT 5')) as [[string]];
    const script = `return(redis.call('scan','${cursor}'))`;
    const replies = await client.run('MULTI', `EVAL_RO ${script} 0`, 'SET other 1', 'EXEC');
    assert.deepEqual(replies.at(-1), [['0', KEYS.slice(5)], 'OK']);
  }));

test("a script's cursor does not depend on a colliding cursor that only the leader has issued", () =>
  withScriptedFailover({ slots: 1, by: 'range' }, async (cluster) => {
    const colliding = ['user:162789', 'user:379192'];
    assert.equal(new Set(colliding.map((key) => hash32(Buffer.from(key)))).size, 1);
    await cluster.lead(1);
    const client = cluster.connect();
    await client.run(...['a', ...colliding].map((key) => `SET ${key} 1`));
    const [[cursor]] = (await client.run('SCAN 0 COUNT 1')) as [[string]];
    const storeCursor = `EVAL redis.call('set',KEYS[1],redis.call('scan','0','count',2)[1]) 1 zcursor`;
    await client.run(storeCursor, storeCursor);
    const [stored, [, resumed]] = (await client.run('GET zcursor', `SCAN ${cursor}`)) as [string, string[][]];
    assert.ok(resumed!.includes(colliding[0]!), 'the first scan misses no key');
    await cluster.lead(2);
    assert.deepEqual(await client.run('GET zcursor'), [stored]);
  }));
