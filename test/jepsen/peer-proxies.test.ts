/** What breaks the way between nodes reaches the connections it is meant for, and no others. */
import assert from 'node:assert/strict';
import { once } from 'node:events';
import { connect, createServer, type Socket } from 'node:net';
import { type TestContext, test } from 'node:test';
import { PeerProxies } from '../../jepsen-style/peer-proxies.js';
import { ownerOf } from '../../jepsen-style/socket-owners.js';
import { freePorts, listen, portOf } from '../../testkit/ports.js';
import { waitUntil } from '../../testkit/processes.js';

/** A server that echoes, and the ends of its connections. */
async function echo(t: TestContext) {
  const errors: string[] = [];
  const server = createServer((socket) => {
    socket.on('error', (error: NodeJS.ErrnoException) => errors.push(error.code ?? ''));
    socket.pipe(socket);
  });
  await listen(server);
  t.after(() => server.close());
  return { port: portOf(server), errors };
}

async function say(socket: Socket, text: string): Promise<string> {
  socket.write(text);
  const [chunk] = (await once(socket, 'data')) as [Buffer];
  return chunk.toString();
}

test('a reset breaks the connections to one node and leaves the others', async (t) => {
  const [first, second] = [await echo(t), await echo(t)];
  const port = await freePorts([0, 1]);
  const proxies = await PeerProxies.start([
    { port, target: first.port },
    { port: port + 1, target: second.port },
  ]);
  t.after(() => proxies.close());
  const one = connect(port, '127.0.0.1');
  const other = connect(port + 1, '127.0.0.1');
  assert.equal(await say(one, 'a'), 'a');
  assert.equal(await say(other, 'b'), 'b');
  const broken = once(one, 'error') as Promise<[NodeJS.ErrnoException]>;
  proxies.reset([1]);
  assert.equal((await broken)[0].code, 'ECONNRESET');
  assert.equal(proxies.resetCount, 1);
  assert.equal(await say(other, 'c'), 'c');
  const again = connect(port, '127.0.0.1');
  assert.equal(await say(again, 'd'), 'd');
  assert.deepEqual([first.errors, second.errors], [['ECONNRESET'], []]);
  for (const socket of [other, again]) socket.destroy();
});

test('a node that is down looks down', async (t) => {
  const port = await freePorts([0, 1]);
  const proxies = await PeerProxies.start([{ port, target: port + 1 }]);
  t.after(() => proxies.close());
  const socket = connect(port, '127.0.0.1');
  const [error] = (await once(socket, 'error')) as [NodeJS.ErrnoException];
  assert.equal(error.code, 'ECONNRESET');
});

test('an isolated node hears nothing and says nothing until it is healed; what was said meanwhile comes late', async (t) => {
  const [first, second] = [await echo(t), await echo(t)];
  const port = await freePorts([0, 1]);
  const proxies = await PeerProxies.start([
    { port, target: first.port },
    { port: port + 1, target: second.port },
  ]);
  t.after(() => proxies.close());
  const toFirst = connect(port, '127.0.0.1');
  const fromFirst = connect(port + 1, '127.0.0.1');
  const other = connect(port + 1, '127.0.0.1');
  for (const socket of [toFirst, fromFirst, other]) assert.equal(await say(socket, 'a'), 'a');
  proxies.isolate(1, (dialler) => (dialler === fromFirst.localPort ? 1 : 2));
  const heard: string[] = [];
  for (const socket of [toFirst, fromFirst]) {
    socket.on('data', (chunk) => heard.push(chunk.toString()));
    socket.write('late');
  }
  assert.equal(await say(other, 'b'), 'b');
  assert.deepEqual(heard, []);
  proxies.heal(false);
  await waitUntil(() => heard.length === 2, 10_000);
  assert.deepEqual(heard, ['late', 'late']);
  for (const socket of [toFirst, fromFirst, other]) socket.destroy();
});

test('the kernel tells whose connection it is', async (t) => {
  const { port } = await echo(t);
  const socket = connect(port, '127.0.0.1');
  assert.equal(await say(socket, 'a'), 'a');
  assert.equal(ownerOf(socket.localPort!, port, [1, process.pid]), process.pid);
  assert.equal(ownerOf(socket.localPort!, port, [1]), undefined);
  socket.destroy();
});
