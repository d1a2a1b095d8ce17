/**
 * An `Engine` that runs in a worker thread (docs/internals/engine.md). The event loop only packs and unpacks rows, and
 * serves the reads that the operating system has cached.
 *
 * If the thread fails, the outcome of its last write is unknown, so the process must stop. Nothing is lost, because
 * the binlog is compacted only after a write has resolved.
 */
import { basename } from 'node:path';
import type { Worker } from 'node:worker_threads';
import { type Env, yieldToEventLoop } from '../../runtime/env.js';
import { fromLatin1, toLatin1 } from '../../util/bytes.js';
import { closeInOrder } from '../../util/closing.js';
import { Slab } from '../../util/slab.js';
import {
  EMPTY_ENGINE_STATS,
  type Engine,
  type EngineBatch,
  type EngineIterator,
  type EngineRange,
  type EngineStats,
  type InlineRead,
  type ReadOptions,
  type ReclaimScope,
  type WriteOptions,
} from '../engine/engine.js';
import { copyRows, PackedBatch, packInSteps, SLAB_BYTES_MAX } from '../engine/packed-batch.js';
import { iteratePacked, unpackValues } from '../engine/packed-reads.js';
import { FileReader } from '../file-reader.js';
import { parseValueFileName, valueFilePath } from '../values/block.js';
import { InlineReader } from '../values/inline-reader.js';
import type { ValueLogDeps } from '../values/options.js';
import { Channel } from './channel.js';
import { Prefetcher } from './prefetcher.js';
import { encodeRange, type HostCalls, type ThreadCalls } from './protocol.js';
import { SharedDatabase } from './shared-database.js';

/**
 * Rows are sent for this long at a time, or for as long as the rest of the event loop took. With a fixed slice, a bulk load
 * would make data dirty as fast as it is sent.
 */
const SLICE_MS = { min: 1, max: 10 };

const SHARED_ROWS_BYTES = 16 * SLAB_BYTES_MAX;

export interface ThreadedEngineDeps extends Omit<ValueLogDeps, 'settings' | 'readInline'> {
  readonly env: Pick<Env, 'defer' | 'log' | 'monotonicMs' | 'memory'>;
  /** The directory of the LevelDB database. */
  readonly path: string;
  fatal(error: Error): void;
}

/** `thread` must run an `EngineServer`. It is terminated when the engine is closed or fails to open. */
export async function openThreadedEngine(thread: Worker, deps: ThreadedEngineDeps): Promise<Engine> {
  const engine = new ThreadedEngine(thread, deps);
  await engine.open();
  return engine;
}

class ThreadedEngine implements Engine {
  private readonly channel: Channel<ThreadCalls>;
  private readonly database: SharedDatabase;
  private readonly valueFiles: FileReader;

  private readonly prefetcher: Prefetcher;
  /** Resolves when all earlier batches have been sent, so that writes keep their order. */
  private sent: Promise<unknown> = Promise.resolve();
  private readonly slab = new Slab(Buffer.allocUnsafeSlow(SLAB_BYTES_MAX));
  /** A message would be copied twice, and leave garbage in both threads. */
  private readonly sharedRows = Buffer.from(new SharedArrayBuffer(SHARED_ROWS_BYTES));
  /** The thread may not have taken this much of `sharedRows` yet. */
  private sharedBytes = 0;
  private writesInFlight = 0;
  private lastStats = EMPTY_ENGINE_STATS;
  private isRefreshingStats = false;
  private isOpen = false;
  private closed: Promise<void> | undefined;

  constructor(
    private readonly thread: Worker,
    private readonly deps: ThreadedEngineDeps,
  ) {
    this.database = new SharedDatabase(deps.path);
    this.valueFiles = new FileReader(deps.files, valueFilePath);
    const inline = new InlineReader(deps.layout, this.database, this.valueFiles);
    this.prefetcher = new Prefetcher(inline, () => this.channel.notify('prefetch'));
    this.channel = new Channel(thread, this.hostCalls());
    thread.on('error', (cause: Error) => this.onThreadFailed(`failed: ${cause.stack ?? cause}`));
    thread.on('exit', (code) => this.onThreadFailed(`exited with code ${code}`));
  }

  async open(): Promise<void> {
    try {
      this.lastStats = await this.channel.call('open', {
        ring: this.prefetcher.ring.memory,
        rows: this.sharedRows.buffer,
      });
      this.isOpen = true;
    } catch (error) {
      await this.release();
      throw error;
    }
  }

  async get(key: Buffer): Promise<Buffer | undefined> {
    return (await this.getMany([key]))[0];
  }

  getNow(key: Buffer, options?: ReadOptions): InlineRead {
    return this.prefetcher.getNow(key, options);
  }

  prefetch(key: Buffer, options?: ReadOptions): void {
    this.prefetcher.add(key, options);
  }

  async getMany(keys: readonly Buffer[], options?: ReadOptions): Promise<readonly (Buffer | undefined)[]> {
    return unpackValues(await this.channel.call('getMany', { keys: keys.map(toLatin1), options }));
  }

  async write(batch: EngineBatch, options: WriteOptions): Promise<void> {
    const sending = this.sent.then(() => this.sendRows(batch));
    const written = sending.then(() => this.channel.call('write', options));
    this.sent = sending.catch(() => this.channel.notify('discardRows'));
    this.writesInFlight++;
    this.lastStats = await written.finally(() => {
      this.writesInFlight--;
      this.prefetcher.discardAll();
    });
    if (this.writesInFlight === 0) this.sharedBytes = 0;
  }

  private async sendRows(batch: EngineBatch): Promise<void> {
    let sliceEndMs = this.deps.env.monotonicMs() + SLICE_MS.min;
    for (const part of batch.parts?.() ?? [batch]) {
      for (const rows of part instanceof PackedBatch ? part.slabs : packInSteps(part, this.slab)) {
        if (rows.length > SHARED_ROWS_BYTES) this.channel.notify('addRows', rows);
        else await this.shareRows(rows);
        if (this.deps.env.monotonicMs() >= sliceEndMs) sliceEndMs = await this.nextSlice();
      }
    }
  }

  private async shareRows(rows: Uint8Array): Promise<void> {
    if (this.sharedBytes + rows.length > SHARED_ROWS_BYTES) {
      // Calls run in order, so any reply shows that the thread has copied the earlier rows.
      await this.channel.call('stats');
      this.sharedBytes = 0;
    }
    const from = this.sharedBytes;
    this.sharedBytes = copyRows(rows, this.sharedRows, from);
    this.channel.notify('addSharedRows', { from, to: this.sharedBytes });
  }

  /** Lets the event loop run, and returns the time at which the next slice ends. */
  private async nextSlice(): Promise<number> {
    const { env } = this.deps;
    const yieldedMs = env.monotonicMs();
    await yieldToEventLoop(env);
    const nowMs = env.monotonicMs();
    return nowMs + Math.min(SLICE_MS.max, Math.max(SLICE_MS.min, nowMs - yieldedMs));
  }

  iterate(range: EngineRange): EngineIterator {
    return iteratePacked(range, (unread, count) =>
      this.channel.call('readStep', { range: encodeRange(unread), count }),
    );
  }

  approximateSize(range: EngineRange): Promise<number> {
    return this.closed ? Promise.resolve(0) : this.channel.call('approximateSize', encodeRange(range));
  }

  async reclaimSpace(scope: ReclaimScope): Promise<boolean> {
    const { hasMore, stats } = await this.channel.call('reclaimSpace', scope);
    this.lastStats = stats;
    this.deps.env.memory.tableIndexes.set(stats.indexBytes + this.database.indexBytes);
    return hasMore;
  }

  stats(): EngineStats {
    // Writers are being slowed down, so the next write may be a long time away.
    if (this.lastStats.compactionPressure > 0 && !this.isRefreshingStats) void this.refreshStats();
    return this.lastStats;
  }

  stopWaiting(): void {
    this.channel.notify('stopWaiting');
  }

  close(): Promise<void> {
    this.closed ??= this.sent.then(() => this.channel.call('close')).finally(() => this.release());
    return this.closed;
  }

  private async refreshStats(): Promise<void> {
    this.isRefreshingStats = true;
    this.lastStats = await this.channel.call('stats').catch(() => this.lastStats);
    this.isRefreshingStats = false;
  }

  private hostCalls(): HostCalls {
    const { env, files, listener } = this.deps;
    return {
      openDatabase: (options) => this.database.open(options),
      updateTables: (update) => this.database.updateTables(update),
      closeDatabase: () => this.database.close(),
      removeFile: async (path) => {
        const number = parseValueFileName(basename(path));
        if (number !== undefined) await this.valueFiles.release(number);
        await files.remove(path);
      },
      onUnreadableRow: ({ key, error }) =>
        listener?.onUnreadableRow(fromLatin1(key), this.channel.errors.decode(error)),
      onRepaired: () => listener?.onRepaired(),
      log: ({ level, message, fields }) => env.log[level](message, fields),
    };
  }

  private onThreadFailed(how: string): void {
    const error = new Error(`the storage thread ${how}`);
    if (this.isOpen) this.deps.fatal(error);
    this.isOpen = false;
    this.channel.close(error);
  }

  private async release(): Promise<void> {
    this.isOpen = false;
    this.channel.close(new Error('the storage engine is closed'));
    await closeInOrder([
      () => this.thread.terminate(),
      () => this.database.close(),
      () => this.valueFiles.close(),
    ]);
  }
}
