/**
 * Changes of the command counters since the last call, computed from the counters of INFO: so the commands themselves pay nothing for it.
 * When the counters are reset (CONFIG RESETSTAT), what they had counted since the last call is lost.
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
  /** Time that all calls took together. */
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
 * New calls since `before`, as pairs of a histogram bucket and a count. A blocking command's bucket 0 is left out: its blocking calls count as 0
 * microseconds.
 */
function latenciesSince(current: CommandTotals, before: Uint32Array | undefined): readonly number[] {
  const pairs: number[] = [];
  for (let bucket = current.mayBlock ? 1 : 0; bucket < current.latencies.length; bucket++) {
    const count = current.latencies[bucket]! - (before?.[bucket] ?? 0);
    if (count > 0) pairs.push(bucket, count);
  }
  return pairs;
}
