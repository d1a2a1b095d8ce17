/**
 * Tests of the benchmark's delay proxies: they add the configured latency, preserve order and data, and
 * propagate connection errors.
 */
import assert from 'node:assert/strict';
import { connect, createServer, type Socket } from 'node:net';
import { buffer } from 'node:stream/consumers';
import { type TestContext, test } from 'node:test';
import { fileURLToPath } from 'node:url';
import { startServer } from '../../bench/servers/start-server.js';
import { freePorts, listen } from '../../testkit/ports.js';

const PROXIES = fileURLToPath(new URL('../../bench/servers/delay-proxies.js', import.meta.url));
const DELAY_MS = 40;

/** Starts an echo server behind a proxy, and returns the proxy's port. */
async function delayedEcho(context: TestContext, delayMs: number): Promise<number> {
  const server = createServer({ allowHalfOpen: true }, (socket) => socket.pipe(socket));
  const target = await listen(server);

  const port = await freePorts([0]);
  const args = [PROXIES, JSON.stringify([{ port, target, delayMs }])];
  const proxies = await startServer(process.execPath, args, /ready/);
  context.after(async () => {
    await proxies.stop();
    server.close();
  });
  return port;
}

function dial(context: TestContext, port: number): Socket {
  const socket = connect({ host: '127.0.0.1', port, noDelay: true });
  context.after(() => socket.destroy());
  return socket;
}

for (const delayMs of [0, DELAY_MS]) {
  test(`a megabyte is echoed intact with a delay of ${delayMs} ms each way`, async (context) => {
    const socket = dial(context, await delayedEcho(context, delayMs));
    const sent = Buffer.from(Array.from({ length: 1 << 20 }, (_, at) => (at * 31) & 0xff));
    const startMs = performance.now();
    socket.end(sent);
    assert.ok((await buffer(socket)).equals(sent));
    assert.ok(performance.now() - startMs >= 2 * delayMs);
  });
}

test('a proxy resets the connection if its target is down', async (context) => {
  const [port, target] = [await freePorts([0]), await freePorts([0])];
  const args = [PROXIES, JSON.stringify([{ port, target, delayMs: DELAY_MS }])];
  const proxies = await startServer(process.execPath, args, /ready/);
  context.after(() => proxies.stop());
  const socket = dial(context, port);
  const reason = await new Promise<Error | undefined>((resolve) => {
    socket.on('error', resolve).on('end', () => resolve(undefined));
  });
  assert.match(String(reason), /ECONNRESET/);
});
