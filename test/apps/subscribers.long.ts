/**
 * Tests Pub/Sub with real libraries: clients that subscribe on one node and publish on another, a client-side
 * cache, and socket.io rooms that span servers.
 */
import assert from 'node:assert/strict';
import { createServer } from 'node:http';
import { test } from 'node:test';
import { createAdapter, createShardedAdapter } from '@socket.io/redis-adapter';
import * as ioredis6 from 'ioredis';
import * as ioredis5 from 'ioredis-5';
import * as redis4 from 'redis-4';
import * as redis5 from 'redis-5';
import * as redis6 from 'redis-6';
import { Server } from 'socket.io';
import { io } from 'socket.io-client';
import { run } from '../../testkit/child.js';
import { requireDebian } from '../../testkit/debian.js';
import { clusterForFile } from '../../testkit/fixtures.js';
import { listen, portOf } from '../../testkit/ports.js';
import { waitUntil } from '../../testkit/processes.js';
import { SEVERAL_SLOTS } from '../../testkit/talus-cluster.js';

const MESSAGES = 200;
const WAIT_MS_MAX = 20_000;
const texts = Array.from({ length: MESSAGES }, (_, at) => `${at}`);

const cluster = await clusterForFile({ args: SEVERAL_SLOTS });

const urlOf = (node: number): string => `redis://127.0.0.1:${cluster.respPort(node)}`;

async function assertReceived(received: readonly string[], expected: readonly string[]): Promise<void> {
  await waitUntil(() => received.length >= expected.length, WAIT_MS_MAX);
  assert.deepEqual(received, expected);
}

for (const [name, library] of [
  ['ioredis 5', ioredis5 as unknown as typeof ioredis6],
  ['ioredis 6', ioredis6],
] as const) {
  test(`${name} subscribes to channels and patterns`, async () => {
    const subscriber = new library.Redis(cluster.respPort(1), '127.0.0.1');
    const publisher = new library.Redis(cluster.respPort(2), '127.0.0.1');
    const [messages, matched]: [string[], string[]] = [[], []];
    subscriber.on('message', (channel, text) => void messages.push(`${channel} ${text}`));
    subscriber.on('pmessage', (pattern, channel, text) => void matched.push(`${pattern} ${channel} ${text}`));
    assert.equal(await subscriber.subscribe(name), 1);
    assert.equal(await subscriber.psubscribe(`${name.slice(0, -1)}*`), 2);
    const counts = await Promise.all(texts.map((text) => publisher.publish(name, text)));
    assert.deepEqual(new Set(counts), new Set([2]));
    await assertReceived(
      messages,
      texts.map((text) => `${name} ${text}`),
    );
    await assertReceived(
      matched,
      texts.map((text) => `${name.slice(0, -1)}* ${name} ${text}`),
    );
    assert.equal(await subscriber.unsubscribe(name), 1);
    assert.equal(await subscriber.punsubscribe(), 0);
    assert.equal(await subscriber.get('free again'), null);
    subscriber.disconnect();
    publisher.disconnect();
  });
}

for (const [name, library] of [
  ['node-redis 4', redis4 as unknown as typeof redis6],
  ['node-redis 5', redis5 as unknown as typeof redis6],
  ['node-redis 6', redis6],
] as const) {
  test(`${name} subscribes to channels, patterns and sharded channels`, async () => {
    const subscriber = library.createClient({ url: urlOf(3) });
    const publisher = library.createClient({ url: urlOf(1) });
    await Promise.all([subscriber.connect(), publisher.connect()]);
    const [messages, matched, sharded]: [string[], string[], string[]] = [[], [], []];
    await subscriber.subscribe(name, (text) => void messages.push(text));
    await subscriber.pSubscribe(`${name}*`, (text) => void matched.push(text));
    await subscriber.sSubscribe(name, (text) => void sharded.push(text));
    for (const text of texts) await publisher.publish(name, text);
    await Promise.all(texts.map((text) => publisher.sPublish(name, text)));
    for (const received of [messages, matched, sharded]) await assertReceived(received, texts);
    // node-redis 4 hangs if no channel is named, even against Redis.
    await subscriber.unsubscribe(name);
    await subscriber.pUnsubscribe(`${name}*`);
    await subscriber.sUnsubscribe(name);
    assert.equal(await publisher.publish(name, 'nobody'), 0);
    for (const client of [subscriber, publisher]) await (client.destroy ?? client.disconnect).call(client);
  });
}

test('the client-side cache of node-redis 6 is invalidated after each write', async () => {
  const clientSideCache = { ttl: 0, maxEntries: 0, evictPolicy: 'LRU' } as const;
  const reader = redis6.createClient({ url: urlOf(1), RESP: 3, clientSideCache });
  const writer = redis6.createClient({ url: urlOf(2) });
  await Promise.all([reader.connect(), writer.connect()]);
  for (const text of texts.slice(0, 50)) {
    await writer.set('cached', text);
    assert.ok(await waitUntil(async () => (await reader.get('cached')) === text, WAIT_MS_MAX, 1));
  }
  reader.destroy();
  writer.destroy();
});

test('redis-cli receives published messages', async () => {
  requireDebian('redis-tools');
  const publisher = new ioredis6.Redis(cluster.respPort(2), '127.0.0.1');
  const received = run('timeout', ['5', 'redis-cli', '-p', `${cluster.respPort(1)}`, 'subscribe', 'cli']);
  assert.ok(await waitUntil(async () => (await publisher.publish('cli', 'hello')) === 1, WAIT_MS_MAX));
  assert.match((await received).stdout, /subscribe\ncli\n1\nmessage\ncli\nhello\n/);
  publisher.disconnect();
});

for (const [name, adapterFactory] of [
  ['the adapter', createAdapter],
  ['the sharded adapter', createShardedAdapter],
] as const) {
  test(`socket.io broadcasts across servers on different nodes with ${name}`, async () => {
    const open: (() => unknown)[] = [];
    const servers = await Promise.all(
      [1, 2].map(async (node) => {
        const [publisher, subscriber] = [1, 2].map(() => redis4.createClient({ url: urlOf(node) }));
        await Promise.all([publisher!.connect(), subscriber!.connect()]);
        const http = createServer();
        await listen(http);
        const server = new Server(http, { adapter: adapterFactory(publisher, subscriber) });
        server.on('connection', (socket) => void socket.join('room'));
        open.push(
          () => server.close(),
          () => publisher!.quit(),
          () => subscriber!.quit(),
        );
        return { server, port: portOf(http) };
      }),
    );
    const received: string[][] = [[], []];
    const clients = servers.map(({ port }, at) => {
      const client = io(`http://127.0.0.1:${port}`);
      client.on('news', (text: string) => void received[at]!.push(text));
      return client;
    });
    const first = servers[0]!.server;
    assert.ok(
      await waitUntil(async () => (await first.in('room').fetchSockets()).length === 2, WAIT_MS_MAX),
      'each server knows of the sockets of the other',
    );
    for (const text of texts) first.to('room').emit('news', text);
    for (const messagesOfClient of received) await assertReceived(messagesOfClient, texts);
    for (const client of clients) client.close();
    for (const close of open) await close();
  });
}
