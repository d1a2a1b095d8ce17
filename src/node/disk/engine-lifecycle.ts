/**
 * Lifecycle of a node's storage engine: the engine is opened in its own thread if its directory is intact, and
 * replaced if it is corrupt.
 *
 * A corrupt block in a table file stops the process (`storage/engine/level-scrub.ts`). The next startup then verifies
 * all tables and removes the bad blocks (`node/disk/engine-repair.ts`).
 */

import { writeFileSync } from 'node:fs';
import { access, rm } from 'node:fs/promises';
import { join } from 'node:path';
import { setFlagsFromString } from 'node:v8';
import { Worker } from 'node:worker_threads';
import type { Env } from '../../runtime/env.js';
import { ROW_LAYOUT } from '../../slot/state/row-layout.js';
import type { Engine } from '../../storage/engine/engine.js';
import { quarantineEngine } from '../../storage/engine/engine-directory.js';
import { lowerCompactionPriority } from '../../storage/engine/level-process.js';
import type { Files } from '../../storage/files.js';
import { openThreadedEngine } from '../../storage/thread/threaded-engine.js';
import type { ValueLogOwner } from '../../storage/values/options.js';
import { closeQuietly } from '../../util/closing.js';
import { CORRUPTION_FILE } from '../replicas/corrupt-replicas.js';
import type { NodeRuntime } from '../runtime.js';
import { type EngineOptions, SCRATCH_DIRECTORY, type StorageThreadData } from './storage-thread-data.js';

export type EngineOpener = Required<Pick<NodeRuntime, 'openEngine' | 'replaceEngine'>>;

/** The storage of a node process. */
export interface NodeDisk {
  readonly files: Files;
  engine(env: Env, fatal: (error: unknown) => void): EngineOpener;
}

/** If this file exists, the next startup verifies every table file. */
const SUSPECT_FILE = 'engine.suspect';
/** A smaller young generation saves memory, but promotes the rows of each scan step and batch. */
const THREAD_SEMI_SPACE_MIB = { smallNode: 1, other: 4 };

/**
 * Makes the next startup verify every table file. Called when engine corruption stops the process. The marker
 * file is not synced: if it is lost, the corruption is simply detected again.
 */
export function markEngineSuspect(dataDir: string): void {
  writeFileSync(join(dataDir, SUSPECT_FILE), '');
}

export function createEngineOpener(
  { dataDir, files }: { readonly dataDir: string; readonly files: Files },
  options: EngineOptions,
  env: Env,
  fatal: (error: unknown) => void,
): EngineOpener {
  const path = join(dataDir, 'engine');
  const open = (owner: ValueLogOwner, isSuspect: boolean): Promise<Engine> => {
    const workerData: StorageThreadData = { dataDir, options, valueLog: owner.settings, isSuspect };
    const thread = startThread(workerData);
    return openThreadedEngine(thread, { ...owner, env, files, layout: ROW_LAYOUT, path, fatal });
  };
  let priorityLowered: Promise<void> | undefined;
  return {
    openEngine: async (owner) => {
      priorityLowered ??= lowerCompactionPriority(join(dataDir, SCRATCH_DIRECTORY)).catch((error) =>
        env.log.warn(
          'failed to lower the priority of the compaction thread; compactions run at normal priority',
          {
            why: String(error),
          },
        ),
      );
      await priorityLowered;
      const isSuspect =
        (await exists(join(dataDir, CORRUPTION_FILE))) || (await exists(join(dataDir, SUSPECT_FILE)));
      await using onFailure = new AsyncDisposableStack();
      const engine = onFailure.adopt(await open(owner, isSuspect), closeQuietly);
      await rm(join(dataDir, SUSPECT_FILE), { force: true });
      onFailure.move();
      return engine;
    },
    replaceEngine: async (owner) => {
      env.log.warn('moved the corrupt storage engine to a quarantine directory', {
        folder: await quarantineEngine(path),
      });
      return open(owner, false);
    },
  };
}

/** The thread has few live objects. V8's flag for the node's own heap would override `resourceLimits`. */
function startThread(workerData: StorageThreadData): Worker {
  const semiSpaceMib = THREAD_SEMI_SPACE_MIB[workerData.options.isSmallNode ? 'smallNode' : 'other'];
  setFlagsFromString(`--max-semi-space-size=${semiSpaceMib}`);
  return new Worker(new URL('./storage-thread.js', import.meta.url), { workerData });
}

async function exists(path: string): Promise<boolean> {
  return access(path).then(
    () => true,
    () => false,
  );
}
