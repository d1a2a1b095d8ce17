/** Runs clients with the usual Redis Sentinel settings against the Sentinel ports of real processes. */
import assert from 'node:assert/strict';
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { type TestContext, test } from 'node:test';
import { Redis, type RedisOptions } from 'ioredis';
import { createSentinel } from 'redis-5';
import { clusterForFile } from '../../testkit/fixtures.js';
import { eventually, retry, within } from '../../testkit/wait.js';
import { SENTINEL_LIBRARIES, SentinelWorkers } from './sentinel-clients.js';

const cluster = await clusterForFile({ withSentinelPorts: true });
const sentinels = cluster.numbers.map((node) => ({ host: '127.0.0.1', port: cluster.sentinelPort(node) }));

function connect(context: TestContext, options: Omit<RedisOptions, 'replyMapping'>): Redis {
  // A failed connection also fails the commands.
  const client = new Redis({ host: '127.0.0.1', ...options }).on('error', () => {});
  context.after(() => client.disconnect());
  return client;
}

test('clients read from replicas', async (context) => {
  await connect(context, { sentinels, name: 'mymaster' }).set('a', '1');
  const replica = connect(context, { sentinels, name: 'mymaster', role: 'slave' });
  await within('ioredis reads the value', async () => (await replica.get('a')) === '1');
  assert.equal((await replica.role())[0], 'slave');
  const client = createSentinel({ name: 'mymaster', sentinelRootNodes: [...sentinels], replicaPoolSize: 1 });
  context.after(() => client.destroy());
  await client.connect();
  await within('node-redis reads the value', async () => (await client.get('a')) === '1');
  assert.equal(client.getReplicaNodes().size, 2);
});

test('clients of mymaster continue after their node is killed', async (context) => {
  const address = await connect(context, sentinels[0]!).call(
    'SENTINEL',
    'GET-MASTER-ADDR-BY-NAME',
    'mymaster',
  );
  const master = Number((address as string[])[1]) - cluster.port + 1;
  const workers = new SentinelWorkers(SENTINEL_LIBRARIES, {
    ports: sentinels.map(({ port }) => port),
    table: 'mymaster',
  });
  context.after(() => workers.disconnect());
  const events: string[] = [];
  const subscriber = connect(context, sentinels[master % sentinels.length]!);
  await subscriber.on('message', (_channel, message) => events.push(message)).subscribe('+switch-master');
  await workers.waitForWrites();
  await cluster.kill(`node-${master}`);
  const prefix = `mymaster 127.0.0.1 ${cluster.respPort(master)} `;
  await eventually('+switch-master', () => events.some((event) => event.startsWith(prefix)));
  await workers.waitForWrites();
  await workers.report(context);
});

test('the Sentinel port needs no password when the data does', async (context) => {
  const passwordFile = join(cluster.directory, 'password');
  writeFileSync(passwordFile, 'sesame');
  await retry(() => cluster.talusOutput('table', 'password', 'default', '--password-file', passwordFile));
  await retry(() => assert.rejects(connect(context, { sentinels, name: 'mymaster' }).get('a'), /NOAUTH/));
  assert.equal(
    await connect(context, { sentinels, name: 'mymaster', password: 'sesame' }).set('b', '2'),
    'OK',
  );
});
