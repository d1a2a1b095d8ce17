/**
 * One load on several peers, in turns: a round asks each of them once, and the medians over the rounds are compared. What the machine
 * does meanwhile falls on all alike.
 *
 * All peers of a comparison get the same generator: `redis-benchmark` where it can serve every one of them, else the bench's own. The
 * servers of the others stay up and idle; a turn begins when they have gone quiet.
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

export interface Measurement extends LoadResult {
  /** Of all of the peer's processes, in cores, warming up included; NaN where the system does not tell. */
  readonly serverCpu: number;
}

export interface SystemStats {
  readonly name: string;
  readonly guarantee: string;
  readonly rounds: readonly Measurement[];
  /** Medians. */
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
/** Of a server that has just been started: until its code is compiled and its buffers have grown. */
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

/** A first load that nobody counts: what is measured is a server that has been at work for a while. */
export async function warmUp(load: LoadSpec, systems: readonly System[]): Promise<void> {
  for (const system of systems) {
    if (supports(system, load))
      await runLoad({ ...(await createPlan(load, system)), seconds: INITIAL_WARM_UP_SECONDS });
  }
}

/** Every key once, so that reads find something. */
export async function fill(system: System, keys: number, valueBytes: number): Promise<void> {
  const load = { mix: 'fill', keys, valueBytes, pipeline: FILL_PIPELINE, connections: FILL_CONNECTIONS };
  const targets = (await system.targets('one')).slice(0, 1);
  const { protocol, setupCommands } = system;
  const seconds = { warmSeconds: 0, seconds: FILL_SECONDS_MAX };
  await runLoad({
    ...load,
    ...seconds,
    protocol,
    targets,
    wait: false,
    ...(setupCommands && { setupCommands }),
  });
}

/** etcd knows no pipelining: its calls are streams, and `connections` counts callers. */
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
    // `redis-benchmark` can serve where nothing waits.
    wait: system.wait && mix !== 'get',
    ...(rate === undefined ? {} : { rate }),
    ...(setupCommands === undefined ? {} : { setupCommands }),
  };
}

function chooseGenerator(load: LoadSpec, plans: readonly LoadPlan[]): Comparison['generator'] {
  const serves = plans.every((plan) => plan.protocol === 'resp' && canServe(plan));
  if (load.generator === 'redis-benchmark' && !serves)
    throw new Error('--generator redis-benchmark: it knows no WAIT, no etcd, no rate and one address only');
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

/** Processor time of all of the peer's processes for one command: the median of the rounds. */
export function cpuUsPerCommand({ rounds }: Pick<SystemStats, 'rounds'>): number {
  return quantile(
    rounds.map(({ serverCpu, perSecond }) => (serverCpu * 1e6) / perSecond),
    0.5,
  );
}

/** A generator that is busy for more than this share of a core bounds what can be seen. */
const BUSY_CORES = 0.9;

/** In one round or more the generator may have been the limit: the peer does as much at least. */
export function isLowerBound({ rounds }: Pick<SystemStats, 'rounds'>): boolean {
  return rounds.some(({ generatorCpu }) => generatorCpu > BUSY_CORES);
}

/** How fast the first is in units of the second; NaN where one was not measured. */
export function ratio({ systems }: Pick<Comparison, 'systems'>, of: string, to: string): Ratio {
  const find = (name: string): SystemStats | undefined => systems.find((system) => system.name === name);
  const other = find(to);
  const value = (find(of)?.perSecond ?? Number.NaN) / (other?.perSecond ?? Number.NaN);
  return { value, isUpperBound: other !== undefined && isLowerBound(other) };
}
