/** Runs `talus backup --every` on one machine, and follows its progress. */
import { join } from 'node:path';
import { createInterface } from 'node:readline';
import { TALUS } from '../../testkit/admin.js';
import type { Child } from '../../testkit/child.js';
import { eventually } from '../../testkit/wait.js';
import type { Cluster } from './cluster.js';
import { type Machine, STEP_MS_MAX } from './machine.js';
import { startTalus } from './process.js';
import { Tally } from './tally.js';

export class ContinuousBackup {
  readonly location: string;
  readonly gaps = new Tally();
  /** The number of backups that the current build has completed. */
  count = 0;
  child: Child | undefined;
  private throughMs = 0;

  constructor(
    private readonly cluster: Cluster,
    readonly machine: Machine,
  ) {
    this.location = join(cluster.directory, 'backup');
  }

  start(): void {
    const { program, dataDir } = this.machine;
    const args = [
      'backup',
      this.location,
      '--every',
      `${this.cluster.options.backupSeconds}`,
      '--keep-days',
      '7',
    ];
    // The released version has no --json.
    if (program === TALUS) args.push('--json');
    this.child = startTalus(program, dataDir, args, { logFile: `${this.location}.log` });
    createInterface(this.child.process.stdout!).on('line', (line) => this.record(line));
  }

  async stop(signal: NodeJS.Signals): Promise<void> {
    this.assertNoCrash();
    const child = this.child!;
    this.child = undefined;
    await child.stop(signal);
  }

  assertNoCrash(): void {
    if (this.child?.isRunning === false)
      throw new Error(`the backup exited with ${this.child.code}: ${this.child.output.slice(-1000)}`);
  }

  /** Waits for a restore point that is later than this call. */
  async waitForNext(): Promise<void> {
    const nowMs = Date.now();
    await eventually('the next backup', () => this.throughMs > nowMs, STEP_MS_MAX);
  }

  private record(line: string): void {
    if (!line.startsWith('{')) {
      const [, time] = /as of (\S+Z)/.exec(line) ?? [];
      if (time !== undefined) this.throughMs = Date.parse(time);
      return;
    }
    const { time, gaps } = JSON.parse(line) as { time: string; gaps: readonly object[] };
    this.throughMs = Date.parse(time);
    this.count++;
    for (const gap of gaps) this.gaps.add(JSON.stringify(gap));
  }
}
