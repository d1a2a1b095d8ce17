/** What nodes take while nothing is asked of them: by the kernel's own count of processor time, and their memory at the end. */
import { setTimeout as sleep } from 'node:timers/promises';
import { cpuMs, residentBytes } from '../testkit/programs.js';
import type { TalusCluster } from '../testkit/talus-cluster.js';
import type { Report } from './report.js';

export interface QuietNodes {
  /** Of a processor, node by node. */
  readonly percents: readonly number[];
  readonly mebibytes: readonly number[];
}

export async function quietNodes(
  cluster: TalusCluster,
  nodes: readonly number[],
  seconds: number,
): Promise<QuietNodes> {
  const pids = nodes.map((node) => cluster.pidOf(`node-${node}`));
  const before = pids.map(cpuMs);
  const startMs = performance.now();
  await sleep(seconds * 1000);
  const elapsedMs = performance.now() - startMs;
  return {
    percents: pids.map((pid, at) => ((cpuMs(pid) - before[at]!) / elapsedMs) * 100),
    mebibytes: pids.map((pid) => residentBytes(pid) / 2 ** 20),
  };
}

/** The same as a line of the report; answers what the busiest node took, in percent. */
export async function atRest(
  report: Report,
  cluster: TalusCluster,
  nodes: readonly number[],
  seconds: number,
  when: string,
): Promise<number> {
  const { percents, mebibytes } = await quietNodes(cluster, nodes, seconds);
  const list = percents.map((percent, at) => `${percent.toFixed(1)} % ${mebibytes[at]!.toFixed(0)} MiB`);
  report.line(`${when}: ${list.join(', ')}`);
  return Math.max(...percents);
}
