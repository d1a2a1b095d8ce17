/**
 * An engine that outlives a full disk.
 *
 * LevelDB that found no room for a write takes no other one until it is opened again: its log may end in a part of the batch, and
 * what it would write behind that could not be read back. So writes wait; reads go on with what was there before. When there is room,
 * the database is closed and opened again (which makes all that it holds durable once more), the end of the last batch that
 * was acknowledged is looked for in it, and the writes that waited are done again, whole. A batch is atomic, so doing one
 * again that is there already changes nothing.
 *
 * Iterators do not survive it: `next` rejects with EngineReopened, and the caller starts again.
 * Every failure but want of room is the caller's, as ever. Left out: bounding what waits (the callers' writes are bounded).
 */

import type { Env } from '../../runtime/env.js';
import { invariant } from '../../util/assert.js';
import { DiskFull, isDiskFull } from '../disk-full.js';
import type {
  Engine,
  EngineBatch,
  EngineIterator,
  EngineRange,
  EngineWrite,
  ReclaimScope,
  WriteOptions,
} from './engine.js';

export interface ReopeningEngineDeps {
  readonly env: Pick<Env, 'after' | 'log'>;
  /** Opens the database; called again after each close. */
  open(): Promise<Engine>;
  freeBytes(): Promise<number>;
  /** What opening may need: it writes what the database's log holds into tables. */
  readonly reopenFreeBytesMin: number;
}

/** The engine was reopened after the iterator was created. */
export class EngineReopened extends Error {
  override readonly name = 'EngineReopened';
}

const POLL_INTERVAL_MS = 100;

export async function openReopeningEngine(deps: ReopeningEngineDeps): Promise<Engine> {
  return new ReopeningEngine(deps, await deps.open());
}

class ReopeningEngine implements Engine {
  /** Set while the database is closed to be opened again: reads wait for it. */
  private opening: Promise<void> | undefined;
  /** Set from a write that found no room until the database can be written again. */
  private recovering: Promise<void> | undefined;
  private operationQueue: Promise<unknown> = Promise.resolve();
  private generation = 0;
  /** The last operation of the newest batch that was acknowledged as synced: where it is, all of the batch is. */
  private lastSyncedWrite: LastSyncedWrite | undefined;
  private closed = false;
  private endPause: () => void = () => {};

  constructor(
    private readonly deps: ReopeningEngineDeps,
    private engine: Engine,
  ) {}

  async get(key: Buffer): Promise<Buffer | undefined> {
    while (this.opening !== undefined) await this.opening;
    return this.engine.get(key);
  }

  async getMany(keys: readonly Buffer[]): Promise<readonly (Buffer | undefined)[]> {
    while (this.opening !== undefined) await this.opening;
    return this.engine.getMany(keys);
  }

  async write(batch: EngineBatch, options: WriteOptions): Promise<void> {
    const tracked = new LastWriteTracker(batch);
    while (!(await this.tryWrite(tracked, options))) {
      if (options.whenFull === 'reject') throw new DiskFull('the disk is full');
    }
    if (options.sync && tracked.last !== undefined) this.lastSyncedWrite = toLastSyncedWrite(tracked.last);
  }

  iterate(range: EngineRange): EngineIterator {
    let opened: { readonly iterator: EngineIterator; readonly generation: number } | undefined;
    if (this.opening === undefined) opened = this.openIterator(range);
    return {
      next: async (count) => {
        while (opened === undefined && this.opening !== undefined) await this.opening;
        opened ??= this.openIterator(range);
        const { iterator, generation } = opened;
        try {
          if (generation === this.generation) return await iterator.next(count);
        } catch (error) {
          if (generation === this.generation) throw error;
        }
        throw new EngineReopened('the storage engine was reopened during an iteration');
      },
      close: async () => {
        if (opened?.generation === this.generation) await opened.iterator.close();
      },
    };
  }

  readonly approximateSize = async (range: EngineRange): Promise<number> => {
    while (this.opening !== undefined) await this.opening;
    return (await this.engine.approximateSize?.(range)) ?? 0;
  };

  /** A compaction that runs out of space is handled like a write that does, except that it is not repeated. */
  readonly reclaimSpace = (scope: ReclaimScope): Promise<boolean> =>
    this.runExclusive(async () => {
      if (this.recovering !== undefined || this.closed) return false;
      try {
        return (await this.engine.reclaimSpace?.(scope)) ?? false;
      } catch (error) {
        if (!isDiskFull(error)) throw error;
        this.recoverFrom(error);
        return false;
      }
    });

  readonly stopWaiting = (): void => {
    this.closed = true;
    this.endPause();
  };

  async close(): Promise<void> {
    this.stopWaiting();
    await this.recovering?.catch(() => {});
    await this.opening?.catch(() => {});
    await this.engine.close();
  }

  private openIterator(range: EngineRange): {
    readonly iterator: EngineIterator;
    readonly generation: number;
  } {
    return { iterator: this.engine.iterate(range), generation: this.generation };
  }

  /** False where there was no room. */
  private async tryWrite(batch: EngineBatch, options: WriteOptions): Promise<boolean> {
    while (this.recovering !== undefined) {
      if (options.whenFull === 'reject') return false;
      await this.recovering;
    }
    return this.runExclusive(async () => {
      if (this.recovering !== undefined) return false;
      try {
        await this.engine.write(batch, options);
        return true;
      } catch (error) {
        if (!isDiskFull(error)) throw error;
        this.recoverFrom(error);
        return false;
      }
    });
  }

  /** One write at a time: LevelDB would put a second one behind what is left of one that failed, where nobody can read it back. */
  private runExclusive<Result>(work: () => Promise<Result>): Promise<Result> {
    const result = this.operationQueue.then(work);
    this.operationQueue = result.catch(() => {});
    return result;
  }

  /** Writes of the same failure share one recovery. */
  private recoverFrom(reason: unknown): void {
    if (this.recovering !== undefined) return;
    this.recovering = this.recover(this.generation, reason);
    // The next write gets this error. Until then no caller may be waiting for the promise.
    this.recovering.catch(() => {});
  }

  /** Resolves when the database takes writes again. */
  private async recover(generation: number, reason: unknown): Promise<void> {
    const { log } = this.deps.env;
    log.warn('storage engine ran out of disk space; writes are blocked', { why: String(reason) });
    while (this.generation === generation) {
      await this.waitForSpace();
      if (this.closed) throw new DiskFull('closed while the disk was full');
      this.opening = this.reopen();
      await this.opening.finally(() => {
        this.opening = undefined;
      });
    }
    this.recovering = undefined;
    log.info('storage engine reopened; writes resumed', {});
  }

  private async waitForSpace(): Promise<void> {
    while (!this.closed && (await this.deps.freeBytes()) < this.deps.reopenFreeBytesMin) await this.pause();
  }

  /** Goes on until it is open: without it there are no reads. */
  private async reopen(): Promise<void> {
    this.generation++;
    await this.engine.close();
    for (;;) {
      try {
        this.engine = await this.deps.open();
        break;
      } catch (error) {
        if (this.closed || !isDiskFull(error)) throw error;
        await this.pause();
      }
    }
    await this.verifyLastSyncedWrite();
  }

  private async verifyLastSyncedWrite(): Promise<void> {
    const { lastSyncedWrite } = this;
    if (lastSyncedWrite === undefined) return;
    const found = await this.engine.get(lastSyncedWrite.key);
    const { value, valueBytes } = lastSyncedWrite;
    const matches = found?.length === valueBytes && (value === undefined || found?.equals(value) === true);
    invariant(matches, 'the storage engine lost a batch that it had acknowledged as synced', {
      key: lastSyncedWrite.key.toString('hex'),
    });
  }

  private pause(): Promise<void> {
    return new Promise((resolve) => {
      const timer = this.deps.env.after(POLL_INTERVAL_MS, resolve);
      this.endPause = () => {
        timer.cancel();
        resolve();
      };
    });
  }
}

interface LastSyncedWrite {
  readonly key: Buffer;
  /** Undefined: deleted. */
  readonly valueBytes: number | undefined;
  /** The value, where it was small enough to keep. */
  readonly value: Buffer | undefined;
}

const VERIFIED_VALUE_BYTES_MAX = 4096;

/** Remembers what it was that went by last. */
class LastWriteTracker implements EngineBatch {
  last: EngineWrite | undefined;

  constructor(private readonly batch: EngineBatch) {}

  *[Symbol.iterator](): Iterator<EngineWrite> {
    for (const write of this.batch) {
      this.last = write;
      yield write;
    }
  }
}

function toLastSyncedWrite(last: EngineWrite): LastSyncedWrite {
  const { key } = last;
  if (last.kind === 'delete') return { key, valueBytes: undefined, value: undefined };
  const { value } = last;
  return {
    key,
    valueBytes: value.length,
    value: value.length <= VERIFIED_VALUE_BYTES_MAX ? value : undefined,
  };
}
