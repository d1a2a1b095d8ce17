/** Tests a node that starts without its stored topology, while the logs do not record the slots' ranges yet. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { TOPOLOGY_FILE } from '../../src/node/identity/data-directory.js';
import { type ScriptedFailover, withScriptedFailover } from './scripted-failover.js';

const KEYS = [...'abcdefghijklmnopqrstuvwxyz'];

async function restartWithCorruptTopology(cluster: ScriptedFailover): Promise<void> {
  const machine = cluster.sim.machines[2]!;
  await cluster.lead(1);
  cluster.sim.stopMachine(machine, 'kill');
  await cluster.pass(500);
  machine.files.corrupt(TOPOLOGY_FILE, (bytes) => bytes.subarray(0, 20));
  machine.boot();
  await cluster.pass(2000);
  await cluster.lead(3);
}

for (const slots of [4, 1])
  test(`a node that lost its topology leads a change from 2 slots to ${slots}`, () =>
    withScriptedFailover({ slots: 2 }, async (cluster) => {
      await restartWithCorruptTopology(cluster);
      const client = cluster.connect();
      await client.run(...KEYS.map((key) => `SET ${key} ${key}`));
      await cluster.setSlots('default', slots);
      assert.deepEqual(await client.run(`MGET ${KEYS.join(' ')}`, 'DBSIZE'), [KEYS, KEYS.length]);
    }));

test('the balancer moves leaders away from a node that lost its topology', () =>
  withScriptedFailover({ slots: 6, balanceLeaders: true }, async (cluster) => {
    await restartWithCorruptTopology(cluster);
    const { replicas } = cluster.sim.machines[2]!.node!;
    const led = () => [...replicas.all].filter(({ isLeader }) => isLeader).length;
    assert.equal(led(), 6);
    await cluster.sim.wait('balanced leaders', 60_000, () => led() === 2);
  }));
