/**
 * `npm run bench -- background`: how fast an idle cluster checks its replicas, and what clients lose while every kind
 * of background work is pending. The loads run before, during and after that work, on one cluster of three nodes.
 */
import { randomBytes } from 'node:crypto';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { Redis } from 'ioredis';
import { TalusCluster } from '../../testkit/talus-cluster.js';
import { eventually } from '../../testkit/wait.js';
import { parseArgs } from '../arguments.js';
import type { LoadResult } from '../load/plan.js';
import { runLoad } from '../load/run.js';
import { quantile, Report, type Verdict } from '../report.js';

const SLOTS = 3;
const MIXES = ['get', 'set'] as const;
const CLIENT_KEYS = 50_000;
/** A round with a full garbage collection is a quarter slower, with or without jobs, so a median needs many rounds. */
const ROUNDS = 9;
const WAIT_MS_MAX = 600_000;
const TABLES = ['indexed', 'divided', 'flushed', 'expiring', 'copied'];
/** The time between two loads, in which the next generator starts and warms up. */
const GAP_SECONDS = 1;
const START_SECONDS = 10;

type Command = readonly [string, ...(string | number)[]];
type Turns = Record<(typeof MIXES)[number], LoadResult[]>;

export async function runBackground(args: readonly string[]): Promise<Verdict> {
  const { values } = parseArgs({
    args: [...args],
    options: {
      seconds: { type: 'string', default: '5' },
      keys: { type: 'string', default: '100000' },
      'value-bytes': { type: 'string', default: '1000' },
      only: { type: 'string' },
    },
  });
  const report = new Report('background');
  const environment = { TALUS_VERIFY_INTERVAL_SECONDS: '1', TALUS_VERIFY_BYTES_PER_SECOND: '0' };
  const cluster = await TalusCluster.start({ args: ['--slots', `${SLOTS}`], environment });
  const bench = new Bench(cluster, report, Number(values.keys), Number(values.seconds));
  try {
    await bench.fill(
      'default',
      (n) => ['SET', `cold:${n}`, text(Number(values['value-bytes']))],
      3 * Number(values.keys),
    );
    if (values.only !== 'clients') await bench.measureIdleCheck();
    if (values.only !== 'check') await bench.measureClients();
  } finally {
    await cluster.stop();
  }
  return report.finish();
}

function text(bytes: number): string {
  return randomBytes(bytes / 2).toString('hex');
}

class Bench {
  constructor(
    private readonly cluster: TalusCluster,
    private readonly report: Report,
    private readonly keys: number,
    private readonly seconds: number,
  ) {}

  async fill(table: string, command: (n: number) => Command, count = this.keys): Promise<void> {
    const client = new Redis(this.cluster.respPort(1));
    await client.call('SELECT', table);
    for (let from = 0; from < count; from += 1000) {
      const batch = Array.from({ length: Math.min(1000, count - from) }, (_, at) => command(from + at));
      await Promise.all(batch.map(([name, ...args]) => client.call(name, ...args)));
    }
    client.disconnect();
  }

  async measureIdleCheck(): Promise<void> {
    const hashed = async (): Promise<number> =>
      Math.min(...(await this.cluster.metrics('talus_verify_bytes_total')));
    const passes = async (): Promise<number> =>
      (await this.cluster.metrics('talus_verify_passes_total')).reduce((sum, value) => sum + value);
    await this.drain();
    await this.setCheck(true);
    await sleep(300);
    // Slots with writes are due within a second.
    await this.fill('default', (n) => ['SET', `due:${n}`, ''], 100);
    await eventually('the start of a pass', async () => (await hashed()) > 0, WAIT_MS_MAX, 100);
    const [startMs, before] = [performance.now(), await hashed()];
    await eventually('the passes', async () => (await passes()) >= SLOTS, WAIT_MS_MAX, 250);
    const [elapsedMs, after] = [performance.now() - startMs, await hashed()];
    this.report.atLeast('check rate of an idle node', (after - before) / elapsedMs / 1000, 20, 'MB/s');
    await this.fill('default', (n) => ['SET', `due:${n}`, ''], 100);
    await sleep(elapsedMs / 2);
    this.report.check('the check rests, although its interval has passed', (await hashed()) === after);
    await this.setCheck(false);
  }

  async measureClients(): Promise<void> {
    const [quiet, pending]: [Turns, Turns] = [
      { get: [], set: [] },
      { get: [], set: [] },
    ];
    await this.load('fill', WAIT_MS_MAX / 1000);
    await this.rehearse();
    await this.prepareWork(this.keys);
    await this.drain();
    // The keys expire when the other work starts, and writing them is not part of either measurement.
    const turnsMs = 1000 * ROUNDS * MIXES.length * (this.seconds + GAP_SECONDS);
    const turnsAtMs = Date.now() + this.keys / 5;
    await this.fill('expiring', (n) => ['SET', n, n, 'PXAT', turnsAtMs + turnsMs + 1000 * START_SECONDS]);
    await this.load('50/50', Math.max(1, (turnsAtMs - Date.now()) / 1000));
    await this.turns(quiet);
    const { backup } = await this.underLoad(START_SECONDS, () => this.startWork('backup'));
    this.report.line(`jobs before the loads: ${await this.pendingKinds()}`);
    await this.turns(pending);
    this.report.line(`jobs after the loads: ${await this.pendingKinds()}`);
    await this.setCheck(false);
    const { code, stderr } = await backup;
    this.report.check(`the backup succeeded${code === 0 ? '' : `: ${stderr}`}`, code === 0);
    await this.drain();
    await this.turns(quiet);
    for (const mix of MIXES) {
      const ratio = (of: (result: LoadResult) => number): number => {
        const median = (results: LoadResult[]): number => quantile(results.map(of), 0.5);
        const [before, after] = [quiet[mix].slice(0, ROUNDS), quiet[mix].slice(ROUNDS)];
        return (2 * median(pending[mix])) / (median(before) + median(after));
      };
      const value = ratio(({ perSecond }) => perSecond);
      this.report.ratioAtLeast(`${mix}: throughput with jobs`, { value, isUpperBound: false }, 0.8);
      this.report.ratioAtMost(
        `${mix}: p99 with jobs`,
        ratio(({ latencyMs }) => latencyMs.p99),
        2,
      );
    }
  }

  /** Runs each job once. The first run makes V8 discard and recompile much of the code that serves clients. */
  private async rehearse(): Promise<void> {
    await this.prepareWork(this.keys / 10);
    await this.fill('expiring', (n) => ['SET', n, n, 'PX', 5000], this.keys / 10);
    const { backup } = await this.underLoad(START_SECONDS, () => this.startWork('rehearsal'));
    await backup;
    await this.setCheck(false);
    await this.drain();
    for (const table of TABLES) await this.cluster.talusOutput('table', 'drop', table, '--yes');
  }

  /** Without clients, the jobs would run at full speed. */
  private async underLoad<Result>(secondsMin: number, work: () => Promise<Result>): Promise<Result> {
    let isWorking = true;
    const working = sleep(1000 * GAP_SECONDS)
      .then(work)
      .finally(() => {
        isWorking = false;
      });
    const keepLoading = async (): Promise<void> => {
      while (isWorking) await this.load('50/50', secondsMin);
    };
    return (await Promise.all([working, keepLoading()]))[0];
  }

  private async prepareWork(keys: number): Promise<void> {
    for (const table of TABLES)
      await this.cluster.talusOutput(
        'table',
        'create',
        table,
        '--slots',
        '1',
        '--replicas',
        table === 'copied' ? '1' : '3',
      );
    await this.fill('indexed', (n) => ['HSET', n, 'title', `word${n % 1000} ${text(8)}`], keys / 3);
    await this.fill('divided', (n) => ['SET', n, n], keys);
    await this.fill('flushed', (n) => ['SET', n, text(1000)], keys / 3);
    await this.fill('copied', (n) => ['SET', n, text(1000)], keys / 2);
    await this.fill('default', (n) => ['HSET', 'large', n, text(1000)], keys / 10);
  }

  private async startWork(
    backupName: string,
  ): Promise<{ readonly backup: ReturnType<TalusCluster['talus']> }> {
    const { dataDir } = this.cluster;
    const token = `--cluster-token-file=${join(dataDir, 'cluster-token')}`;
    const backup = this.cluster.talus('backup', join(dataDir, backupName), '--tables=default', token);
    await this.setCheck(true);
    await this.fill('indexed', () => ['FT.CREATE', 'titles', 'SCHEMA', 'title', 'TEXT'], 1);
    await this.fill('flushed', () => ['FLUSHDB'], 1);
    await this.fill('default', () => ['DEL', 'large'], 1);
    await this.cluster.talusOutput('table', 'replicas', 'copied', '3');
    await this.cluster.talusOutput('slot', 'split', 'divided', '0');
    return { backup };
  }

  private async turns(turns: Turns): Promise<void> {
    for (let round = 0; round < ROUNDS; round++)
      for (const mix of MIXES) {
        const result = await this.load(mix);
        if (result.errors > 0) throw new Error(result.firstError);
        turns[mix].push(result);
        this.report.line(
          `${mix}: ${result.perSecond.toFixed(0)}/s, p99 ${result.latencyMs.p99.toFixed(1)} ms`,
        );
      }
  }

  private load(mix: string, seconds = this.seconds): Promise<LoadResult> {
    const plan = {
      mix,
      seconds,
      keys: CLIENT_KEYS,
      connections: 50,
      pipeline: 1,
      valueBytes: 100,
      wait: false,
    };
    return runLoad({
      ...plan,
      warmSeconds: mix === 'fill' ? 0 : 0.5,
      protocol: 'resp',
      targets: this.cluster.addresses,
    });
  }

  private async pendingKinds(): Promise<string> {
    const kinds = new Set<string>();
    for (const node of this.cluster.numbers) {
      const metrics = await (await fetch(`http://127.0.0.1:${this.cluster.httpPort(node)}/metrics`)).text();
      for (const [, kind] of metrics.matchAll(/^talus_jobs\{kind="(.*)"\} [1-9]/gm)) kinds.add(kind!);
    }
    return [...kinds].sort().join(', ');
  }

  private async drain(): Promise<void> {
    await sleep(3000);
    await eventually('the end of all jobs', async () => (await this.pendingKinds()) === '', WAIT_MS_MAX, 500);
  }

  private async setCheck(isOn: boolean): Promise<void> {
    for (const node of this.cluster.numbers) {
      const client = await this.cluster.connect(node);
      await client.query('CONFIG', 'SET', 'verify-bytes-per-second', isOn ? '256mb' : '0');
      client.close();
    }
  }
}
