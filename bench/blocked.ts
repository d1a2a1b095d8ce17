/**
 * `npm run bench -- blocked`: what clients cost that wait in BLPOP, and how soon they hear of an element.
 *
 * Half of them wait at a key of their own, the others all at one, at three nodes. First nothing comes, and the kernel's count of the nodes'
 * processor time is read; then elements come one by one; then one for everybody at once.
 */
import { setTimeout as sleep } from 'node:timers/promises';
import type { RespClient } from '../testkit/resp-client.js';
import { SEVERAL_SLOTS, TalusCluster } from '../testkit/talus-cluster.js';
import { parseArgs } from './arguments.js';
import { atRest } from './quiet-nodes.js';
import { Report, type Verdict } from './report.js';

const NODES = [1, 2, 3];
const COMMON = 'blocked:common';
const ADDED_PERCENT_MAX = 1;
const WAKE_MS_MAX = 20;
const SAMPLES = 500;
const CONNECTED_AT_ONCE = 200;
const TIMEOUT_MS = 3_600_000;

interface Waiter {
  readonly key: string;
  /** When it heard of its element. */
  readonly heardAtMs: Promise<number>;
}

export async function runBlocked(args: readonly string[]): Promise<Verdict> {
  const { values } = parseArgs({
    args: [...args],
    options: {
      clients: { type: 'string', default: '10000' },
      window: { type: 'string', default: '20' },
    },
  });
  const cluster = await TalusCluster.start({ args: SEVERAL_SLOTS });
  try {
    return await new Blocked(cluster, Number(values.clients), Number(values.window)).run();
  } finally {
    await cluster.stop();
  }
}

class Blocked {
  private readonly report = new Report('blocked');
  private readonly connections: RespClient[] = [];

  constructor(
    private readonly cluster: TalusCluster,
    private readonly clients: number,
    private readonly windowSeconds: number,
  ) {}

  async run(): Promise<Verdict> {
    const { report, clients } = this;
    report.line(`${clients} clients that wait, at 3 nodes`);
    const before = await this.quietTime('before');
    const waiters = await this.wait();
    const withThem = await this.quietTime('while they wait');
    report.goal('CPU of a node that they add', Math.max(0, withThem - before), ADDED_PERCENT_MAX, '%');
    const pusher = await this.cluster.connect(1, TIMEOUT_MS);
    await this.wakeSome(pusher, waiters.splice(0, SAMPLES));
    await this.wakeAll(pusher, waiters);
    pusher.close();
    for (const connection of this.connections) connection.close();
    return report.finish();
  }

  private quietTime(when: string): Promise<number> {
    return atRest(this.report, this.cluster, NODES, this.windowSeconds, when);
  }

  private async wait(): Promise<Waiter[]> {
    const waiters: Waiter[] = [];
    for (let from = 0; from < this.clients; from += CONNECTED_AT_ONCE) {
      const some = Array.from({ length: Math.min(CONNECTED_AT_ONCE, this.clients - from) }, (_, at) =>
        this.waitOne(from + at),
      );
      waiters.push(...(await Promise.all(some)));
    }
    await sleep(2000);
    return waiters;
  }

  private async waitOne(number: number): Promise<Waiter> {
    const client = await this.cluster.connect(NODES[number % 3]!, TIMEOUT_MS);
    this.connections.push(client);
    const key = number % 2 === 0 ? `blocked:${number}` : COMMON;
    const heardAtMs = client.call('BLPOP', key, '0').then((outcome) => {
      if (outcome.kind !== 'ok') throw new Error(`BLPOP ${key}: ${outcome.error}`);
      return performance.now();
    });
    heardAtMs.catch(() => {});
    return { key, heardAtMs };
  }

  /** From the push's leaving to the waiting client's hearing, one after the other. */
  private async wakeSome(pusher: RespClient, waiters: readonly Waiter[]): Promise<void> {
    const times: number[] = [];
    for (const { key, heardAtMs } of waiters.filter((one) => one.key !== COMMON)) {
      const startMs = performance.now();
      await pusher.call('RPUSH', key, 'x');
      times.push((await heardAtMs) - startMs);
    }
    times.sort((a, b) => a - b);
    const at = (share: number): number => times[Math.floor(share * (times.length - 1))]!;
    this.report.line(
      `from RPUSH to the waiting client: median ${at(0.5).toFixed(2)} ms, p99 ${at(0.99).toFixed(2)} ms`,
    );
    this.report.goal('waking one client, median', at(0.5), WAKE_MS_MAX, 'ms');
    // Those that waited at the common key are fed, too, so that everybody of these is done.
    const common = waiters.filter((one) => one.key === COMMON);
    await pusher.call('RPUSH', COMMON, ...common.map(() => 'x'));
  }

  private async wakeAll(pusher: RespClient, waiters: readonly Waiter[]): Promise<void> {
    const own = waiters.filter(({ key }) => key !== COMMON);
    const startMs = performance.now();
    const pushes = own.map(({ key }) => pusher.call('RPUSH', key, 'x'));
    pushes.push(pusher.call('RPUSH', COMMON, ...Array<string>(waiters.length - own.length).fill('x')));
    await Promise.all(pushes);
    const heard = await Promise.all(waiters.map(({ heardAtMs }) => heardAtMs));
    const tookMs = heard.reduce((latest, atMs) => Math.max(latest, atMs), 0) - startMs;
    this.report.line(
      `an element for each of ${waiters.length} at once: all served after ${tookMs.toFixed(0)} ms`,
    );
  }
}
