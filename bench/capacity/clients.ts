/**
 * The clients of the capacity benchmarks: bulk requests, random reads and writes, and verification.
 *
 * All loads are closed-loop, with one request in flight per connection. No request is retried.
 */
import { setTimeout as sleep } from 'node:timers/promises';
import { type Address, RespClient } from '../../testkit/resp-client.js';
import { Histogram } from '../load/histogram.js';
import { RespSocket } from '../load/resp-socket.js';
import type { Report } from '../report.js';
import type { Dataset, Request } from './dataset.js';

export const BULK_CONNECTIONS = 8;
export const BULK_KEYS = 100;
export const RANDOM_CONNECTIONS = 50;
const PROBE_INTERVAL_MS = 10;
/** Only ends a run whose server has stopped replying. */
export const REPLY_TIMEOUT_MS = 120_000;

/** Counts error replies, missing keys and wrong values. */
export class Failures {
  count = 0;
  private first: string | undefined;

  add(count: number, description: string | undefined): void {
    if (count === 0) return;
    this.count += count;
    this.first ??= description;
  }

  check(report: Report, subject: string): void {
    const first = this.count === 0 ? '' : `; the first was: ${this.first}`;
    report.check(`${subject}: ${this.count} errors, missing keys or wrong values${first}`, this.count === 0);
  }
}

/** One connection's source of requests. */
interface Sender {
  /** Returns undefined to close the connection. */
  next(): Request | undefined;
  onReply(request: Request, latencyMs: number): void;
}

export interface BulkPlan {
  /** Requests are sent for the indexes from `from` up to, but not including, `to`. */
  readonly from: number;
  readonly to: number;
  createRequest(keys: number): Request;
  /** Maps an index to a key number. By default they are equal. */
  readonly keyAt?: (index: number) => number;
  readonly version?: number;
  /** Receives an index below which all requests have been acknowledged. */
  readonly onProgress?: (index: number) => void;
}

export interface RandomPlan {
  readonly connections: number;
  readonly writeShare: number;
  chooseKey(connection: number): number;
  /** Returns the version that a write stores. By default every write stores a different one. */
  readonly nextVersion?: (key: number) => number;
}

export interface Throughput {
  readonly operations: number;
  readonly perSecond: number;
  readonly p99Ms: number;
  readonly maxMs: number;
}

/** Accumulates completed operations and their latencies. */
class Meter {
  private latencies = new Histogram();
  private startMs = performance.now();

  add(latencyMs: number, operations: number): void {
    this.latencies.add(latencyMs, operations);
  }

  /** Returns the throughput since the previous call. */
  take(): Throughput {
    const { latencies, startMs } = this;
    this.latencies = new Histogram();
    this.startMs = performance.now();
    const perSecond = (latencies.count * 1000) / (this.startMs - startMs);
    return {
      operations: latencies.count,
      perSecond,
      p99Ms: latencies.quantileMs(0.99),
      maxMs: latencies.maxMs,
    };
  }
}

export class Clients {
  /** Connections are assigned to the addresses round-robin. */
  constructor(
    private readonly addresses: readonly Address[],
    readonly dataset: Dataset,
    readonly failures: Failures,
  ) {}

  /** Writes complete records. */
  load(plan: Omit<BulkPlan, 'createRequest'>): Promise<Throughput> {
    return this.sendBulk({ ...plan, createRequest: (keys) => this.dataset.createLoad(keys) });
  }

  /** Each key counts as an operation, with the latency of its batch. */
  async sendBulk(plan: BulkPlan): Promise<Throughput> {
    const { to, createRequest, keyAt = (index) => index, version = 0, onProgress } = plan;
    const requests = Array.from({ length: BULK_CONNECTIONS }, () => createRequest(BULK_KEYS));
    const inFlightFrom = requests.map(() => plan.from);
    const meter = new Meter();
    let nextIndex = plan.from;
    await this.drive(
      requests.map((full, connection) => ({
        next: () => {
          inFlightFrom[connection] = nextIndex;
          onProgress?.(Math.min(...inFlightFrom));
          const keys = Math.min(BULK_KEYS, to - nextIndex);
          if (keys <= 0) return undefined;
          const request = keys === BULK_KEYS ? full : createRequest(keys);
          for (let position = 0; position < keys; position++)
            request.setKey(position, keyAt(nextIndex++), version);
          return request;
        },
        onReply: (request, latencyMs) => meter.add(latencyMs, request.keyCount),
      })),
    );
    return meter.take();
  }

  /** Loads the keys from 0 while another client reads and verifies keys from the older half of the data. */
  async loadWithProbe(keys: number): Promise<Throughput & { readonly longestReadMs: number }> {
    const client = await RespClient.connect(this.addresses[0]!, REPLY_TIMEOUT_MS);
    let stored = 0;
    let isLoading = true;
    let longestReadMs: number | undefined;
    const probe = async (): Promise<void> => {
      for (; isLoading; await sleep(PROBE_INTERVAL_MS)) {
        if (stored === 0) continue;
        const startMs = performance.now();
        await this.verifyKey(client, Math.floor((Math.random() * stored) / 2), 0);
        longestReadMs = Math.max(longestReadMs ?? 0, performance.now() - startMs);
      }
    };
    const onProgress = (index: number): void => {
      stored = index;
    };
    const loading = this.load({ from: 0, to: keys, onProgress }).finally(() => {
      isLoading = false;
    });
    const [throughput] = await Promise.all([loading, probe()]).finally(() => client.close());
    return { ...throughput, longestReadMs: longestReadMs ?? Number.NaN };
  }

  /**
   * Reads and writes existing keys until `observe` resolves. Its argument returns the throughput since the
   * previous call.
   */
  async runRandom<T>(plan: RandomPlan, observe: (take: () => Throughput) => Promise<T>): Promise<T> {
    const { connections, writeShare, chooseKey, nextVersion = () => (Math.random() * 2 ** 30) | 0 } = plan;
    const meter = new Meter();
    let isOver = false;
    let writeCount = 0;
    const senders = Array.from({ length: connections }, (_, connection): Sender => {
      const read = this.dataset.createRead();
      const writes = this.dataset.createWrites();
      const next = (): Request | undefined => {
        if (isOver) return undefined;
        const key = chooseKey(connection);
        const isWrite = Math.random() < writeShare;
        const request = isWrite ? writes[writeCount++ % writes.length]! : read;
        request.setKey(0, key, isWrite ? nextVersion(key) : 0);
        return request;
      };
      return { next, onReply: (_request, latencyMs) => meter.add(latencyMs, 1) };
    });
    const observing = observe(() => meter.take()).finally(() => {
      isOver = true;
    });
    const [{ zeros, errors }, result] = await Promise.all([this.drive(senders), observing]);
    // HSET returns 0 if the field existed.
    if (this.dataset.isHash && errors === 0)
      this.failures.add(writeCount - zeros, 'HSET found no such field');
    return result;
  }

  /** Reads the keys and compares their values. `versionOf` returns undefined for a key that must not exist. */
  async verify(keys: readonly number[], versionOf: (key: number) => number | undefined): Promise<void> {
    const clients = await Promise.all(this.addresses.map((one) => RespClient.connect(one, REPLY_TIMEOUT_MS)));
    for (const [at, key] of keys.entries())
      await this.verifyKey(clients[at % clients.length]!, key, versionOf(key));
    for (const client of clients) client.close();
  }

  private async verifyKey(client: RespClient, key: number, version: number | undefined): Promise<void> {
    const command = this.dataset.readCommand(key);
    const reply = await client.valueOrError(...command);
    if (version === undefined ? reply !== null : !this.dataset.matches(reply, key, version))
      this.failures.add(1, `${command.join(' ')} returned ${JSON.stringify(reply).slice(0, 80)}`);
  }

  /** Runs each sender on its own connection. Rejects if a connection breaks or the server stops replying. */
  private async drive(senders: readonly Sender[]): Promise<{ zeros: number; errors: number }> {
    let fail!: (reason: Error) => void;
    const failed = new Promise<never>((_resolve, reject) => {
      fail = reject;
    });
    const sockets = await Promise.all(
      senders.map((_, at) => RespSocket.open(this.addresses[at % this.addresses.length]!, {}, fail)),
    );
    const sentMs = senders.map(() => Number.POSITIVE_INFINITY);
    const watchdog = setInterval(() => {
      if (performance.now() - Math.min(...sentMs) > REPLY_TIMEOUT_MS)
        fail(new Error(`the server did not reply within ${REPLY_TIMEOUT_MS} ms`));
    }, 1000);
    const runConnection = (socket: RespSocket, at: number): Promise<void> =>
      new Promise((resolve) => {
        const sender = senders[at]!;
        let request: Request | undefined;
        let due = 0;
        const send = (): void => {
          request = sender.next();
          sentMs[at] = request === undefined ? Number.POSITIVE_INFINITY : performance.now();
          if (request === undefined) return resolve();
          due = request.replies;
          socket.write(request.bytes);
        };
        socket.onReplies = (count) => {
          due -= count;
          if (due > 0) return;
          sender.onReply(request!, performance.now() - sentMs[at]!);
          send();
        };
        send();
      });
    await Promise.race([failed, Promise.all(sockets.map(runConnection))]).finally(() => {
      clearInterval(watchdog);
      for (const socket of sockets) socket.close();
    });
    const totals = { zeros: 0, errors: 0 };
    for (const { scanner } of sockets) {
      this.failures.add(scanner.errors, scanner.firstError);
      this.failures.add(scanner.missing, 'a read found no such key');
      totals.zeros += scanner.zeros;
      totals.errors += scanner.errors;
    }
    return totals;
  }
}
