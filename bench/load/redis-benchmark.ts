/** Runs `redis-benchmark`, either for a fixed number of SETs or GETs or for a `LoadPlan`. */
import { execFile } from 'node:child_process';
import { cpuMs } from '../../testkit/programs.js';
import { isSingleCommand, parseMix, redisBenchmarkArgs } from './commands.js';
import type { LoadPlan, LoadResult } from './plan.js';

export interface Load {
  readonly name: string;
  readonly command: 'set' | 'get';
  readonly clients: number;
  readonly pipeline: number;
  readonly requests: number;
  /** The size of the key space, which starts at `key:000000000000`. */
  readonly keys?: number;
  readonly valueBytes?: number;
}

export interface LoadStats {
  readonly perSecond: number;
  readonly p50Ms: number;
  readonly p99Ms: number;
  readonly maxMs: number;
}

const KEYS = 100_000;
const VALUE_BYTES = 64;
const CPU_POLL_MS = 100;
const CALIBRATION_REQUESTS = 2000;

/** Formats a key as `redis-benchmark` does. */
export function benchmarkKey(number: number): string {
  return `key:${String(number).padStart(12, '0')}`;
}

export async function requestsPerSecond(load: Load, port: number | string): Promise<number> {
  return (await measureLoad(load, port)).perSecond;
}

export async function measureLoad(load: Load, port: number | string): Promise<LoadStats> {
  const args = ['-t', load.command, '-n', load.requests, '-c', load.clients, '-P', load.pipeline];
  const { perSecond, latencyMs } = await run(
    [...args, '-d', load.valueBytes ?? VALUE_BYTES],
    load.keys ?? KEYS,
    port,
  );
  return { perSecond, p50Ms: latencyMs.p50, p99Ms: latencyMs.p99, maxMs: latencyMs.max };
}

/** `redis-benchmark` supports only a closed loop of one command against one address, without WAIT. */
export function canServe(plan: LoadPlan): boolean {
  const isPlain = !plan.wait && plan.rate === undefined && plan.setupCommands === undefined;
  return isPlain && plan.targets.length === 1 && isSingleCommand(plan.mix);
}

/**
 * `redis-benchmark` takes a number of requests, not a duration. Two calibration runs determine that number
 * and also serve as the warm-up.
 */
export async function runWithRedisBenchmark(plan: LoadPlan): Promise<LoadResult> {
  const words = redisBenchmarkArgs(parseMix(plan.mix)[0]![0], 'x'.repeat(plan.valueBytes));
  const { port } = plan.targets[0]!;
  const measure = (requests: number): Promise<LoadResult> => {
    const args = ['-n', requests, '-c', plan.connections, '-P', plan.pipeline];
    return run([...args, ...words], plan.keys, port);
  };
  const enough = (rate: number, seconds: number): number =>
    Math.max(plan.connections * plan.pipeline, Math.ceil(rate * seconds));
  const first = await measure(enough(CALIBRATION_REQUESTS, 1));
  const warm = await measure(enough(first.perSecond, plan.warmSeconds));
  return measure(enough(warm.perSecond, plan.seconds));
}

function run(args: readonly (string | number)[], keys: number, port: number | string): Promise<LoadResult> {
  const words = ['-p', port, '-r', keys, '--csv', '--precision', 3, ...args].map(String);
  return new Promise((resolve, reject) => {
    const startMs = performance.now();
    let usedMs = 0;
    const child = execFile('redis-benchmark', words, { maxBuffer: 1 << 26 }, (error, stdout, stderr) => {
      clearInterval(poll);
      const seconds = (performance.now() - startMs) / 1000;
      const result = parseCsv(stdout, seconds, usedMs / 1000 / seconds);
      // Standard error may contain a harmless warning about CONFIG. An error reply makes the program fail.
      if (result !== undefined && error === null) resolve(result);
      else reject(new Error(`redis-benchmark: ${stderr || stdout || error?.message}`));
    });
    // A process's CPU time is no longer available after it exits, so use the last sample.
    const poll = setInterval(() => {
      try {
        usedMs = cpuMs(child.pid!);
      } catch {}
    }, CPU_POLL_MS);
  });
}

/**
 * The CSV columns are the test, requests per second, and the average, minimum, p50, p95, p99 and maximum
 * latency.
 */
function parseCsv(stdout: string, seconds: number, generatorCpu: number): LoadResult | undefined {
  const row = stdout.trim().split('\n').at(-1) ?? '';
  const numbers = /((?:,?"[\d.]+"){7})$/
    .exec(row)?.[1]
    ?.match(/[\d.]+/g)
    ?.map(Number);
  if (numbers === undefined) return undefined;
  const [perSecond = 0, , , p50 = 0, , p99 = 0, max = 0] = numbers;
  const operations = Math.round(perSecond * seconds);
  // `redis-benchmark` does not report p99.9.
  return {
    perSecond,
    operations,
    seconds,
    errors: 0,
    latencyMs: { p50, p99, p999: Number.NaN, max },
    generatorCpu,
  };
}
