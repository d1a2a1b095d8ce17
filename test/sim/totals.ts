/**
 * Aggregates the results of a batch of seeds, and checks that the batch had enough coverage to be meaningful.
 */
import type { Report } from './batch.js';
import type { CoverageMinimums } from './scenario.js';

/** Maximum fraction of keys for which the linearizability search may exhaust its budget. */
const UNDECIDED_SHARE_MAX = 0.01;

/** The data loss fraction is not enforced for smaller batches. */
const SEEDS_FOR_FRACTION_MIN = 20;

export class Totals {
  seeds = 0;
  failures = 0;
  readonly counters = new Map<string, number>();
  private events = 0;
  private virtualMs = 0;
  private undecided = 0;
  private replied = 0;
  private faults = 0;
  private seedsWithDataLoss = 0;
  private readonly weakSeeds: string[] = [];

  constructor(private readonly minimums: CoverageMinimums) {}

  add(report: Report): void {
    this.seeds++;
    if (report.kind === 'failed') {
      this.failures++;
      return;
    }
    const { events, virtualMs, undecided, answered: replied, faults, counters } = report.result;
    this.events += events;
    this.virtualMs += virtualMs;
    this.undecided += undecided;
    this.replied += replied;
    this.faults += faults.length;
    if (counters.has('unsynced data lost')) this.seedsWithDataLoss++;
    if (replied < this.minimums.replies)
      this.weakSeeds.push(`seed ${report.seed}: only ${replied} commands succeeded`);
    if (faults.length < this.minimums.faults)
      this.weakSeeds.push(`seed ${report.seed}: only ${faults.length} faults were injected`);
    for (const [what, times] of counters) this.counters.set(what, (this.counters.get(what) ?? 0) + times);
  }

  /** Returns a description of each coverage minimum that the batch missed. */
  coverageGaps(): readonly string[] {
    const ran = this.seeds - this.failures;
    const missing = [...this.weakSeeds];
    if (ran >= SEEDS_FOR_FRACTION_MIN && this.seedsWithDataLoss < ran * this.minimums.dataLossFraction)
      missing.push(`only ${this.seedsWithDataLoss} of ${ran} seeds lost unsynced data`);
    const checked = this.counters.get('keys checked') ?? 0;
    if (this.undecided > checked * UNDECIDED_SHARE_MAX)
      missing.push(`${this.undecided} of ${checked} keys undecided`);
    return missing;
  }

  /** Formats the summary. `cpuSeconds` includes the workers. The rates assume that each seed ran twice. */
  summary(wallSeconds: number, cpuSeconds: number): readonly string[] {
    const { seeds, failures, events, undecided, replied, faults, seedsWithDataLoss } = this;
    const ran = Math.max(1, seeds - failures);
    const perSecond = Math.round((2 * events) / Math.max(cpuSeconds, 1e-9));
    return [
      `${seeds} seeds in ${wallSeconds.toFixed(1)} s, ${failures} failed`,
      `  ${(this.virtualMs / 3_600_000).toFixed(2)} virtual hours, ${events} events, ${perSecond} events per CPU second, ` +
        `${(cpuSeconds / (2 * Math.max(1, seeds))).toFixed(3)} CPU s per run, Node ${process.version}`,
      `  per seed: ${Math.round(replied / ran)} successful commands, ${(faults / ran).toFixed(1)} faults; ` +
        `${Math.round((100 * seedsWithDataLoss) / ran)}% lost unsynced data in a crash; ${undecided} keys undecided`,
    ];
  }
}
