/** The storage in which a backup is replayed: the same engine, value log, buffer pool and checkpoints as a node's. */
import { join } from 'node:path';
import type { Env } from '../../runtime/env.js';
import { Checkpointer } from '../../slot/checkpoint/checkpointer.js';
import { RangeMappedEngine } from '../../slot/engine/range-mapped-engine.js';
import type { LoaderDeps } from '../../slot/state/pool/loader.js';
import { emptyPoolStats } from '../../slot/state/pool/pool-stats.js';
import { SharedPool } from '../../slot/state/pool/shared-pool.js';
import { ROW_LAYOUT } from '../../slot/state/row-layout.js';
import { openChecksumEngine } from '../../storage/engine/checksum-engine.js';
import type { Engine } from '../../storage/engine/engine.js';
import { openEngineDirectory } from '../../storage/engine/engine-directory.js';
import type { Files } from '../../storage/files.js';
import { nodeFiles } from '../../storage/node-files.js';
import { VALUE_LOG_SETTINGS } from '../../storage/values/options.js';
import { openValueLogEngine } from '../../storage/values/value-log-engine.js';
import { closeInOrder, closeQuietly } from '../../util/closing.js';

const MIB = 1024 * 1024;
export const DIRTY_BYTES_MAX = 32 * MIB;
const POOL = { poolBytes: 128 * MIB, inlineReadMicros: 1000 };
/** The replay starts the checkpoints itself, so most of these limits are never reached. */
const CHECKPOINTS = {
  checkpointIntervalMs: 1000,
  checkpointBytesMax: DIRTY_BYTES_MAX,
  slotDirtyBytesMax: DIRTY_BYTES_MAX,
  dirtyBytesTarget: DIRTY_BYTES_MAX,
  dirtyBytesMax: DIRTY_BYTES_MAX,
};

/** An empty directory, and an empty engine in it. */
export interface EmptyDisk {
  readonly files: Files;
  readonly engine: Engine;
}

export async function createDisk(directory: string): Promise<EmptyDisk> {
  const files = nodeFiles(directory);
  await files.createDirectory('.');
  return { files, engine: await openEngineDirectory(join(directory, 'engine')) };
}

export class Workspace implements LoaderDeps {
  readonly disks = this;
  readonly shared = { stats: emptyPoolStats(), pool: new SharedPool(POOL) };
  readonly checkpointer: Checkpointer;
  private lastReplicaId = 0;
  private failure: unknown;

  private constructor(
    readonly env: Env,
    readonly engine: RangeMappedEngine,
  ) {
    this.checkpointer = new Checkpointer(env, engine, CHECKPOINTS, 0, this.fatal);
  }

  /** Closes the engine if it fails. */
  static async open(env: Env, { files, engine }: EmptyDisk): Promise<Workspace> {
    await using onFailure = new AsyncDisposableStack();
    onFailure.adopt(engine, closeQuietly);
    const values = { env, files, settings: VALUE_LOG_SETTINGS, layout: ROW_LAYOUT };
    const opened = new RangeMappedEngine(await openValueLogEngine(await openChecksumEngine(engine), values));
    // Unlike a node, a restore fails if the disk is full.
    opened.stopWaiting();
    onFailure.move();
    return new Workspace(env, opened);
  }

  newReplicaId(): number {
    return ++this.lastReplicaId;
  }

  /** There are no peers to tell. */
  announceStall(): void {}

  readonly fatal = (error: unknown): void => {
    this.failure ??= error;
  };

  throwIfFailed(): void {
    if (this.failure !== undefined) throw this.failure;
  }

  async close(): Promise<void> {
    await closeInOrder([() => this.checkpointer.close(), () => this.engine.close()]);
  }
}
