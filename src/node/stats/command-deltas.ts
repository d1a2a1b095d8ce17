/**
 * Changes of the command counters since the last call, computed from the counters of INFO: so the commands themselves pay nothing for it.
 * When the counters are reset (CONFIG RESETSTAT), what they had counted since the last call is lost.
 */
import type { CommandActivity, ErrorActivity } from '../../cluster/activity.js';
import type { CommandRow } from '../../commands/core/command-spec.js';
import type { CommandStats, CommandTotals } from './command-stats.js';

interface Reported {
  readonly calls: number;
  readonly failed: number;
  readonly micros: number;
  readonly latencies: Uint32Array;
}

export interface CommandNewsItem extends CommandActivity {
  /** Time that all calls took together. */
  readonly micros: number;
}

export class CommandNews {
  private reported = new Map<CommandRow, Reported>();
  private reportedErrors = new Map<string, number>();
  private resets = 0;

  constructor(private readonly stats: Pick<CommandStats, 'totals' | 'errorTotals' | 'resets'>) {}

  take(): { readonly commands: readonly CommandNewsItem[]; readonly errors: readonly ErrorActivity[] } {
    const { totals, errorTotals, resets } = this.stats;
    if (resets !== this.resets) {
      this.resets = resets;
      this.reported.clear();
      this.reportedErrors.clear();
    }
    const commands: CommandNewsItem[] = [];
    for (const [row, now] of totals) {
      const before = this.reported.get(row);
      const failed = now.failed + now.rejected;
      if (now.calls === (before?.calls ?? 0) && failed === (before?.failed ?? 0)) continue;
      commands.push({
        name: row.name,
        calls: now.calls - (before?.calls ?? 0),
        failed: failed - (before?.failed ?? 0),
        micros: now.micros - (before?.micros ?? 0),
        latencies: latenciesSince(now, before?.latencies),
      });
      this.reported.set(row, {
        calls: now.calls,
        failed,
        micros: now.micros,
        latencies: now.latencies.slice(),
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
function latenciesSince(now: CommandTotals, before: Uint32Array | undefined): readonly number[] {
  const found: number[] = [];
  for (let place = now.mayWait ? 1 : 0; place < now.latencies.length; place++) {
    const count = now.latencies[place]! - (before?.[place] ?? 0);
    if (count > 0) found.push(place, count);
  }
  return found;
}
