/**
 * The `strict` workload and its checker, against a single in-memory store. Clients are interleaved at random, and
 * some of their calls are rejected, lost or executed late.
 */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { findViolation } from '../../jepsen-style/checkers/serializable.js';
import type { Transaction } from '../../jepsen-style/checkers/versions.js';
import { type Call, StrictCalls } from '../../jepsen-style/workloads/strict-calls.js';
import { type Random, seededRandom } from '../../src/runtime/random.js';
import { plainValue } from '../../testkit/resp-client.js';
import { RespParser } from '../../testkit/resp-parser.js';
import { type Fault, FaultyStore } from './faulty-store.js';

interface Settings {
  readonly clients: number;
  readonly calls: number;
  /** One in this many calls is rejected, one is lost, and one is executed late. */
  readonly errorEvery?: number;
  readonly fault?: Fault;
  /** The server sometimes swaps two plain commands of a pipeline. */
  readonly reorders?: boolean;
}

interface Pending {
  readonly call: Call;
  readonly transaction: Transaction;
}

class Client {
  private readonly unexecuted: Pending[] = [];
  private readonly unanswered: Transaction[] = [];
  private readonly handle: (args: readonly string[]) => string;

  constructor(
    private readonly run: Run,
    private readonly session: string,
  ) {
    this.handle = run.store.connect();
  }

  get isIdle(): boolean {
    return this.unexecuted.length + this.unanswered.length === 0;
  }

  send(calls: readonly Call[]): void {
    for (const call of calls) {
      const start = ++this.run.now;
      const session = this.session;
      const label = `${start} ${session} ${call.description}`;
      this.unexecuted.push({
        call,
        transaction: { label, session, start, end: Infinity, accesses: call.writes },
      });
    }
  }

  /** Executes the next call, or delivers the replies so far. */
  step(): void {
    const { random, history, settings } = this.run;
    if (this.unexecuted.length === 0 || random.below(8) === 0) {
      for (const transaction of this.unanswered.splice(0))
        history.push({ ...transaction, end: ++this.run.now });
      return;
    }
    const isPlain = (at: number): boolean => this.unexecuted[at]?.call.commands.length === 1;
    const isSwapped = settings.reorders && isPlain(0) && isPlain(1) && random.below(4) === 0;
    const { call, transaction } = this.unexecuted.splice(isSwapped ? 1 : 0, 1)[0]!;
    const roll = call.description.match(/watch/i) ? -1 : random.below(settings.errorEvery ?? 60);
    if (roll === 0) this.unanswered.push({ ...transaction, isRejected: true });
    else if (roll === 1 || roll === 2) {
      history.push(transaction);
      if (roll === 1) this.run.late.push(call);
    } else {
      const parser = new RespParser();
      parser.push(Buffer.from(call.commands.map(this.handle).at(-1)!));
      const accesses = call.interpret(plainValue(parser.next()!));
      this.unanswered.push({ ...transaction, ...(accesses ? { accesses } : { isRejected: true }) });
    }
  }
}

class Run {
  readonly store: FaultyStore;
  readonly random: Random;
  readonly history: Transaction[] = [];
  /** Calls whose outcome was reported as unknown, and that will still be executed. */
  readonly late: Call[] = [];
  now = 0;

  constructor(
    seed: number,
    readonly settings: Settings,
  ) {
    this.store = new FaultyStore(settings.fault ?? 'none');
    this.random = seededRandom(seed);
  }

  check(): string | undefined {
    const { random, settings, history } = this;
    const calls = new StrictCalls(random, { suffix: '', largeBytes: 10, flushes: random.below(2) * 3 });
    const clients = Array.from({ length: settings.clients }, (_, at) => new Client(this, `${at}`));
    while (history.length < settings.calls || !clients.every(({ isIdle }) => isIdle)) {
      const at = random.below(clients.length);
      if (!clients[at]!.isIdle) clients[at]!.step();
      else if (random.below(10) === 0) clients[at] = new Client(this, `${at}-${++this.now}`);
      else if (history.length < settings.calls) clients[at]!.send(calls.nextPipeline());
      if (random.below(30) === 0) this.late.pop()?.commands.forEach(this.store.connect());
    }
    const reader = new Client(this, 'final');
    reader.send(calls.finalReads());
    while (!reader.isIdle) reader.step();
    return findViolation(history);
  }
}

test('the histories of a correct server are accepted', () => {
  for (let seed = 1; seed <= 150; seed++) {
    const settings = { clients: 1 + (seed % 6), calls: 300, errorEvery: 5 + (seed % 5) ** 3 };
    assert.equal(new Run(seed, settings).check(), undefined, `seed ${seed}`);
  }
});

test('a long history of many clients is accepted', () => {
  assert.equal(new Run(1, { clients: 20, calls: 20_000 }).check(), undefined);
});

test('most short histories of a faulty server are rejected', () => {
  const faults = ['lost write', 'stale read', 'half a transaction', 'ignored watch'] as const;
  for (const flaw of [{ reorders: true }, ...faults.map((fault) => ({ fault }))]) {
    const seeds = Array.from({ length: 20 }, (_, seed) => seed);
    const found = seeds.filter((seed) => new Run(seed, { clients: 6, calls: 1500, ...flaw }).check());
    assert.ok(found.length > seeds.length / 2, `${JSON.stringify(flaw)}: ${found.length}`);
  }
});
