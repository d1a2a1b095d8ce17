/**
 * An `Engine` wrapper that recovers from a full disk by reopening the database.
 *
 * After a write runs out of space, LevelDB must be reopened before it is written to again. Its log may end in
 * a partial batch, and anything written after that could not be read back. This wrapper therefore blocks
 * writes, while reads continue to see the existing data. When there is free space again, it reopens the
 * database, which makes all of its contents durable. It then verifies that the last acknowledged batch is
 * present, and retries the blocked writes. Batches are atomic, so repeating one that was already applied has
 * no effect.
 *
 * Iterators do not survive a reopen: `next` rejects with `EngineReopened`, and the caller must start over.
 * All failures other than a full disk are passed to the caller. The number of blocked writes is not limited
 * here, because the callers limit their own writes.
 */

import type { Env } from '../../runtime/env.js';
import { invariant } from '../../util/assert.js';
import { DiskFull, isDiskFull } from '../disk-full.js';
import {
  EMPTY_ENGINE_STATS,
  type Engine,
  type EngineBatch,
  type EngineIterator,
  type EngineRange,
  type EngineStats,
  type EngineWrite,
  type InlineRead,
  NOT_READY,
  type ReclaimScope,
  type WriteOptions,
} from './engine.js';
import { PackedBatch } from './packed-batch.js';
import { getNow } from './rows.js';

export interface ReopeningEngineDeps {
  readonly env: Pick<Env, 'after' | 'log'>;
  /** Opens the database. Called again for each reopen. */
  open(): Promise<Engine>;
  freeBytes(): Promise<number>;
  /**
   * The free space required before reopening, because LevelDB converts its log into table files when it
   * opens.
   */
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
  /** Set while the database is being reopened. Reads wait for it. */
  private opening: Promise<void> | undefined;
  /** Set from the time a write runs out of space until the database accepts writes again. */
  private recovering: Promise<void> | undefined;
  private operationQueue: Promise<unknown> = Promise.resolve();
  /** Incremented at each reopen, so that an iterator can tell that its database has been closed. */
  private generation = 0;
  /**
   * The last operation of the latest batch that was acknowledged as synced. If it is present after a reopen,
   * so is the entire batch.
   */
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

  getNow(key: Buffer): InlineRead {
    return this.opening === undefined ? getNow(this.engine, key) : NOT_READY;
  }

  async getMany(keys: readonly Buffer[]): Promise<readonly (Buffer | undefined)[]> {
    while (this.opening !== undefined) await this.opening;
    return this.engine.getMany(keys);
  }

  async write(batch: EngineBatch, options: WriteOptions): Promise<void> {
    while (!(await this.tryWrite(batch, options))) {
      if (options.whenFull === 'reject') throw new DiskFull('the disk is full');
    }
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

  /** A compaction that runs out of space triggers the same recovery as a write, but is not retried. */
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

  readonly stats = (): EngineStats => this.engine.stats?.() ?? EMPTY_ENGINE_STATS;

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

  /** Attempts a write. Returns false if the disk was full. */
  private async tryWrite(batch: EngineBatch, options: WriteOptions): Promise<boolean> {
    while (this.recovering !== undefined) {
      if (options.whenFull === 'reject') return false;
      await this.recovering;
    }
    return this.runExclusive(async () => {
      if (this.recovering !== undefined) return false;
      try {
        const packed = PackedBatch.from(batch);
        await this.engine.write(packed, options);
        const last = options.sync ? packed.lastWrite() : undefined;
        if (last !== undefined) this.lastSyncedWrite = toLastSyncedWrite(last);
        return true;
      } catch (error) {
        if (!isDiskFull(error)) throw error;
        this.forgetIfOverwritten(batch);
        this.recoverFrom(error);
        return false;
      }
    });
  }

  /** A batch that ran out of space may still appear when the database is reopened, and replace the row that would be verified. */
  private forgetIfOverwritten(failed: EngineBatch): void {
    const verifiedKey = this.lastSyncedWrite?.key;
    if (verifiedKey === undefined) return;
    for (const { key } of failed) if (key.equals(verifiedKey)) this.lastSyncedWrite = undefined;
  }

  /**
   * Runs one write at a time. Otherwise LevelDB could append a second write after the remains of a failed
   * one, where it could not be read back.
   */
  private runExclusive<Result>(work: () => Promise<Result>): Promise<Result> {
    const result = this.operationQueue.then(work);
    this.operationQueue = result.catch(() => {});
    return result;
  }

  /** Starts a recovery, unless one is already in progress. */
  private recoverFrom(reason: unknown): void {
    if (this.recovering !== undefined) return;
    this.recovering = this.recover(this.generation, reason);
    // The next write receives any error. Until then the promise may have no handler, which must not cause an
    // unhandled rejection.
    this.recovering.catch(() => {});
  }

  /** Waits for free space and reopens the database. Resolves when it accepts writes again. */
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

  /**
   * Closes and reopens the database. Retries while the disk is full, because nothing can be read until the
   * database is open.
   */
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
  /** The size of the value, or undefined for a deletion. */
  readonly valueBytes: number | undefined;
  /** The value itself, if it is small enough to keep in memory. */
  readonly value: Buffer | undefined;
}

const VERIFIED_VALUE_BYTES_MAX = 4096;

function toLastSyncedWrite(last: EngineWrite): LastSyncedWrite {
  const key = Buffer.from(last.key);
  if (last.kind === 'delete') return { key, valueBytes: undefined, value: undefined };
  const { value } = last;
  return {
    key,
    valueBytes: value.length,
    value: value.length <= VERIFIED_VALUE_BYTES_MAX ? Buffer.from(value) : undefined,
  };
}
