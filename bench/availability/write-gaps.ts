/**
 * Injects leader faults and measures the longest gap between acknowledged writes around each one.
 *
 * Writers keep every slot busy through the surviving nodes. The gap of a fault is the longest gap among the
 * slots that the failed node led. A slot that does not recover in time counts with its entire downtime.
 */
import { monitorEventLoopDelay } from 'node:perf_hooks';
import { setTimeout as sleep } from 'node:timers/promises';
import { GapWriter, type GapWriterOptions } from '../../testkit/gap-writer.js';
import { busiestOf, leadersBySlot, settledLeaders, slotsLedBy } from '../../testkit/leaders.js';
import { waitUntil } from '../../testkit/processes.js';
import type { TalusCluster } from '../../testkit/talus-cluster.js';
import { distribution, type Report } from '../report.js';

export const SLOTS = 16;
const WARM_UP_MS = 1500;
const FAULT_INTERVAL_MS = 10_000;
const FAILOVER_TIMEOUT_MS = 30_000;
const RECOVERY_TIMEOUT_MS = 60_000;
/** A second election within this time is attributed to the same fault. */
const AFTERMATH_MS = 3000;
/** One acknowledgement does not prove recovery, because it may have been in flight during the fault. */
const RECOVERED_WRITES = 5;
const SILENCE_MS_MAX = 1000;

type Cluster = Pick<TalusCluster, 'addresses' | 'clusterAddresses'>;

export interface Faults {
  readonly name: string;
  readonly count: number;
  readonly writers: GapWriterOptions;
  inject(node: number): void | Promise<void>;
  heal(node: number): void;
  hasRecovered(node: number): Promise<boolean>;
}

/** Returns the gap of each fault, in milliseconds. */
export async function measureWriteGaps(report: Report, cluster: Cluster, faults: Faults): Promise<number[]> {
  const [perFault, affected, unaffected]: [number[], number[], number[]] = [[], [], []];
  const delay = monitorEventLoopDelay({ resolution: 5 });
  delay.enable();
  for (let number = 1; number <= faults.count; number++) {
    const interval = sleep(FAULT_INTERVAL_MS);
    const { node, led, gaps, failures, isAvailable } = await injectFault(cluster, faults);
    const longest = Math.max(...led.map((slot) => gaps[slot]!));
    perFault.push(longest);
    for (const [slot, gap] of gaps.entries()) (led.includes(slot) ? affected : unaffected).push(gap);
    const warning = isAvailable ? '' : `; STILL UNAVAILABLE after ${FAILOVER_TIMEOUT_MS / 1000} s`;
    report.line(
      `${faults.name} ${number}, node-${node}: ${led.length} slots, longest gap ${longest.toFixed(0)} ms${warning}`,
    );
    report.detail(
      `  led slots ${led}; gaps by slot ${gaps.map(Math.round)}; unacknowledged writes ${failures}`,
    );
    faults.heal(node);
    if (!(await waitUntil(() => faults.hasRecovered(node), RECOVERY_TIMEOUT_MS, 50)))
      throw new Error(`node-${node} did not recover within ${RECOVERY_TIMEOUT_MS} ms`);
    await interval;
  }
  report.line(`gaps per fault: ${distribution(perFault, 'ms')}`);
  report.line(`gaps of affected slots: ${distribution(affected, 'ms')}`);
  report.line(`gaps of other slots: ${distribution(unaffected, 'ms')}`);
  report.line(`longest event loop stall of the clients: ${(delay.max / 1e6).toFixed(0)} ms`);
  return perFault;
}

async function injectFault({ addresses, clusterAddresses }: Cluster, faults: Faults) {
  const node = busiestOf(await settledLeaders(addresses[0]!, SLOTS), clusterAddresses);
  const survivors = addresses.filter((_, at) => at !== node - 1);
  const writer = new GapWriter(survivors, SLOTS, faults.writers);
  await sleep(WARM_UP_MS);
  // Leaders may have moved during the warm-up.
  const led = slotsLedBy(clusterAddresses[node - 1]!, await leadersBySlot(survivors[0]!, SLOTS));
  writer.mark();
  await faults.inject(node);
  await sleep(WARM_UP_MS);
  const acceptsWrites = (slot: number): boolean =>
    writer.count(slot) >= RECOVERED_WRITES && writer.silenceMs(slot) < SILENCE_MS_MAX;
  const isAvailable = await waitUntil(() => led.every(acceptsWrites), FAILOVER_TIMEOUT_MS - WARM_UP_MS);
  await sleep(AFTERMATH_MS);
  const gaps = Array.from({ length: writer.slotCount }, (_, slot) => writer.longestGapMs(slot));
  const { failures } = writer;
  await writer.stop();
  return { node, led, gaps, failures, isAvailable };
}
