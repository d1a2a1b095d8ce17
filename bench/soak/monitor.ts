/** Samples the resources of the nodes and the backup process, saves and plots them, and reports their growth. */
import { appendFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import type { Report } from '../report.js';
import { outDirectory, startTable } from '../results.js';
import type { ContinuousBackup } from './backup.js';
import type { Cluster } from './cluster.js';
import type { Sample } from './growth.js';
import { judgeLeveling, steadySecondsNeeded } from './leveling.js';
import { MIB } from './options.js';
import { renderSvg } from './plot.js';
import {
  METRICS,
  METRICS_WITH_GARBAGE,
  type Metric,
  measureMachine,
  measureProcess,
  type Usage,
} from './resources.js';

const SAMPLE_SECONDS_MIN = 5;
/** A long run samples less often, so that each process has about this many samples at most. */
const SAMPLES_MAX = 2000;
const BACKUP = 'backup';

export class Monitor {
  private readonly rows = new Map<string, (Usage & { readonly atSeconds: number })[]>();
  private readonly csv = join(outDirectory(), 'soak.csv');
  private readonly startMs = performance.now();
  private readonly sampleSeconds: number;
  private readonly timer: NodeJS.Timeout;
  private steadyFrom = Number.POSITIVE_INFINITY;

  constructor(
    private readonly cluster: Cluster,
    backup: ContinuousBackup,
  ) {
    writeFileSync(this.csv, `seconds,process,${METRICS.map(({ name, unit }) => `${name} (${unit})`)}\n`);
    this.sampleSeconds = Math.max(SAMPLE_SECONDS_MIN, cluster.options.seconds / SAMPLES_MAX);
    this.timer = setInterval(() => {
      for (const [name, machine] of cluster.machines)
        if (machine.child !== undefined) void this.sample(name, () => measureMachine(machine));
      if (backup.child !== undefined) void this.sample(BACKUP, async () => measureProcess(backup.child!.pid));
    }, this.sampleSeconds * 1000);
  }

  private get seconds(): number {
    return (performance.now() - this.startMs) / 1000;
  }

  startSteadyPhase(): void {
    this.steadyFrom = this.seconds;
  }

  /** Describes the latest sample of each node. */
  summary(): string {
    const latest = (metric: Metric): string =>
      [...this.cluster.machines.keys()]
        .map((name) => this.rows.get(name)?.at(-1)?.[metric]?.toFixed(0) ?? '-')
        .join('/');
    return `memory ${latest('resident')} MiB, files ${latest('handles')}, disk ${latest('disk')} MiB`;
  }

  draw(): void {
    const charts = METRICS.map(({ name: metric, unit }) => ({
      title: metric,
      unit,
      series: [...this.rows.keys()].map((name) => ({
        name,
        points: this.samples(name, metric, 0)
          .filter(({ value }) => value >= 0)
          .map(({ atSeconds, value }) => [atSeconds / 60, value] as const),
      })),
    }));
    writeFileSync(join(outDirectory(), 'soak.svg'), renderSvg(`Soak test: ${this.describeRun()}`, charts));
  }

  finish(report: Report): void {
    clearInterval(this.timer);
    this.draw();
    const { options, machines } = this.cluster;
    const { steadyFrom, sampleSeconds } = this;
    const phase = {
      seconds: this.seconds - steadyFrom,
      neededSeconds: steadySecondsNeeded(options),
      sampleSeconds,
    };
    const names = [...machines.keys(), BACKUP];
    const columns = ['Final value (growth)', ...names];
    const addRow = startTable(report, { name: 'soak', notes: [`${this.describeRun()}.`], columns });
    for (const { name: metric, unit } of METRICS.filter(({ mustBeFlat }) => mustBeFlat)) {
      const cells = names.map((name) => {
        if (name === BACKUP && !(metric in measureProcess(process.pid))) return '';
        const samples = this.samples(name, metric, steadyFrom);
        const { verdict, text } = judgeLeveling(samples, phase, METRICS_WITH_GARBAGE.has(metric));
        if (verdict !== 'skipped')
          report.check(`growth of ${metric} on ${name}: ${text}`, verdict === 'pass');
        return `${samples.at(-1)?.value.toFixed(0)} (${text})`;
      });
      addRow([`${metric}, ${unit}`, ...cells]);
    }
    if (phase.seconds < phase.neededSeconds)
      report.skipped(
        `memory, open files and disk usage level off: this needs ${Math.ceil(phase.neededSeconds / 60)} minutes after the last event, and the run had ${(phase.seconds / 60).toFixed(1)}`,
      );
    const evicted = names
      .map((name) => this.samples(name, 'evicted', steadyFrom))
      .reduce((sum, samples) => sum + (samples.at(-1)?.value ?? 0), 0);
    report.check(
      `the upgraded nodes evicted ${evicted} keys from the cache since their last start`,
      evicted > 0,
    );
  }

  private describeRun(): string {
    const { poolBytes, rate } = this.cluster.options;
    return `${(this.seconds / 60).toFixed(0)} minutes, pools of ${(poolBytes / MIB).toFixed(0)} MiB, ${rate} operations/s`;
  }

  private samples(name: string, metric: Metric, fromSeconds: number): Sample[] {
    return (this.rows.get(name) ?? [])
      .filter((row) => row.atSeconds >= fromSeconds && metric in row)
      .map((row) => ({ atSeconds: row.atSeconds - fromSeconds, value: row[metric]! }));
  }

  private async sample(name: string, measure: () => Promise<Usage>): Promise<void> {
    // A process that is starting or stopping cannot be measured. Too many missing samples fail the test.
    const usage = await measure().catch(() => undefined);
    if (usage === undefined) return;
    if (!this.rows.has(name)) this.rows.set(name, []);
    this.rows.get(name)!.push({ ...usage, atSeconds: this.seconds });
    appendFileSync(
      this.csv,
      `${this.seconds.toFixed(0)},${name},${METRICS.map((metric) => usage[metric.name]?.toFixed(1))}\n`,
    );
  }
}
