/**
 * One round of the `capacity` benchmark: a bulk load, followed by the random workloads. In each workload the servers
 * take short turns, so that a change in the machine's speed affects all of them alike.
 */
import { setTimeout as sleep } from 'node:timers/promises';
import { sumOf } from '../../src/util/lists.js';
import { cpuMs } from '../../testkit/programs.js';
import { readDiskUsage, readWrittenBytes } from '../probes/disk-usage.js';
import { MemoryMonitor } from '../probes/memory-monitor.js';
import { fillPageCache, withPageCacheLimit } from '../probes/page-cache.js';
import { quantile, type Report } from '../report.js';
import { type Clients, RANDOM_CONNECTIONS, type Throughput } from './clients.js';
import { uniformKeys, zipfianKeys } from './distributions.js';
import { type Server, settle, settleAfterLoad } from './servers.js';

const TURN_SECONDS = 1.5;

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

export interface Contender {
  readonly title: string;
  readonly server: Server;
  readonly clients: Clients;
}

/** Returns the results in the order of `contenders`. */
export async function runRound(
  report: Report,
  contenders: readonly Contender[],
  plan: RoundPlan,
): Promise<RoundResult[]> {
  const results: RoundResult[] = [];
  for (const { title, server, clients } of contenders)
    await server.takeTurn(async () => {
      const load = await measureLoad(server, clients, plan);
      report.line(`${formatPhase(title, 'load', load)}, longest read ${load.longestReadMs.toFixed(0)} ms`);
      results.push({ load });
      for (const event of plan.events) await server[event]?.();
    });
  let hasWritten = plan.events.length > 0;
  for (const name of plan.workloads) {
    const pageCacheBytes = plan.pageCacheBytes ?? (name === 'uncached-read' ? plan.poolBytes : undefined);
    let measure = (): Promise<PhaseResult[]> => measureInTurns(contenders, name, { ...plan, pageCacheBytes });
    for (const { server } of contenders) {
      if (hasWritten) await server.takeTurn(() => settle(server, plan.settleSeconds));

      const unlimited = measure;
      measure = () => withPageCacheLimit(server, pageCacheBytes, unlimited);
    }
    for (const [at, result] of (await measure()).entries()) {
      report.line(formatPhase(contenders[at]!.title, name, result));
      results[at] = { ...results[at]!, [name]: result };
    }
    hasWritten = WORKLOADS[name].writeShare > 0;
  }
  return results;
}

async function measureInTurns(
  contenders: readonly Contender[],
  name: Workload,
  plan: RoundPlan,
): Promise<PhaseResult[]> {
  const { writeShare, distribution } = WORKLOADS[name];
  const random = { connections: RANDOM_CONNECTIONS, writeShare, chooseKey: distribution(plan.keys) };
  const runTurn = async ({ server, clients }: Contender, seconds: number): Promise<PhaseResult> => {
    if (plan.pageCacheBytes === undefined) await fillPageCache(server);
    const run = (): Promise<Throughput> =>
      clients.runRandom(random, (take) => sleep(seconds * 1000).then(take));
    return server.takeTurn(() => measurePhase(server.pid, run));
  };
  for (const contender of contenders) await runTurn(contender, plan.warmSeconds);
  const turnCount = Math.ceil(plan.seconds / TURN_SECONDS);
  const turns = contenders.map((): PhaseResult[] => []);
  for (let turn = 0; turn < turnCount; turn++)
    for (const [at, contender] of contenders.entries())
      turns[at]!.push(await runTurn(contender, plan.seconds / turnCount));
  return turns.map(combineTurns);
}

/** The turns have equal length. The p99 is that of the median turn. */
function combineTurns(turns: readonly PhaseResult[]): PhaseResult {
  const all = (metric: keyof PhaseResult): number[] => turns.map((turn) => turn[metric]);
  const operations = sumOf(turns, (turn) => turn.operations);
  const perOperation = (metric: keyof PhaseResult): number =>
    sumOf(turns, (turn) => turn[metric] * turn.operations) / operations;
  return {
    operations,
    perSecond: sumOf(turns, (turn) => turn.perSecond) / turns.length,
    p99Ms: quantile(all('p99Ms'), 0.5),
    maxMs: Math.max(...all('maxMs')),
    serverCpuUs: perOperation('serverCpuUs'),
    generatorCpuUs: perOperation('generatorCpuUs'),
    peakAnonymousBytes: Math.max(...all('peakAnonymousBytes')),
  };
}

/** CPU time and written bytes include the background work that continues after the last reply. */
async function measureLoad(server: Server, clients: Clients, plan: RoundPlan): Promise<LoadResult> {
  const { pid, directory } = server;
  const writtenBefore = readWrittenBytes(pid);
  const measured = await measurePhase(pid, async () => {
    const loaded = await clients.loadWithProbe(plan.keys);
    await settleAfterLoad(server, plan.settleSeconds);
    return loaded;
  });
  return {
    ...measured,
    writeAmplification: (readWrittenBytes(pid) - writtenBefore) / (plan.keys * clients.dataset.recordBytes),
    diskBytes: (await readDiskUsage(directory)).bytes,
  };
}

/** Adds the CPU time and the peak memory to the result of `work`. */
async function measurePhase<Result extends Throughput>(
  pid: number,
  work: () => Promise<Result>,
): Promise<Result & PhaseResult> {
  const serverBeforeMs = cpuMs(pid);
  const generatorBefore = process.cpuUsage();
  const memory = new MemoryMonitor(() => [pid]);
  const result = await work().finally(() => memory.stop());
  const { user, system } = process.cpuUsage(generatorBefore);
  return {
    ...result,
    serverCpuUs: ((cpuMs(pid) - serverBeforeMs) * 1000) / result.operations,
    generatorCpuUs: (user + system) / result.operations,
    peakAnonymousBytes: memory.take().anonymousBytes,
  };
}

function formatPhase(title: string, name: Phase, result: PhaseResult): string {
  const { perSecond, serverCpuUs, generatorCpuUs, p99Ms, peakAnonymousBytes } = result;
  const cpu = `CPU ${serverCpuUs.toFixed(1)} us (generator ${generatorCpuUs.toFixed(1)} us)`;
  const memory = `anonymous RSS ${(peakAnonymousBytes / 1e6).toFixed(0)} MB`;
  return `  ${title.padEnd(12)}${name.padEnd(13)}${perSecond.toFixed(0).padStart(7)}/s, ${cpu}, p99 ${p99Ms.toFixed(1)} ms, ${memory}`;
}
