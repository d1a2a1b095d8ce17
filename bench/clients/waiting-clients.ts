/**
 * `npm run bench -- blocked` and `subscribers`: the cost of many clients that are blocked in BLPOP or
 * subscribed to a channel, and the time it takes to wake them.
 *
 * The clients are spread over three nodes. Half have a key or channel of their own, and the others share one.
 * The benchmark measures the CPU usage of the idle nodes, then wakes clients one at a time, then all at once.
 */
import { once } from 'node:events';
import { connect } from 'node:net';
import { setTimeout as sleep } from 'node:timers/promises';
import { encodeCommand } from '../../testkit/resp-client.js';
import { SEVERAL_SLOTS, TalusCluster } from '../../testkit/talus-cluster.js';
import { parseArgs } from '../arguments.js';
import { reportIdleUsage } from '../probes/cpu.js';
import { quantile, Report, type Verdict } from '../report.js';

const NODES = [1, 2, 3];
const ADDED_CPU_PERCENT_MAX = 1;
const WAKE_MS_MAX = 20;
const SAMPLES = 500;
const CONNECT_BATCH = 200;
const TIMEOUT_MS = 3_600_000;

const MODES = {
  blocked: {
    clusterArgs: SEVERAL_SLOTS,
    wait: (name: string) => ['BLPOP', name, '0'],
    wake: (name: string, clients: number) => ['RPUSH', name, ...Array<string>(clients).fill('x')],
  },
  subscribers: {
    clusterArgs: [],
    wait: (name: string) => ['SUBSCRIBE', name],
    wake: (name: string) => ['PUBLISH', name, 'x'],
  },
};
type Mode = keyof typeof MODES;

interface Waiter {
  /** The key or channel. */
  readonly name: string;
  readonly wokenAtMs: Promise<number>;
}

const SHARED = 'waiting:shared';

export async function runWaitingClients(mode: Mode, args: readonly string[]): Promise<Verdict> {
  const { values } = parseArgs({
    args: [...args],
    options: { clients: { type: 'string', default: '10000' }, window: { type: 'string', default: '20' } },
  });
  const report = new Report(mode);
  const cluster = await TalusCluster.start({ args: MODES[mode].clusterArgs });
  try {
    const cpuPercent = async (when: string): Promise<number> =>
      (await reportIdleUsage(report, cluster, NODES, Number(values.window), when)).cpuPercent;
    const before = await cpuPercent('without clients');
    const waiters: Waiter[] = [];
    while (waiters.length < Number(values.clients)) {
      const length = Math.min(CONNECT_BATCH, Number(values.clients) - waiters.length);
      waiters.push(
        ...(await Promise.all(
          Array.from({ length }, (_, i) => startWaiter(mode, cluster, waiters.length + i)),
        )),
      );
    }
    await sleep(2000);
    const added = (await cpuPercent(`with ${waiters.length} waiting clients`)) - before;
    report.below('additional CPU usage of a node', Math.max(0, added), ADDED_CPU_PERCENT_MAX, '%');
    await measureWakeUps(report, mode, cluster, waiters);
  } finally {
    await cluster.stop();
  }
  return report.finish();
}

async function startWaiter(mode: Mode, cluster: TalusCluster, number: number): Promise<Waiter> {
  const name = number % 2 === 0 ? `waiting:${number}` : SHARED;
  const socket = connect({ host: '127.0.0.1', port: cluster.respPort(NODES[number % 3]!), noDelay: true });
  await once(socket, 'connect');
  socket.on('error', () => {}).write(encodeCommand(MODES[mode].wait(name)));
  if (mode === 'subscribers') await once(socket, 'data');
  const wokenAtMs = new Promise<number>((resolve, reject) => {
    socket.once('data', (reply) =>
      reply.indexOf('*') === 0 ? resolve(performance.now()) : reject(new Error(`${reply}`)),
    );
    socket.once('close', () => reject(new Error(`${name}: the connection was closed`)));
  });
  wokenAtMs.catch(() => {});
  return { name, wokenAtMs };
}

async function measureWakeUps(report: Report, mode: Mode, cluster: TalusCluster, waiters: readonly Waiter[]) {
  const sender = await cluster.connect(1, TIMEOUT_MS);
  /** Returns the time until the last of the clients has woken. */
  const wake = async (group: readonly Waiter[]): Promise<number> => {
    const counts = new Map<string, number>();
    for (const { name } of group) counts.set(name, (counts.get(name) ?? 0) + 1);
    const startMs = performance.now();
    await Promise.all([...counts].map(([name, count]) => sender.call(...MODES[mode].wake(name, count))));
    const woken = await Promise.all(group.map(({ wokenAtMs }) => wokenAtMs));
    return quantile(woken, 1) - startMs;
  };
  const own = waiters.filter(({ name }) => name !== SHARED);
  const latencies: number[] = [];
  for (const waiter of own.splice(0, SAMPLES)) latencies.push(await wake([waiter]));
  const [p50, p99] = [quantile(latencies, 0.5), quantile(latencies, 0.99)];
  report.line(`waking one client: p50 ${p50.toFixed(2)} ms, p99 ${p99.toFixed(2)} ms`);
  report.below('waking one client, p50', p50, WAKE_MS_MAX, 'ms');
  // For subscribers, this measures the fan-out of a single message.
  const rest = [...(mode === 'blocked' ? own : []), ...waiters.filter(({ name }) => name === SHARED)];
  report.line(`waking ${rest.length} clients at once: ${(await wake(rest)).toFixed(0)} ms`);
  sender.close();
}
