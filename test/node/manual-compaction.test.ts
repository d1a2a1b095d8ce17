/** Tests a node's part of `talus compact`: concurrent requests, and a shutdown during the compaction. */

import assert from 'node:assert/strict';
import { test } from 'node:test';
import { ManualCompaction } from '../../src/node/disk/manual-compaction.js';
import type { CompactionProgress } from '../../src/rpc/services/storage-service.js';
import { silentLog } from '../../src/runtime/env.js';
import { JobScheduler } from '../../src/runtime/jobs/scheduler.js';

/** Returns a compaction of a fake node. Each engine compaction runs until its entry in `finish` is called. */
function setUp() {
  const finish: (() => void)[] = [];
  const node = {
    stopping: false,
    binlog: { rotate: async () => {}, purge: async () => {}, sizeBytes: 100 },
    engine: {},
    checkpointer: { runRound: async () => {}, compact: () => new Promise<void>((done) => finish.push(done)) },
    replicas: { all: [] },
  };
  const clock = { monotonicMs: () => 0, defer: queueMicrotask, after: () => ({ cancel: () => {} }) };
  const compaction = new ManualCompaction({
    env: { ...clock, log: silentLog, jobs: new JobScheduler(clock) },
    node: () => node,
    measureDiskUsage: async () => node.binlog.sizeBytes,
    backupsNeedLog: () => false,
  });
  const follow = async (): Promise<CompactionProgress | undefined> => {
    let last: CompactionProgress | undefined;
    for await (const progress of compaction.follow()) last = progress;
    return last;
  };
  return { node, finish, follow };
}

const settle = (): Promise<void> => new Promise((resolve) => setImmediate(resolve));

test('a second request follows the running compaction, and a later one starts a new compaction', async () => {
  const { node, finish, follow } = setUp();
  const first = follow();
  await settle();
  node.binlog.sizeBytes = 10;
  const second = follow();
  await settle();
  finish[0]!();
  const expected = { bytesBefore: 100, bytes: 10, retainsBackupLog: false, done: true };
  assert.deepEqual(await Promise.all([first, second]), [expected, expected]);
  assert.equal(finish.length, 1);
  const third = follow();
  await settle();
  finish[1]!();
  assert.equal((await third)?.bytesBefore, 10);
});

test('a compaction that a shutdown interrupts is not reported as done', async () => {
  const { node, finish, follow } = setUp();
  const result = follow();
  await settle();
  node.stopping = true;
  finish[0]!();
  await assert.rejects(result, /the node is shutting down/);
});
