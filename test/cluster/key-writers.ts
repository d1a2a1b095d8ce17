/**
 * A model-checked write workload. Each writer owns one key and a reference model of it, and uses a connection
 * without retries.
 *
 * Every reply is compared with the model, so a lost acknowledged write shows up in the next reply or in the
 * final read. After a command with an unknown outcome, the key has two possible states. The writer then stops
 * using that key and starts a new one.
 */
import assert from 'node:assert/strict';
import { setTimeout as sleep } from 'node:timers/promises';
import { type Random, seededRandom } from '../../src/runtime/random.js';
import { type Address, callOnce, type Outcome, RespClient } from '../../testkit/resp-client.js';
import type { RespReply } from '../../testkit/resp-parser.js';
import { eventually } from '../../testkit/wait.js';
import { KEY_MODELS, type KeyModel, type Step } from './key-models.js';

/** A key and the values that it may have at the end. */
interface Expected {
  readonly key: string;
  readonly kind: KeyModel;
  readonly possible: readonly (readonly string[])[];
}

const TIMEOUT_MS = 15_000;
const RECONNECT_MS = 50;
const REPLY_MS_MAX = 60_000;

export class KeyWriters {
  /** Pause between a writer's commands, to limit CPU use. */
  pauseMs = 2;
  /** Number of acknowledged commands. */
  acknowledged = 0;
  /** Number of occurrences of each error. */
  readonly rejections = new Map<string, number>();
  /** Replies that contradict the model. */
  readonly faults: string[] = [];
  private readonly writers: Writer[];
  private paused = false;
  private stopped = false;
  private readonly running: Promise<unknown>;

  /** Starts one writer for each combination of model and address. */
  constructor(addresses: readonly Address[]) {
    const deps: WriterDeps = {
      pauseMs: () => this.pauseMs,
      isPaused: () => this.paused,
      isStopped: () => this.stopped,
      acknowledge: () => void this.acknowledged++,
      reject: (reason) => void this.rejections.set(reason, (this.rejections.get(reason) ?? 0) + 1),
      fault: (what) => void this.faults.push(what),
    };
    this.writers = addresses.flatMap((address, at) =>
      KEY_MODELS.map(
        (kind, number) => new Writer(kind, `w${at}:${kind.name}`, address, deps, at * 100 + number),
      ),
    );
    this.running = Promise.all(this.writers.map((writer) => writer.run()));
  }

  /** Resolves when `commands` more commands have been acknowledged. */
  async progress(commands: number, timeoutMs: number): Promise<void> {
    const from = this.acknowledged;
    const describe = () =>
      `${commands} commands, got ${this.acknowledged - from}: ${JSON.stringify([...this.rejections])}`;
    await eventually(describe, () => this.acknowledged >= from + commands, timeoutMs, 10);
    assert.deepEqual(this.faults, []);
  }

  /** Pauses all writers, runs FLUSHALL and resets the models, including the keys with unknown outcomes. */
  async flush(address: Address): Promise<void> {
    this.paused = true;
    while (this.writers.some((writer) => writer.isBusy)) await sleep(5);
    await callWithRetry(address, ['FLUSHALL']);
    for (const writer of this.writers) writer.reset();
    this.paused = false;
  }

  async stop(): Promise<void> {
    this.stopped = true;
    await this.running;
    assert.deepEqual(this.faults, []);
  }

  /** Checks every key against its model and returns the number of keys. Call it after `stop`. */
  async assertAllThere(address: Address): Promise<number> {
    const expected = this.writers.flatMap((writer) => writer.expected());
    for (const { key, kind, possible } of expected) {
      const found = kind.fromReply(await callWithRetry(address, kind.read(key)));
      assert.ok(
        possible.some(
          (candidate) => candidate.length === found.length && candidate.every((part, i) => part === found[i]),
        ),
        `${key}: ${JSON.stringify(found).slice(0, 2000)}, not ${JSON.stringify(possible).slice(0, 4000)}`,
      );
    }
    return expected.length;
  }
}

interface WriterDeps {
  pauseMs(): number;
  isPaused(): boolean;
  isStopped(): boolean;
  acknowledge(): void;
  reject(reason: string): void;
  fault(what: string): void;
}

class Writer {
  isBusy = false;
  private readonly random: Random;
  private readonly abandonedKeys: Expected[] = [];
  private generation = 0;
  private key = '';
  private state: unknown;
  private client: RespClient | undefined;

  constructor(
    private readonly kind: KeyModel,
    private readonly name: string,
    private readonly address: Address,
    private readonly deps: WriterDeps,
    seed: number,
  ) {
    this.random = seededRandom(seed, 0xc4a5);
    this.reset();
  }

  /** Starts a new key and forgets all earlier ones. */
  reset(): void {
    this.abandonedKeys.length = 0;
    this.switchKey();
  }

  async run(): Promise<void> {
    while (!this.deps.isStopped()) {
      if (this.deps.isPaused()) await sleep(5);
      else await this.runNextCommand();
      await sleep(this.deps.pauseMs());
    }
    this.client?.close();
  }

  expected(): readonly Expected[] {
    return [
      ...this.abandonedKeys,
      { key: this.key, kind: this.kind, possible: [this.kind.text(this.state)] },
    ];
  }

  private async runNextCommand(): Promise<void> {
    this.isBusy = true;
    try {
      this.client ??= await RespClient.connect(this.address, TIMEOUT_MS);
      const step = this.kind.step(this.state, this.key, this.random);
      this.handleOutcome(step, await this.client.call(...step.argv));
    } catch (error) {
      this.deps.reject(`connect: ${(error as Error).message}`);
      await sleep(RECONNECT_MS);
    } finally {
      if (this.client?.isOpen === false) this.client = undefined;
      this.isBusy = false;
    }
  }

  private handleOutcome({ argv, after, reply }: Step, outcome: Outcome): void {
    if (outcome.kind === 'ok') {
      const actual = textOf(outcome.reply);
      if (actual !== reply)
        this.deps.fault(`${argv.join(' ').slice(0, 200)} returned ${actual}, expected ${reply}`);
      this.state = after;
      this.deps.acknowledge();
      return;
    }
    this.deps.reject(`${outcome.kind}: ${outcome.error}`);
    if (outcome.kind === 'unknown') {
      const possible = [this.kind.text(this.state), this.kind.text(after)];
      this.abandonedKeys.push({ key: this.key, kind: this.kind, possible });
      this.switchKey();
    }
  }

  private switchKey(): void {
    this.key = `${this.name}:${this.generation++}`;
    this.state = this.kind.empty;
  }
}

/** Retries a command on new connections until it succeeds. */
async function callWithRetry(
  address: Address,
  argv: readonly string[],
): Promise<Exclude<RespReply, { kind: 'error' }>> {
  let last = '';
  for (const deadlineMs = performance.now() + REPLY_MS_MAX; performance.now() < deadlineMs;) {
    const outcome = await callOnce(address, TIMEOUT_MS, argv);
    if (outcome.kind === 'ok') return outcome.reply;
    last = JSON.stringify(outcome);
    await sleep(RECONNECT_MS);
  }
  throw new Error(`${argv.join(' ')} never succeeded: ${last}`);
}

function textOf(reply: RespReply): string {
  if (reply.kind === 'integer') return String(reply.value);
  if ('text' in reply) return reply.text;
  return reply.kind;
}
