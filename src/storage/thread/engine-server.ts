/** The storage thread's side of a threaded engine: serves the host's calls with an ordinary engine. */
import type { Log } from '../../runtime/env.js';
import { fromLatin1, toLatin1 } from '../../util/bytes.js';
import { EMPTY_ENGINE_STATS, type Engine, type EngineStats } from '../engine/engine.js';
import type { DatabaseOwner } from '../engine/level-engine.js';
import { BatchPacker, PackedBatch } from '../engine/packed-batch.js';
import type { ValueLogOwner } from '../values/options.js';
import { Channel, type Port } from './channel.js';
import { decodeRange, type HostCalls, type Step, type ThreadCalls } from './protocol.js';

/** A step ends once it has this many bytes. */
const STEP_BYTES = 256 * 1024;
const NO_KEY = Buffer.alloc(0);

/** The host, as the engine sees it. */
export interface Host extends Omit<ValueLogOwner, 'settings'> {
  readonly log: Log;
  readonly database: DatabaseOwner;
  scrubTables(names: readonly string[]): void;
  removeFile(path: string): Promise<void>;
}

type Call<Name extends keyof ThreadCalls> = Parameters<ThreadCalls[Name]>[0];

export class EngineServer implements ThreadCalls {
  private readonly channel: Channel<HostCalls>;
  private engine!: Engine;
  /** The host's answer as of its latest call. */
  private mayCreate = false;

  constructor(
    port: Port,
    private readonly openEngine: (host: Host) => Promise<Engine>,
  ) {
    this.channel = new Channel(port, this);
  }

  async open(): Promise<EngineStats> {
    const { channel } = this;
    const logAt = (level: keyof Log) => (message: string, fields?: object) =>
      void channel.call('log', { level, message, fields });
    this.engine = await this.openEngine({
      log: { debug: logAt('debug'), info: logAt('info'), warn: logAt('warn'), error: logAt('error') },
      database: {
        open: (options) => channel.call('openDatabase', options),
        close: () => channel.call('closeDatabase'),
      },
      listener: {
        onUnreadableRow: (key, error) =>
          void channel.call('onUnreadableRow', { key: toLatin1(key), error: channel.errors.encode(error) }),
        onRepaired: () => void channel.call('onRepaired'),
      },
      mayCreate: () => this.mayCreate,
      scrubTables: (names) => void channel.call('scrubTables', names),
      removeFile: (path) => channel.call('removeFile', path),
    });
    return this.stats();
  }

  async getMany({ keys, options }: Call<'getMany'>): Promise<PackedBatch> {
    const packer = new BatchPacker();
    for (const value of await this.engine.getMany(keys.map(fromLatin1), options)) packer.add(NO_KEY, value);
    return packer.finish();
  }

  /** Joins the engine's short steps, because each call costs the host an iteration of its event loop. */
  async readStep({ range, count }: Call<'readStep'>): Promise<Step> {
    const iterator = this.engine.iterate(decodeRange(range));
    const packer = new BatchPacker();
    const valueBytes: (number | undefined)[] = [];
    let isLast = false;
    try {
      for (let bytes = 0; !isLast && valueBytes.length < count && bytes < STEP_BYTES; ) {
        const rows = await iterator.next(count - valueBytes.length);
        isLast = rows.length === 0;
        for (const [key, value, wholeBytes] of rows) {
          packer.add(key, range.keysOnly ? NO_KEY : value);
          valueBytes.push(wholeBytes);
          bytes += key.length + value.length;
        }
      }
    } finally {
      await iterator.close();
    }
    return { slabs: packer.finish().slabs, valueBytes, isLast };
  }

  async approximateSize(range: Call<'approximateSize'>): Promise<number> {
    return (await this.engine.approximateSize?.(decodeRange(range))) ?? 0;
  }

  async write({ slabs, options, mayCreate }: Call<'write'>): Promise<EngineStats> {
    this.mayCreate = mayCreate;
    await this.engine.write(new PackedBatch(slabs), options);
    return this.stats();
  }

  async reclaimSpace({ scope, mayCreate }: Call<'reclaimSpace'>): ReturnType<ThreadCalls['reclaimSpace']> {
    this.mayCreate = mayCreate;
    return { hasMore: (await this.engine.reclaimSpace?.(scope)) ?? false, stats: this.stats() };
  }

  stats(): EngineStats {
    return this.engine.stats?.() ?? EMPTY_ENGINE_STATS;
  }

  stopWaiting(): void {
    this.engine.stopWaiting?.();
  }

  close(): Promise<void> {
    return this.engine.close();
  }
}
