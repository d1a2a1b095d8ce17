/**
 * One run of the harness: starts a cluster, runs a workload under faults, heals the cluster, reads all keys
 * back, and runs the checkers.
 *
 * The history file is closed first and then read back for checking, so the saved history is exactly the one
 * that was checked. All started processes are stopped, whatever the result.
 */
import { existsSync, mkdirSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { monitorEventLoopDelay } from 'node:perf_hooks';
import { setTimeout as sleep } from 'node:timers/promises';
import { seededRandom } from '../src/runtime/random.js';
import { Etcd } from '../testkit/etcd.js';
import { freePorts } from '../testkit/ports.js';
import { checkUncertain, REQUEST_TIMEOUT_MS } from './checkers/uncertain.js';
import { BETWEEN_FAULTS_MIN, checkValidity, LOAD_ENDED, OPERATIONS_MIN } from './checkers/validity.js';
import { Cluster, PM_NAME } from './cluster.js';
import { type History, readHistory } from './history.js';
import { type Fault, formatFault, Nemesis, planFaults } from './nemesis.js';
import type { Options, WorkloadName } from './options.js';
import { Pacer } from './pacer.js';
import { runPowerFailures } from './power-failures.js';
import { Recorder } from './recorder.js';
import { compareDisks } from './replicas.js';
import { type CheckResult, fail, formatResult, invalid, overallVerdict, pass } from './report.js';
import { SlotChanger } from './slot-changer.js';
import { StaleReadProxy } from './stale-read-proxy.js';
import { AppendWorkload } from './workloads/append.js';
import { AsyncWorkload } from './workloads/async.js';
import { BankWorkload } from './workloads/bank.js';
import { EverythingWorkload } from './workloads/everything.js';
import { MovesWorkload } from './workloads/moves.js';
import { QueueWorkload } from './workloads/queue.js';
import { RegisterWorkload } from './workloads/register.js';
import { SetCounterWorkload } from './workloads/set-counter.js';
import { StrictWorkload } from './workloads/strict.js';
import { WakeReadWorkload } from './workloads/wake-read.js';
import { readBack, type Workload, type WorkloadContext } from './workloads/workload.js';

/** Time between the last operation and the final reads, for in-flight requests to be applied or dropped. */
const SETTLE_MS = 2000;
const ETCD = '/usr/bin/etcd';

export type Print = (line: string) => void;

/** Resources that a run must release, in the order of release. */
interface Resources {
  proxy?: StaleReadProxy;
  cluster?: Cluster;
  etcd?: Etcd;
}

export function newWorkload(name: WorkloadName): Workload {
  if (name === 'everything') return new EverythingWorkload();
  if (name === 'wake-read') return new WakeReadWorkload();
  if (name === 'strict') return new StrictWorkload();
  if (name === 'async') return new AsyncWorkload();
  if (name === 'queue') return new QueueWorkload();
  if (name === 'append') return new AppendWorkload();
  if (name === 'bank') return new BankWorkload();
  if (name === 'moves') return new MovesWorkload();
  return name === 'register' ? new RegisterWorkload() : new SetCounterWorkload();
}

/** Runs the checkers that only need the history. */
export function checkHistory(options: Options, workload: Workload, history: History): CheckResult[] {
  const results = workload.check(history);
  // Async tables return UNCERTAIN by design, and the history does not show the faults of external servers.
  if (workload.table !== undefined || options.against.length > 0) return results;
  const setting = options.nodeSettings.find((line) => line.startsWith('request-timeout-ms:'));
  return [...results, checkUncertain(history, setting ? Number(setting.split(':')[1]) : REQUEST_TIMEOUT_MS)];
}

export class Run {
  private readonly resources: Resources = {};
  private readonly anomalies: string[] = [];
  private readonly schedule: readonly Fault[];

  constructor(
    private readonly options: Options,
    private readonly workload: Workload,
    private readonly directory: string,
    private readonly print: Print,
  ) {
    this.schedule = planFaults(options.nemesis, options.seed, options.timeMs, options.strikes);
  }

  /**
   * Executes the run and returns all check results. Deletes the run's directory if all checks passed, unless
   * `--keep` is set.
   */
  async runAndCheck(): Promise<CheckResult[]> {
    mkdirSync(this.directory, { recursive: true });
    const results = await this.execute().catch((error: Error) => [
      fail('run', error.message.split('\n')[0]!, error.stack ?? error.message),
    ]);
    await this.stop();
    const text = results.map((result) => [formatResult(result), result.detail].filter(Boolean).join('\n'));
    writeFileSync(join(this.directory, 'report.txt'), `${this.title()}\n${text.join('\n')}\n`);
    if (overallVerdict(results) === 'pass' && !this.options.keep)
      rmSync(this.directory, { recursive: true, force: true });
    return results;
  }

  /** Safe to call twice, and from a signal handler. */
  async stop(): Promise<void> {
    const { proxy, cluster, etcd } = this.resources;
    proxy?.close();
    await cluster?.stop();
    await etcd?.kill('SIGTERM');
  }

  private async execute(): Promise<CheckResult[]> {
    this.print(this.title());
    for (const fault of this.schedule) this.print(`  ${formatFault(fault)}`);
    const recorder = new Recorder(join(this.directory, 'history.ndjson'));
    const results: CheckResult[] = [];
    try {
      if (this.workload.checksItself) results.push(...(await this.runAlone(recorder)));
      else if (this.options.nemesis === 'power') results.push(...(await this.runWithPowerFailures(recorder)));
      else results.push(...(await this.runWithFaults(recorder)));
    } finally {
      recorder.close();
    }
    if (this.workload.checksItself) return [...results, ...this.harnessResults()];
    const history = await readHistory(recorder.path);
    results.push(...checkHistory(this.options, this.workload, history), ...this.harnessResults());
    results.push(
      checkValidity(history, {
        acknowledgedMin: this.options.operationsMin ?? this.workload.operationsMin ?? OPERATIONS_MIN,
        betweenFaultsMin: this.betweenFaultsMin(),
        faultsPlanned: this.schedule.length,
      }),
    );
    return results;
  }

  /** Scales the minimum between two faults in proportion to the workload's total minimum. */
  private betweenFaultsMin(): number {
    const { operationsMin = OPERATIONS_MIN } = this.workload;
    return Math.ceil((BETWEEN_FAULTS_MIN * operationsMin) / OPERATIONS_MIN);
  }

  private async runWithFaults(recorder: Recorder): Promise<CheckResult[]> {
    const context = await this.prepare(recorder);
    const lag = monitorEventLoopDelay({ resolution: 10 });
    lag.enable();
    const pacer = this.options.rate === undefined ? undefined : new Pacer(this.options.rate);
    const faults = this.applyFaults(recorder, pacer);
    let isOver = false;
    const slotChanger = this.newSlotChanger(recorder);
    const changes = slotChanger?.run(() => isOver);
    const clients = this.workload.drive({ ...context, pacer }, () => isOver);
    // The promise is awaited below. Until then, a rejection must not terminate the process before the cluster
    // is stopped.
    clients.catch(() => {});
    const startMs = performance.now();
    const problem = await faults.then(
      () => undefined,
      (error: Error) => error.message,
    );
    await sleep(Math.max(0, this.options.timeMs - (performance.now() - startMs)));
    isOver = true;
    await clients;
    await changes;
    recorder.fault(LOAD_ENDED, null);
    if (recorder.counts.unknown > 0) await sleep(SETTLE_MS);
    lag.disable();
    this.printCounts(recorder, Math.round(lag.max / 1e6));
    const ended = await slotChanger?.checkOperationsEnd();
    const readResult = await readBack(context, this.workload.keys());
    const concluded = (await this.workload.conclude?.(context)) ?? [];
    return [
      problem === undefined ? pass('recovery', 'every node recovered') : fail('recovery', problem),
      readResult,
      ...concluded,
      ...(ended === undefined ? [] : [ended]),
      ...(slotChanger === undefined ? [] : [slotChanger.checkProgress(this.options.timeMs)]),
    ];
  }

  /** Runs a workload that needs no nemesis. */
  private async runAlone(recorder: Recorder): Promise<CheckResult[]> {
    const context = await this.prepare(recorder);
    const endMs = performance.now() + this.options.timeMs;
    await this.workload.drive(context, () => performance.now() >= endMs);
    return (await this.workload.conclude?.(context)) ?? [];
  }

  private newSlotChanger(recorder: Recorder): SlotChanger | undefined {
    const { cluster } = this.resources;
    const { changesSlots, seed, slots } = this.options;
    return changesSlots ? new SlotChanger(cluster!, recorder, seededRandom(seed, 3), slots) : undefined;
  }

  /** Runs in rounds, so that the data can be verified without load after each power failure. */
  private async runWithPowerFailures(recorder: Recorder): Promise<CheckResult[]> {
    const context = await this.prepare(recorder);
    const random = seededRandom(this.options.seed, 2);
    const nemesis = new Nemesis(this.resources.cluster!, recorder, this.print, random);
    const { workload, print } = this;
    const results = await runPowerFailures({ workload, context, nemesis, random, print }, this.schedule);
    recorder.fault(LOAD_ENDED, null);
    this.printCounts(recorder, 0);
    // A workload without string keys has not been read back yet.
    if (workload.keys().length === 0) results.push(...((await workload.conclude?.(context)) ?? []));
    return [...results, await this.stopAndCompareDisks()];
  }

  /** Stops the nodes and compares their disks. This is the last step of a power failure run. */
  private async stopAndCompareDisks(): Promise<CheckResult> {
    const cluster = this.resources.cluster!;
    const killed = await cluster.halt();
    if (killed.length > 0)
      return fail('disks', `these processes did not stop and had to be killed: ${killed.join(', ')}`);
    return compareDisks(cluster.engineDirectories);
  }

  private printCounts(recorder: Recorder, lagMs: number): void {
    const { invoked, acknowledged, failed, unknown } = recorder.counts;
    const outcomes = `${acknowledged} ok, ${failed} failed, ${unknown} unknown`;
    this.print(`${invoked} operations: ${outcomes}; harness lag at most ${lagMs} ms`);
    const errors = recorder.errorCounts.map(([kind, count]) => `${count} ${kind}`);
    if (errors.length > 0) this.print(`errors: ${errors.join(', ')}`);
  }

  private async prepare(recorder: Recorder): Promise<WorkloadContext> {
    const nodes = [...(this.options.against.length > 0 ? this.options.against : await this.startCluster())];
    if (this.options.plantStaleRead && this.workload.name === 'register') {
      this.resources.proxy = await StaleReadProxy.start(nodes[0]!);
      nodes[0] = this.resources.proxy.address;
    }
    return {
      recorder,
      nodes,
      cluster: this.resources.cluster,
      random: seededRandom(this.options.seed, 1),
      clients: this.options.clients,
      timeoutMs: this.options.timeoutMs,
      prefix: `jepsen-${this.options.seed}-${Date.now().toString(36)}`,
      onAnomaly: (text) => this.anomalies.push(text),
    };
  }

  private async startCluster(): Promise<readonly { host: string; port: number }[]> {
    const { program } = this.options;
    let { metadata } = this.options;
    if (metadata === 'etcd') {
      if (!existsSync(ETCD))
        throw new Error(`${ETCD} is missing: install etcd, or use --metadata etcd://host:port`);
      this.resources.etcd = new Etcd(ETCD, this.directory, await freePorts([0, 1]));
      await this.resources.etcd.start();
      metadata = `etcd://${this.resources.etcd.address}`;
    }
    const cluster = await Cluster.prepare({
      directory: this.directory,
      nodes: this.options.nodes,
      slots: this.options.slots,
      keepsLeadersTogether: this.keepsLeadersTogether(),
      metadata,
      program,
      nodeSettings: this.nodeSettings(),
      withPeerProxies: ['sever', 'reset', 'pause', 'block', 'part', 'mixed'].includes(this.options.nemesis),
      withDisks: this.options.nemesis === 'power',
    });
    this.resources.cluster = cluster;
    await cluster.start();
    this.print(`cluster ready: ${cluster.nodes.map(({ host, port }) => `${host}:${port}`).join(' ')}`);
    const { table } = this.workload;
    if (table !== undefined) await cluster.createTable(table.name, table.slots);
    if (this.options.withoutPm) {
      await cluster.kill(PM_NAME);
      this.print(`${PM_NAME} is down for the whole run`);
    }
    return cluster.nodes;
  }

  private keepsLeadersTogether(): boolean {
    const { leaders, seed } = this.options;
    return leaders === undefined ? this.workload.name === 'strict' && seed % 2 === 0 : leaders === 'together';
  }

  private nodeSettings(): string[] {
    const debug = this.options.nemesis === 'block' ? ['enable-debug-command: local'] : [];
    const { nodeSettings, seed } = this.options;
    const isOverridden = (line: string): boolean =>
      nodeSettings.some((given) => given.split(':')[0] === line.split(':')[0]);
    const defaults = (this.workload.nodeSettings?.(seed) ?? []).filter((line) => !isOverridden(line));
    return [...defaults, ...nodeSettings, ...debug];
  }

  private async applyFaults(recorder: Recorder, pacer: Pacer | undefined): Promise<void> {
    const { cluster, etcd } = this.resources;
    if (!cluster) return;
    const stopEtcd = async (): Promise<void> => {
      if (!etcd || !this.options.etcdStopHalf) return;
      await sleep(this.options.timeMs / 2);
      this.print('stopping etcd permanently');
      recorder.fault('stop-etcd', null);
      await etcd.kill('SIGTERM');
    };
    const random = seededRandom(this.options.seed, 2);
    const nemesis = new Nemesis(cluster, recorder, this.print, random, pacer);
    await Promise.all([nemesis.run(this.schedule, this.betweenFaultsMin()), stopEtcd()]);
  }

  private harnessResults(): CheckResult[] {
    const results: CheckResult[] = [];
    const crashes = this.resources.cluster?.crashes ?? [];
    if (crashes.length > 0)
      results.push(fail('crashes', `${crashes.length} processes exited unexpectedly`, crashes.join('\n')));
    const quarantined = this.resources.cluster?.quarantinedEngines ?? [];
    if (quarantined.length > 0)
      results.push(
        fail(
          'corruption',
          `${quarantined.length} engines were quarantined as corrupt`,
          quarantined.join('\n'),
        ),
      );
    const [anomaly] = this.anomalies;
    if (anomaly) results.push(fail('replies', `${this.anomalies.length} impossible replies`, anomaly));
    const resets = this.resources.cluster?.resetCount;
    if (resets !== undefined) {
      const summary = `${resets} connections between peers were reset`;
      results.push(resets > 0 ? pass('resets', summary) : invalid('resets', summary));
    }
    if (this.resources.proxy?.injectedCount === 0)
      results.push(invalid('plant', 'there was no opportunity to inject a stale read'));
    return results;
  }

  private title(): string {
    const { seed, nemesis, timeMs, slots, changesSlots, withoutPm, metadata } = this.options;
    const parts = [
      `workload ${this.workload.name}`,
      `nemesis ${nemesis}`,
      `seed ${seed}`,
      `${timeMs / 1000} s`,
    ];
    parts.push(...this.options.nodeSettings);
    if (changesSlots) parts.push(`${slots} slots, with continuous splits, merges and moves`);
    if (this.keepsLeadersTogether()) parts.push('leaders together');
    if (withoutPm) parts.push('without pm');
    if (metadata) parts.push(`metadata ${metadata}`);
    return parts.join(', ');
  }
}
