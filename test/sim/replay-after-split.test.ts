/**
 * Tests a replica that replays the log of a table's only slot, although its node's topology already shows the
 * table's first split.
 */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { TOPOLOGY_FILE } from '../../src/node/identity/data-directory.js';
import { type ScriptedFailover, withScriptedFailover } from './scripted-failover.js';

const KEYS = [...'abcdefgh'];
const WRITES = {
  'scripts with declared keys': KEYS.map((key) => `EVAL redis.call('SET',KEYS[1],KEYS[1]) 1 ${key}`),
  'scripts with undeclared keys': KEYS.map((key) => `EVAL redis.call('SET',ARGV[1],ARGV[1]) 0 ${key}`),
  'a script that uses the whole table': [
    'SET stale 1',
    `EVAL redis.call('FLUSHDB');redis.call('MSET',unpack(ARGV)) 0 ${KEYS.flatMap((key) => [key, key]).join(' ')}`,
  ],
};

/** Each makes the third machine miss `writeAndSplit`, and leaves it stopped. */
const OUTAGES: Record<
  string,
  (cluster: ScriptedFailover, writeAndSplit: () => Promise<void>) => Promise<void>
> = {
  async 'a partition from its peers'(cluster, writeAndSplit) {
    const { sim } = cluster;
    for (const peer of [1, 2]) {
      sim.network.partition(cluster.nodeId(peer), cluster.nodeId(3));
      sim.network.partition(cluster.nodeId(3), cluster.nodeId(peer));
    }
    await writeAndSplit();
    sim.stopMachine(sim.machines[2]!, 'kill');
    sim.network.healAll();
  },
  async 'the loss of its topology'({ sim }, writeAndSplit) {
    sim.stopMachine(sim.machines[2]!, 'kill');
    await writeAndSplit();
    sim.machines[2]!.files.corrupt(TOPOLOGY_FILE, (bytes) => bytes.subarray(0, 20));
  },
};

async function split(cluster: ScriptedFailover): Promise<void> {
  const { placement, scheduler } = cluster.sim;
  placement.pm!.manager.operations.setSlots('default', 2).catch((reason) => scheduler.fail(reason));
  await cluster.sim.wait('2 slots', 20_000, () => placement.topology!.tables[0]!.slots === 2);
  await cluster.pass(500);
}

for (const [outage, miss] of Object.entries(OUTAGES))
  for (const [writes, commands] of Object.entries(WRITES))
    test(`after ${outage}, a replica replays ${writes}`, () =>
      withScriptedFailover({ slots: 1 }, async (cluster) => {
        await cluster.lead(1);
        const client = cluster.connect();
        const read = () => client.run(`MGET ${KEYS.join(' ')}`, 'DBSIZE');
        await miss(cluster, async () => {
          await client.run(...commands);
          assert.deepEqual(await read(), [KEYS, KEYS.length]);
          await split(cluster);
        });
        cluster.sim.machines[2]!.boot();
        await cluster.pass(3000);
        await cluster.lead(3);
        assert.deepEqual(await read(), [KEYS, KEYS.length]);
      }));
