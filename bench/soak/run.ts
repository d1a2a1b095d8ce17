/** The phases of one soak test: the setup, the load with its events, and the final comparisons. */
import { TALUS } from '../../testkit/admin.js';
import type { Report } from '../report.js';
import { ContinuousBackup } from './backup.js';
import type { Cluster } from './cluster.js';
import { Comparison } from './compare.js';
import { checkLoad } from './load-checks.js';
import { Machine } from './machine.js';
import { Monitor } from './monitor.js';
import { MIB } from './options.js';
import { Scenario } from './scenario.js';
import { Workload } from './workload.js';

export class SoakRun {
  private readonly load: Workload;
  private backup: ContinuousBackup | undefined;
  private monitor: Monitor | undefined;

  constructor(
    private readonly cluster: Cluster,
    private readonly report: Report,
    private readonly log: (text: string) => void,
  ) {
    this.load = new Workload(cluster, log);
  }

  /** The number of problems that clients have seen so far. */
  get problems(): number {
    const { errors, wrongReads, wrongSearches, jobs } = this.load;
    return errors.unexpected.count + wrongReads.count + wrongSearches.count + jobs.wrong.count;
  }

  async run(releasedProgram: string): Promise<void> {
    const backup = await this.setUp(releasedProgram);
    await this.runLoad(backup);
    await this.compare(backup);
  }

  assertNoCrash(): void {
    for (const machine of this.cluster.machines.values()) machine.assertNoCrash();
    this.backup?.assertNoCrash();
  }

  printProgress(): void {
    const { datasets, jobs } = this.load;
    const writes = Object.values(datasets).reduce((sum, { ledger }) => sum + ledger.acknowledgedWrites, 0);
    const reads = Object.values(datasets).reduce((sum, dataset) => sum + dataset.reads, 0);
    const parts = [
      `${writes} writes, ${reads} reads, ${jobs.completed} jobs, ${this.problems} problems`,
      this.monitor?.summary(),
      `this process ${(process.memoryUsage.rss() / MIB).toFixed(0)} MiB`,
    ];
    this.log(parts.filter(Boolean).join('; '));
    this.monitor?.draw();
  }

  private async setUp(program: string): Promise<ContinuousBackup> {
    const { cluster, load, log } = this;
    log('creating the cluster');
    await cluster.create(program);
    for (const machine of cluster.machines.values()) await load.connect(machine);
    log(`writing ${load.datasets.default.ledger.keys} records, the cache and the documents`);
    await load.fill();
    log('taking the first backup');
    // This machine is upgraded last and is never removed.
    this.backup = new ContinuousBackup(cluster, cluster.machines.get('node-2')!);
    this.backup.start();
    await this.backup.waitForNext();
    return this.backup;
  }

  private async runLoad(backup: ContinuousBackup): Promise<void> {
    const { cluster, load, report, log } = this;
    log('starting the load');
    const monitor = new Monitor(cluster, backup);
    this.monitor = monitor;
    load.start();
    await new Scenario(cluster, load, backup, report).run(log, () => monitor.startSteadyPhase());
    monitor.finish(report);
    this.monitor = undefined;
    log('stopping the load and emptying the queue');
    await load.finish();
    checkLoad(report, load);
  }

  private async compare(backup: ContinuousBackup): Promise<void> {
    const { cluster, load, report, log } = this;
    log('comparing the live data');
    const [jobs] = await Promise.all([
      new Comparison('live', cluster, cluster.admin, report).run(load),
      backup.waitForNext(),
    ]);
    const verified = await cluster.admin.talus('verify').catch(String);
    report.check(`talus verify: ${verified.trim()}`, /all replicas are consistent/.test(verified));
    await backup.stop('SIGTERM');
    report.check(
      `${backup.count} backups since the upgrade; gaps: ${backup.gaps}`,
      backup.count > 1 && backup.gaps.count === 0,
    );
    for (const machine of cluster.machines.values()) await machine.stop('SIGKILL');
    log('restoring the last backup');
    const restored = await Machine.create('restored', TALUS, cluster.directory, cluster.options);
    await restored.talus('restore', backup.location, '--data-dir', restored.dataDir);
    await restored.start(['init']);
    log('comparing the restored data');
    await new Comparison('restored', cluster, restored, report).run(load, jobs);
  }
}
