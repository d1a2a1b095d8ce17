/**
 * The engine of a node process: opened when its folder is intact, replaced when it isn't, and checked while it runs.
 *
 * A large engine's tables (LevelDB's files) are checked after it has opened: slowly, in turn, each once. Tables that this process wrote are not
 * checked. A damaged block stops the process. Its next start checks everything and puts the engine aside, and every replica is rebuilt.
 */
import { writeFileSync } from 'node:fs';
import { access, rm } from 'node:fs/promises';
import { join } from 'node:path';
import { type Env, pause } from '../../runtime/env.js';
import { isDamage } from '../../storage/corruption.js';
import type { Engine } from '../../storage/engine/engine.js';
import { openEngineFolder, putEngineAside, scrubTables } from '../../storage/engine/engine-directory.js';
import type { LevelEngineOptions } from '../../storage/engine/level-engine.js';
import { lowerCompaction, useUpMaps } from '../../storage/engine/level-process.js';
import type { Files } from '../../storage/files.js';
import { DAMAGE_FILE } from '../replicas/corrupt-replicas.js';

/** How a node's engine is opened. */
export interface EngineFolder {
  openEngine(): Promise<Engine>;
  /** Puts the present engine aside, and makes an empty one. */
  renewEngine(): Promise<Engine>;
}

/** The storage of a node process. */
export interface NodeDisk {
  readonly files: Files;
  engine(env: Env, fatal: (why: unknown) => void): EngineFolder;
}

/** Pause between two tables of about 2 MiB: some 40 MiB/s. */
const SCRUB_PAUSE_MS = 50;
/** While this file exists, the next start checks every table. */
const SUSPECT_FILE = 'engine.suspect';

/** Called when damage in the engine stops the process. The file is not synced: if it is lost, the damage is found again. */
export function suspectEngine(dataDir: string): void {
  writeFileSync(join(dataDir, SUSPECT_FILE), '');
}

export function engineOf(
  dataDir: string,
  options: LevelEngineOptions,
  env: Env,
  fatal: (why: unknown) => void,
): EngineFolder {
  const path = join(dataDir, 'engine');
  let closed = false;
  const scrub = async (tables: readonly string[]): Promise<void> => {
    const rest = (): Promise<void> => pause(env, SCRUB_PAUSE_MS);
    await scrubTables(path, tables, rest, () => closed);
    if (tables.length > 0 && !closed)
      env.log.info('all tables of the engine are whole', { tables: tables.length });
  };
  const aside = join(dataDir, 'engine-process');
  const warnOf = (what: string) => (why: unknown) => env.log.warn(what, { why: String(why) });
  const unmap = (): Promise<void> =>
    useUpMaps(aside).catch(warnOf('tables of the engine are mapped into memory'));
  const onRepaired = (rows: number): void =>
    env.log.info('rewrote engine rows that an earlier release may have left at risk of stale reads', {
      rows,
    });
  const open = async (suspect: boolean): Promise<Engine> => {
    const { engine, unchecked } = await openEngineFolder(path, {
      ...options,
      onLargeTables: unmap,
      onRepaired,
      suspect,
    });
    void scrub(unchecked).catch((why) => {
      if (isDamage(why)) env.log.error('the engine is damaged', { damage: why.message });
      fatal(why);
    });
    return engine;
  };
  return {
    openEngine: async () => {
      await lowerCompaction(aside).catch(warnOf('the engine compacts at full priority'));
      const suspect =
        (await exists(join(dataDir, DAMAGE_FILE))) || (await exists(join(dataDir, SUSPECT_FILE)));
      const engine = await open(suspect);
      await rm(join(dataDir, SUSPECT_FILE), { force: true });
      return engine;
    },
    renewEngine: async () => {
      closed = true;
      env.log.warn('the damaged engine was put aside', { folder: await putEngineAside(path) });
      closed = false;
      return open(false);
    },
  };
}

async function exists(path: string): Promise<boolean> {
  return access(path).then(
    () => true,
    () => false,
  );
}
