/**
 * `npm run bench -- subscribers`: what clients cost that listen to channels, and how soon they hear a message.
 *
 * Half of them listen to a channel of their own, the others all to one, at three nodes. First nothing is said, and the kernel's count of the
 * nodes' processor time is read; then messages come one by one; then one to all who share a channel.
 */
import { once } from 'node:events';
import { connect, type Socket } from 'node:net';
import { setTimeout as sleep } from 'node:timers/promises';
import type { RespClient } from '../testkit/resp-client.js';
import { TalusCluster } from '../testkit/talus-cluster.js';
import { parseArgs } from './arguments.js';
import { atRest } from './quiet-nodes.js';
import { Report, type Verdict } from './report.js';

const NODES = [1, 2, 3];
const COMMON = 'listen:common';
const ADDED_PERCENT_MAX = 1;
const HEARD_MS_MAX = 20;
const SAMPLES = 500;
const CONNECTED_AT_ONCE = 200;
const TIMEOUT_MS = 600_000;

export async function runSubscribers(args: readonly string[]): Promise<Verdict> {
  const { values } = parseArgs({
    args: [...args],
    options: { clients: { type: 'string', default: '10000' }, window: { type: 'string', default: '20' } },
  });
  const report = new Report('subscribers');
  const cluster = await TalusCluster.start();
  const subscribers: Subscriber[] = [];
  try {
    const clients = Number(values.clients);
    report.line(`${clients} clients that listen, at 3 nodes`);
    const before = await atRest(report, cluster, NODES, Number(values.window), 'before');
    while (subscribers.length < clients) {
      const count = Math.min(CONNECTED_AT_ONCE, clients - subscribers.length);
      const some = Array.from({ length: count }, (_, at) => subscribe(cluster, subscribers.length + at));
      subscribers.push(...(await Promise.all(some)));
    }
    await sleep(2000);
    const withThem = await atRest(report, cluster, NODES, Number(values.window), 'while they listen');
    report.goal('CPU of a node that they add', Math.max(0, withThem - before), ADDED_PERCENT_MAX, '%');
    const publisher = await cluster.connect(1, TIMEOUT_MS);
    await tellSome(report, publisher, subscribers);
    await tellAll(report, publisher, subscribers);
    publisher.close();
    return report.finish();
  } finally {
    for (const { socket } of subscribers) socket.destroy();
    await cluster.stop();
  }
}

interface Subscriber {
  readonly channel: string;
  readonly socket: Socket;
}

async function subscribe(cluster: TalusCluster, number: number): Promise<Subscriber> {
  const channel = number % 2 === 0 ? `listen:${number}` : COMMON;
  const socket = connect({ host: '127.0.0.1', port: cluster.respPort(NODES[number % 3]!), noDelay: true });
  await once(socket, 'connect');
  const isListening = once(socket, 'data');
  socket.write(`SUBSCRIBE ${channel}\r\n`);
  await isListening;
  return { channel, socket };
}

/** From the message's leaving to the listener's hearing, one after the other. */
async function tellSome(
  report: Report,
  publisher: RespClient,
  subscribers: readonly Subscriber[],
): Promise<void> {
  const times: number[] = [];
  for (const { channel, socket } of subscribers.filter((one) => one.channel !== COMMON).slice(0, SAMPLES)) {
    const startMs = performance.now();
    const hears = once(socket, 'data');
    await publisher.call('PUBLISH', channel, 'x');
    await hears;
    times.push(performance.now() - startMs);
  }
  times.sort((a, b) => a - b);
  const at = (share: number): number => times[Math.floor(share * (times.length - 1))]!;
  report.line(
    `from PUBLISH to the one listener: median ${at(0.5).toFixed(2)} ms, p99 ${at(0.99).toFixed(2)} ms`,
  );
  report.goal('telling one client, median', at(0.5), HEARD_MS_MAX, 'ms');
}

async function tellAll(
  report: Report,
  publisher: RespClient,
  subscribers: readonly Subscriber[],
): Promise<void> {
  const all = subscribers.filter(({ channel }) => channel === COMMON);
  const startMs = performance.now();
  const heard = all.map(({ socket }) => once(socket, 'data'));
  await publisher.call('PUBLISH', COMMON, 'x');
  await Promise.all(heard);
  const tookMs = performance.now() - startMs;
  report.line(`one message to ${all.length} listeners: all have it after ${tookMs.toFixed(0)} ms`);
}
