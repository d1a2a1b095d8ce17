/** Runs Sentinel clients against a node that they can still reach, but that is cut off from its peers. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { fileURLToPath } from 'node:url';
import { Redis } from 'ioredis';
import { Child } from '../../testkit/child.js';
import { removeDirectory, temporaryDirectory } from '../../testkit/directories.js';
import type { Address } from '../../testkit/resp-client.js';
import { eventually, within } from '../../testkit/wait.js';
import { SENTINEL_LIBRARIES, SentinelWorkers } from './sentinel-clients.js';

test('Sentinel clients leave a node that is cut off from its peers', async (context) => {
  const directory = temporaryDirectory();
  const program = fileURLToPath(new URL('partitioned-cluster-main.js', import.meta.url));
  let output = '';
  const cluster = new Child([process.execPath, program], {
    environment: { CLUSTER_DIRECTORY: directory },
    keepStdinOpen: true,
    onOutput: (text, stream) => {
      if (stream !== 'stderr') output += text;
    },
  });
  const clients: { disconnect(): void }[] = [];
  context.after(async () => {
    for (const client of clients) client.disconnect();
    cluster.process.stdin!.end();
    await cluster.done;
    removeDirectory(directory);
  });
  await cluster.waitFor(/^\[.*\]$/m, 300_000);
  const nodes = JSON.parse(output) as readonly Address[];
  const finder = new Redis({ sentinels: [...nodes], name: 'default' }).on('error', () => {});
  clients.push(finder);
  await finder.ping();
  const master = nodes.find(({ port }) => port === finder.stream.remotePort)!;
  const sentinels = [master, ...nodes.filter((node) => node !== master)];
  const connect = (): Redis =>
    new Redis({ sentinels: [...sentinels], name: 'default' }).on('error', () => {});
  const [subscriber, consumer, producer] = [connect(), connect(), new Redis(sentinels[1]!)];
  const workers = new SentinelWorkers(SENTINEL_LIBRARIES, {
    ports: sentinels.map(({ port }) => port),
    table: 'default',
  });
  clients.push(subscriber, consumer, producer, workers);
  await subscriber.subscribe('news');
  let job: unknown;
  void consumer
    .blpop('jobs', 0)
    .catch(String)
    .then((result) => {
      job = result;
    });
  await workers.waitForWrites();

  cluster.process.stdin!.write(`${nodes.indexOf(master) + 1}\n`);
  await cluster.waitFor(/^isolated$/m, 90_000);
  await workers.waitForWrites();
  await workers.report(context);
  await within('the subscriber has moved', async () => (await producer.publish('news', 'x')) === 1);
  await producer.rpush('jobs', 'first');
  assert.deepEqual(await eventually('the blocked client has moved', () => job), ['jobs', 'first']);
});
