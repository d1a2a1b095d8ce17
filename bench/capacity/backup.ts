/**
 * `npm run bench -- backup`: backs up a large table to a local S3 server while clients write, through a split, a
 * killed backup process and an outage of the server. Then restores it and compares every key.
 */
import { randomBytes } from 'node:crypto';
import { readdirSync, readFileSync, statSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { sendWithRetries } from '../../src/import-export/client/command-runner.js';
import type { ReconnectingClient } from '../../src/import-export/client/reconnecting-client.js';
import { replyBytes, replyNumber } from '../../src/import-export/client/reply-accessors.js';
import { spawnS3 } from '../../test/backup/s3-server.js';
import { clientOf } from '../../test/import-export/servers.js';
import { spawnTalus } from '../../testkit/admin.js';
import type { Child } from '../../testkit/child.js';
import { removeDirectory, temporaryDirectory } from '../../testkit/directories.js';
import { realEnv } from '../../testkit/real-env.js';
import { TalusCluster } from '../../testkit/talus-cluster.js';
import { OptionValues, parseArgs } from '../arguments.js';
import { EXIT, Report, type Verdict } from '../report.js';

const OPTIONS = {
  size: { type: 'string', default: '10GB' },
  'value-bytes': { type: 'string', default: '10000' },
  'writes-per-second': { type: 'string', default: '5MB' },
  'outage-seconds': { type: 'string', default: '60' },
  nodes: { type: 'string', default: '3' },
} as const;
const LOCATION = 's3://kept/cluster';
const MB = 1e6;
const MEMORY_MB_MAX = 300;
const FIRST_RATIO_MAX = 1.2;
const STORED_RATIO_MAX = 2;
const BATCH_BYTES = 500_000;
const CLIENTS = 4;
const HOUR_MS = 3_600_000;

/** Incompressible values, each of which follows from its key and the number of times that it was written. */
class Data {
  writtenBytes = 0;
  private readonly noise = randomBytes(64 << 20);
  private readonly versions: Uint16Array;
  private readonly batchKeys: number;
  private overwrites = 0;

  constructor(
    readonly keys: number,
    private readonly valueBytes: number,
  ) {
    this.versions = new Uint16Array(keys);
    this.batchKeys = Math.ceil(BATCH_BYTES / valueBytes);
  }

  fill(port: number): Promise<void> {
    return this.inBatches(port, (client, keys) => this.write(client, keys));
  }

  /** Overwrites keys all over the table during `action`, and returns the rate that it reached. */
  async overwriteDuring(
    port: number,
    bytesPerSecond: number,
    action: () => Promise<unknown>,
  ): Promise<number> {
    const [startMs, startBytes] = [performance.now(), this.writtenBytes];
    let [isDone, dueMs] = [false, startMs];
    const writing = withClients(port, async (client) => {
      while (!isDone) {
        dueMs += (1000 * this.batchKeys * this.valueBytes) / bytesPerSecond;
        await sleep(Math.max(0, dueMs - performance.now()));
        await this.write(
          client,
          Array.from({ length: this.batchKeys }, () => (7919 * this.overwrites++) % this.keys),
        );
      }
    });
    await action().finally(() => {
      isDone = true;
      return writing;
    });
    return (1000 * (this.writtenBytes - startBytes)) / (performance.now() - startMs);
  }

  async countDifferences(port: number): Promise<number> {
    let differences = 0;
    await this.inBatches(port, async (client, keys) => {
      const replies = await sendWithRetries(client, realEnv, [
        ...keys.map((key) => ['GET', `key:${key}`]),
        ['DBSIZE'],
      ]);
      differences += keys.filter((key, at) => !replyBytes(replies[at])?.equals(this.valueAt(key))).length;
      if (keys[0] === 0) differences += Math.abs(replyNumber(replies.at(-1))! - this.keys);
    });
    return differences;
  }

  private valueAt(key: number): Buffer {
    const at = (key * 10_007 + this.versions[key]! * 13) % (this.noise.length - this.valueBytes);
    return this.noise.subarray(at, at + this.valueBytes);
  }

  private async write(client: ReconnectingClient, keys: readonly number[]): Promise<void> {
    for (const key of keys) this.versions[key]!++;
    await sendWithRetries(
      client,
      realEnv,
      keys.map((key) => ['SET', `key:${key}`, this.valueAt(key)]),
    );
    this.writtenBytes += keys.length * this.valueBytes;
  }

  private inBatches(
    port: number,
    run: (client: ReconnectingClient, keys: number[]) => Promise<void>,
  ): Promise<void> {
    let next = 0;
    return withClients(port, async (client) => {
      while (next < this.keys)
        await run(
          client,
          Array.from({ length: Math.min(this.batchKeys, this.keys - next) }, () => next++),
        );
    });
  }
}

async function withClients(port: number, run: (client: ReconnectingClient) => Promise<void>): Promise<void> {
  const clients = await Promise.all(Array.from({ length: CLIENTS }, () => clientOf(port)));
  await Promise.all(clients.map((client) => run(client).finally(() => client.close())));
}

class BackupBench {
  readonly report = new Report('backup');
  private readonly directory = temporaryDirectory();
  private readonly data: Data;
  private readonly children: Child[] = [];
  private cluster!: TalusCluster;
  private s3!: Child;
  private peakBytes = 0;

  constructor(private readonly options: OptionValues<keyof typeof OPTIONS>) {
    this.data = new Data(
      Math.ceil(options.bytes('size') / options.bytes('value-bytes')),
      options.bytes('value-bytes'),
    );
  }

  async run(): Promise<void> {
    const { report, data, options } = this;
    const rate = options.bytes('writes-per-second');
    await this.startS3(0);
    this.cluster = await TalusCluster.start({
      nodes: options.count('nodes'),
      args: ['--manager'],
      useDefaultSettings: true,
    });
    await this.timed('load', data.fill(this.cluster.port));
    const reached = await this.timed(
      'first backup',
      data.overwriteDuring(this.cluster.port, rate, () => this.firstBackup()),
    );
    report.ratioAtLeast(
      'write rate during the backup, of its target',
      { value: reached / rate, isUpperBound: false },
      0.95,
    );
    report.ratioAtMost(
      'bytes in the first backup per byte written',
      this.storedBytes / data.writtenBytes,
      FIRST_RATIO_MAX,
    );
    await this.finished(this.admin('backup', LOCATION));
    const [stored, written] = [this.storedBytes, data.writtenBytes];
    await data.overwriteDuring(this.cluster.port, rate, () => Promise.all([this.split(), sleep(20_000)]));
    await this.timed('backup after another split', this.finished(this.admin('backup', LOCATION)));
    report.ratioAtMost(
      'bytes stored per byte written',
      (this.storedBytes - stored) / (data.writtenBytes - written),
      STORED_RATIO_MAX,
    );
    report.below('peak memory of the backup process', this.peakBytes / MB, MEMORY_MB_MAX, 'MB');
    report.check(
      'the backups have no gap',
      !(await this.finished(this.talus('backup', 'list', LOCATION))).includes('gap'),
    );
    await this.cluster.stop();
    await this.timed(
      'restore',
      this.finished(this.talus('restore', LOCATION, '--data-dir', join(this.directory, 'data'))),
    );
    this.cluster = await TalusCluster.start({
      nodes: 1,
      directory: this.directory,
      useDefaultSettings: true,
    });
    const differences = await this.timed('comparison', data.countDifferences(this.cluster.port));
    report.check(`${differences} of ${data.keys} restored keys differ`, differences === 0);
  }

  async close(): Promise<void> {
    await Promise.all(this.children.map((child) => child.stop('SIGKILL')));
    await this.cluster?.stop();
    removeDirectory(this.directory);
  }

  private async firstBackup(): Promise<void> {
    let backup = this.admin('backup', LOCATION);
    const reach = async (share: number): Promise<void> => {
      while (backup.isRunning && this.storedBytes < share * this.options.bytes('size')) await sleep(500);
      if (!backup.isRunning) throw new Error(`the backup ended too early: ${backup.output}`);
    };
    await reach(0.05);
    const split = this.split().then(() =>
      this.report.check('a slot was split during the backup', backup.code !== 0),
    );
    await reach(0.3);
    await backup.stop('SIGKILL');
    this.report.line(`killed the backup at ${(this.storedBytes / MB).toFixed(0)} MB`);
    backup = this.admin('backup', LOCATION);
    await reach(0.6);
    await this.s3.stop('SIGKILL');
    await sleep(1000 * this.options.number('outage-seconds'));
    await this.startS3(Number(new URL(process.env.AWS_ENDPOINT_URL!).port));
    await Promise.all([this.finished(backup), split]);
  }

  private async startS3(port: number): Promise<void> {
    const server = await spawnS3(join(this.directory, 's3'), 'kept', port);
    Object.assign(process.env, server.variables);
    this.s3 = server.process;
    this.children.push(this.s3);
  }

  private get storedBytes(): number {
    const root = join(this.directory, 's3');
    const sizeOf = (name: string | Buffer): number =>
      statSync(join(root, String(name)), { throwIfNoEntry: false })?.size ?? 0;
    return readdirSync(root, { recursive: true })
      .map(sizeOf)
      .reduce((sum, bytes) => sum + bytes, 0);
  }

  /** Waits for its turn if PM is splitting the slot because of its size. */
  private async split(): Promise<void> {
    for (; ; await sleep(5000)) {
      const child = this.admin('slot', 'split', 'default', '0', '--wait');
      if (!(await child.done).stderr.includes('already being split'))
        return void (await this.finished(child));
    }
  }

  private admin(...args: string[]): Child {
    const { pmAddress, dataDir } = this.cluster;
    return this.talus(...args, '--pm', pmAddress, '--cluster-token-file', join(dataDir, 'cluster-token'));
  }

  private talus(...args: string[]): Child {
    const child = spawnTalus(...args);
    const sampler = setInterval(() => {
      if (args[0] !== 'backup' || (child.process.exitCode ?? child.process.signalCode) !== null) return;
      const [, kib = 0] = /VmHWM:\s*(\d+)/.exec(readFileSync(`/proc/${child.pid}/status`, 'utf8')) ?? [];
      this.peakBytes = Math.max(this.peakBytes, 1024 * Number(kib));
    }, 100);
    void child.done.then(() => clearInterval(sampler));
    this.children.push(child);
    return child;
  }

  private async finished(child: Child): Promise<string> {
    const { code, stdout, stderr } = await child.waitForExit(HOUR_MS);
    if (code !== 0) throw new Error(child.output);
    this.report.detail(stderr);
    this.report.line(stdout.trim());
    return stdout;
  }

  private async timed<Result>(what: string, work: Promise<Result>): Promise<Result> {
    const startMs = performance.now();
    const result = await work;
    this.report.line(`${what}: ${((performance.now() - startMs) / 1000).toFixed(0)} s`);
    return result;
  }
}

export async function runBackup(args: readonly string[]): Promise<Verdict> {
  const bench = new BackupBench(new OptionValues(parseArgs({ args: [...args], options: OPTIONS }).values));
  for (const name of ['SIGINT', 'SIGTERM'])
    process.once(name, () => void bench.close().finally(() => process.exit(EXIT.fail)));
  await bench.run().finally(() => bench.close());
  return bench.report.finish();
}
