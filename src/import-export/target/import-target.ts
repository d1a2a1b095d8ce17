/**
 * The write pipeline of an import. It queues commands in order and sends them to the Talus cluster in
 * *rounds*. A round is a set of commands that are sent in parallel while the commands on each key stay in
 * order, and it completes before the next round starts (`rounds.ts`).
 *
 * The Redis hash slots are divided among a fixed number of writers, each with its own connection and *marker
 * key*. A writer stores the ID of each batch in its marker key, in the same transaction, so that a retried
 * batch is applied exactly once. One additional writer handles commands whose keys span several writers. A
 * *table* is a Talus keyspace, comparable to a Redis database.
 */

import { isUnsupportedPayload } from '../../rdb/dump-payload.js';
import { yieldToEventLoop } from '../../runtime/env.js';
import { HASH_SLOTS, hash14 } from '../../slot/model/hash-slot.js';
import { type Argv, argToBuffer, estimateCommandBytes } from '../client/command-encoding.js';
import { BatchWriter, type TargetDeps } from './batch-writer.js';
import { withDeferredExpiry } from './deferred-expiries.js';
import type { EvictionGuard } from './eviction-guard.js';
import { commandName, type KeyFinder } from './key-finder.js';
import { type Destination, planRounds, type Round, type RoutedWrite, splitIntoBatches } from './rounds.js';

export interface Write {
  /** A database number or a table name. */
  readonly database: string;
  readonly argv: Argv;
}

/**
 * With 64 writers, each writer's hash slots fall within a single shard of any table that has 1, 2, 4, ... or
 * 64 shards. Its batches then need no cross-slot transaction.
 */
const WRITERS = 64;
export const MARKER_PREFIX = 'talus:import:';
/** Limits on the queue. Beyond them, `add` blocks. */
const QUEUED_BYTES_MAX = 16 * 1024 * 1024;
const QUEUED_COMMANDS_MAX = 16_384;

export class ImportTarget {
  commandsAdded = 0;
  /** The number of added commands that have been applied. It advances one round at a time. */
  commandsDone = 0;
  /**
   * True if the expiry of any hash field has been *deferred*, that is, shifted into the far future so that
   * only the source expires it. Such expiries must be restored at the end.
   */
  hasDeferredFieldExpiries = false;
  private queue: RoutedWrite[] = [];
  private queuedBytes = 0;
  private blockedProducers: (() => void)[] = [];
  private round: Promise<void> | undefined;
  private failure: Error | undefined;
  /** Rejects when the pipeline fails, so that callers notice even if they are not adding commands. */
  readonly failed: Promise<never>;
  private fail!: (error: Error) => void;
  private readonly writers: readonly BatchWriter[];
  private readonly crossSlotWriter: BatchWriter;
  private readonly databases = new Set<string>();

  constructor(
    private readonly deps: TargetDeps,
    private readonly finder: KeyFinder,
    private readonly guard: EvictionGuard,
  ) {
    this.failed = new Promise((_, reject) => {
      this.fail = reject;
    });
    // Avoid an unhandled rejection. Most callers receive the error from `add` instead.
    this.failed.catch(() => {});
    this.writers = generateMarkerKeys().map((markerKey) => new BatchWriter(deps, markerKey));
    this.crossSlotWriter = new BatchWriter(deps, `${MARKER_PREFIX}wide`);
  }

  /** Returns true if the target supports the command and, for RESTORE, the type of the value. */
  supports(argv: Argv): boolean {
    if (!this.finder.hasCommand(argv)) return false;
    return !commandName(argv).startsWith('restore') || !isUnsupportedPayload(argToBuffer(argv[3]!));
  }

  /** Queues a write. Resolves when the queue has room for more. */
  async add({ database, argv: original }: Write): Promise<void> {
    if (this.failure !== undefined) throw this.failure;
    const { argv, ofFields } = this.deps.defersExpiries
      ? withDeferredExpiry(original)
      : { argv: original, ofFields: false };
    this.hasDeferredFieldExpiries ||= ofFields;
    const keys = this.finder.findKeys(argv);
    this.queue.push({ database, argv, keys: keys ?? [], destination: findDestination(keys) });
    this.queuedBytes += estimateCommandBytes(argv);
    this.commandsAdded += 1;
    this.round ??= this.runRounds();
    while (this.isFull && this.failure === undefined)
      await new Promise<void>((resolve) => this.blockedProducers.push(resolve));
    if (this.failure !== undefined) throw this.failure;
  }

  /** Resolves when all queued writes have been applied. */
  async drained(): Promise<void> {
    while (this.round !== undefined) await this.round;
    if (this.failure !== undefined) throw this.failure;
  }

  /** Like `drained`, but also rejects if a table may have evicted some of the keys. */
  async confirmStored(): Promise<void> {
    await this.drained();
    await this.guard.confirm();
  }

  /** Waits for all writes, deletes the marker keys, and closes the connections. */
  async finish(): Promise<void> {
    await this.drained();
    const markerKeys = [...this.writers, this.crossSlotWriter].map(({ markerKey }) => markerKey);
    for (const database of this.databases)
      await this.crossSlotWriter.runWithoutTransaction(database, ['UNLINK', ...markerKeys]);
    this.close();
  }

  /** The tables that were written to, or may have been. */
  get writtenTables(): ReadonlySet<string> {
    return new Set(
      [...this.writers, this.crossSlotWriter].flatMap(({ writtenTables }) => [...writtenTables]),
    );
  }

  close(): void {
    for (const writer of [...this.writers, this.crossSlotWriter]) writer.close();
  }

  private get isFull(): boolean {
    return this.queuedBytes > QUEUED_BYTES_MAX || this.queue.length > QUEUED_COMMANDS_MAX;
  }

  /** Runs rounds until the queue is empty. Commands that arrive during a round go into the next one. */
  private async runRounds(): Promise<void> {
    try {
      await yieldToEventLoop(this.deps.env);
      while (this.queue.length > 0) await this.applyWithinLimits(this.takeQueue());
    } catch (error) {
      this.failure = error as Error;
      this.fail(this.failure);
      this.takeQueue();
    }
    this.round = undefined;
  }

  private async applyWithinLimits(writes: readonly RoutedWrite[]): Promise<void> {
    await this.guard.recheck();
    let applied = 0;
    for (const [at, { database, argv }] of writes.entries()) {
      if (this.guard.tryReserve(database, argv)) continue;
      await this.apply(writes.slice(applied, at));
      applied = at;
      await this.guard.reserve(database, argv);
    }
    await this.apply(writes.slice(applied));
  }

  private async apply(writes: readonly RoutedWrite[]): Promise<void> {
    for (const round of planRounds(writes)) {
      await this.run(round);
      this.commandsDone +=
        round.barrier === undefined ? round.singleWriter.length + round.crossWriter.length : 1;
    }
  }

  private takeQueue(): readonly RoutedWrite[] {
    const { queue, blockedProducers } = this;
    this.queue = [];
    this.queuedBytes = 0;
    this.blockedProducers = [];
    for (const resume of blockedProducers) resume();
    return queue;
  }

  private async run({ singleWriter, crossWriter, barrier }: Round): Promise<void> {
    const byWriter = Map.groupBy(singleWriter, ({ destination }) => destination as number);
    const parallel = [...byWriter].map(([writer, writes]) => this.runBatches(this.writers[writer]!, writes));
    await Promise.all([...parallel, this.runBatches(this.crossSlotWriter, crossWriter)]);
    if (barrier === undefined) return;
    if (barrier.destination === 'unknown') return this.runBatches(this.crossSlotWriter, [barrier]);
    return this.crossSlotWriter.runWithoutTransaction(barrier.database, barrier.argv);
  }

  private async runBatches(writer: BatchWriter, writes: readonly RoutedWrite[]): Promise<void> {
    for (const batch of splitIntoBatches(writes)) {
      const { database } = batch[0]!;
      this.databases.add(database);
      await writer.run(
        database,
        batch.map(({ argv }) => argv),
      );
    }
  }
}

function findDestination(keys: readonly Buffer[] | undefined): Destination {
  if (keys === undefined) return 'unknown';
  if (keys.length === 0) return 'none';
  const first = writerIndex(keys[0]!);
  return keys.every((key) => writerIndex(key) === first) ? first : 'several';
}

function writerIndex(key: Buffer): number {
  return Math.floor((hash14(key) * WRITERS) / HASH_SLOTS);
}

/** Returns a marker key for each writer. Each key hashes into its writer's range of hash slots. */
function generateMarkerKeys(): readonly string[] {
  const keysByWriter = new Map<number, string>();
  for (let tag = 0; keysByWriter.size < WRITERS; tag++) {
    const markerKey = `${MARKER_PREFIX}{${tag}}`;
    const writer = writerIndex(Buffer.from(markerKey));
    if (!keysByWriter.has(writer)) keysByWriter.set(writer, markerKey);
  }
  return Array.from({ length: WRITERS }, (_, writer) => keysByWriter.get(writer)!);
}
