/**
 * Preloaded into a node by `pinned-buffers.test.ts`. Gives the slabs of the buffer pool a size that no other buffer
 * has, and on SIGUSR2 writes the number of live slabs to a file.
 */
import { renameSync, writeFileSync } from 'node:fs';
import { queryObjects } from 'node:v8';

Object.defineProperty(Buffer, 'poolSize', { get: () => Number(process.env.PROBE_SLAB_BYTES), set: () => {} });

process.on('SIGUSR2', () => {
  const size = new RegExp(`\\[byteLength\\]: ${Buffer.allocUnsafe(1).buffer.byteLength}\\b`);
  const slabs = queryObjects(ArrayBuffer, { format: 'summary' }).filter((summary) => size.test(summary));
  const path = process.env.PROBE_FILE!;
  writeFileSync(`${path}.tmp`, `${slabs.length}`);
  renameSync(`${path}.tmp`, path);
});
