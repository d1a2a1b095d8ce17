/** socket.io with its streams adapter, as people install it: its servers wait for each other's messages by XREAD, each at a node of its own. */
import { createServer } from 'node:http';
import { after, test } from 'node:test';
import { createAdapter } from '@socket.io/redis-streams-adapter';
import { Redis } from 'ioredis-5';
import { Server } from 'socket.io';
import { io } from 'socket.io-client';
import { listen, portOf } from '../../testkit/ports.js';
import { TalusCluster } from '../../testkit/talus-cluster.js';
import { within } from '../../testkit/wait.js';

const closing: (() => unknown)[] = [];

const cluster = await TalusCluster.start();
after(async () => {
  for (const close of closing.reverse()) await close();
  await cluster.stop();
});

test('what one server says to a room is heard by clients of the others', async () => {
  const ports: number[] = [];
  for (const node of [1, 2, 3]) {
    const redis = new Redis(cluster.respPort(node), '127.0.0.1');
    const http = createServer();
    const server = new Server(http, { adapter: createAdapter(redis) });
    server.on('connection', (socket) => {
      void socket.join('room');
      socket.on('say', (words: string) => server.to('room').emit('said', words));
    });
    await listen(http);
    ports.push(portOf(http));
    closing.push(
      () => redis.disconnect(),
      () => server.close(),
    );
  }
  const people = ports.map((port) => io(`http://127.0.0.1:${port}`, { transports: ['websocket'] }));
  closing.push(() => {
    for (const one of people) one.disconnect();
  });
  const heard = people.map(() => new Set<string>());
  for (const [index, one] of people.entries())
    one.on('said', (words: string) => void heard[index]!.add(words));
  await within('all connected', () => people.every(({ connected }) => connected));
  // A server hears the others from when it has begun to read: who speaks too early speaks again.
  await within('everybody is heard by all', () => {
    for (const [index, one] of people.entries()) one.emit('say', `from ${index}`);
    return heard.every(({ size }) => size === people.length);
  });
});
