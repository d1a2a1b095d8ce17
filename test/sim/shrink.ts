/**
 * Shrinks a failing run to fewer faults (delta debugging, Zeller and Hildebrandt 2002), fewer clients and
 * fewer commands.
 *
 * Any change alters the rest of the run, so the result is not always minimal. It is a smaller run that fails
 * with the same message, ignoring numbers. When the time limit is reached, the best result so far is
 * returned.
 */
import { type Report, runBatch } from './batch.js';
import { generateScenario } from './scenario.js';
import type { RunOptions } from './simulate.js';

export type ShrinkOptions = Omit<RunOptions, 'logLine'>;

export interface ShrinkResult {
  readonly options: ShrinkOptions;
  readonly report: Extract<Report, { kind: 'failed' }>;
  readonly runs: number;
}

/** Classifies a failure by the first line of its message, with numbers masked. */
export function kindOfFailure(message: string): string {
  return message.split('\n')[0]!.replace(/\d+/g, '#');
}

export function shrink(
  seed: number,
  options: ShrinkOptions,
  secondsMax: number,
): Promise<ShrinkResult | undefined> {
  return new Shrinker(seed, options, performance.now() + secondsMax * 1000).run();
}

class Shrinker {
  private best: ShrinkOptions;
  private report: ShrinkResult['report'] | undefined;
  private runs = 0;

  constructor(
    private readonly seed: number,
    options: ShrinkOptions,
    private readonly untilMs: number,
  ) {
    this.best = options;
  }

  /** Returns undefined if the run does not fail. */
  async run(): Promise<ShrinkResult | undefined> {
    if (!(await this.stillFails({}))) return undefined;
    const scenario = generateScenario(this.seed, this.best.form);
    const faults = this.best.faults ?? scenario.faults.map(({ number }) => number);
    await this.minimizeList(faults, (remaining) => this.stillFails({ faults: remaining }));
    const clients = this.best.clients ?? scenario.clients.map((_, i) => i + 1);
    await this.minimizeList(clients, (remaining) => this.stillFails({ clients: remaining }));
    await this.minimizeCommands(this.best.commands ?? scenario.commands);
    return { options: this.best, report: this.report!, runs: this.runs };
  }

  /** Removes ever smaller chunks of a list, as long as the run still fails. */
  private async minimizeList(
    all: readonly number[],
    stillFails: (remaining: readonly number[]) => Promise<boolean>,
  ): Promise<void> {
    let remaining = all;
    for (let chunk = remaining.length; chunk >= 1; chunk = Math.floor(chunk / 2)) {
      for (let from = 0; from < remaining.length;) {
        const without = [...remaining.slice(0, from), ...remaining.slice(from + chunk)];
        if (await stillFails(without)) remaining = without;
        else from += chunk;
      }
    }
  }

  private async minimizeCommands(commands: number): Promise<void> {
    if (!(await this.stillFails({ commands }))) return;
    let [none, enough] = [0, commands];
    while (enough - none > 1) {
      const half = Math.floor((none + enough) / 2);
      if (await this.stillFails({ commands: half })) enough = half;
      else none = half;
    }
  }

  /** Tries a change, and keeps it if the run still fails in the same way. */
  private async stillFails(change: ShrinkOptions): Promise<boolean> {
    if (performance.now() > this.untilMs) return false;
    const options = { ...this.best, ...change };
    const report = await runOnce(this.seed, options);
    this.runs++;
    if (report.kind !== 'failed') return false;
    if (this.report !== undefined && kindOfFailure(report.message) !== kindOfFailure(this.report.message))
      return false;
    this.best = options;
    this.report = report;
    return true;
  }
}

async function runOnce(seed: number, options: ShrinkOptions): Promise<Report> {
  const reports: Report[] = [];
  const onReport = (report: Report): boolean => reports.push(report) > 0;
  await runBatch({ jobs: [{ seed, options, twice: false }], workers: 1, onReport });
  return reports[0]!;
}
