/**
 * Runs socket.io with its streams adapter. Each server connects to a different node and waits for the others'
 * messages with XREAD.
 */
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

test('a message that one server sends to a room reaches the clients of the other servers', async () => {
  const ports: number[] = [];
  for (const node of [1, 2, 3]) {
    const redis = new Redis(cluster.respPort(node), '127.0.0.1');
    const http = createServer();
    const server = new Server(http, { adapter: createAdapter(redis) });
    server.on('connection', (socket) => {
      void socket.join('room');
      socket.on('say', (message: string) => server.to('room').emit('said', message));
    });
    await listen(http);
    ports.push(portOf(http));
    closing.push(
      () => redis.disconnect(),
      () => server.close(),
    );
  }
  const clients = ports.map((port) => io(`http://127.0.0.1:${port}`, { transports: ['websocket'] }));
  closing.push(() => {
    for (const client of clients) client.disconnect();
  });
  const received = clients.map(() => new Set<string>());
  for (const [index, client] of clients.entries())
    client.on('said', (message: string) => void received[index]!.add(message));
  await within('all connected', () => clients.every(({ connected }) => connected));
  // A server only receives messages sent after it started reading, so keep sending until all have arrived.
  await within('every client has received a message from every client', () => {
    for (const [index, client] of clients.entries()) client.emit('say', `from ${index}`);
    return received.every(({ size }) => size === clients.length);
  });
});
