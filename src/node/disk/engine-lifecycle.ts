/**
 * Lifecycle of a node's storage engine (LevelDB): the engine is opened if its directory is intact, replaced
 * if it is corrupt, and scrubbed while it runs.
 *
 * The table files (SSTables) of a large engine are verified in the background after it has opened:
 * one at a time, and each only once. Tables written by this process are not verified. A corrupt block stops
 * the process. The next startup then verifies all tables and removes the bad blocks
 * (`node/disk/engine-repair.ts`).
 */

import { writeFileSync } from 'node:fs';
import { access, rm } from 'node:fs/promises';
import { join } from 'node:path';
import type { Env } from '../../runtime/env.js';
import type { Job } from '../../runtime/jobs/job.js';
import { isCorruption } from '../../storage/corruption.js';
import type { Engine } from '../../storage/engine/engine.js';
import { openEngineDirectory, quarantineEngine } from '../../storage/engine/engine-directory.js';
import { checkTableFile } from '../../storage/engine/level-check.js';
import type { LevelEngineOptions } from '../../storage/engine/level-engine.js';
import { exhaustMmapLimit, lowerCompactionPriority } from '../../storage/engine/level-process.js';
import type { Files } from '../../storage/files.js';
import { CORRUPTION_FILE } from '../replicas/corrupt-replicas.js';

/** Opens or replaces a node's engine. */
export interface EngineOpener {
  openEngine(): Promise<Engine>;
  /** Moves the current engine to a quarantine directory and creates an empty one. */
  replaceEngine(): Promise<Engine>;
}

/** The storage of a node process. */
export interface NodeDisk {
  readonly files: Files;
  engine(env: Env, fatal: (error: unknown) => void): EngineOpener;
}

/** If this file exists, the next startup verifies every table file. */
const SUSPECT_FILE = 'engine.suspect';

/**
 * Makes the next startup verify every table file. Called when engine corruption stops the process. The marker
 * file is not synced: if it is lost, the corruption is simply detected again.
 */
export function markEngineSuspect(dataDir: string): void {
  writeFileSync(join(dataDir, SUSPECT_FILE), '');
}

export function createEngineOpener(
  dataDir: string,
  options: LevelEngineOptions,
  env: Env,
  fatal: (error: unknown) => void,
): EngineOpener {
  const path = join(dataDir, 'engine');
  let scrubJob: Job | undefined;
  const scratchPath = join(dataDir, 'engine-process');
  const warnOnError = (message: string) => (error: unknown) => env.log.warn(message, { why: String(error) });
  const disableMmap = (): Promise<void> =>
    exhaustMmapLimit(scratchPath).catch(
      warnOnError('failed to disable memory mapping of engine table files'),
    );
  const onRepaired = (rows: number): void =>
    env.log.info(
      'rewrote storage engine rows that were written by an earlier release, to prevent stale reads',
      {
        rows,
      },
    );
  const open = async (suspect: boolean): Promise<Engine> => {
    const { engine, unchecked } = await openEngineDirectory(path, {
      ...options,
      onLargeTables: disableMmap,
      onRepaired,
      suspect,
    });
    scrubJob?.cancel();
    scrubJob = env.jobs.open({ kind: 'scrub', subject: 'table files' });
    scrubJob
      .run((job) => scrub(env, path, unchecked, job))
      .catch((error) => {
        if (isCorruption(error)) env.log.error('the storage engine is corrupt', { damage: error.message });
        fatal(error);
      });
    return engine;
  };
  return {
    openEngine: async () => {
      await lowerCompactionPriority(scratchPath).catch(
        warnOnError(
          'failed to lower the priority of the compaction thread; compactions run at normal priority',
        ),
      );
      const suspect =
        (await exists(join(dataDir, CORRUPTION_FILE))) || (await exists(join(dataDir, SUSPECT_FILE)));
      const engine = await open(suspect);
      await rm(join(dataDir, SUSPECT_FILE), { force: true });
      return engine;
    },
    replaceEngine: async () => {
      scrubJob?.cancel();
      env.log.warn('moved the corrupt storage engine to a quarantine directory', {
        folder: await quarantineEngine(path),
      });
      return open(false);
    },
  };
}

async function scrub({ log }: Env, path: string, tables: readonly string[], job: Job): Promise<void> {
  for (const name of tables) {
    await checkTableFile(join(path, name));
    job.progress(job.done + 1, tables.length);
    await job.yield();
  }
  if (tables.length > 0)
    log.info('engine scrub finished; all table files are intact', { tables: tables.length });
}

async function exists(path: string): Promise<boolean> {
  return access(path).then(
    () => true,
    () => false,
  );
}
