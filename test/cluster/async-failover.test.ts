/**
 * End-to-end test of an async table. Its leader acknowledges writes while the followers are down, loses them
 * in a failover, and reports the loss when it returns. Also checks that `WAIT` counts replicas correctly
 * through any node.
 */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { talusOutput } from '../../testkit/admin.js';
import { clusterForTest } from '../../testkit/fixtures.js';
import { signal } from '../../testkit/processes.js';
import type { RespClient } from '../../testkit/resp-client.js';
import { within } from '../../testkit/wait.js';

async function asyncInfo(client: RespClient, field: string): Promise<string | undefined> {
  const text = String(await client.query('INFO', 'async'));
  return new RegExp(`^${field}:(.*)\r$`, 'm').exec(text)?.[1];
}

test('an async leader acknowledges writes without its followers, and after a failover rolls back and counts the lost writes', async (context) => {
  const cluster = await clusterForTest(context, { args: ['--slots', '1'] });
  const { pmAddress } = cluster;
  await talusOutput('table', 'create', 'quick', '--mode', 'async', '--slots', '1', '--pm', pmAddress);
  assert.match(await talusOutput('status', '--pm', pmAddress), /table quick {2}1 slot x 3 replicas {2}async/);
  const clients = await Promise.all([1, 2, 3].map((node) => cluster.connect(node)));
  await within('every node to know the table', async () =>
    (await Promise.all(clients.map((client) => client.call('SELECT', 'quick')))).every(
      ({ kind }) => kind === 'ok',
    ),
  );
  await within('a first write', async () => (await clients[0]!.call('SET', 'base', '1')).kind === 'ok');
  // Includes the nodes that are not the leader.
  for (const client of clients) {
    await client.query('SET', 'seen', 'by all');
    assert.equal(await client.query('WAIT', '2', '10000'), 2);
  }
  const status = JSON.parse(await talusOutput('status', '--json', '--pm', pmAddress)) as {
    tables: { name: string; slots: { leaderNodeId: number }[] }[];
    nodes: { nodeId: number; name: string }[];
  };
  const leaderId = status.tables.find(({ name }) => name === 'quick')!.slots[0]!.leaderNodeId;
  const { name } = status.nodes.find(({ nodeId }) => nodeId === leaderId)!;
  const number = Number(name.slice('node-'.length));
  const leader = clients[number - 1]!;
  const others = [1, 2, 3].filter((node) => node !== number).map((node) => `node-${node}`);
  const pids = others.map((other) => cluster.pidOf(other));
  // Use SIGKILL instead of SIGSTOP, so that no entries are left in the followers' socket buffers.
  for (const pid of pids) signal(pid, 'SIGKILL');
  await leader.query('SET', 'base', 'lost');
  await leader.query('RPUSH', 'list', 'lost', 'too');
  assert.equal(await leader.query('WAIT', '1', '50'), 0);
  signal(cluster.pidOf(name), 'SIGSTOP');
  await within('the followers to exit', async () => pids.every((pid) => !cluster.processes().includes(pid)));
  for (const other of others) cluster.startAgain(other);
  await within('another leader', async () => {
    const survivor = await cluster.connect(1 + (number % 3));
    // Run the commands in sequence and stop at the first failure; otherwise the SET would go to the default
    // table. WAIT ensures that this write survives even if the new leader is replaced right away.
    const replicas = await survivor
      .query('SELECT', 'quick')
      .then(() => survivor.query('SET', 'base', 'kept'))
      .then(() => survivor.query('WAIT', '1', '5000'))
      .finally(() => survivor.close());
    return Number(replicas) >= 1;
  });
  signal(cluster.pidOf(name), 'SIGCONT');
  const formerLeader = await cluster.connect(number);
  await within(
    'the former leader to count the lost writes',
    async () => (await asyncInfo(formerLeader, 'async_writes_cut')) === '2',
  );
  assert.equal(await asyncInfo(formerLeader, 'async_keys_cut'), '2');
  assert.equal(await asyncInfo(formerLeader, 'async_rollbacks'), '1');
  assert.equal(await asyncInfo(formerLeader, 'async_tables'), 'quick');
  assert.equal(await cluster.metric(number, 'talus_async_writes_cut_total'), 2);
  for (const node of [1, 2, 3]) {
    await within(`node ${node} to have the same data`, async () => {
      const client = await cluster.connect(node);
      try {
        for (const args of [['SELECT', 'quick'], ['READONLY']]) await client.query(...args);
        assert.equal(await client.query('GET', 'base'), 'kept');
        assert.equal(await client.query('LLEN', 'list'), 0);
        return true;
      } finally {
        client.close();
      }
    });
  }
});

test('an async table splits while its leader always has uncommitted writes', async (context) => {
  const cluster = await clusterForTest(context);
  await cluster.talusOutput('table', 'create', 'quick', '--mode', 'async', '--slots', '1');
  const clients = await Promise.all([1, 2, 3, 1, 2, 3].map((node) => cluster.connect(node)));
  let [isDone, keys] = [false, 0];
  for (const client of clients)
    await within('the table', async () => (await client.call('SELECT', 'quick')).kind === 'ok');
  const writers = clients.map(async (client) => {
    while (!isDone) await client.call('SET', `${keys++ % 1000}`, 'v');
  });
  const { code, stderr } = await cluster
    .talus('slot', 'split', 'quick', '0', '--timeout', '60')
    .finally(() => {
      isDone = true;
    });
  await Promise.all(writers);
  assert.equal(code, 0, stderr);
  assert.equal(
    await clients[0]!.query('DBSIZE'),
    ((await clients[0]!.query('KEYS', '*')) as unknown[]).length,
  );
  for (const client of clients) client.close();
});
