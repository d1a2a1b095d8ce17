/**
 * `npm run bench -- idle`: the cost of 1,024 idle slots, and of a node failure among them.
 *
 * CPU and memory usage are measured three times: with all nodes up, with one node killed, and after it has
 * restarted. Each measurement starts after a settling period, and the nodes receive no requests during it. In
 * between, the benchmark times the first commands on quiesced slots.
 */

import { setTimeout as sleep } from 'node:timers/promises';
import { keyOfSlot } from '../../testkit/gap-writer.js';
import { signal, waitUntil } from '../../testkit/processes.js';
import type { RespClient } from '../../testkit/resp-client.js';
import { TalusCluster } from '../../testkit/talus-cluster.js';
import { parseArgs } from '../arguments.js';
import { reportIdleUsage } from '../probes/cpu.js';
import { Report, type Verdict } from '../report.js';

const CPU_PERCENT_MAX = 3;
const RESIDENT_MIB_MAX = 250;
const LEADERS_MS_MAX = 5000;
const FIRST_REPLY_MS_MAX = 100;
/** The number of GETs and of SETs to time. Each goes to a different quiesced slot. */
const FIRST_KEYS = 5;
const FAILOVER_TIMEOUT_MS = 60_000;
const READY_MS_MAX = 300_000;
const NODES = [1, 2, 3];

export async function runIdle(args: readonly string[]): Promise<Verdict> {
  const { values } = parseArgs({
    args: [...args],
    options: {
      slots: { type: 'string', default: '1024' },
      ttl: { type: 'boolean', default: false },
      settle: { type: 'string', default: '30' },
      window: { type: 'string', default: '60' },
    },
  });
  const cluster = await TalusCluster.start({ args: ['--slots', values.slots], readyMsMax: READY_MS_MAX });
  const idle = new Idle(cluster, Number(values.slots), Number(values.settle), Number(values.window));
  try {
    if (values.ttl) await idle.writeExpiringKeys();
    return await idle.run();
  } finally {
    await cluster.stop();
  }
}

class Idle {
  private readonly report = new Report('idle');
  private touched = 0;

  constructor(
    private readonly cluster: TalusCluster,
    private readonly slots: number,
    private readonly settleSeconds: number,
    private readonly windowSeconds: number,
  ) {}

  async run(): Promise<Verdict> {
    const { report, slots } = this;
    report.line(
      `3 nodes, ${slots} slots, ${this.settleSeconds} s to settle, ${this.windowSeconds} s measured`,
    );
    await this.measureIdle('without traffic', NODES);
    await this.firstCommands('quiesced', 1);
    const victim = 3;
    await sleep(this.settleSeconds * 1000);
    await this.kill(victim);
    const survivors = NODES.filter((node) => node !== victim);
    await this.measureIdle('one node down', survivors);
    await this.firstCommands('quiesced, one node down', 1);
    await this.restart(victim);
    await this.measureIdle('after the restart', NODES);
    return report.finish();
  }

  async writeExpiringKeys(): Promise<void> {
    const client = await this.cluster.connect(1, FAILOVER_TIMEOUT_MS);
    for (let slot = 0; slot < this.slots; slot++) {
      const outcome = await client.call('SET', keyOfSlot(slot, this.slots, 'ttl'), 'x', 'EX', '86400');
      if (outcome.kind !== 'ok') throw new Error(`SET: ${outcome.error}`);
    }
    client.close();
  }

  /** Memory is read at the end, so it includes whatever the settling period left behind. */
  private async measureIdle(when: string, nodes: readonly number[]): Promise<void> {
    await sleep(this.settleSeconds * 1000);
    const usage = await reportIdleUsage(this.report, this.cluster, nodes, this.windowSeconds, when);
    this.report.below(`CPU of a node, ${when}`, usage.cpuPercent, CPU_PERCENT_MAX, '%');
    this.report.below(`memory of a node, ${when}`, usage.residentMib, RESIDENT_MIB_MAX, 'MiB');
  }

  /** Times commands that each have to wake a quiesced slot. */
  private async firstCommands(when: string, node: number): Promise<void> {
    const client = await this.cluster.connect(node, FAILOVER_TIMEOUT_MS);
    // Warm up the connection, so that only the slot's wake-up is measured.
    await client.call('PING');
    for (const words of [['GET'], ['SET', 'x']] as const) {
      const times: number[] = [];
      for (let i = 0; i < FIRST_KEYS; i++) times.push(await this.timed(client, words, this.freshKey()));
      const [command] = words;
      this.report.line(`first ${command}s, ${when}: ${times.map((ms) => ms.toFixed(1)).join(', ')} ms`);
      this.report.below(`first ${command}, ${when}`, Math.max(...times), FIRST_REPLY_MS_MAX, 'ms');
    }
    client.close();
  }

  private async timed(client: RespClient, [command, value]: readonly string[], key: string): Promise<number> {
    const startMs = performance.now();
    const outcome = await client.call(command!, key, ...(value === undefined ? [] : [value]));
    if (outcome.kind !== 'ok') throw new Error(`${command} ${key}: ${outcome.error}`);
    return performance.now() - startMs;
  }

  /** The stride skips neighboring slots, which may have woken together. */
  private freshKey(): string {
    this.touched++;
    return keyOfSlot((this.touched * 37) % this.slots, this.slots, `idle:${this.touched}`);
  }

  private async kill(victim: number): Promise<void> {
    const survivors = NODES.filter((node) => node !== victim);
    signal(this.cluster.pidOf(`node-${victim}`), 'SIGKILL');
    const startMs = performance.now();
    const hasLeaders = async (): Promise<boolean> => {
      const led = await Promise.all(survivors.map((node) => this.cluster.metric(node, 'talus_slots_led')));
      return led.reduce((sum, count) => sum + count) === this.slots;
    };
    await waitUntil(hasLeaders, FAILOVER_TIMEOUT_MS, 100);
    const tookMs = performance.now() - startMs;
    this.report.line(`node-${victim} killed: all slots had a leader after ${tookMs.toFixed(0)} ms`);
    this.report.below('time until all slots have a leader', tookMs, LEADERS_MS_MAX, 'ms');
  }

  private async restart(victim: number): Promise<void> {
    const startMs = performance.now();
    this.cluster.startAgain(`node-${victim}`);
    const isRestarted = await waitUntil(() => this.cluster.isReady(victim), READY_MS_MAX, 100);
    this.report.line(`node-${victim} was ready after ${(performance.now() - startMs).toFixed(0)} ms`);
    this.report.check(`node-${victim} restarts`, isRestarted);
  }
}
