/** The storage thread's side of a threaded engine: serves the host's calls with an ordinary engine. */
import type { Log } from '../../runtime/env.js';
import { fromLatin1, toLatin1 } from '../../util/bytes.js';
import { EMPTY_ENGINE_STATS, type EngineStats, NOT_READY, type ReadOptions } from '../engine/engine.js';
import type { DatabaseOwner } from '../engine/level-engine.js';
import { PackedBatch, Slabs } from '../engine/packed-batch.js';
import type { PackedStep, PackingEngine } from '../engine/packed-reads.js';
import { isReadFull } from '../engine/packed-reads.js';
import { sortRows } from '../engine/row-sort.js';
import { tryGetNow } from '../engine/rows.js';
import type { InlinePolicy } from '../file-reader.js';
import type { ValueLogOwner } from '../values/options.js';
import { Channel, type Port } from './channel.js';
import { PrefetchRing } from './prefetch-ring.js';
import { PrefetchServer } from './prefetcher.js';
import { decodeRange, type HostCalls, type ThreadCalls } from './protocol.js';

const NO_KEY = Buffer.alloc(0);

/** The host, as the engine sees it. */
export interface Host extends Omit<ValueLogOwner, 'settings'> {
  readonly log: Log;
  readonly database: DatabaseOwner;
  removeFile(path: string): Promise<void>;
}

export interface OpenEngine {
  readonly engine: PackingEngine;
  readonly readInline: InlinePolicy;
}

type Call<Name extends keyof ThreadCalls> = Parameters<ThreadCalls[Name]>[0];

export class EngineServer implements ThreadCalls {
  private readonly channel: Channel<HostCalls>;
  private engine!: PackingEngine;
  private readInline!: InlinePolicy;
  private prefetches!: PrefetchServer;
  private sharedRows!: Uint8Array;
  private batch = new Slabs();
  private writesInFlight = 0;

  constructor(
    port: Port,
    private readonly openEngine: (host: Host) => Promise<OpenEngine>,
  ) {
    this.channel = new Channel(port, this);
  }

  async open({ ring, rows }: Call<'open'>): Promise<EngineStats> {
    this.sharedRows = new Uint8Array(rows);
    const { channel } = this;
    const logAt = (level: keyof Log) => (message: string, fields?: object) =>
      channel.notify('log', { level, message, fields });
    const { engine, readInline } = await this.openEngine({
      log: { debug: logAt('debug'), info: logAt('info'), warn: logAt('warn'), error: logAt('error') },
      database: {
        open: (options) => channel.call('openDatabase', options),
        updateTables: (update) => channel.call('updateTables', update),
        close: () => channel.call('closeDatabase'),
      },
      listener: {
        onUnreadableRow: (key, error) =>
          channel.notify('onUnreadableRow', { key: toLatin1(key), error: channel.errors.encode(error) }),
        onRepaired: () => channel.notify('onRepaired'),
      },
      removeFile: (path) => channel.call('removeFile', path),
    });
    this.engine = engine;
    this.readInline = readInline;
    this.prefetches = new PrefetchServer(new PrefetchRing(ring), engine);
    return this.stats();
  }

  prefetch(): void {
    this.prefetches.run();
  }

  async getMany({ keys, options }: Call<'getMany'>): Promise<readonly Uint8Array[]> {
    const slabs = new Slabs();
    const rowKeys = keys.map(fromLatin1);
    // Separate reads see a single point in time only while nothing is being written.
    if (
      this.writesInFlight > 0 ||
      !rowKeys.every((key) => isReadFull(slabs, options) || this.tryReadInline(key, options, slabs))
    ) {
      slabs.release();
      return lend(await this.engine.getPacked(rowKeys, options));
    }
    return lend(slabs);
  }

  private tryReadInline(key: Buffer, options: ReadOptions | undefined, slabs: Slabs): boolean {
    const value = this.readInline(() => ({ row: tryGetNow(this.engine, key, options) }));
    if (value === undefined || value.row === NOT_READY) return false;
    slabs.addRow(NO_KEY, value.row);
    return true;
  }

  async readStep({ range, count }: Call<'readStep'>): Promise<PackedStep> {
    const step = await this.engine.readPacked(decodeRange(range), count);
    return { ...step, rows: lend(step.rows) };
  }

  async approximateSize(range: Call<'approximateSize'>): Promise<number> {
    return (await this.engine.approximateSize?.(decodeRange(range))) ?? 0;
  }

  /** Copies the rows, so that the message dies young. */
  addRows(rows: Uint8Array): void {
    this.batch.addRows(rows);
  }

  addSharedRows({ from, to }: Call<'addSharedRows'>): void {
    this.addRows(this.sharedRows.subarray(from, to));
  }

  discardRows(): void {
    this.batch.release();
  }

  async write(options: Call<'write'>): Promise<EngineStats> {
    const { batch } = this;
    this.batch = new Slabs();
    const rows = options.isUnsorted ? sortRows(batch) : new PackedBatch(batch.contents());
    this.writesInFlight++;
    await this.engine.write(rows, options).finally(() => this.writesInFlight--);
    batch.release();
    return this.stats();
  }

  async reclaimSpace(scope: Call<'reclaimSpace'>): ReturnType<ThreadCalls['reclaimSpace']> {
    return { hasMore: (await this.engine.reclaimSpace?.(scope)) ?? false, stats: this.stats() };
  }

  stats(): EngineStats {
    return this.engine.stats?.() ?? EMPTY_ENGINE_STATS;
  }

  stopWaiting(): void {
    this.engine.stopWaiting?.();
  }

  close(): Promise<void> {
    this.prefetches.close();
    return this.engine.close();
  }
}

/** Returns the rows of a reply, and reuses their buffers once the channel has copied them. */
function lend(slabs: Slabs): readonly Uint8Array[] {
  setImmediate(() => slabs.release());
  return slabs.contents();
}
