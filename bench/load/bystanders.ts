/**
 * Other clients, at a fixed pace: half GET, half SET, on keys of every slot. How long each took counts from when it was due, so that a
 * stand-still is felt by every request that would have come in it, and not by one alone.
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
  private over = false;
  private failure: unknown;
  private readonly running: Promise<void>;

  constructor(private readonly clients: readonly PipelinedClient[]) {
    this.running = this.drive();
  }

  /** Since they were last asked. */
  take(): BystanderStats {
    const { times } = this;
    this.times = [];
    const [p50Ms, p99Ms, maxMs] = [quantile(times, 0.5), quantile(times, 0.99), quantile(times, 1)];
    return { count: times.length, p50Ms, p99Ms, maxMs, errors: summarizeErrors(this.clients) };
  }

  async stop(): Promise<void> {
    this.over = true;
    await this.running;
    for (const client of this.clients) client.close();
    if (this.failure !== undefined) throw this.failure;
  }

  private async drive(): Promise<void> {
    for (let dueMs = performance.now(); !this.over; dueMs += STEP_MS) {
      const waitMs = dueMs - performance.now();
      if (waitMs > 0) await new Promise((resolve) => setTimeout(resolve, waitMs));
      for (let at = 0; at < REQUESTS_PER_STEP; at++) this.send(dueMs);
    }
  }

  private send(dueMs: number): void {
    const number = ++this.sent;
    const key = `other:${(number * 7919) % KEYS}`;
    const bytes = number % 2 === 0 ? command('GET', key) : command('SET', key, VALUE);
    const client = this.clients[number % this.clients.length]!;
    client.send(bytes, dueMs).then(
      (tookMs) => this.times.push(tookMs),
      (reason: unknown) => {
        // Those whose connection was closed at the end are no failure.
        if (!this.over) this.failure ??= reason;
      },
    );
  }
}

export function formatBystanderStats({ p50Ms, p99Ms, maxMs, count, errors }: BystanderStats): string {
  const times = `p50 ${p50Ms.toFixed(1)}, p99 ${p99Ms.toFixed(1)}, max ${maxMs.toFixed(1)} ms of ${count}`;
  return errors === '' ? times : `${times}; errors: ${errors}`;
}
