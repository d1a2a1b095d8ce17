/**
 * Tests of the node's gRPC server: listening, error messages, health checks, flow control windows and
 * reflection.
 */
import assert from 'node:assert/strict';
import { connect } from 'node:http2';
import { test } from 'node:test';
import { Client } from '@grpc/grpc-js';
import { service as healthService } from 'grpc-health-check';
import { loadSecurity } from '../../src/rpc/security/credentials.js';
import { type PeerServerOptions, startPeerServer } from '../../src/rpc/services/peer-server.js';
import { GrpcTransport } from '../../src/rpc/transport/grpc-transport.js';
import { defaultLimits } from '../../src/rpc/transport/limits.js';
import { loopbackEnv } from './loopback.js';

const limit = { timeout: 20_000 };

/** Starts a transport and its server, as a node does. */
function start(options: Partial<PeerServerOptions> = {}) {
  const security = loadSecurity({});
  const transport = new GrpcTransport({
    env: loopbackEnv(),
    identity: { clusterId: 'test', nodeId: 1 },
    security,
  });
  return startPeerServer({ host: '127.0.0.1', port: 0, security, transport, ...options });
}

test('a port that is in use produces a clear error', limit, async (t) => {
  const first = await start();
  t.after(() => first.close());
  await assert.rejects(start({ port: first.port }), {
    message: `the peer port: cannot listen on 127.0.0.1:${first.port}: the address is already in use (EADDRINUSE)`,
  });
});

test('closing the server releases its port', limit, async () => {
  const first = await start();
  await first.close();
  const second = await start({ port: first.port });
  assert.equal(second.port, first.port);
  await second.close();
});

test('the server does not listen beyond loopback without authentication', limit, async () => {
  await assert.rejects(start({ host: '0.0.0.0' }), /the peer port.*0\.0\.0\.0/);
});

test('the health service reflects setServing', limit, async (t) => {
  const server = await start();
  const client = new Client(`127.0.0.1:${server.port}`, loadSecurity({}).channelCredentials);
  t.after(() => {
    client.close();
    return server.close();
  });
  const check = () =>
    new Promise<string>((resolve, reject) => {
      const { path, requestSerialize, responseDeserialize } = healthService.Check!;
      const done = (error: Error | null, response?: object) =>
        error ? reject(error) : resolve((response as { status: string }).status);
      client.makeUnaryRequest(path, requestSerialize, responseDeserialize, { service: '' }, done);
    });
  assert.equal(await check(), 'SERVING');
  server.setServing(false);
  assert.equal(await check(), 'NOT_SERVING');
});

test('the server advertises the configured flow control windows', limit, async (t) => {
  const server = await start();
  const session = connect(`http://127.0.0.1:${server.port}`);
  t.after(() => {
    session.destroy();
    return server.close();
  });
  await new Promise((resolve) => session.once('remoteSettings', resolve));
  assert.equal(session.remoteSettings.initialWindowSize, defaultLimits.windowBytes);
  while (session.state.remoteWindowSize !== defaultLimits.windowBytes) {
    await new Promise((resolve) => setImmediate(resolve));
  }
});

test('reflection lists the peer service if it is enabled', limit, async (t) => {
  const server = await start({ reflection: true });
  const client = new Client(`127.0.0.1:${server.port}`, loadSecurity({}).channelCredentials);
  t.after(() => {
    client.close();
    return server.close();
  });
  const call = client.makeBidiStreamRequest(
    '/grpc.reflection.v1.ServerReflection/ServerReflectionInfo',
    (bytes: Buffer) => bytes,
    (bytes: Buffer) => bytes,
  );
  // ServerReflectionRequest.list_services is field 7, a string.
  call.write(Buffer.of(0x3a, 0));
  call.on('error', () => {});
  const reply = await new Promise<Buffer>((resolve) => call.once('data', resolve));
  assert.match(reply.toString('latin1'), /talus\.peer\.v1\.PeerService/);
  call.end();
});
