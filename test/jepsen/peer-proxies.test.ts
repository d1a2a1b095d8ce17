/** Tests that network faults affect the intended connections and no others. */
import assert from 'node:assert/strict';
import { once } from 'node:events';
import { connect, createServer, type Socket } from 'node:net';
import { type TestContext, test } from 'node:test';
import { PeerProxies } from '../../jepsen-style/peer-proxies.js';
import { findSocketOwner } from '../../jepsen-style/socket-owners.js';
import { freePorts, listen, portOf } from '../../testkit/ports.js';
import { waitUntil } from '../../testkit/processes.js';

/** Starts an echo server that records the errors of its connections. */
async function startEchoServer(t: TestContext) {
  const errors: string[] = [];
  const server = createServer((socket) => {
    socket.on('error', (error: NodeJS.ErrnoException) => errors.push(error.code ?? ''));
    socket.pipe(socket);
  });
  await listen(server);
  t.after(() => server.close());
  return { port: portOf(server), errors };
}

async function roundTrip(socket: Socket, text: string): Promise<string> {
  socket.write(text);
  const [chunk] = (await once(socket, 'data')) as [Buffer];
  return chunk.toString();
}

test('a reset breaks only the connections to the given node', async (t) => {
  const [first, second] = [await startEchoServer(t), await startEchoServer(t)];
  const port = await freePorts([0, 1]);
  const proxies = await PeerProxies.start([
    { port, target: first.port },
    { port: port + 1, target: second.port },
  ]);
  t.after(() => proxies.close());
  const one = connect(port, '127.0.0.1');
  const other = connect(port + 1, '127.0.0.1');
  assert.equal(await roundTrip(one, 'a'), 'a');
  assert.equal(await roundTrip(other, 'b'), 'b');
  const broken = once(one, 'error') as Promise<[NodeJS.ErrnoException]>;
  proxies.reset([1]);
  assert.equal((await broken)[0].code, 'ECONNRESET');
  assert.equal(proxies.resetCount, 1);
  assert.equal(await roundTrip(other, 'c'), 'c');
  const again = connect(port, '127.0.0.1');
  assert.equal(await roundTrip(again, 'd'), 'd');
  assert.deepEqual([first.errors, second.errors], [['ECONNRESET'], []]);
  for (const socket of [other, again]) socket.destroy();
});

test('a connection to a node that is down is reset', async (t) => {
  const port = await freePorts([0, 1]);
  const proxies = await PeerProxies.start([{ port, target: port + 1 }]);
  t.after(() => proxies.close());
  const socket = connect(port, '127.0.0.1');
  const [error] = (await once(socket, 'error')) as [NodeJS.ErrnoException];
  assert.equal(error.code, 'ECONNRESET');
});

test('traffic to and from an isolated node is held back, and delivered after healing', async (t) => {
  const [first, second] = [await startEchoServer(t), await startEchoServer(t)];
  const port = await freePorts([0, 1]);
  const proxies = await PeerProxies.start([
    { port, target: first.port },
    { port: port + 1, target: second.port },
  ]);
  t.after(() => proxies.close());
  const toFirst = connect(port, '127.0.0.1');
  const fromFirst = connect(port + 1, '127.0.0.1');
  const other = connect(port + 1, '127.0.0.1');
  for (const socket of [toFirst, fromFirst, other]) assert.equal(await roundTrip(socket, 'a'), 'a');
  proxies.isolate(1, (dialerPort) => (dialerPort === fromFirst.localPort ? 1 : 2));
  const received: string[] = [];
  for (const socket of [toFirst, fromFirst]) {
    socket.on('data', (chunk) => received.push(chunk.toString()));
    socket.write('late');
  }
  assert.equal(await roundTrip(other, 'b'), 'b');
  assert.deepEqual(received, []);
  proxies.heal(false);
  await waitUntil(() => received.length === 2, 10_000);
  assert.deepEqual(received, ['late', 'late']);
  for (const socket of [toFirst, fromFirst, other]) socket.destroy();
});

test('finds the process that owns a connection', async (t) => {
  const { port } = await startEchoServer(t);
  const socket = connect(port, '127.0.0.1');
  assert.equal(await roundTrip(socket, 'a'), 'a');
  assert.equal(findSocketOwner(socket.localPort!, port, [1, process.pid]), process.pid);
  assert.equal(findSocketOwner(socket.localPort!, port, [1]), undefined);
  socket.destroy();
});
