/** Tests the RESP server on real loopback sockets. */

import assert from 'node:assert/strict';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { type TestContext, test } from 'node:test';
import tls from 'node:tls';
import { ClientMemory } from '../../src/resp/client-memory.js';
import type { Connection, RequestHandler } from '../../src/resp/connection.js';
import { type ConnectionLimits, DEFAULT_CONNECTION_LIMITS } from '../../src/resp/limits.js';
import { bulk, OK, type Reply, simple } from '../../src/resp/reply.js';
import { RespServer, type RespServerOptions } from '../../src/resp/server.js';
import { DeferredWork } from '../../src/runtime/deferred-work.js';
import { yieldToEventLoop } from '../../src/runtime/env.js';
import { runSync } from '../../testkit/child.js';
import { reasonMissing } from '../../testkit/debian.js';
import { temporaryDirectory } from '../../testkit/directories.js';
import { RawSocket } from '../../testkit/raw-socket.js';
import { realEnv } from '../../testkit/real-env.js';
import { until } from '../../testkit/wait.js';

interface ServerHarness {
  readonly server: RespServer;
  readonly pendingReplies: ((reply: Reply) => void)[];
  readonly closeEvents: { count: number };
}

/** Handles PING, ECHO x, BIG n, QUIT, SUBSCRIBE and LATER, to which the test replies manually. */
function handler(
  connection: Connection,
  harness: Pick<ServerHarness, 'pendingReplies' | 'closeEvents'>,
): RequestHandler {
  let isSubscriber = false;
  return {
    get isSubscriber() {
      return isSubscriber;
    },
    execute: (argv, reply) => {
      const name = argv[0]!.toString().toUpperCase();
      if (name === 'SUBSCRIBE') isSubscriber = true;
      if (name === 'QUIT') connection.closeAfterReplies();
      if (name === 'LATER') harness.pendingReplies.push(reply);
      else if (name === 'ECHO') reply(bulk(argv[1]!));
      else if (name === 'BIG') reply(bulk(Buffer.alloc(Number(argv[1]), 'x')));
      else reply(name === 'PING' ? simple('PONG') : OK);
      return 'resume';
    },
    closed: () => {
      harness.closeEvents.count += 1;
    },
  };
}

async function start(
  t: TestContext,
  changes: Partial<RespServerOptions> & { limits?: ConnectionLimits } = {},
): Promise<ServerHarness> {
  const pendingReplies: ((reply: Reply) => void)[] = [];
  const closeEvents = { count: 0 };
  let connections = 0;
  const server = new RespServer({
    memory: new ClientMemory(realEnv),
    host: '127.0.0.1',
    port: 0,
    maxClients: 100,
    limits: DEFAULT_CONNECTION_LIMITS,
    env: realEnv,
    nextConnectionId: () => ++connections,
    open: (connection) => handler(connection, { pendingReplies, closeEvents }),
    ...changes,
  });
  await server.listen();
  t.after(() => server.stop(0));
  return { server, pendingReplies, closeEvents };
}

test('pipelined requests get their replies in order, and are counted', async (t) => {
  const { server } = await start(t);
  const client = await RawSocket.connect(server.port, false);
  const count = 5_000;
  client.write(Array.from({ length: count }, (_, at) => `ECHO ${at}\r\n`).join(''));
  const expected = Array.from({ length: count }, (_, at) => `$${String(at).length}\r\n${at}\r\n`).join('');
  await client.until((one) => one.text.length >= expected.length);
  assert.equal(client.text, expected);
  const counters = server.counters();
  assert.equal(counters.requests, count);
  assert.equal(counters.bytesSent, expected.length);
  assert.equal(counters.connectionsAccepted, 1);
  const [connection] = [...server.connections()];
  assert.equal(connection!.remoteAddress, `127.0.0.1:${client.socket.localPort}`);
  assert.equal(connection!.localAddress, `127.0.0.1:${server.port}`);
  client.destroy();
});

test('a busy server accepts all waiting connections before it continues its deferred work', async (t) => {
  const { defer, pollAgain } = new DeferredWork(() => 0);
  const { server } = await start(t, { env: { ...realEnv, defer, pollAgain } });
  const clients = Array.from({ length: 50 }, () => RawSocket.connect(server.port, false));
  while (server.connectionCount === 0) await yieldToEventLoop({ defer });
  assert.equal(server.connectionCount, clients.length);
  for (const client of await Promise.all(clients)) client.destroy();
});

test('counters include closed connections', async (t) => {
  const { server } = await start(t);
  const client = await RawSocket.connect(server.port, false);
  client.write('QUIT\r\n');
  assert.equal(await client.untilOver(), '+OK\r\n');
  const other = await RawSocket.connect(server.port, false);
  other.write('PING\r\n');
  await other.until((one) => one.text.length > 0);
  assert.equal(server.counters().requests, 2);
  assert.equal(server.connectionCount, 1);
  other.destroy();
});

test('a client that closes its sending side gets its replies before the connection closes', async (t) => {
  const { server, pendingReplies } = await start(t);
  const client = await RawSocket.connect(server.port);
  client.socket.end(Buffer.from('LATER\r\nPING\r\n'));
  await until(() => pendingReplies.length > 0);
  pendingReplies[0]!(simple('after all'));
  assert.equal(await client.until((one) => one.text.endsWith('PONG\r\n')), '+after all\r\n+PONG\r\n');
  await client.untilOver();
});

test('a client beyond maxClients gets an error, and a new client can connect once another leaves', async (t) => {
  const { server } = await start(t, { maxClients: 2 });
  const first = await RawSocket.connect(server.port, false);
  const second = await RawSocket.connect(server.port, false);
  for (const one of [first, second]) one.write('PING\r\n');
  for (const one of [first, second]) await one.until(() => one.text !== '');
  const third = await RawSocket.connect(server.port, false);
  third.write('PING\r\n');
  assert.equal(await third.untilOver(), '-ERR max number of clients reached\r\n');
  assert.equal(server.counters().connectionsRejected, 1);
  first.write('QUIT\r\n');
  await first.untilOver();
  await until(() => server.connectionCount <= 1);
  const fourth = await RawSocket.connect(server.port, false);
  fourth.write('PING\r\n');
  assert.equal(await fourth.until((one) => one.text !== ''), '+PONG\r\n');
  for (const one of [second, fourth]) one.destroy();
});

test('a port in use and a non-local address give one-line errors', async (t) => {
  const { server } = await start(t);
  await assert.rejects(start(t, { port: server.port }), {
    message: `cannot listen on 127.0.0.1:${server.port}: the address is already in use (EADDRINUSE)`,
  });
  await assert.rejects(start(t, { host: '192.0.2.1' }), {
    message: 'cannot listen on 192.0.2.1:0: the address is not available on this host (EADDRNOTAVAIL)',
  });
});

test('a protocol error reaches a client that is still sending', async (t) => {
  const { server } = await start(t);
  const client = await RawSocket.connect(server.port, false);
  client.write(`*1\r\n$999999999\r\n${'x'.repeat(2_000_000)}`);
  assert.equal(await client.untilOver(), '-ERR Protocol error: invalid bulk length\r\n');
});

test('a slow reader receives large replies completely', async (t) => {
  const { server } = await start(t, { limits: { ...DEFAULT_CONNECTION_LIMITS, replyBytesSoft: 100_000 } });
  const client = await RawSocket.connect(server.port, false);
  client.socket.pause();
  client.write('BIG 1000000\r\n'.repeat(30));
  await until(() => server.counters().requests > 0);
  client.socket.resume();
  const expected = 30 * '$1000000\r\n\r\n'.length + 30 * 1_000_000;
  await client.until((one) => one.text.length >= expected);
  assert.equal(client.text.length, expected);
  client.destroy();
});

test('a soft limit below the socket buffer size does not stall the connection', async (t) => {
  const { server } = await start(t, { limits: { ...DEFAULT_CONNECTION_LIMITS, replyBytesSoft: 10 } });
  const client = await RawSocket.connect(server.port, false);
  client.write('BIG 1000\r\n'.repeat(500));
  const expected = 500 * '$1000\r\n\r\n'.length + 500 * 1_000;
  await client.until((one) => one.text.length >= expected);
  assert.equal(client.text.length, expected);
  client.destroy();
});

test('a client that never reads is disconnected, without affecting others', async (t) => {
  const { server, pendingReplies, closeEvents } = await start(t, {
    limits: { ...DEFAULT_CONNECTION_LIMITS, replyBytesInitialEstimate: 1, replyBytesMax: 5_000_000 },
  });
  const nonReader = await RawSocket.connect(server.port, false);
  const other = await RawSocket.connect(server.port, false);
  nonReader.socket.pause();
  nonReader.write('LATER\r\n'.repeat(100));
  await until(() => pendingReplies.length === 100);
  for (const reply of pendingReplies) reply(bulk(Buffer.alloc(1_000_000)));
  other.write('PING\r\n');
  assert.equal(await other.until((one) => one.text !== ''), '+PONG\r\n');
  assert.equal(closeEvents.count, 1);
  nonReader.socket.resume();
  await nonReader.untilOver();
  other.destroy();
});

test('stop completes pending requests, closes all connections and accepts no new ones', async (t) => {
  const { server, pendingReplies, closeEvents } = await start(t);
  const port = server.port;
  const idle = await RawSocket.connect(port, false);
  const busy = await RawSocket.connect(port, false);
  busy.write('LATER\r\n');
  await until(() => pendingReplies.length > 0);
  const stopped = server.stop(10_000);
  await assert.rejects(RawSocket.connect(port, false));
  assert.equal(await idle.untilOver(), '');
  pendingReplies[0]!(simple('done'));
  assert.equal(await busy.untilOver(), '+done\r\n');
  await stopped;
  assert.equal(server.connectionCount, 0);
  assert.equal(closeEvents.count, 2);
});

test('stop starts no more requests on a connection that is never idle, and replies to those it has started', async (t) => {
  const { server, pendingReplies } = await start(t);
  const client = await RawSocket.connect(server.port, false);
  client.write('LATER\r\n');
  await until(() => pendingReplies.length === 1);
  const stopped = server.stop(60_000, 0);
  await new Promise((resolve) => setTimeout(resolve, 1));
  client.write('LATER\r\n');
  await until(() => server.counters().bytesReceived === 14);
  pendingReplies[0]!(simple('done'));
  assert.equal(await client.untilOver(), '+done\r\n');
  assert.equal(pendingReplies.length, 1);
  await stopped;
});

test('stop closes subscribers after the other connections', async (t) => {
  const { server, pendingReplies } = await start(t);
  const subscriber = await RawSocket.connect(server.port, false);
  const busy = await RawSocket.connect(server.port, false);
  subscriber.write('SUBSCRIBE\r\n');
  busy.write('LATER\r\n');
  await until(() => pendingReplies.length > 0 && subscriber.text !== '');
  const stopped = server.stop(600_000);
  for (const expected of [/PONG\r\n$/, /PONG\r\n\+PONG/]) {
    subscriber.write('PING\r\n');
    await subscriber.untilText(expected);
  }
  pendingReplies[0]!(OK);
  await subscriber.untilOver();
  await stopped;
});

test('stop does not reset a busy client that keeps writing and reads its reply late', async (t) => {
  // The timer that ends the ordinary linger period fires at once.
  const after: typeof realEnv.after = (ms, run) => realEnv.after(ms <= 1000 ? 0 : ms, run);
  const { server, pendingReplies, closeEvents } = await start(t, { env: { ...realEnv, after } });
  const client = await RawSocket.connect(server.port, false);
  client.socket.pause();
  client.write('LATER\r\n');
  await until(() => pendingReplies.length > 0);
  const stopped = server.stop(60_000);
  pendingReplies[0]!(bulk('x'.repeat(300_000)));
  await until(() => closeEvents.count === 1);
  for (let sent = 1; sent <= 10; sent++) {
    client.write('PING\r\n');
    await until(() => server.counters().bytesReceived === 7 + 6 * sent || server.connectionCount === 0);
  }
  assert.equal(server.connectionCount, 1);
  client.socket.resume();
  assert.equal((await client.untilOver()).length, 300_011);
  await stopped;
});

test('stop closes the remaining connections after its timeout', async (t) => {
  const { server, pendingReplies } = await start(t);
  const client = await RawSocket.connect(server.port, false);
  client.write('LATER\r\n');
  await until(() => pendingReplies.length > 0);
  await server.stop(20);
  assert.equal(await client.untilOver(), '');
});

test('five hundred idle connections stay open', async (t) => {
  const { server, closeEvents } = await start(t, { maxClients: 1_000 });
  const clients = await Promise.all(Array.from({ length: 500 }, () => RawSocket.connect(server.port, false)));
  const last = clients.at(-1)!;
  last.write('PING\r\n');
  assert.equal(await last.until((one) => one.text !== ''), '+PONG\r\n');
  assert.equal(server.connectionCount, 500);
  for (const client of clients) client.destroy();
  await until(() => server.connectionCount === 0);
  assert.equal(closeEvents.count, 500);
});

const skip = reasonMissing('openssl');

function certificate(t: TestContext): { key: Buffer; cert: Buffer } {
  const directory = temporaryDirectory(t);
  const [key, cert] = [join(directory, 'key.pem'), join(directory, 'cert.pem')];
  const request = 'req -x509 -newkey ec -pkeyopt ec_paramgen_curve:prime256v1 -nodes -days 2';
  runSync('openssl', [...request.split(' '), '-subj', '/CN=localhost', '-keyout', key, '-out', cert]);
  return { key: readFileSync(key), cert: readFileSync(cert) };
}

test('TLS connections support requests, half-close and the client limit', { skip }, async (t) => {
  const secrets = certificate(t);
  const { server, closeEvents } = await start(t, { tls: secrets, maxClients: 1 });
  const options = { host: '127.0.0.1', port: server.port, rejectUnauthorized: false, allowHalfOpen: true };
  const connect = (): RawSocket => new RawSocket(tls.connect(options));
  const client = connect();
  client.write('PING\r\n');
  assert.equal(await client.until((one) => one.text !== ''), '+PONG\r\n');
  const rejected = connect();
  assert.equal(await rejected.untilOver(), '');
  assert.equal(server.counters().connectionsRejected, 1);
  client.socket.end(Buffer.from('ECHO bye\r\n'));
  assert.equal(await client.untilOver(), '+PONG\r\n$3\r\nbye\r\n');
  await until(() => server.connectionCount === 0);
  assert.equal(closeEvents.count, 1);
  const again = connect();
  again.write('PING\r\n');
  assert.equal(await again.until((one) => one.text !== ''), '+PONG\r\n');
  again.destroy();
});

test('a plaintext client on a TLS port does not affect other clients', { skip }, async (t) => {
  const secrets = certificate(t);
  const { server } = await start(t, { tls: secrets, maxClients: 1 });
  const plaintextClient = await RawSocket.connect(server.port, false);
  plaintextClient.write('PING\r\n');
  await plaintextClient.untilOver();
  const client = new RawSocket(
    tls.connect({ host: '127.0.0.1', port: server.port, rejectUnauthorized: false }),
  );
  client.write('PING\r\n');
  assert.equal(await client.until((one) => one.text !== ''), '+PONG\r\n');
  client.destroy();
});
