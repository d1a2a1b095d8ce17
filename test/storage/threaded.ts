/** Opens the engine of a node, with its storage thread, in a directory. */
import assert from 'node:assert/strict';
import { createEngineOpener } from '../../src/node/disk/engine-lifecycle.js';
import type { Engine } from '../../src/storage/engine/engine.js';
import { nodeFiles } from '../../src/storage/node-files.js';
import { VALUE_LOG_SETTINGS, type ValueLogOwner } from '../../src/storage/values/options.js';
import { realEnv } from '../../testkit/real-env.js';

const OPTIONS = {
  openFilesMax: 100,
  indexBytesMax: 1024 * 1024,
  writeBufferBytes: 1024 * 1024,
  freeBytesMin: 0,
  reopenFreeBytesMin: 0,
  inlineReadMicros: 1000,
};

export function openThreaded(
  dataDir: string,
  owner: Partial<ValueLogOwner> = {},
  options: { readonly logFileBytesMax?: number } = {},
): Promise<Engine> {
  const disk = { dataDir, files: nodeFiles(dataDir) };
  const opener = createEngineOpener(disk, { ...OPTIONS, ...options }, realEnv, assert.ifError);
  return opener.openEngine({ settings: VALUE_LOG_SETTINGS, ...owner });
}
