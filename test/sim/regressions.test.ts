/** Deterministic regression tests for bugs that random simulation runs found. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { type Env, silentLog, withJobs } from '../../src/runtime/env.js';
import { type Random, seededRandom } from '../../src/runtime/random.js';
import { SlotClock } from '../../src/slot/model/slot-clock.js';
import type { BinlogOptions } from '../../src/storage/binlog/binlog.js';
import { type OpenedBinlog, openBinlog } from '../../src/storage/binlog/recovery.js';
import { SimFiles } from './sim-files.js';

const OPTIONS: BinlogOptions = {
  segmentBytes: 1 << 20,
  binlogBytesMax: 1 << 30,
  freeBytesMin: 0,
  onPinned: () => {},
};

function open(files: SimFiles): Promise<OpenedBinlog> {
  return openBinlog(files, OPTIONS, () => 0);
}

test('data found by recovery survives an immediate power failure, even if the killed process never synced it', async () => {
  const descriptor = { kind: 'birth', replicaId: 1, descriptor: Buffer.from('birth') } as const;
  const data = Buffer.from('written, not synced');
  const entries = {
    kind: 'entries',
    replicaId: 1,
    entries: [{ index: 1, term: 1, kind: 'command', data }],
  } as const;
  let syncsLeft = Number.POSITIVE_INFINITY;
  // After the first batches, syncs never complete. The process is killed at that point.
  const files = new SimFiles((label, run) => {
    if (!label.startsWith('sync ') || syncsLeft-- > 0) queueMicrotask(run);
  });
  const { binlog } = await open(files);
  await binlog.append([descriptor]);
  syncsLeft = 0;
  void binlog.append([entries]);
  await new Promise((resolve) => setImmediate(resolve));
  files.kill();
  const found = await open(files.incarnation((_label, run) => queueMicrotask(run)));
  assert.equal(found.replicas.get(1)?.lastIndex, 1);
  files.crash(seededRandom(1), 'drop');
  const afterPowerCut = await open(files.incarnation((_label, run) => queueMicrotask(run)));
  assert.equal(afterPowerCut.replicas.get(1)?.lastIndex, 1);
});

test('slot time keeps pace with the clock, however long an entry takes and however closely entries follow', () => {
  let nowMs = 5000;
  const env: Env = withJobs({
    monotonicMs: () => nowMs,
    cachedMonotonicMs: () => nowMs,
    wallMs: () => 1_000_000 + nowMs,
    after: () => ({ cancel: () => {} }),
    defer: () => {},
    loopIterationMs: () => 0,
    random: seededRandom(1) as Random,
    log: silentLog,
  });
  const clock = new SlotClock(env);
  clock.becomeLeader();
  const firstMs = clock.nextStamp();
  let stamp = firstMs;
  for (let entry = 0; entry < 100; entry++) {
    nowMs += 50.7;
    clock.observe(stamp);
    stamp = clock.nextStamp();
  }
  assert.ok(Math.abs(stamp - firstMs - 5070) <= 1, `${stamp - firstMs} ms of 5070`);
});
