/**
 * Preloaded into a node by `pinned-buffers.test.ts`. Makes the slabs of the buffer pool so large that pinned ones
 * stand out, and on SIGUSR2 writes the size of the live buffers to a file.
 */
import { renameSync, writeFileSync } from 'node:fs';
import { setTimeout as sleep } from 'node:timers/promises';
import { setFlagsFromString } from 'node:v8';
import { runInNewContext } from 'node:vm';

Object.defineProperty(Buffer, 'poolSize', { get: () => Number(process.env.PROBE_SLAB_BYTES), set: () => {} });

process.on('SIGUSR2', async () => {
  setFlagsFromString('--expose-gc');
  // The memory of dead buffers is released in the background.
  for (let round = 0; round < 2; round++) {
    runInNewContext('gc')();
    await sleep(100);
  }
  const path = process.env.PROBE_FILE!;
  writeFileSync(`${path}.tmp`, `${process.memoryUsage().arrayBuffers}`);
  renameSync(`${path}.tmp`, path);
});
