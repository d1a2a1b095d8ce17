/** Tests that the client classifies every outcome correctly as `ok`, `fail` or `unknown`. */
import assert from 'node:assert/strict';
import { once } from 'node:events';
import { type AddressInfo, createServer, type Socket } from 'node:net';
import { type TestContext, test } from 'node:test';
import { listen } from '../../testkit/ports.js';
import { encodeCommand, RespClient } from '../../testkit/resp-client.js';
import { RespParser, RespProtocolError } from '../../testkit/resp-parser.js';

async function connectToMock(
  t: TestContext,
  onData: (socket: Socket, text: string) => void,
  timeoutMs = 5000,
) {
  const sockets = new Set<Socket>();
  const server = createServer((socket) => {
    sockets.add(socket);
    socket.on('error', () => {});
    socket.on('data', (chunk) => onData(socket, chunk.toString()));
  });
  const port = await listen(server);

  const client = await RespClient.connect({ host: '127.0.0.1', port }, timeoutMs);
  t.after(() => {
    client.close();
    server.close();
    for (const socket of sockets) socket.destroy();
  });
  return client;
}

test('pipelined replies are parsed in order, wherever the stream is split', async (t) => {
  const replies = '+OK\r\n$5\r\nh\u00e9\r\n\r\n:-7\r\n$-1\r\n*2\r\n:1\r\n*1\r\n$0\r\n\r\n';
  for (let offset = 1; offset < Buffer.byteLength(replies); offset++) {
    const parser = new RespParser();
    const bytes = Buffer.from(replies);
    const found: unknown[] = [];
    for (const part of [bytes.subarray(0, offset), bytes.subarray(offset)]) {
      parser.push(part);
      for (let next = parser.next(); next; next = parser.next()) found.push(next);
    }
    assert.equal(found.length, 5, `split at ${offset}`);
    assert.deepEqual(found[1], { kind: 'bulk', text: 'h\u00e9\r\n' });
  }
  const client = await connectToMock(t, (socket) => socket.write(replies));
  const outcomes = await Promise.all(['a', 'b', 'c', 'd', 'e'].map((key) => client.call('GET', key)));
  assert.deepEqual(outcomes[2], { kind: 'ok', reply: { kind: 'integer', value: -7 } });
  assert.deepEqual(outcomes[3], { kind: 'ok', reply: { kind: 'null' } });
});

test('commands are encoded as bulk strings with lengths in bytes', () => {
  assert.equal(encodeCommand(['SET', 'k', 'h\u00e9']), '*3\r\n$3\r\nSET\r\n$1\r\nk\r\n$3\r\nh\u00e9\r\n');
});

test('an error reply is a definite failure, -UNCERTAIN is not', async (t) => {
  const client = await connectToMock(t, (socket) =>
    socket.write('-MOVED 1 127.0.0.1:7\r\n-UNCERTAIN leader lost\r\n'),
  );
  const [moved, uncertain] = await Promise.all([client.call('SET', 'a', '1'), client.call('SET', 'a', '2')]);
  assert.deepEqual(moved, { kind: 'fail', error: 'MOVED 1 127.0.0.1:7' });
  assert.deepEqual(uncertain, { kind: 'unknown', error: 'UNCERTAIN leader lost' });
  assert.ok(client.isOpen);
});

test('a sent command has an unknown outcome if the connection closes or is reset', async (t) => {
  for (const end of [(socket: Socket) => socket.end(), (socket: Socket) => socket.resetAndDestroy()]) {
    const client = await connectToMock(t, (socket) => end(socket));
    const outcomes = await Promise.all([client.call('INCR', 'a'), client.call('INCR', 'a')]);
    assert.deepEqual(new Set(outcomes.map((outcome) => outcome.kind)), new Set(['unknown']));
    assert.equal((await client.call('INCR', 'a')).kind, 'fail');
  }
});

test('a timeout is an unknown outcome and closes the connection', async (t) => {
  const client = await connectToMock(t, () => {}, 30);
  assert.deepEqual(await client.call('GET', 'a'), { kind: 'unknown', error: 'timeout' });
  assert.equal(client.isOpen, false);
});

test('a command that was never sent is a definite failure', async (t) => {
  const client = await connectToMock(t, () => {});
  const call = client.call('SET', 'a', '1');
  client.close();
  assert.equal((await call).kind, 'fail');
});

test('connect rejects if the connection is refused', async () => {
  const server = createServer().listen(0, '127.0.0.1');
  await once(server, 'listening');
  const { port } = server.address() as AddressInfo;
  server.close();
  await once(server, 'close');
  await assert.rejects(RespClient.connect({ host: '127.0.0.1', port }, 1000), /ECONNREFUSED/);
});

test('a malformed reply is a protocol error with an unknown outcome', async (t) => {
  const client = await connectToMock(t, (socket) => socket.write('hello\r\n'));
  const outcome = await client.call('GET', 'a');
  assert.ok(outcome.kind === 'unknown' && outcome.error.startsWith('protocol: '));
  for (const bad of ['$3\r\nabcd\r\n', ':1x\r\n', '*99999999999\r\n', '$\r\n', '+a\rb\r\n']) {
    const parser = new RespParser();
    parser.push(Buffer.from(bad));
    assert.throws(() => parser.next(), RespProtocolError, bad);
  }
});

test('an extra reply closes the connection', async (t) => {
  const client = await connectToMock(t, (socket) => socket.write('+OK\r\n+OK\r\n'));
  assert.equal((await client.call('SET', 'a', '1')).kind, 'ok');
  assert.equal(client.isOpen, false);
});
