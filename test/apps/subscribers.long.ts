/**
 * Programs that listen, as people install them: client libraries with a subscriber on one node and a publisher on another, a client-side
 * cache, and rooms of socket.io over several servers.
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

async function heardAll(heard: readonly string[], expected: readonly string[]): Promise<void> {
  await waitUntil(() => heard.length >= expected.length, WAIT_MS_MAX);
  assert.deepEqual(heard, expected);
}

for (const [name, library] of [
  ['ioredis 5', ioredis5 as unknown as typeof ioredis6],
  ['ioredis 6', ioredis6],
] as const) {
  test(`${name}: channels and patterns`, async () => {
    const ear = new library.Redis(cluster.respPort(1), '127.0.0.1');
    const mouth = new library.Redis(cluster.respPort(2), '127.0.0.1');
    const [messages, matched]: [string[], string[]] = [[], []];
    ear.on('message', (channel, text) => void messages.push(`${channel} ${text}`));
    ear.on('pmessage', (pattern, channel, text) => void matched.push(`${pattern} ${channel} ${text}`));
    assert.equal(await ear.subscribe(name), 1);
    assert.equal(await ear.psubscribe(`${name.slice(0, -1)}*`), 2);
    const counts = await Promise.all(texts.map((text) => mouth.publish(name, text)));
    assert.deepEqual(new Set(counts), new Set([2]));
    await heardAll(
      messages,
      texts.map((text) => `${name} ${text}`),
    );
    await heardAll(
      matched,
      texts.map((text) => `${name.slice(0, -1)}* ${name} ${text}`),
    );
    assert.equal(await ear.unsubscribe(name), 1);
    assert.equal(await ear.punsubscribe(), 0);
    assert.equal(await ear.get('free again'), null);
    ear.disconnect();
    mouth.disconnect();
  });
}

for (const [name, library] of [
  ['node-redis 4', redis4 as unknown as typeof redis6],
  ['node-redis 5', redis5 as unknown as typeof redis6],
  ['node-redis 6', redis6],
] as const) {
  test(`${name}: channels, patterns, sharded channels`, async () => {
    const ear = library.createClient({ url: urlOf(3) });
    const mouth = library.createClient({ url: urlOf(1) });
    await Promise.all([ear.connect(), mouth.connect()]);
    const [messages, matched, sharded]: [string[], string[], string[]] = [[], [], []];
    await ear.subscribe(name, (text) => void messages.push(text));
    await ear.pSubscribe(`${name}*`, (text) => void matched.push(text));
    await ear.sSubscribe(name, (text) => void sharded.push(text));
    for (const text of texts) await mouth.publish(name, text);
    await Promise.all(texts.map((text) => mouth.sPublish(name, text)));
    for (const heard of [messages, matched, sharded]) await heardAll(heard, texts);
    // node-redis 4 waits forever where it names none, also at Redis.
    await ear.unsubscribe(name);
    await ear.pUnsubscribe(`${name}*`);
    await ear.sUnsubscribe(name);
    assert.equal(await mouth.publish(name, 'nobody'), 0);
    for (const client of [ear, mouth]) await (client.destroy ?? client.disconnect).call(client);
  });
}

test('node-redis 6 keeps a cache of its own, which is never old for long', async () => {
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

test('redis-cli listens', async () => {
  requireDebian('redis-tools');
  const mouth = new ioredis6.Redis(cluster.respPort(2), '127.0.0.1');
  const heard = run('timeout', ['5', 'redis-cli', '-p', `${cluster.respPort(1)}`, 'subscribe', 'cli']);
  assert.ok(await waitUntil(async () => (await mouth.publish('cli', 'hello')) === 1, WAIT_MS_MAX));
  assert.match((await heard).stdout, /subscribe\ncli\n1\nmessage\ncli\nhello\n/);
  mouth.disconnect();
});

for (const [name, make] of [
  ['the adapter', createAdapter],
  ['the sharded adapter', createShardedAdapter],
] as const) {
  test(`socket.io over servers on different nodes, by ${name}`, async () => {
    const open: (() => unknown)[] = [];
    const servers = await Promise.all(
      [1, 2].map(async (node) => {
        const [mouth, ear] = [1, 2].map(() => redis4.createClient({ url: urlOf(node) }));
        await Promise.all([mouth!.connect(), ear!.connect()]);
        const http = createServer();
        await listen(http);
        const server = new Server(http, { adapter: make(mouth, ear) });
        server.on('connection', (socket) => void socket.join('room'));
        open.push(
          () => server.close(),
          () => mouth!.quit(),
          () => ear!.quit(),
        );
        return { server, port: portOf(http) };
      }),
    );
    const heard: string[][] = [[], []];
    const clients = servers.map(({ port }, at) => {
      const client = io(`http://127.0.0.1:${port}`);
      client.on('news', (text: string) => void heard[at]!.push(text));
      return client;
    });
    const first = servers[0]!.server;
    assert.ok(
      await waitUntil(async () => (await first.in('room').fetchSockets()).length === 2, WAIT_MS_MAX),
      'each server knows of the sockets of the other',
    );
    for (const text of texts) first.to('room').emit('news', text);
    for (const own of heard) await heardAll(own, texts);
    for (const client of clients) client.close();
    for (const close of open) await close();
  });
}
