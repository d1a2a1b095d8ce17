/** With default settings, one node leads all slots of a table, and counts its cross-slot transactions. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { clusterForFile } from '../../testkit/fixtures.js';
import { leadersBySlot } from '../../testkit/leaders.js';
import { signal } from '../../testkit/processes.js';
import { eventually } from '../../testkit/wait.js';

const WAIT_MS_MAX = 120_000;
const cluster = await clusterForFile({
  args: ['--slots', '4'],
  environment: { TALUS_SPREAD_LEADERS: 'false' },
});

/** Waits until one node leads all slots, as seen from `observer`, and returns its number. */
async function findHome(observer: number, slots: number, except?: number) {
  let home = 0;
  const isGathered = async () => {
    const leaders = await leadersBySlot(cluster.addresses[observer - 1]!, slots);
    home = 1 + cluster.clusterAddresses.indexOf(leaders[0]!);
    return new Set(leaders).size === 1 && home > 0 && home !== except;
  };
  await eventually('one node leads all slots', isGathered, WAIT_MS_MAX, 200);
  return home;
}

test('the home counts cross-slot transactions, their waits for locks and their retries', async () => {
  const home = await findHome(1, 4);
  const clients = await Promise.all([1, 2, 3, 1, 2, 3].map((node) => cluster.connect(node, WAIT_MS_MAX)));
  // The key `c` is undeclared and in a third slot, which does not make the script run again.
  const script = "redis.call('INCR', KEYS[1]) redis.call('INCR', KEYS[2]) return redis.call('INCR', 'c')";
  await Promise.all(
    clients.map(async (client) => {
      for (let round = 0; round < 10; round++) await client.query('EVAL', script, '2', 'a', 'b');
    }),
  );
  const client = clients[home - 1]!;
  const info = JSON.stringify(await client.query('INFO', 'stats'));
  for (const other of clients) other.close();
  const counts = [];
  for (const name of ['cross_slot_transactions', 'cross_slot_retries', 'lock_waits']) {
    const count = await cluster.metric(home, `talus_${name}_total`);
    assert.ok(info.includes(`${name}:${count}\\r`), `${name} is ${count}, but INFO says ${info}`);
    counts.push(count);
  }
  assert.ok(counts[0]! >= 60 && counts[1] === 0 && counts[2]! > 0, `${counts}`);
});

test('the slots stay together through a split and a failover', async () => {
  await cluster.talusOutput('table', 'slots', 'default', '8', '--wait');
  const home = await findHome(1, 8);
  signal(cluster.pidOf(`node-${home}`), 'SIGKILL');
  await findHome((home % 3) + 1, 8, home);
});
