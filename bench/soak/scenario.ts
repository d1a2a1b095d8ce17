/** The events of the soak test: a rolling upgrade, three kills, and the replacement of the first machine. */
import { setTimeout as sleep } from 'node:timers/promises';
import type { AdminNode } from '../../src/rpc/admin/admin-wire.js';
import { packageVersion } from '../../src/rpc/grpc/package-root.js';
import { TALUS } from '../../testkit/admin.js';
import { eventually } from '../../testkit/wait.js';
import type { Report } from '../report.js';
import type { ContinuousBackup } from './backup.js';
import type { Cluster } from './cluster.js';
import type { Machine } from './machine.js';
import type { Workload } from './workload.js';

/** A restart hides a leak, so the events take place in this first share of the run. */
const EVENTS_SHARE = 1 / 3;
/** The load continues for at least this long after the last event, even if the events ran late. */
const TAIL_MS_MIN = 15_000;

export class Scenario {
  constructor(
    private readonly cluster: Cluster,
    private readonly load: Workload,
    private readonly backup: ContinuousBackup,
    private readonly report: Report,
  ) {}

  /** Runs for the duration of the test. Calls `onSteady` after the last event. */
  async run(log: (text: string) => void, onSteady: () => void): Promise<void> {
    const events = [
      ['upgrade', 'node-1'],
      ['upgrade', 'node-3'],
      ['upgrade', 'node-2'],
      ['kill', 'node-1'],
      ['add', 'node-4'],
      ['kill', 'node-2'],
      ['remove', 'node-1'],
      ['kill', 'node-3'],
    ] as const;
    const startMs = performance.now();
    const msUntil = (share: number): number =>
      startMs + share * this.cluster.options.seconds * 1000 - performance.now();
    for (const [at, [action, name]] of events.entries()) {
      await sleep(Math.max(0, msUntil((EVENTS_SHARE * (at + 1)) / events.length)));
      log(`${action} ${name}`);
      await this[action](name);
      await this.cluster.waitUntilHealthy();
      log('the cluster is healthy');
    }
    onSteady();
    await sleep(Math.max(TAIL_MS_MIN, msUntil(1)));
  }

  private async upgrade(name: string): Promise<void> {
    const machine = this.cluster.machines.get(name)!;
    const before = (await this.statusOf(name))?.version;
    machine.program = TALUS;
    const served = await this.restart(machine, 'SIGTERM', 0);
    const after = (await this.statusOf(name))?.version;
    this.report.check(
      `${name} was upgraded from ${before} to ${after}; ${served} operations were completed meanwhile`,
      before !== after && after?.startsWith(packageVersion()) === true && served > 0,
    );
  }

  private async kill(name: string): Promise<void> {
    const countLeaders = async (): Promise<number | undefined> => (await this.statusOf(name))?.leaders;
    const leaders = await eventually(`${name} leads a slot`, countLeaders, undefined, 1000);
    const served = await this.restart(
      this.cluster.machines.get(name)!,
      'SIGKILL',
      this.cluster.options.downSeconds,
    );
    this.report.check(
      `${name} was killed as the leader of ${leaders} slots; ${served} operations were completed meanwhile`,
      served > 0,
    );
  }

  private async add(name: string): Promise<void> {
    await this.load.connect(await this.cluster.add(name, TALUS));
    await this.cluster.admin.talus('rebalance', '--wait');
    const replicas = (await this.statusOf(name))?.slots ?? 0;
    this.report.check(`${name} was added and received ${replicas} replicas`, replicas > 0);
  }

  private async remove(name: string): Promise<void> {
    const { cluster } = this;
    const machine = cluster.machines.get(name)!;
    await machine.talus('node', 'drain', name, '--wait');
    await this.load.disconnect(machine);
    await machine.stop('SIGTERM');
    cluster.machines.delete(name);
    await cluster.admin.talus('node', 'remove', name);
    this.report.check(`${name} was drained and removed`, (await this.statusOf(name)) === undefined);
  }

  /** Returns the number of operations that were completed while the machine was down or starting. */
  private async restart(
    machine: Machine,
    signal: 'SIGTERM' | 'SIGKILL',
    downSeconds: number,
  ): Promise<number> {
    const { clients, errors } = this.load;
    const backup = machine === this.backup.machine ? this.backup : undefined;
    let served = 0;
    await errors.duringOutage(machine.name, async () => {
      await Promise.all([machine.stop(signal), backup?.stop(signal)]);
      const before = this.load.completed;
      await sleep(downSeconds * 1000);
      await machine.start();
      served = this.load.completed - before;
      backup?.start();
      await clients.get(machine.name)!.waitForRecovery();
    });
    return served;
  }

  private async statusOf(name: string): Promise<AdminNode | undefined> {
    return (await this.cluster.waitUntilHealthy()).nodes.find((node) => node.name === name);
  }
}
