/** XREAD and XREADGROUP with BLOCK, on streams in different slots. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { words } from '../search/client.js';
import { plain } from '../search/requests.js';
import { entriesLogged, withSimCluster } from './cluster-with-client.js';
import type { SimCluster } from './sim-cluster.js';

/** In a table with four slots, each of these keys has its own. */
const STREAMS = ['a', 'b', 'c'];
const SETUP = STREAMS.map((key) => words(`XGROUP CREATE ${key} g 0 MKSTREAM`));
const READS = {
  XREAD: (timeoutMs: number) => `XREAD COUNT 1 BLOCK ${timeoutMs} STREAMS a b c 0 0 0`,
  XREADGROUP: (timeoutMs: number) => `XREADGROUP GROUP g me COUNT 1 BLOCK ${timeoutMs} STREAMS a b c > > >`,
};

/** Returns the list to which the reply is added. */
function send(sim: SimCluster, machine: number, line: string): string[] {
  const replies: string[] = [];
  const client = sim.connect(machine, {
    reply: (reply) => void replies.push(String(plain(reply))),
    closed: () => {},
  })!;
  client.send(Buffer.from(`${line}\r\n`));
  return replies;
}

const pass = (sim: SimCluster, ms: number) => sim.scheduler.runUntil(sim.scheduler.nowUs + ms * 1000);

for (const [name, read] of Object.entries(READS)) {
  test(`${name} returns the entries of every stream, so that a busy one starves no other`, () =>
    withSimCluster({ slots: 4 }, async (_sim, execute) => {
      await execute([...SETUP, ...['XADD a 1 f 1', 'XADD a 2 f 2', 'XADD c 1 f 3'].map(words)]);
      assert.equal(String(plain((await execute([words(read(0))]))[0]!)), 'a,1-0,f,1,c,1-0,f,3');
    }));

  for (const key of STREAMS)
    test(`${name} waits without logging, and is woken by stream ${key}`, () =>
      withSimCluster({ slots: 4 }, async (sim, execute) => {
        await execute(SETUP);
        const replies = send(sim, 2, read(0));
        await pass(sim, 500);
        const logged = entriesLogged(sim);
        await pass(sim, 1500);
        assert.deepEqual([replies, entriesLogged(sim)], [[], logged]);
        await execute([words(`XADD ${key} 1 f v`)]);
        await sim.wait('the reply', 500, () => replies.length > 0);
        assert.deepEqual(replies, [`${key},1-0,f,v`]);
      }));

  test(`${name} sees all entries of a transaction, also after a failover`, () =>
    withSimCluster({ slots: 4 }, async (sim, execute) => {
      await execute(SETUP);
      const replies = send(sim, 2, read(0));
      await pass(sim, 500);
      sim.stopMachine(sim.machines[2]!, 'kill');
      await pass(sim, 5000);
      await execute(['MULTI', ...STREAMS.map((key) => `XADD ${key} 1 f v`), 'EXEC'].map(words));
      await sim.wait('the reply', 5000, () => replies.length > 0);
      assert.deepEqual(replies, ['a,1-0,f,v,b,1-0,f,v,c,1-0,f,v']);
    }));

  test(`${name} times out`, () =>
    withSimCluster({ slots: 4 }, async (_sim, execute) => {
      await execute(SETUP);
      assert.equal((await execute([words(read(100))]))[0]!.kind, 'null');
    }));
}

test('each entry goes to one of the blocked consumers of a group', () =>
  withSimCluster({ slots: 4 }, async (sim, execute) => {
    await execute(SETUP);
    const consumers = [1, 2, 3].map((machine) => send(sim, machine, READS.XREADGROUP(0)));
    await pass(sim, 500);
    for (const [at, key] of ['c', 'c', 'b'].entries()) {
      await execute([words(`XADD ${key} ${at + 1} f v`)]);
      await sim.wait('a consumer', 500, () => consumers.flat().length === at + 1);
    }
    assert.deepEqual(consumers.flat().sort(), ['b,3-0,f,v', 'c,1-0,f,v', 'c,2-0,f,v']);
  }));

test('a poll of XREADGROUP runs once', () =>
  withSimCluster({ slots: 4 }, async (sim, execute) => {
    for (const command of SETUP) await execute([command]);
    await execute(Array.from({ length: 5 }, () => words(READS.XREADGROUP(5))));
    const counts = { transactions: 0, retries: 0 };
    for (const machine of [1, 2, 3]) {
      const replies = send(sim, machine, 'INFO stats');
      await sim.wait('the reply', 500, () => replies.length > 0);
      for (const name of ['transactions', 'retries'] as const)
        counts[name] += Number(new RegExp(`cross_slot_${name}:(\\d+)`).exec(replies[0]!)![1]);
    }
    assert.deepEqual(counts, { transactions: 5, retries: 0 });
  }));

test('one entry wakes more clients than a node runs transactions for at once', () =>
  withSimCluster({ slots: 4 }, async (sim, execute) => {
    const clients: string[][] = [];
    for (let round = 0; round < 12; round++) {
      for (let at = 0; at < 250; at++) clients.push(send(sim, 1, 'XREAD BLOCK 0 STREAMS a b 0 0'));
      await pass(sim, 100);
    }
    await execute([words('XADD a 1 f v')]);
    await sim.wait('the replies', 5000, () => clients.every(({ length }) => length > 0));
    assert.deepEqual(new Set(clients.flat()), new Set(['a,1-0,f,v']));
  }));
