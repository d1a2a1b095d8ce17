/**
 * Measures the peer transport between a client and an echo server, in two processes on loopback.
 *
 *     node dist/bench/micro/transport.js [--seconds 2]
 *
 * It measures round trips with 1, 16 and 256 requests in flight, and one-way throughput for small messages
 * and 256 KiB chunks. The results are only useful for comparing versions.
 */
import { type ChildProcess, fork } from 'node:child_process';
import { performance } from 'node:perf_hooks';
import { fileURLToPath } from 'node:url';
import { loadSecurity } from '../../src/rpc/security/credentials.js';
import { startPeerServer } from '../../src/rpc/services/peer-server.js';
import { GrpcTransport } from '../../src/rpc/transport/grpc-transport.js';
import type { StreamKind, TransportHandlers } from '../../src/rpc/transport/transport.js';
import { silentLog } from '../../src/runtime/env.js';
import { systemEnv } from '../../src/runtime/system-env.js';

const [clientId, echoId] = [1, 2];

async function startTransport(nodeId: number, handlers: Partial<TransportHandlers>) {
  const env = systemEnv(silentLog);
  const security = loadSecurity({});
  const transport = new GrpcTransport({ env, identity: { clusterId: 'bench', nodeId }, security });
  transport.handlers = { onUp: () => {}, onDown: () => {}, onMessage: () => {}, ...handlers };
  const server = await startPeerServer({ host: '127.0.0.1', port: 0, security, transport });
  return { transport, server };
}

/** Echoes requests, and acknowledges every `ackEveryBytes` bytes received on the sync stream. */
async function echo(): Promise<void> {
  let bytes = 0;
  let acknowledged = 0;
  const { transport, server } = await startTransport(echoId, {
    onMessage: (from, stream, message) => {
      if (stream === 'request') transport.send(from, 'reply', message);
      if (stream !== 'sync') return;
      bytes += message.length;
      if (bytes - acknowledged < ackEveryBytes) return;
      acknowledged = bytes;
      transport.send(from, 'ack', Buffer.from(String(bytes)));
    },
  });
  process.send?.(server.port);
  process.on('disconnect', () => process.exit());
}

const ackEveryBytes = 128 * 1024;
const inFlightBytes = 8 * 1024 * 1024;

type Transport = Awaited<ReturnType<typeof startTransport>>['transport'];

/** Keeps `inFlight` requests in flight and returns the round trips per second. */
async function roundTrips(
  transport: Transport,
  inFlight: number,
  bytes: number,
  seconds: number,
): Promise<number> {
  const message = Buffer.alloc(bytes, 1);
  const endMs = performance.now() + seconds * 1000;
  let done = 0;
  let open = inFlight;
  await new Promise<void>((resolve) => {
    transport.handlers.onMessage = () => {
      done++;
      if (performance.now() < endMs) transport.send(echoId, 'request', message);
      else if (--open === 0) resolve();
    };
    for (let count = 0; count < inFlight; count++) transport.send(echoId, 'request', message);
  });
  return done / seconds;
}

/** Sends with a window of `inFlightBytes` and returns the messages per second. */
async function oneWay(
  transport: Transport,
  stream: StreamKind,
  bytes: number,
  seconds: number,
): Promise<number> {
  const message = Buffer.alloc(bytes, 1);
  const startMs = performance.now();
  const before = acknowledgedBytes;
  let sent = before;
  await new Promise<void>((resolve) => {
    const fillWindow = () => {
      if (performance.now() - startMs > seconds * 1000) return resolve();
      while (sent - acknowledgedBytes < inFlightBytes) {
        transport.send(echoId, stream, message);
        sent += bytes;
      }
      return undefined;
    };
    transport.handlers.onMessage = (_from, _stream, ack) => {
      acknowledgedBytes = Number(ack.toString());
      fillWindow();
    };
    fillWindow();
  });
  const elapsedSeconds = (performance.now() - startMs) / 1000;
  const rate = (acknowledgedBytes - before) / bytes / elapsedSeconds;
  await settled(transport, sent);
  return rate;
}

let acknowledgedBytes = 0;

/** Waits for the messages in flight, so that they do not count toward the next run. */
async function settled(transport: Transport, sent: number): Promise<void> {
  await new Promise<void>((resolve) => {
    const check = () => {
      if (sent - acknowledgedBytes < ackEveryBytes) resolve();
    };
    transport.handlers.onMessage = (_from, _stream, ack) => {
      acknowledgedBytes = Number(ack.toString());
      check();
    };
    check();
  });
}

async function runClient(seconds: number): Promise<void> {
  const child = fork(fileURLToPath(import.meta.url), ['--echo']);
  const port = await new Promise<number>((resolve) =>
    child.once('message', (value) => resolve(Number(value))),
  );
  const { transport } = await startTransport(clientId, {});
  const up = new Promise<void>((resolve) => {
    transport.handlers.onUp = () => resolve();
  });
  transport.setPeers([{ nodeId: echoId, host: '127.0.0.1', port }]);
  await up;
  await report(transport, seconds);
  stop(child);
}

async function report(transport: Transport, seconds: number): Promise<void> {
  for (const inFlight of [1, 16, 256]) {
    const rate = await roundTrips(transport, inFlight, 200, seconds);
    console.log(`round trips of 200 bytes, ${inFlight} in flight: ${Math.round(rate)}/s`);
  }
  for (const bytes of [200, 4096]) {
    const rate = await oneWay(transport, 'sync', bytes, seconds);
    console.log(`messages of ${bytes} bytes one way: ${Math.round(rate)}/s`);
  }
  const chunks = await oneWay(transport, 'sync', 256 * 1024, seconds);
  console.log(`chunks of 256 KiB one way: ${Math.round(chunks / 4)} MiB/s`);
}

function stop(child: ChildProcess): never {
  child.disconnect();
  process.exit();
}

const secondsAt = process.argv.indexOf('--seconds');
if (process.argv.includes('--echo')) await echo();
else await runClient(secondsAt > 0 ? Number(process.argv[secondsAt + 1]) : 2);
