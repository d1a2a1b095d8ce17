/** Runs Sentinel clients against a node that they can still reach, but that is cut off from its peers. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { Redis } from 'ioredis';
import { Cluster } from '../../jepsen-style/cluster.js';
import { removeDirectory, temporaryDirectory } from '../../testkit/directories.js';
import { RespClient } from '../../testkit/resp-client.js';
import { eventually, within } from '../../testkit/wait.js';
import { SENTINEL_LIBRARIES, SentinelWorkers } from './sentinel-clients.js';

test('Sentinel clients leave a node that is cut off from its peers', async (context) => {
  const directory = temporaryDirectory();
  const cluster = await Cluster.prepare({
    directory,
    nodes: 3,
    slots: 1,
    metadata: undefined,
    program: undefined,
    withPeerProxies: true,
  });
  const clients: { disconnect(): void }[] = [];
  context.after(async () => {
    for (const client of clients) client.disconnect();
    cluster.rejoin(true);
    await cluster.stop();
    removeDirectory(directory);
  });
  await cluster.start();
  const finder = await RespClient.connect(cluster.nodes[0]!, 30_000);
  const [, masterPort] = (await finder.query('SENTINEL', 'GET-MASTER-ADDR-BY-NAME', 'default')) as string[];
  finder.close();
  const master = cluster.nodes.find(({ port }) => port === Number(masterPort))!;
  const sentinels = [master, ...cluster.nodes.filter((node) => node !== master)];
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

  cluster.isolate(cluster.nodes.indexOf(master) + 1);
  await workers.waitForWrites();
  await workers.report(context);
  await within('the subscriber has moved', async () => (await producer.publish('news', 'x')) === 1);
  await producer.rpush('jobs', 'first');
  assert.deepEqual(await eventually('the blocked client has moved', () => job), ['jobs', 'first']);
});
