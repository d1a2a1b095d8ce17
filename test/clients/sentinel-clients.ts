/**
 * Client libraries that find their node through Sentinel, configured as in docs/guides/sentinel.md. Each
 * appends increasing numbers to its own list, so that lost and repeated writes both show.
 */
import assert from 'node:assert/strict';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { createInterface } from 'node:readline';
import type { TestContext } from 'node:test';
import { setTimeout as sleep } from 'node:timers/promises';
import * as ioredis6 from 'ioredis';
import * as ioredis5 from 'ioredis-5';
import * as redis5 from 'redis-5';
import * as redis6 from 'redis-6';
import { packageRoot } from '../../src/rpc/grpc/package-root.js';
import { Child } from '../../testkit/child.js';
import { type DebianLibrary, reasonMissing } from '../../testkit/debian.js';
import { eventually } from '../../testkit/wait.js';
import { STOP_KEY, Worker } from './worker.js';

interface Login {
  readonly username: string;
  readonly password: string;
}

export interface SentinelSettings {
  readonly ports: readonly number[];
  readonly table: string;
  readonly login?: Login;
  readonly sentinelLogin?: Login;
  readonly caFile?: string;
}

/** A worker that also records the longest time between two acknowledged writes. */
export class SentinelWorker extends Worker {
  longestGapMs = 0;
  private ackedAtMs: number | undefined;

  override handleLine(line: string): void {
    super.handleLine(line);
    if (!line.startsWith('acked')) return;
    const nowMs = performance.now();
    this.longestGapMs = Math.max(this.longestGapMs, nowMs - (this.ackedAtMs ?? nowMs));
    this.ackedAtMs = nowMs;
  }
}

export interface SentinelLibrary {
  readonly name: string;
  /** Returns the reason why the library cannot be used, or undefined if it is installed. */
  missing(): string | undefined;
  start(settings: SentinelSettings): SentinelWorker;
}

interface Client {
  append(key: string, value: string): Promise<unknown>;
  get(key: string): Promise<unknown>;
  close(): unknown;
}

const toAddresses = (ports: readonly number[]) => ports.map((port) => ({ host: '127.0.0.1', port }));
/** Both libraries report each failed connection attempt as an event. Only failed commands are recorded. */
const ignore = (): void => {};

async function connectIoredis({ Redis }: typeof ioredis6, settings: SentinelSettings): Promise<Client> {
  const { ports, table, login, sentinelLogin, caFile } = settings;
  const tls = caFile === undefined ? undefined : { ca: readFileSync(caFile) };
  const client = new Redis({
    sentinels: toAddresses(ports),
    name: table,
    failoverDetector: true,
    ...login,
    ...(sentinelLogin && {
      sentinelUsername: sentinelLogin.username,
      sentinelPassword: sentinelLogin.password,
    }),
    ...(tls && { tls, sentinelTLS: tls, enableTLSForSentinelMode: true }),
  });
  client.on('error', ignore);
  return {
    append: (key, value) => client.rpush(key, value),
    get: (key) => client.get(key),
    close: () => client.disconnect(),
  };
}

async function connectNodeRedis(library: typeof redis6, settings: SentinelSettings): Promise<Client> {
  const { ports, table, login, sentinelLogin, caFile } = settings;
  const tls = caFile === undefined ? {} : { socket: { tls: true, ca: readFileSync(caFile) } as const };
  const client = library.createSentinel({
    name: table,
    sentinelRootNodes: toAddresses(ports),
    nodeClientOptions: { ...login, ...tls },
    sentinelClientOptions: { ...sentinelLogin, ...tls },
  });
  client.on('error', ignore);
  await client.connect();
  return {
    append: (key, value) => client.rPush(key, value),
    get: (key) => client.get(key),
    close: () => client.destroy(),
  };
}

async function write(worker: SentinelWorker, client: Client): Promise<void> {
  worker.end = () => void client.close();
  for (let number = 1; !worker.isDismissed; number++) {
    try {
      await client.append(worker.name, String(number));
      worker.handleLine(`acked ${number}`);
      if (number % 10 === 0 && (await client.get(STOP_KEY)) !== null) break;
    } catch (error) {
      worker.handleLine(`error ${error}`);
    }
    await sleep(10);
  }
  worker.handleLine('done');
}

function inProcess(name: string, connect: (settings: SentinelSettings) => Promise<Client>): SentinelLibrary {
  const start = (settings: SentinelSettings): SentinelWorker => {
    const worker = new SentinelWorker(name);
    connect(settings)
      .then((client) => write(worker, client))
      .catch((error: Error) => {
        worker.problem = error.stack ?? String(error);
      });
    return worker;
  };
  return { name, missing: () => undefined, start };
}

function program(name: string, library: DebianLibrary, interpreter: string, file: string): SentinelLibrary {
  const path = join(packageRoot(), 'test', 'clients', 'programs', file);
  const start = (settings: SentinelSettings): SentinelWorker => {
    const worker = new SentinelWorker(name);
    const child = new Child([interpreter, path, name, JSON.stringify(settings)], {
      onOutput: (text, stream) => {
        if (stream === 'stderr') worker.problem = (worker.problem + text).slice(-20_000);
      },
    });
    worker.end = () => child.signal('SIGKILL');
    createInterface({ input: child.process.stdout! }).on('line', (line) => worker.handleLine(line));
    return worker;
  };
  return { name, missing: () => reasonMissing(library), start };
}

/** The libraries whose workers also use the logins and the CA certificate. */
export const SECURE_LIBRARIES: readonly SentinelLibrary[] = [
  inProcess('ioredis-5', (settings) => connectIoredis(ioredis5 as unknown as typeof ioredis6, settings)),
  inProcess('ioredis-6', (settings) => connectIoredis(ioredis6, settings)),
  inProcess('node-redis-5', (settings) => connectNodeRedis(redis5 as unknown as typeof redis6, settings)),
  inProcess('node-redis-6', (settings) => connectNodeRedis(redis6, settings)),
  program('redis-py', 'python3-redis', '/usr/bin/python3', 'sentinel_redis_py.py'),
];

export const SENTINEL_LIBRARIES: readonly SentinelLibrary[] = [
  ...SECURE_LIBRARIES,
  program('redis-rb', 'ruby-redis', 'ruby', 'sentinel_redis_rb.rb'),
  program('phpredis', 'php-redis', 'php', 'sentinel_phpredis.php'),
  program('predis', 'php-predis', 'php', 'sentinel_predis.php'),
];

/** One worker for each library that is installed. */
export class SentinelWorkers {
  private readonly workers: readonly SentinelWorker[];

  constructor(
    private readonly libraries: readonly SentinelLibrary[],
    settings: SentinelSettings,
  ) {
    this.workers = libraries
      .filter((library) => library.missing() === undefined)
      .map((library) => library.start(settings));
  }

  /** Waits for more writes than could have been in flight. Workers that have crashed are left to `report`. */
  async waitForWrites(): Promise<void> {
    const targets = this.workers.map(({ acked }) => acked.length + 20);
    const behind = () =>
      this.workers.filter(({ acked, problem }, at) => problem === '' && acked.length <= targets[at]!);
    const describe = () => `writes of ${behind().map(({ name, errors }) => `${name} (${errors.at(-1)})`)}`;
    await eventually(describe, () => behind().length === 0);
  }

  /** Adds a subtest for each library. */
  async report(context: TestContext): Promise<void> {
    for (const { name, missing } of this.libraries)
      await context.test(name, { skip: missing() ?? false }, (subtest) => {
        const { problem, longestGapMs } = this.workers.find((worker) => worker.name === name)!;
        assert.equal(problem, '');
        subtest.diagnostic(`${name}: longest pause ${Math.round(longestGapMs)} ms`);
      });
  }

  disconnect(): void {
    for (const worker of this.workers) worker.dismiss();
  }
}
