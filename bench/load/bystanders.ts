/**
 * Background clients that send GETs and SETs to all slots at a fixed rate. Latency is measured from the time
 * a request was due, which avoids coordinated omission.
 */

import { quantile } from '../report.js';
import type { PipelinedClient } from './pipelined-client.js';
import { command, summarizeErrors } from './pipelined-client.js';

const STEP_MS = 5;
const REQUESTS_PER_STEP = 10;
export const BYSTANDER_RATE = (1000 / STEP_MS) * REQUESTS_PER_STEP;
const KEYS = 10_000;
const VALUE = 'v'.repeat(200);

export interface BystanderStats {
  readonly count: number;
  readonly p50Ms: number;
  readonly p99Ms: number;
  readonly maxMs: number;
  readonly errors: string;
}

export class Bystanders {
  private times: number[] = [];
  private sent = 0;
  private isStopped = false;
  private failure: unknown;
  private readonly running: Promise<void>;

  constructor(private readonly clients: readonly PipelinedClient[]) {
    this.running = this.drive();
  }

  /** Returns the statistics since the previous call. */
  take(): BystanderStats {
    const { times } = this;
    this.times = [];
    const [p50Ms, p99Ms, maxMs] = [quantile(times, 0.5), quantile(times, 0.99), quantile(times, 1)];
    return { count: times.length, p50Ms, p99Ms, maxMs, errors: summarizeErrors(this.clients) };
  }

  async stop(): Promise<void> {
    this.isStopped = true;
    await this.running;
    for (const client of this.clients) client.close();
    if (this.failure !== undefined) throw this.failure;
  }

  private async drive(): Promise<void> {
    for (let dueMs = performance.now(); !this.isStopped; dueMs += STEP_MS) {
      const waitMs = dueMs - performance.now();
      if (waitMs > 0) await new Promise((resolve) => setTimeout(resolve, waitMs));
      for (let at = 0; at < REQUESTS_PER_STEP; at++) this.send(dueMs);
    }
  }

  private send(dueMs: number): void {
    const number = ++this.sent;
    const key = `bystander:${(number * 7919) % KEYS}`;
    const bytes = number % 2 === 0 ? command('GET', key) : command('SET', key, VALUE);
    const client = this.clients[number % this.clients.length]!;
    client.send(bytes, dueMs).then(
      (tookMs) => this.times.push(tookMs),
      (reason: unknown) => {
        // Requests that are still in flight during shutdown are expected to fail.
        if (!this.isStopped) this.failure ??= reason;
      },
    );
  }
}

export function formatBystanderStats({ p50Ms, p99Ms, maxMs, count, errors }: BystanderStats): string {
  const times = `p50 ${p50Ms.toFixed(1)}, p99 ${p99Ms.toFixed(1)}, max ${maxMs.toFixed(1)} ms of ${count}`;
  return errors === '' ? times : `${times}; errors: ${errors}`;
}
