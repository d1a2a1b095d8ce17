/**
 * Tests the binlog on a real file system. The files of a killed process, including preallocated zeros, must
 * recover to the acknowledged state.
 */
import assert from 'node:assert/strict';
import { mkdir, rm, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { test } from 'node:test';
import { BINLOG_DIRECTORY } from '../../src/storage/binlog/segment.js';
import { nodeFiles } from '../../src/storage/node-files.js';
import { temporaryDirectory } from '../../testkit/directories.js';
import { append, descriptor, entryRange, hardState, open } from './log-model.js';

const small = { segmentBytes: 20_000, binlogBytesMax: 60_000 };

test('a binlog that was never closed recovers and continues, across rolls, purges and both sync modes', async () => {
  const root = temporaryDirectory();
  const opened: { close(): Promise<void> }[] = [];
  let applied = 0;
  try {
    for (const [restart, sync] of (['onWrite', 'onCall', 'onWrite'] as const).entries()) {
      const appliedIndexOf = ({ replicaId }: { replicaId: number }): number =>
        replicaId === 1 ? applied : 0;
      const { binlog, replicas, corruption, tornBytes } = await open(
        nodeFiles(root, { sync }),
        appliedIndexOf,
        small,
      );
      opened.push(binlog);
      assert.deepEqual(corruption, []);
      assert.equal(tornBytes, 0, 'preallocated zeros are a clean end');
      if (restart === 0) await binlog.append([descriptor(1), descriptor(2), append(2, entryRange(1, 2, 1))]);
      else assert.equal(replicas.get(1)?.lastIndex, restart * 300);
      const first = restart * 300 + 1;
      for (let i = first; i < first + 300; i += 3) {
        await binlog.append([
          append(1, entryRange(i, i + 2, restart + 1, 'x'.repeat(100))),
          hardState(2, i, 5),
        ]);
      }
      assert.deepEqual(await binlog.read(2, 1, 1e6), entryRange(1, 2, 1));
      applied = first + 250;
      binlog.release(1, applied);
      for (let pass = 0; pass < 3; pass++) await binlog.purge();
      assert.ok(binlog.sizeBytes <= small.binlogBytesMax);
    }
    const { binlog, replicas } = await open(
      nodeFiles(root),
      ({ replicaId }) => (replicaId === 1 ? applied : 0),
      small,
    );
    opened.push(binlog);
    assert.deepEqual(replicas.get(1)?.entries, entryRange(applied + 1, 900, 3, 'x'.repeat(100)));
    assert.deepEqual(replicas.get(2)?.hardState, { term: 898, votedFor: 5, commit: 0 });
  } finally {
    for (const binlog of opened) await binlog.close();
    await rm(root, { recursive: true });
  }
});

test('startup deletes a temporary file left by a crash', async () => {
  const root = temporaryDirectory();
  try {
    await mkdir(join(root, BINLOG_DIRECTORY));
    await writeFile(join(root, BINLOG_DIRECTORY, '.00000001.cat.tmp'), 'half');
    const { binlog } = await open(nodeFiles(root), () => 0, small);
    await binlog.append([descriptor(1)]);
    await binlog.close();
    assert.deepEqual(await nodeFiles(root).list(BINLOG_DIRECTORY), ['00000001.seg']);
  } finally {
    await rm(root, { recursive: true });
  }
});
