/**
 * The entry point of a node's storage thread (docs/internals/engine.md). It verifies and opens the engine's directory,
 * and then serves the calls of the node's event loop.
 */

import { join } from 'node:path';
import { parentPort, workerData } from 'node:worker_threads';
import type { Env } from '../../runtime/env.js';
import { systemEnv } from '../../runtime/system-env.js';
import type { Engine } from '../../storage/engine/engine.js';
import { openEngineDirectory } from '../../storage/engine/engine-directory.js';
import { exhaustMmapLimit } from '../../storage/engine/level-process.js';
import { openReopeningEngine } from '../../storage/engine/reopening-engine.js';
import type { InlinePolicy } from '../../storage/file-reader.js';
import { nodeFiles } from '../../storage/node-files.js';
import { EngineServer, type Host } from '../../storage/thread/engine-server.js';
import { configureBuffers } from '../../util/bytes.js';
import { inlinePolicy, openEngineStack } from './engine-stack.js';
import { SCRATCH_DIRECTORY, type StorageThreadData } from './storage-thread-data.js';

const { dataDir, options, valueLog, isSuspect } = workerData as StorageThreadData;

function openDatabase({ log }: Env, host: Host, readInline: InlinePolicy, suspect: boolean): Promise<Engine> {
  return openEngineDirectory(join(dataDir, 'engine'), {
    ...options,
    suspect,
    readInline,
    onLookupsDisabled: (error) =>
      log.warn("cannot follow the storage engine's files; reads are slower until the node restarts", {
        why: String(error),
      }),
    owner: host.database,
    onLargeTables: () =>
      exhaustMmapLimit(join(dataDir, SCRATCH_DIRECTORY)).catch((error) =>
        log.warn('failed to disable memory mapping of engine table files', { why: String(error) }),
      ),
    onRepaired: (rows) =>
      log.info(
        'rewrote storage engine rows that were written by an earlier release, to prevent stale reads',
        {
          rows,
        },
      ),
  });
}

configureBuffers();
new EngineServer(parentPort!, async (host) => {
  const env = systemEnv(host.log);
  const files = { ...nodeFiles(dataDir), remove: host.removeFile };
  // The tree is far smaller than the values, so it is often cached when they are not.
  const readTree = inlinePolicy(env, options);
  const readInline = inlinePolicy(env, options);
  let opens = 0;
  const tree = await openReopeningEngine({
    env,
    open: () => openDatabase(env, host, readTree, isSuspect && opens++ === 0),
    freeBytes: files.freeBytes,
    reopenFreeBytesMin: options.reopenFreeBytesMin,
  });
  const deps = { env, files, settings: valueLog, listener: host.listener };
  return { engine: await openEngineStack(tree, deps, readInline), readInline };
});
