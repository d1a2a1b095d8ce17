/**
 * Cluster-wide command statistics for the last hour, in one-minute buckets: calls, failures and latencies per
 * command, and errors per error code. The dashboard's Commands page is built from them.
 *
 * Memory is limited to `MINUTES` times `COMMANDS_MAX` histograms of about 1 KB each, or 6 MB. A typical
 * cluster uses about 20 distinct commands.
 */
import type { Activity, CommandActivity } from '../../cluster/activity.js';
import { LatencyHistogram } from './latency-histogram.js';
import { HOUR_MS } from './time-series.js';

const MINUTE_MS = 60_000;
export const MINUTES = HOUR_MS / MINUTE_MS;
const COMMANDS_MAX = 100;
const CODES_MAX = 64;
/** Commands and error codes beyond the limits above are counted under this name. */
const OVERFLOW_NAME = 'others';

interface CommandStats {
  calls: number;
  failed: number;
  readonly latencies: LatencyHistogram;
}

interface MinuteBucket {
  number: number;
  readonly commands: Map<string, CommandStats>;
  readonly errors: Map<string, number>;
}

export interface CommandTotal extends Readonly<CommandStats> {
  readonly name: string;
}

export class CommandHistory {
  private readonly minutes: readonly MinuteBucket[] = Array.from({ length: MINUTES }, () => ({
    number: -1,
    commands: new Map(),
    errors: new Map(),
  }));

  add(nowMs: number, { commands, errors }: Pick<Activity, 'commands' | 'errors'>): void {
    const bucket = this.bucketFor(Math.floor(nowMs / MINUTE_MS));
    for (const command of commands) recordCommand(bucket, command);
    for (const error of errors) {
      const code = nameOrOverflow(bucket.errors, error.code, CODES_MAX);
      bucket.errors.set(code, (bucket.errors.get(code) ?? 0) + error.count);
    }
  }

  /**
   * Returns the totals of the last `minutes` minutes, including the current one, sorted by descending count.
   */
  totals(
    nowMs: number,
    minutes: number,
  ): { commands: readonly CommandTotal[]; errors: readonly (readonly [code: string, count: number])[] } {
    const currentMinute = Math.floor(nowMs / MINUTE_MS);
    const commands = new Map<string, CommandStats>();
    const errors = new Map<string, number>();
    for (const bucket of this.minutes) {
      if (bucket.number < 0 || bucket.number <= currentMinute - minutes) continue;
      for (const [name, stats] of bucket.commands) mergeStats(getOrCreateStats(commands, name), stats);
      for (const [code, number] of bucket.errors) errors.set(code, (errors.get(code) ?? 0) + number);
    }
    return {
      commands: [...commands].map(([name, stats]) => ({ name, ...stats })).sort((a, b) => b.calls - a.calls),
      errors: [...errors].sort(([, a], [, b]) => b - a),
    };
  }

  private bucketFor(number: number): MinuteBucket {
    const bucket = this.minutes[number % MINUTES]!;
    if (bucket.number === number) return bucket;
    bucket.number = number;
    bucket.commands.clear();
    bucket.errors.clear();
    return bucket;
  }
}

function recordCommand({ commands }: MinuteBucket, command: CommandActivity): void {
  const stats = getOrCreateStats(commands, nameOrOverflow(commands, command.name, COMMANDS_MAX));
  stats.calls += command.calls;
  stats.failed += command.failed;
  stats.latencies.add(command);
}

function mergeStats(stats: CommandStats, source: CommandStats): void {
  stats.calls += source.calls;
  stats.failed += source.failed;
  stats.latencies.merge(source.latencies);
}

function getOrCreateStats(commands: Map<string, CommandStats>, name: string): CommandStats {
  let stats = commands.get(name);
  if (stats === undefined) {
    stats = { calls: 0, failed: 0, latencies: new LatencyHistogram() };
    commands.set(name, stats);
  }
  return stats;
}

function nameOrOverflow(names: ReadonlyMap<string, unknown>, name: string, limit: number): string {
  return names.has(name) || names.size < limit ? name : OVERFLOW_NAME;
}
