/**
 * The searches that a slot is running. A search may take longer than a request may, and its result may be larger than a reply
 * should be. The coordinator therefore repeats its request until it has all parts of the result.
 */

import { CommandError } from '../commands/core/command-spec.js';
import type { Env, Timer } from '../runtime/env.js';
import { Reservation } from '../runtime/memory/account.js';
import type { DerivedIndex, IndexHost } from '../slot/model/secondary-index.js';
import { ConcurrencyLimiter } from './concurrency-limiter.js';
import { type Call, type ListResult, type SlotAnswer, TIMEOUT_MESSAGE } from './messages.js';
import { type Pause, timeSlices } from './storage/task.js';

const NAME = 'reads';
/** For all slots of one table on a node. More would only lengthen each event loop iteration. */
const CONCURRENT_READS_MAX = 8;
/** What they get together in an iteration that other work has filled. */
const SLICE_MS = 4;
const PART_BYTES = 256 * 1024;
/** In units of the request timeout: how long a request waits, and when a search that nobody asks for is canceled. */
const WAITS = { reply: 0.25, abandoned: 3 };

const limiters = new WeakMap<Env, Map<number, ConcurrencyLimiter>>();

function limiterOf({ env, tableId }: IndexHost): ConcurrencyLimiter {
  return limiters
    .getOrInsertComputed(env, () => new Map())
    .getOrInsertComputed(tableId, () => new ConcurrencyLimiter(env, CONCURRENT_READS_MAX));
}

export type Search = (memory: Reservation, pause: Pause) => Promise<object>;

interface RunningRead {
  readonly memory: Reservation;
  readonly outcome: Promise<void>;
  result?: Partial<ListResult<unknown>>;
  timer?: Timer;
}

export class RunningReads implements DerivedIndex {
  private readonly reads = new Map<number, RunningRead>();

  static of(host: IndexHost): RunningReads {
    if (!host.derived.has(NAME)) host.derived.set(NAME, new RunningReads(host));
    return host.derived.get(NAME) as RunningReads;
  }

  private constructor(private readonly host: IndexHost) {}

  /** Returns a `SlotAnswer` as JSON. */
  async answer(
    { id, received }: Call,
    timeoutMs: number,
    search: Search,
    isQueued: boolean,
  ): Promise<string> {
    const { host, reads } = this;
    if (!reads.has(id) && received > 0) return JSON.stringify({ isLost: true } satisfies SlotAnswer<never>);
    const read = reads.get(id) ?? this.start(id, timeoutMs, search, isQueued);
    let hasMore = false;
    try {
      read.timer?.cancel();
      await host.waitAtMost(read.outcome, WAITS.reply * host.requestTimeoutMs);
      const { hits = [], ...rest } = read.result ?? {};
      const part: string[] = [];
      for (
        let bytes = 0;
        received + part.length < hits.length && bytes < PART_BYTES;
        bytes += part.at(-1)!.length
      )
        part.push(JSON.stringify(hits[received + part.length]));
      hasMore = read.result === undefined || received + part.length < hits.length;
      // The hits are spliced in, because they had to be encoded in order to be measured.
      return `${JSON.stringify({ hasMore, result: { ...rest, hits: [] } }).slice(0, -']}}'.length)}${part.join()}]}}`;
    } finally {
      if (hasMore) read.timer = host.env.after(WAITS.abandoned * host.requestTimeoutMs, () => this.end(id));
      else this.end(id);
    }
  }

  has({ id }: Call): boolean {
    return this.reads.has(id);
  }

  close(): void {
    for (const id of this.reads.keys()) this.end(id);
  }

  private start(id: number, timeoutMs: number, search: Search, isQueued: boolean): RunningRead {
    const { host } = this;
    const { env } = host;

    const [memory, deadlineMs] = [new Reservation(env.memory.queries), env.monotonicMs() + timeoutMs];
    const run = async (): Promise<void> => {
      await host.yieldIfDue();
      const slices = timeSlices(env, SLICE_MS, limiterOf(host));
      const pause: Pause = () => {
        host.checkState();
        if (this.reads.get(id) !== read || env.monotonicMs() > deadlineMs)
          throw new CommandError(TIMEOUT_MESSAGE);
        return slices();
      };
      await pause();
      read.result = await search(memory, pause);
    };
    const read: RunningRead = { memory, outcome: isQueued ? limiterOf(host).run(run, timeoutMs) : run() };
    read.outcome.then(
      () => this.reads.get(id) === read || memory.release(),
      () => memory.release(),
    );
    this.reads.set(id, read);
    return read;
  }

  private end(id: number): void {
    const read = this.reads.get(id);
    this.reads.delete(id);
    read?.timer?.cancel();
    if (read?.result !== undefined) read.memory.release();
  }
}
