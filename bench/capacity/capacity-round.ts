/** One round of the `capacity` benchmark on one server: a bulk load, followed by the random workloads. */

import { setTimeout as sleep } from 'node:timers/promises';
import { cpuMs } from '../../testkit/programs.js';
import { readDiskUsage, readWrittenBytes } from '../probes/disk-usage.js';
import { MemoryMonitor } from '../probes/memory-monitor.js';
import { fillPageCache, withPageCacheLimit } from '../probes/page-cache.js';
import type { Report } from '../report.js';
import { type Clients, RANDOM_CONNECTIONS, type Throughput } from './clients.js';
import { uniformKeys, zipfianKeys } from './distributions.js';
import { type Server, settle, settleAfterLoad } from './servers.js';

export const WORKLOADS = {
  read: { writeShare: 0, distribution: uniformKeys },
  'uncached-read': { writeShare: 0, distribution: uniformKeys },
  write: { writeShare: 1, distribution: uniformKeys },
  mix: { writeShare: 0.5, distribution: uniformKeys },
  'zipf-read': { writeShare: 0, distribution: zipfianKeys },
  'zipf-write': { writeShare: 1, distribution: zipfianKeys },
  'zipf-mix': { writeShare: 0.5, distribution: zipfianKeys },
} as const;
export type Workload = keyof typeof WORKLOADS;
export type Phase = 'load' | Workload;

/** What may happen to the server between the load and the workloads. */
export const EVENTS = ['split', 'restart'] as const;

export interface RoundPlan {
  readonly keys: number;
  readonly workloads: readonly Workload[];
  readonly events: readonly (typeof EVENTS)[number][];
  /** Applies to the workloads. */
  readonly pageCacheBytes: number | undefined;
  /** The limit of the page cache for `uncached-read`. */
  readonly poolBytes: number;
  readonly seconds: number;
  readonly warmSeconds: number;
  readonly settleSeconds: number;
}

export interface PhaseResult extends Throughput {
  /** CPU time per operation, in microseconds. */
  readonly serverCpuUs: number;
  readonly generatorCpuUs: number;
  readonly peakAnonymousBytes: number;
}

export interface LoadResult extends PhaseResult {
  readonly longestReadMs: number;
  readonly writeAmplification: number;
  readonly diskBytes: number;
}

export type RoundResult = { readonly load: LoadResult } & { readonly [name in Workload]?: PhaseResult };

export async function runRound(
  report: Report,
  server: Server,
  clients: Clients,
  plan: RoundPlan,
): Promise<RoundResult> {
  let { pid } = server;
  const memory = new MemoryMonitor(() => [pid]);
  try {
    const load = await measureLoad(server, clients, plan, memory);
    report.line(`${formatPhase('load', load)}, longest read ${load.longestReadMs.toFixed(0)} ms`);
    const results: { [name in Workload]?: PhaseResult } = {};
    for (const event of plan.events) await server[event]?.();
    pid = server.pid;
    let hasWritten = plan.events.length > 0;
    for (const name of plan.workloads) {
      if (hasWritten) await settle(server, plan.settleSeconds);
      const { writeShare, distribution } = WORKLOADS[name];
      const random = { connections: RANDOM_CONNECTIONS, writeShare, chooseKey: distribution(plan.keys) };
      const pageCacheBytes = plan.pageCacheBytes ?? (name === 'uncached-read' ? plan.poolBytes : undefined);
      if (pageCacheBytes === undefined) await fillPageCache(server);
      const result = await withPageCacheLimit(server, pageCacheBytes, () =>
        clients.runRandom(random, async (take) => {
          await sleep(plan.warmSeconds * 1000);
          take();
          const finish = startPhase(pid, memory);
          await sleep(plan.seconds * 1000);
          return finish(take());
        }),
      );
      report.line(formatPhase(name, result));
      results[name] = result;
      hasWritten = writeShare > 0;
    }
    return { load, ...results };
  } finally {
    memory.stop();
  }
}

/** CPU time and written bytes include the background work that continues after the last reply. */
async function measureLoad(
  server: Server,
  clients: Clients,
  plan: RoundPlan,
  memory: MemoryMonitor,
): Promise<LoadResult> {
  const { pid, directory } = server;
  const writtenBefore = readWrittenBytes(pid);
  const finish = startPhase(pid, memory);
  const loaded = await clients.loadWithProbe(plan.keys);
  await settleAfterLoad(server, plan.settleSeconds);
  return {
    ...finish(loaded),
    longestReadMs: loaded.longestReadMs,
    writeAmplification: (readWrittenBytes(pid) - writtenBefore) / (plan.keys * clients.dataset.recordBytes),
    diskBytes: (await readDiskUsage(directory)).bytes,
  };
}

/** Starts to measure CPU time and memory, and returns the function that ends the measurement. */
function startPhase(pid: number, memory: MemoryMonitor): (throughput: Throughput) => PhaseResult {
  const serverBeforeMs = cpuMs(pid);
  const generatorBefore = process.cpuUsage();
  memory.take();
  return (throughput) => {
    const { user, system } = process.cpuUsage(generatorBefore);
    return {
      ...throughput,
      serverCpuUs: ((cpuMs(pid) - serverBeforeMs) * 1000) / throughput.operations,
      generatorCpuUs: (user + system) / throughput.operations,
      peakAnonymousBytes: memory.take().anonymousBytes,
    };
  };
}

function formatPhase(name: Phase, result: PhaseResult): string {
  const { perSecond, serverCpuUs, generatorCpuUs, p99Ms, peakAnonymousBytes } = result;
  const cpu = `CPU ${serverCpuUs.toFixed(1)} us (generator ${generatorCpuUs.toFixed(1)} us)`;
  const memory = `anonymous RSS ${(peakAnonymousBytes / 1e6).toFixed(0)} MB`;
  return `  ${name.padEnd(13)}${perSecond.toFixed(0).padStart(7)}/s, ${cpu}, p99 ${p99Ms.toFixed(1)} ms, ${memory}`;
}
