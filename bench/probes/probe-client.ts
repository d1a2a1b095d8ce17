/** Loads loop-probe.ts into node processes and reads its measurements. */
import { readFileSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { signal, waitUntil } from '../../testkit/processes.js';
import type { ProbeDump } from './loop-probe.js';

const REPLY_MS_MAX = 30_000;

export class Probes {
  constructor(private readonly directory: string) {
    process.once('exit', () => this.remove());
  }

  get environment(): Readonly<Record<string, string>> {
    const module = fileURLToPath(new URL('./loop-probe.js', import.meta.url));
    const given = process.env.NODE_OPTIONS ?? '';
    return { TALUS_PROBE: this.directory, NODE_OPTIONS: `${given} --import file://${module}`.trim() };
  }

  /** Returns the process's measurements since the previous call. */
  async read(pid: number): Promise<ProbeDump> {
    const before = this.last(pid)?.sequence ?? 0;
    signal(pid, 'SIGUSR2');
    const hasReplied = await waitUntil(() => (this.last(pid)?.sequence ?? 0) > before, REPLY_MS_MAX);
    if (!hasReplied) throw new Error(`the probe in process ${pid} did not respond`);
    return this.last(pid)!;
  }

  /** Call this only after the probed processes have stopped. */
  remove(): void {
    rmSync(this.directory, { recursive: true, force: true });
  }

  private last(pid: number): ProbeDump | undefined {
    try {
      return JSON.parse(readFileSync(join(this.directory, `${pid}.json`), 'utf8')) as ProbeDump;
    } catch {
      return undefined;
    }
  }
}

/** Adds up several histograms. */
export function mergeCounts(
  all: readonly (Readonly<Record<string, number>> | undefined)[],
): Readonly<Record<string, number>> {
  const sum = new Map<string, number>();
  for (const counts of all) {
    for (const [value, count] of Object.entries(counts ?? {})) sum.set(value, (sum.get(value) ?? 0) + count);
  }
  return Object.fromEntries(sum);
}

/** Returns the upper bound of the bucket that contains the quantile, or NaN if the histogram is empty. */
export function quantileOfCounts(
  counts: Readonly<Record<string, number>> | undefined,
  share: number,
): number {
  const sorted = Object.entries(counts ?? {})
    .map(([value, count]) => [Number(value), count] as const)
    .sort(([a], [b]) => a - b);
  const total = sorted.reduce((sum, [, count]) => sum + count, 0);
  let seen = 0;
  for (const [value, count] of sorted) {
    seen += count;
    if (seen >= total * share) return value + 1;
  }
  return Number.NaN;
}

/** Returns the highest event loop delay among the probed processes at the given quantile, in milliseconds. */
export function worstDelayMs(probes: readonly ProbeDump[], share: number): number {
  return Math.max(...probes.map(({ delays }) => quantileOfCounts(delays, share)));
}
