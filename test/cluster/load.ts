/**
 * A load generator that behaves like clients behind a load balancer: each connects, sends some commands,
 * disconnects and reconnects. It never retries, and records every error and every acknowledged write.
 */
import assert from 'node:assert/strict';
import { setTimeout as sleep } from 'node:timers/promises';
import { waitUntil } from '../../testkit/processes.js';
import { RespClient } from '../../testkit/resp-client.js';

/** The shape of the load. `commands` is per connection, and `pauseMs` is the pause between connections. */
export interface LoadProfile {
  readonly clients: number;
  readonly commands: number;
  readonly pauseMs: number;
}

export const BUSY: LoadProfile = { clients: 12, commands: 20, pauseMs: 0 };
/**
 * Most of the time no client is connected. A draining node must not conclude from this that no more clients
 * will arrive.
 */
export const QUIET: LoadProfile = { clients: 2, commands: 2, pauseMs: 20 };

const TIMEOUT_MS = 15_000;
const PROGRESS_MS_MAX = 60_000;
/** Delay after a failed connection attempt. */
const RECONNECT_MS = 20;

export class Load {
  /** The errors, each with its time since the last `mark`. */
  readonly errors: { readonly atMs: number; readonly text: string }[] = [];
  readonly acknowledged = new Map<string, string>();
  private done = 0;
  private markMs = performance.now();
  private stopped = false;
  private readonly running: Promise<unknown>;

  constructor(
    private readonly port: number,
    private readonly prefix: string,
    private readonly profile: LoadProfile,
  ) {
    this.running = Promise.all(
      Array.from({ length: profile.clients }, (_, client) => this.runClient(client)),
    );
  }

  mark(): void {
    this.markMs = performance.now();
  }

  /** Resolves when the clients have completed `commands` more commands. */
  async progress(commands: number): Promise<void> {
    const from = this.done;
    const isDone = await waitUntil(() => this.done >= from + commands, PROGRESS_MS_MAX);
    assert.ok(isDone, `stuck: ${JSON.stringify(this.errors.slice(0, 5))}`);
  }

  async stop(): Promise<void> {
    this.stopped = true;
    await this.running;
  }

  /** Checks that every acknowledged write can be read back. */
  async assertAllThere(): Promise<void> {
    const client = await RespClient.connect({ host: '127.0.0.1', port: this.port }, TIMEOUT_MS);
    for (const [key, value] of this.acknowledged) {
      const got = await client.call('GET', key);
      assert.deepEqual(got, { kind: 'ok', reply: { kind: 'bulk', text: value } }, key);
    }
    client.close();
  }

  private async runClient(client: number): Promise<void> {
    for (let round = 0; !this.stopped; round++) {
      try {
        const connection = await RespClient.connect({ host: '127.0.0.1', port: this.port }, TIMEOUT_MS);
        await this.runCommands(connection, `${this.prefix}:${client}:${round}`);
        connection.close();
      } catch (error) {
        this.failed(`connect: ${(error as Error).message}`);
        await sleep(RECONNECT_MS);
      }
      if (this.profile.pauseMs > 0) await sleep(this.profile.pauseMs);
    }
  }

  private async runCommands(connection: RespClient, name: string): Promise<void> {
    for (let i = 0; i < this.profile.commands; i += 2) {
      const [key, value] = [`${name}:${i}`, `${name} ${i}`];
      const set = await connection.call('SET', key, value);
      if (set.kind !== 'ok') return this.failed(`SET: ${set.error}`);
      this.acknowledged.set(key, value);
      const get = await connection.call('GET', key);
      if (get.kind !== 'ok') return this.failed(`GET: ${get.error}`);
      if (get.reply.kind !== 'bulk' || get.reply.text !== value)
        this.failed(`GET ${key}: ${JSON.stringify(get.reply)}`);
      this.done += 2;
    }
  }

  private failed(text: string): void {
    this.errors.push({ atMs: Math.round(performance.now() - this.markMs), text });
  }
}
