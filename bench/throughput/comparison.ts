/**
 * Runs one load on several systems. Each round measures every system once, so that other activity on the
 * machine affects all of them alike, and the medians over the rounds are compared.
 *
 * All systems get the same generator: `redis-benchmark` if it supports all of them, otherwise the built-in
 * one. All servers keep running, and a measurement starts only when they are idle.
 */

import { parseMix } from '../load/commands.js';
import type { LoadPlan, LoadResult } from '../load/plan.js';
import { canServe, runWithRedisBenchmark } from '../load/redis-benchmark.js';
import { runLoad } from '../load/run.js';
import { totalCpuMs, waitUntilIdle } from '../probes/cpu.js';
import { quantile, type Ratio } from '../report.js';
import type { System, Via } from '../servers/system.js';

export interface LoadSpec {
  readonly mix: string;
  readonly connections: number;
  readonly pipeline: number;
  readonly valueBytes: number;
  readonly keys: number;
  readonly seconds: number;
  readonly via: Via;
  readonly rate?: number | undefined;
  readonly generator: 'auto' | 'own' | 'redis-benchmark';
}

export const STANDARD_LOAD = {
  mix: 'set',
  connections: 50,
  pipeline: 1,
  valueBytes: 64,
  keys: 100_000,
  via: 'one',
  generator: 'auto',
} as const;

export interface Measurement extends LoadResult {
  /**
   * The CPU usage of all the system's processes in cores, including the warm-up. NaN if there is no /proc.
   */
  readonly serverCpu: number;
}

export interface SystemStats {
  readonly name: string;
  readonly guarantee: string;
  readonly rounds: readonly Measurement[];
  /** This field and the following ones are medians over the rounds. */
  readonly perSecond: number;
  readonly p50Ms: number;
  readonly p99Ms: number;
}

export interface Comparison {
  readonly load: LoadSpec;
  readonly generator: 'own' | 'redis-benchmark';
  readonly systems: readonly SystemStats[];
}

const WARM_UP_SECONDS = 1;
/** The time that a new server needs to compile its code and grow its buffers. */
const INITIAL_WARM_UP_SECONDS = 5;
const FILL_CONNECTIONS = 50;
const FILL_PIPELINE = 32;
const FILL_SECONDS_MAX = 600;
const IDLE_POLL_MS = 250;
const IDLE_TIMEOUT_MS = 10_000;

export async function compare(
  load: LoadSpec,
  systems: readonly System[],
  rounds: number,
  servers: readonly System[] = systems,
): Promise<Comparison> {
  const capable = systems.filter((system) => supports(system, load));
  const plans = new Map<System, LoadPlan>();
  for (const system of capable) plans.set(system, await createPlan(load, system));
  const generator = chooseGenerator(load, [...plans.values()]);
  const results = new Map(capable.map((system) => [system, [] as Measurement[]]));
  for (let round = 0; round < rounds; round++) {
    for (const system of capable) {
      await waitUntilIdle(
        servers.flatMap((one) => one.pids()),
        IDLE_POLL_MS,
        IDLE_TIMEOUT_MS,
      );
      results.get(system)!.push(await measure(system, plans.get(system)!, generator));
    }
  }
  return { load, generator, systems: capable.map((system) => summarizeRounds(system, results.get(system)!)) };
}

/** Runs the load once without measuring it. */
export async function warmUp(load: LoadSpec, systems: readonly System[]): Promise<void> {
  for (const system of systems) {
    if (supports(system, load))
      await runLoad({ ...(await createPlan(load, system)), seconds: INITIAL_WARM_UP_SECONDS });
  }
}

/** Writes every key once, so that reads find a value. */
export async function fill(system: System, keys: number, valueBytes: number): Promise<LoadResult> {
  const load = { mix: 'fill', keys, valueBytes, pipeline: FILL_PIPELINE, connections: FILL_CONNECTIONS };
  const targets = (await system.targets('one')).slice(0, 1);
  const { protocol, setupCommands } = system;
  const seconds = { warmSeconds: 0, seconds: FILL_SECONDS_MAX };
  return runLoad({
    ...load,
    ...seconds,
    protocol,
    targets,
    wait: false,
    ...(setupCommands && { setupCommands }),
  });
}

/** etcd has no pipelining. Its calls are HTTP/2 streams, and `connections` is the number of callers. */
function supports(system: System, load: LoadSpec): boolean {
  const { supportedCommands, protocol, mix = load.mix } = system;
  const isKnown =
    supportedCommands === undefined ||
    parseMix(mix).every(([command]) => supportedCommands.includes(command));
  return isKnown && (protocol === 'resp' || load.pipeline === 1);
}

async function createPlan(load: LoadSpec, system: System): Promise<LoadPlan> {
  const { connections, pipeline, valueBytes, keys, seconds, rate, via } = load;
  const { protocol, setupCommands, mix = load.mix } = system;
  return {
    ...{ protocol, mix, connections, pipeline, valueBytes, keys, seconds, warmSeconds: WARM_UP_SECONDS },
    targets: await system.targets(via),
    // Reads need no WAIT, which allows `redis-benchmark` to generate them.
    wait: system.wait && mix !== 'get',
    ...(rate === undefined ? {} : { rate }),
    ...(setupCommands === undefined ? {} : { setupCommands }),
  };
}

function chooseGenerator(load: LoadSpec, plans: readonly LoadPlan[]): Comparison['generator'] {
  const serves = plans.every((plan) => plan.protocol === 'resp' && canServe(plan));
  if (load.generator === 'redis-benchmark' && !serves)
    throw new Error('--generator redis-benchmark does not support WAIT, etcd, --rate or several addresses');
  if (load.generator !== 'auto') return load.generator;
  return serves ? 'redis-benchmark' : 'own';
}

async function measure(
  system: System,
  plan: LoadPlan,
  generator: Comparison['generator'],
): Promise<Measurement> {
  const pids = system.pids();
  const startMs = performance.now();
  const before = totalCpuMs(pids);
  const result = await (generator === 'own' ? runLoad(plan) : runWithRedisBenchmark(plan));
  const serverCpu = (totalCpuMs(pids) - before) / (performance.now() - startMs);
  return { ...result, serverCpu };
}

function summarizeRounds(system: System, rounds: readonly Measurement[]): SystemStats {
  const median = (of: (one: Measurement) => number): number => quantile(rounds.map(of), 0.5);
  return {
    name: system.name,
    guarantee: system.guarantee,
    rounds,
    perSecond: median(({ perSecond }) => perSecond),
    p50Ms: median(({ latencyMs }) => latencyMs.p50),
    p99Ms: median(({ latencyMs }) => latencyMs.p99),
  };
}

/** Returns the median CPU time per command over all of the system's processes. */
export function cpuUsPerCommand({ rounds }: Pick<SystemStats, 'rounds'>): number {
  return quantile(
    rounds.map(({ serverCpu, perSecond }) => (serverCpu * 1e6) / perSecond),
    0.5,
  );
}

/** A generator that uses more than this share of a core may be the bottleneck. */
const BUSY_CORES = 0.9;

/** Returns true if the generator may have limited the system's throughput in any round. */
export function isLowerBound({ rounds }: Pick<SystemStats, 'rounds'>): boolean {
  return rounds.some(({ generatorCpu }) => generatorCpu > BUSY_CORES);
}

/** Returns the throughput of `of` divided by that of `to`. The value is NaN if either was not measured. */
export function ratio({ systems }: Pick<Comparison, 'systems'>, of: string, to: string): Ratio {
  const find = (name: string): SystemStats | undefined => systems.find((system) => system.name === name);
  const other = find(to);
  const value = (find(of)?.perSecond ?? Number.NaN) / (other?.perSecond ?? Number.NaN);
  return { value, isUpperBound: other !== undefined && isLowerBound(other) };
}
