/** Opens the storage engine of a stopped node, with its value log, so that a test can inspect or change its rows. */
import { dirname } from 'node:path';
import { silentLog } from '../src/runtime/env.js';
import { systemEnv } from '../src/runtime/system-env.js';
import { ROW_LAYOUT } from '../src/slot/state/row-layout.js';
import { openChecksumEngine } from '../src/storage/engine/checksum-engine.js';
import type { Engine } from '../src/storage/engine/engine.js';
import { openLevelEngine } from '../src/storage/engine/level-engine.js';
import { nodeFiles } from '../src/storage/node-files.js';
import { VALUE_LOG_SETTINGS } from '../src/storage/values/options.js';
import { openValueLogEngine } from '../src/storage/values/value-log-engine.js';

/** `path` is the `engine` directory in the node's data directory. */
export async function openStoppedEngine(path: string): Promise<Engine> {
  return openValueLogEngine(await openChecksumEngine(await openLevelEngine(path)), {
    env: systemEnv(silentLog),
    files: nodeFiles(dirname(path)),
    settings: VALUE_LOG_SETTINGS,
    layout: ROW_LAYOUT,
  });
}
