/**
 * Computes how the command counters have changed since the previous call, for metrics and activity reports.
 * The deltas are derived from the INFO counters, so they add no cost to the commands themselves.
 *
 * If the counters are reset (CONFIG RESETSTAT), anything counted between the previous call and the reset is
 * lost.
 */
import type { CommandActivity, ErrorActivity } from '../../cluster/activity.js';
import type { CommandSpec } from '../../commands/core/command-spec.js';
import type { CommandStats, CommandTotals } from './command-stats.js';

interface ReportedTotals {
  readonly calls: number;
  readonly failed: number;
  readonly micros: number;
  readonly latencies: Uint32Array;
}

export interface CommandDelta extends CommandActivity {
  /** Total duration of the calls. */
  readonly micros: number;
}

export class CommandDeltaReader {
  private reported = new Map<CommandSpec, ReportedTotals>();
  private reportedErrors = new Map<string, number>();
  private resets = 0;

  constructor(private readonly stats: Pick<CommandStats, 'totals' | 'errorTotals' | 'resets'>) {}

  take(): { readonly commands: readonly CommandDelta[]; readonly errors: readonly ErrorActivity[] } {
    const { totals, errorTotals, resets } = this.stats;
    if (resets !== this.resets) {
      this.resets = resets;
      this.reported.clear();
      this.reportedErrors.clear();
    }
    const commands: CommandDelta[] = [];
    for (const [spec, current] of totals) {
      const before = this.reported.get(spec);
      const failed = current.failed + current.rejected;
      if (current.calls === (before?.calls ?? 0) && failed === (before?.failed ?? 0)) continue;
      commands.push({
        name: spec.name,
        calls: current.calls - (before?.calls ?? 0),
        failed: failed - (before?.failed ?? 0),
        micros: current.micros - (before?.micros ?? 0),
        latencies: latenciesSince(current, before?.latencies),
      });
      this.reported.set(spec, {
        calls: current.calls,
        failed,
        micros: current.micros,
        latencies: current.latencies.slice(),
      });
    }
    const errors = [...errorTotals]
      .map(([code, count]) => ({ code, count: count - (this.reportedErrors.get(code) ?? 0) }))
      .filter(({ count }) => count > 0);
    this.reportedErrors = new Map(errorTotals);
    return { commands, errors };
  }
}

/**
 * Returns the calls since `before` as pairs of a histogram bucket and a count. Bucket 0 is omitted for
 * blocking commands, because calls that may block are recorded as 0 microseconds.
 */
function latenciesSince(current: CommandTotals, before: Uint32Array | undefined): readonly number[] {
  const pairs: number[] = [];
  for (let bucket = current.mayBlock ? 1 : 0; bucket < current.latencies.length; bucket++) {
    const count = current.latencies[bucket]! - (before?.[bucket] ?? 0);
    if (count > 0) pairs.push(bucket, count);
  }
  return pairs;
}
