/** Tests the binlog's append and read paths: group commit, ordering, lazy records and fatal errors. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { seededRandom } from '../../src/runtime/random.js';
import { DISK_CRITICAL, DISK_LOW, DISK_OK } from '../../src/storage/disk-space.js';
import { InvariantError } from '../../src/util/assert.js';
import { SimFiles } from '../sim/sim-files.js';
import { append, descriptor, entry, entryRange, hardState, open } from './log-model.js';

/** Returns a simulated disk that performs one operation per call of `step`. */
function steppedDisk(): {
  files: SimFiles;
  operations: { label: string; run: () => void }[];
  step: () => Promise<string>;
} {
  const operations: { label: string; run: () => void }[] = [];
  const files = new SimFiles((label, run) => {
    if (label === 'freeBytes') queueMicrotask(run);
    else operations.push({ label, run });
  });
  const step = async (): Promise<string> => {
    await settle();
    const operation = operations.shift();
    operation?.run();
    await settle();
    return operation?.label ?? 'nothing';
  };
  return { files, operations, step };
}

const settle = (): Promise<void> => new Promise((resolve) => setImmediate(resolve));

async function steppedLog(): Promise<{
  files: SimFiles;
  operations: { label: string; run: () => void }[];
  step: () => Promise<string>;
  binlog: Awaited<ReturnType<typeof open>>['binlog'];
}> {
  const disk = steppedDisk();
  const opening = open(disk.files);
  for (let label = await disk.step(); label !== 'nothing'; label = await disk.step());
  const { binlog } = await opening;
  const created = binlog.append([1, 2, 3].map((id) => descriptor(id)));
  for (let label = await disk.step(); label !== 'nothing'; label = await disk.step());
  await created;
  return { ...disk, binlog };
}

test('a new binlog syncs its segment header, directory and bounds file before the first batch', async () => {
  const { files, step } = steppedDisk();
  const opening = open(files);
  for (let label = await step(); label !== 'nothing'; label = await step());
  const { binlog } = await opening;
  let durable = false;
  void binlog.append([descriptor(1)]).then(() => {
    durable = true;
  });
  const seen: string[] = [];
  while (!durable) seen.push(await step());
  const path = 'binlog/00000001.seg';
  assert.deepEqual(seen, [
    `create ${path}`,
    `append ${path}`,
    `sync ${path}`,
    'syncDirectory binlog',
    'write binlog-bounds.json.tmp',
    'sync binlog-bounds.json.tmp',
    'rename binlog-bounds.json.tmp',
    'syncDirectory .',
    `append ${path}`,
    `sync ${path}`,
  ]);
});

test('concurrent appends share one write and one sync, and are durable only after the sync', async () => {
  const { binlog, step } = await steppedLog();
  const before = { ...binlog.stats };
  const durable: number[] = [];
  for (const id of [1, 2, 3])
    void binlog.append([append(id, entryRange(1, 2, 1))]).then(() => durable.push(id));
  assert.match(await step(), /^append/);
  assert.deepEqual(durable, []);
  assert.match(await step(), /^sync/);
  assert.deepEqual(durable, [1, 2, 3]);
  assert.equal(await step(), 'nothing');
  const { batches, records, entries } = binlog.stats;
  const more = [batches - before.batches, records - before.records, entries - before.entries];
  assert.deepEqual(more, [1, 3, 6]);
});

test('appends made while a batch is in flight form the next batch, in order', async () => {
  const { binlog, step, operations } = await steppedLog();
  const durable: string[] = [];
  const note = (name: string) => () => void durable.push(name);
  void binlog.append([append(1, [entry(1, 1)])]).then(note('a'));
  assert.match(await step(), /^append/);
  void binlog.append([append(1, [entry(2, 1)])]).then(note('b'));
  void binlog.append([append(2, [entry(1, 1)])]).then(note('c'));
  await settle();
  assert.equal(operations.length, 1, 'only the sync is in flight');
  await step();
  assert.deepEqual(durable, ['a']);
  await step();
  await step();
  assert.deepEqual(durable, ['a', 'b', 'c']);
});

test('lazy records need no sync of their own, and are written with the next append', async () => {
  const { binlog, step } = await steppedLog();
  let lazy = false;
  void binlog.append([hardState(1, 1, 0, 1)], { lazy: true }).then(() => {
    lazy = true;
  });
  assert.equal(await step(), 'nothing');
  void binlog.append([hardState(2, 5, 7)]);
  assert.match(await step(), /^append/);
  assert.match(await step(), /^sync/);
  assert.equal(lazy, true);
});

test('lazy records are flushed when too many accumulate, and on close', async () => {
  const files = new SimFiles();
  const { binlog } = await open(files);
  await binlog.append([descriptor(1)]);
  const first = binlog.append([hardState(1, 1)], { lazy: true });
  for (let commit = 0; commit < 3000; commit++) {
    void binlog.append([hardState(1, 1, 0, commit)], { lazy: true });
  }
  await first;
  const last = binlog.append([hardState(1, 2, 9)], { lazy: true });
  await binlog.close();
  await last;
  await assert.rejects(binlog.append([hardState(1, 3)]), /closed/);
  const { replicas } = await open(files.incarnation());
  assert.deepEqual(replicas.get(1)?.hardState, { term: 2, votedFor: 9, commit: 0 });
});

test('a failed sync rejects the current batch, all queued appends and all later ones', async () => {
  const { binlog, step, files } = await steppedLog();
  const outcomes = [append(1, [entry(1, 1)]), append(2, [entry(1, 1)])].map((record) =>
    binlog.append([record]),
  );
  await step();
  outcomes.push(binlog.append([append(3, [entry(1, 1)])]));
  const lazy = binlog.append([hardState(3, 1)], { lazy: true });
  files.fault = (label) => (label.startsWith('sync') ? new Error('EIO') : undefined);
  const settled = Promise.allSettled([...outcomes, lazy]);
  await step();
  files.fault = () => undefined;
  for (const outcome of await settled) assert.equal(outcome.status, 'rejected');
  await assert.rejects(binlog.append([append(1, [entry(1, 1)])]), /EIO/);
  assert.equal(await step(), 'nothing', 'no further disk operations follow');
});

test('entries are read back from disk across batches, replicas, terms and segments', async () => {
  const { binlog } = await open(new SimFiles(), undefined, { binlogBytesMax: 1e9 });
  await binlog.append([descriptor(1), descriptor(2)]);
  const written: Record<number, ReturnType<typeof entryRange>> = { 1: [], 2: [] };
  for (let index = 1; index <= 400; index += 4) {
    for (const id of [1, 2]) {
      const entries = entryRange(index, index + 3, 1 + Math.floor(index / 50) * id, 'x'.repeat(index % 90));
      written[id]!.push(...entries);
      await binlog.append([append(id, entries)]);
    }
  }
  for (const id of [1, 2]) {
    for (const from of [1, 2, 50, 399, 400]) {
      assert.deepEqual(await binlog.read(id, from, 1e9), written[id]!.slice(from - 1));
    }
    assert.deepEqual(
      await binlog.read(id, 1, 0),
      written[id]!.slice(0, 1),
      'a read returns at least one entry',
    );
    const some = await binlog.read(id, 200, 300);
    assert.ok(some.length > 1 && some.length < 30);
    assert.deepEqual(await binlog.read(id, 401, 100), []);
  }
  assert.deepEqual(await binlog.read(9, 1, 100), []);
});

test('a read waits for entries whose batch is still in flight', async () => {
  const { binlog, step } = await steppedLog();
  void binlog.append([append(1, entryRange(1, 3, 1))]);
  await settle();
  const reading = binlog.read(1, 1, 1e6);
  for (let label = await step(); label !== 'nothing'; label = await step());
  assert.deepEqual(await reading, entryRange(1, 3, 1));
});

test('overlapping entries replace the log suffix, for reads and after a restart', async () => {
  const files = new SimFiles();
  const { binlog } = await open(files);
  await binlog.append([descriptor(1), append(1, entryRange(1, 10, 1))]);
  await binlog.append([append(1, entryRange(5, 6, 2)), append(1, entryRange(7, 7, 3))]);
  const expected = [...entryRange(1, 4, 1), ...entryRange(5, 6, 2), ...entryRange(7, 7, 3)];
  assert.deepEqual(await binlog.read(1, 1, 1e6), expected);
  files.kill();
  const { replicas } = await open(files.incarnation());
  const found = replicas.get(1)!;
  assert.deepEqual(found.entries, expected);
  assert.deepEqual(found.terms, [
    { from: 1, term: 1 },
    { from: 5, term: 2 },
    { from: 7, term: 3 },
  ]);
  assert.equal(found.lastIndex, 7);
});

test('recovery reports the size of the retained entries by index', async () => {
  const files = new SimFiles();
  const { binlog } = await open(files);
  const large = (index: number) => ({ ...entry(index, 1), data: Buffer.alloc(100_000) });
  await binlog.append([descriptor(1), descriptor(2)]);
  for (let index = 1; index <= 5; index++) await binlog.append([append(1, [large(index)])]);
  files.kill();
  const { replicas } = await open(files.incarnation(), () => 5);
  const { runs } = replicas.get(1)!;
  assert.equal(runs.at(-1)!.last, 5);
  assert.ok(runs.every(({ last }, at) => last > (runs[at - 1]?.last ?? 0)));
  const bytes = runs.reduce((sum, run) => sum + run.bytes, 0);
  assert.ok(bytes > 500_000 && bytes < 501_000, `${bytes}`);
  assert.deepEqual(replicas.get(2)!.runs, []);
});

test('a snapshot record discards a conflicting log, and keeps the suffix of a matching one', async () => {
  const files = new SimFiles();
  const { binlog } = await open(files);
  const snapshot = (replicaId: number, index: number, term: number) =>
    ({ kind: 'snapshot', replicaId, index, term, metadata: Buffer.from(`at ${index}`) }) as const;
  await binlog.append([
    descriptor(1),
    descriptor(2),
    append(1, entryRange(1, 10, 1)),
    append(2, entryRange(1, 10, 1)),
  ]);
  await binlog.append([snapshot(1, 7, 2), append(1, entryRange(8, 9, 2)), snapshot(2, 7, 1)]);
  assert.deepEqual(await binlog.read(1, 8, 1e6), entryRange(8, 9, 2));
  assert.deepEqual(await binlog.read(1, 7, 1e6), []);
  files.kill();
  const { replicas } = await open(files.incarnation(), () => 7);
  assert.deepEqual(replicas.get(1)!.entries, entryRange(8, 9, 2));
  assert.deepEqual(replicas.get(1)!.snapshot, { index: 7, term: 2, metadata: Buffer.from('at 7') });
  assert.equal(replicas.get(1)!.compactedTerm, 2);
  assert.deepEqual(replicas.get(2)!.entries, entryRange(8, 10, 1));
});

test('recovery returns the unapplied entries, and the terms of all entries', async () => {
  const files = new SimFiles();
  const { binlog } = await open(files);
  await binlog.append([descriptor(1), hardState(1, 3, 5, 8)]);
  for (let i = 1; i <= 10; i++) await binlog.append([append(1, entryRange(i, i, 1 + Math.floor(i / 6)))]);
  await binlog.close();
  const queried: unknown[] = [];
  const { replicas } = await open(files.incarnation(), (replica) => {
    queried.push(replica);
    return 7;
  });
  assert.deepEqual(queried, [{ replicaId: 1, descriptor: Buffer.from('birth of 1'), snapshot: undefined }]);
  const found = replicas.get(1)!;
  assert.deepEqual(
    found.entries.map(({ index }) => index),
    [8, 9, 10],
  );
  assert.deepEqual(found.terms, [
    { from: 1, term: 1 },
    { from: 6, term: 2 },
  ]);
  assert.deepEqual(found.hardState, { term: 3, votedFor: 5, commit: 8 });
});

test('the binlog rejects a retracted vote, a gap in the log and a reused replica ID', async () => {
  const invalidRecords = [
    hardState(1, 4),
    hardState(1, 5, 8),
    hardState(1, 5, 0),
    append(1, entryRange(12, 12, 1)),
    append(1, entryRange(3, 3, 1)),
    append(1, []),
    append(9, entryRange(1, 1, 1)),
    { kind: 'snapshot', replicaId: 1, index: 2, term: 1, metadata: Buffer.alloc(0) } as const,
    { kind: 'tombstone', replicaId: 2, tombstone: Buffer.alloc(0) } as const,
    hardState(2, 1),
  ];
  for (const record of invalidRecords) {
    const { binlog } = await open(new SimFiles());
    await binlog.append([descriptor(1), descriptor(2), append(1, entryRange(1, 10, 1)), hardState(1, 5, 7)]);
    await binlog.append([{ kind: 'snapshot', replicaId: 1, index: 3, term: 1, metadata: Buffer.alloc(0) }]);
    await binlog.append([{ kind: 'tombstone', replicaId: 2, tombstone: Buffer.alloc(0) }]);
    await assert.rejects(binlog.append([record]), InvariantError, JSON.stringify(record));
    assert.throws(() => binlog.append([descriptor(2)]), InvariantError);
  }
});

test('lastReplicaId increases before the descriptor record is durable', async () => {
  const files = new SimFiles();
  const { binlog } = await open(files);
  assert.equal(binlog.lastReplicaId, 0);
  const pending = binlog.append([descriptor(1)]);
  assert.equal(binlog.lastReplicaId, 1);
  await Promise.all([pending, binlog.append([descriptor(5)])]);
  await binlog.close();
  const again = await open(files.incarnation());
  assert.equal(again.binlog.lastReplicaId, 5);
});

test('the disk state follows the free space, with hysteresis', async () => {
  const files = new SimFiles();
  files.capacityBytes = 1_000_000;
  const { binlog } = await open(files, undefined, { freeBytesMin: 500_000 });
  assert.equal(await binlog.sampleDiskState(), DISK_OK);
  files.capacityBytes = 400_000;
  assert.equal(await binlog.sampleDiskState(), DISK_LOW);
  files.capacityBytes = 520_000;
  assert.equal(await binlog.sampleDiskState(), DISK_LOW, 'the state stays low just above the watermark');
  files.capacityBytes = 240_000;
  assert.equal(await binlog.sampleDiskState(), DISK_CRITICAL);
  files.capacityBytes = 300_000;
  assert.equal(
    await binlog.sampleDiskState(),
    DISK_CRITICAL,
    'the state stays critical just above the reserve',
  );
  files.capacityBytes = 400_000;
  assert.equal(await binlog.sampleDiskState(), DISK_LOW);
  files.capacityBytes = 700_000;
  assert.equal(await binlog.sampleDiskState(), DISK_OK);
});

test('an unsynced append is written immediately, and becomes durable before the next synced append completes', async () => {
  const { binlog, step } = await steppedLog();
  const path = 'binlog/00000001.seg';
  const events: string[] = [];
  const { written, durable } = binlog.appendUnsynced([append(1, entryRange(1, 2, 1))]);
  void written.then(() => events.push('written'));
  void durable.then(() => events.push('durable'));
  assert.equal(await step(), `append ${path}`);
  assert.deepEqual(events, ['written']);
  assert.equal(await step(), 'nothing');
  assert.equal(
    (await stepAndAwait(binlog.read(1, 1, 1000), step)).length,
    2,
    'entries are readable before they are synced',
  );
  void binlog.append([hardState(2, 1)]).then(() => events.push('vote'));
  assert.deepEqual([await step(), await step()], [`append ${path}`, `sync ${path}`]);
  assert.deepEqual(events, ['written', 'durable', 'vote']);
});

test('sync covers all written data, and does nothing if all data is already synced', async () => {
  const { binlog, step } = await steppedLog();
  const { durable } = binlog.appendUnsynced([append(1, entryRange(1, 2, 1))]);
  await step();
  const synced = binlog.sync();
  assert.equal(await step(), 'sync binlog/00000001.seg');
  await Promise.all([durable, synced]);
  await binlog.sync();
  assert.equal(await step(), 'nothing');
});

test('unsynced data is synced when the segment rolls or the binlog closes', async () => {
  const { binlog, step, files } = await steppedLog();
  const big = binlog.appendUnsynced([append(1, entryRange(1, 20, 1, 'x'.repeat(150)))]);
  await step();
  const next = binlog.appendUnsynced([append(1, entryRange(21, 21, 1))]);
  const first = 'binlog/00000001.seg';
  assert.deepEqual([await step(), await step()], [`sync ${first}`, `close ${first}`]);
  await big.durable;
  const closed = binlog.close();
  for (let label = await step(); label !== 'nothing'; label = await step());
  await Promise.all([next.durable, closed]);
  files.crash(seededRandom(1), 'drop');
  const again = files.incarnation((_label, act) => queueMicrotask(act));
  assert.equal((await open(again)).replicas.get(1)?.lastIndex, 21);
});

test('a failed sync rejects all appends since the previous sync', async () => {
  const { binlog, step, files } = await steppedLog();
  const { written, durable } = binlog.appendUnsynced([append(1, entryRange(1, 2, 1))]);
  await step();
  await written;
  files.fault = (label) => (label.startsWith('sync') ? new Error('EIO') : undefined);
  const rejected = assert.rejects(durable, /EIO/);
  const synced = assert.rejects(binlog.sync(), /EIO/);
  await step();
  await Promise.all([rejected, synced]);
  await assert.rejects(binlog.append([hardState(1, 1)]), /EIO/);
});

async function stepAndAwait<Value>(reading: Promise<Value>, step: () => Promise<string>): Promise<Value> {
  await step();
  return reading;
}
