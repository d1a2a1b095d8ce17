/**
 * Backpressure tests: if a peer stops reading one stream, the other streams continue and the unsent data
 * stays within its limit. The peer is a plain gRPC server built from the .proto file, so that it can be slow
 * and so that independent code checks the wire format.
 */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { type Metadata, Server, ServerCredentials, type ServerDuplexStream } from '@grpc/grpc-js';
import { loadProto, serviceDefinition } from '../../src/rpc/grpc/proto.js';
import { loadSecurity } from '../../src/rpc/security/credentials.js';
import { GrpcTransport } from '../../src/rpc/transport/grpc-transport.js';
import { writeHello } from '../../src/rpc/transport/handshake.js';
import { defaultLimits } from '../../src/rpc/transport/limits.js';
import type { DialedStreamKind } from '../../src/rpc/transport/transport.js';
import { until } from '../../testkit/wait.js';
import { loopbackEnv } from './loopback.js';

const limit = { timeout: 20_000 };

interface FramesMessage {
  readonly frames: readonly Buffer[];
}

type Call = ServerDuplexStream<FramesMessage, FramesMessage>;

/**
 * Starts a peer that only reads the streams passed to `read`. It completes the handshake on all streams
 * except `mute`.
 */
async function startReader(mute?: string) {
  const service = serviceDefinition(loadProto('talus/peer/v1/peer.proto'), 'talus.peer.v1.PeerService');
  const calls = new Map<string, Call>();
  const messages = new Map<string, FramesMessage[]>();
  let dials = 0;
  const accept = (name: string) => (call: Call) => {
    if (name === 'Control') dials++;
    calls.set(name, call);
    messages.set(name, []);
    call.on('error', () => {});
    if (name !== mute) call.sendMetadata(reply(call.metadata));
  };
  const server = new Server();
  server.addService(service, {
    Control: accept('Control'),
    BinlogSync: accept('BinlogSync'),
    Forward: accept('Forward'),
    Snapshot: accept('Snapshot'),
  });
  const port = await new Promise<number>((resolve, reject) => {
    const bound = (error: Error | null, boundPort: number) => (error ? reject(error) : resolve(boundPort));
    server.bindAsync('127.0.0.1:0', ServerCredentials.createInsecure(), bound);
  });
  const read = (name: string) => calls.get(name)!.on('data', (message) => messages.get(name)!.push(message));
  return { port, dials: () => dials, calls, messages, read, close: () => server.forceShutdown() };
}

function reply(hello: Metadata): Metadata {
  const [boot, sequence] = String(hello.get('talus-connection')[0]).split('.');
  const metadata = loadSecurity({}).callMetadata();
  return writeHello(metadata, { clusterId: 'test', nodeId: 2 }, { boot: boot!, sequence: Number(sequence) });
}

async function startPair(
  t: { after(run: () => unknown): void },
  unsentBytesMax = defaultLimits.unsentBytesMax,
) {
  const peer = await startReader();
  const transport = new GrpcTransport({
    env: loopbackEnv(),
    identity: { clusterId: 'test', nodeId: 1 },
    security: loadSecurity({}),
    limits: { unsentBytesMax },
  });
  let ups = 0;
  let downs = 0;
  const replies: string[] = [];
  transport.handlers = {
    onUp: () => ups++,
    onDown: () => downs++,
    onMessage: (_from, stream, message) => replies.push(`${stream} ${message}`),
  };
  transport.setPeers([{ nodeId: 2, host: '127.0.0.1', port: peer.port }]);
  t.after(async () => {
    await transport.close();
    peer.close();
  });
  await until(() => ups === 1);
  return { peer, transport, replies, ups: () => ups, downs: () => downs };
}

const chunk = Buffer.alloc(256 * 1024, 1);

/** Sends chunks until the stream rejects them. Returns the number that it accepted. */
async function fillStream(transport: GrpcTransport, stream: DialedStreamKind): Promise<number> {
  let accepted = 0;
  // Wait for repeated rejections, so that both the queue and the HTTP/2 buffers are full.
  for (let rejections = 0; rejections < 20;) {
    if (transport.send(2, stream, chunk)) accepted++;
    else {
      rejections++;
      await new Promise((resolve) => setTimeout(resolve, 2));
    }
  }
  return accepted;
}

test(
  'a full BinlogSync stream stays within its limit, and blocks neither Control nor Forward',
  limit,
  async (t) => {
    const unsentBytesMax = { ...defaultLimits.unsentBytesMax, sync: 4 * 1024 * 1024 };
    const { peer, transport, replies, downs } = await startPair(t, unsentBytesMax);
    peer.read('Control');
    peer.read('Forward');
    const accepted = await fillStream(transport, 'sync');
    // 4 MiB hold 15 chunks including overhead. HTTP/2 buffers a little more.
    assert.ok(accepted >= 15 && accepted <= 17, `${accepted} chunks taken`);
    assert.ok(transport.send(2, 'control', Buffer.from('vote')));
    assert.ok(transport.send(2, 'request', Buffer.from('question')));
    await until(() => peer.messages.get('Control')!.length + peer.messages.get('Forward')!.length === 2);
    peer.calls.get('Forward')!.write({ frames: [Buffer.from('answer')] });
    await until(() => replies.length > 0);
    assert.deepEqual(replies, ['reply answer']);
    assert.equal(downs(), 0);
  },
);

test('a full Snapshot stream blocks no other stream', limit, async (t) => {
  const { peer, transport, replies, downs } = await startPair(t);
  for (const name of ['Control', 'BinlogSync', 'Forward']) peer.read(name);
  const accepted = await fillStream(transport, 'snapshot');
  assert.ok(accepted >= 31 && accepted <= 33, `${accepted} chunks taken`);
  for (const stream of ['control', 'sync', 'request'] as const) transport.send(2, stream, chunk);
  const arrived = (): number =>
    ['Control', 'BinlogSync', 'Forward'].reduce((sum, name) => sum + peer.messages.get(name)!.length, 0);
  await until(() => arrived() === 3);
  peer.calls.get('Snapshot')!.write({ frames: [Buffer.from('refused')] });
  await until(() => replies.length > 0);
  assert.deepEqual(replies, ['snapshotAck refused']);
  assert.equal(downs(), 0);
});

test('a full stream delivers everything that it accepted once the peer reads again', limit, async (t) => {
  const unsentBytesMax = { ...defaultLimits.unsentBytesMax, sync: 2 * 1024 * 1024 };
  const { peer, transport } = await startPair(t, unsentBytesMax);
  const accepted = await fillStream(transport, 'sync');
  peer.read('BinlogSync');
  const arrived = () => peer.messages.get('BinlogSync')!.flatMap(({ frames }) => frames);
  await until(() => arrived().length === accepted);
  assert.ok(arrived().every((frame) => frame.equals(chunk)));
  assert.ok(transport.send(2, 'sync', Buffer.from('more')));
  await until(() => arrived().at(-1)!.toString() === 'more');
});

test('a full Control stream closes the connection instead of skipping messages', limit, async (t) => {
  const unsentBytesMax = { ...defaultLimits.unsentBytesMax, control: 1024 * 1024 };
  const { transport, ups, downs } = await startPair(t, unsentBytesMax);
  while (transport.send(2, 'control', chunk)) await new Promise((resolve) => setImmediate(resolve));
  assert.equal(transport.send(2, 'control', Buffer.from('would fit, behind a gap')), false);
  await until(() => downs() === 1);
  await until(() => ups() === 2);
});

test('frames sent in one event loop iteration share one gRPC message', limit, async (t) => {
  const { peer, transport } = await startPair(t);
  peer.read('BinlogSync');
  for (let count = 0; count < 1000; count++) transport.send(2, 'sync', Buffer.from(String(count)));
  await until(() => peer.messages.get('BinlogSync')!.length > 0);
  const [message] = peer.messages.get('BinlogSync')!;
  assert.equal(message!.frames.length, 1000);
  assert.equal(String(message!.frames[999]), '999');
});

test(
  'a connection with an incomplete handshake on one stream never comes up, and is redialed',
  limit,
  async (t) => {
    const peer = await startReader('Forward');
    const transport = new GrpcTransport({
      env: loopbackEnv(),
      identity: { clusterId: 'test', nodeId: 1 },
      security: loadSecurity({}),
      limits: { connectTimeoutMs: 50, reconnectDelayMaxMs: 50 },
    });
    t.after(async () => {
      await transport.close();
      peer.close();
    });
    const events: string[] = [];
    transport.handlers = {
      onUp: () => events.push('up'),
      onDown: () => events.push('down'),
      onMessage: () => {},
    };
    transport.setPeers([{ nodeId: 2, host: '127.0.0.1', port: peer.port }]);
    await until(() => peer.dials() === 3);
    assert.deepEqual(events, []);
    assert.equal(transport.send(2, 'control', Buffer.from('x')), false);
  },
);
