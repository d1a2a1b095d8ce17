/**
 * Tests binlog purging: it deletes whole segments, and first rewrites all records in them that are still
 * needed.
 */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { seededRandom } from '../../src/runtime/random.js';
import type { Binlog } from '../../src/storage/binlog/binlog.js';
import { inspectBinlog } from '../../src/storage/binlog/inspect.js';
import { SimFiles } from '../sim/sim-files.js';
import { append, descriptor, entryRange, hardState, open } from './log-model.js';

const small = { segmentBytes: 1000, binlogBytesMax: 2000 };

async function fill(binlog: Binlog, replicaId: number, first: number, last: number, term = 1): Promise<void> {
  for (let i = first; i <= last; i++) await binlog.append([append(replicaId, entryRange(i, i, term))]);
}

test('repeated purges drop released entries, and keep descriptors, hard states, snapshot records and tombstones', async () => {
  const files = new SimFiles();
  const { binlog } = await open(files, undefined, small);
  await binlog.append([descriptor(1), descriptor(2), descriptor(3), descriptor(4)]);
  await binlog.append([hardState(2, 7, 2 ** 52)]);
  await binlog.append([{ kind: 'tombstone', replicaId: 3, tombstone: Buffer.from('gone') }]);
  await binlog.append([
    { kind: 'snapshot', replicaId: 4, index: 50, term: 6, metadata: Buffer.from('mark') },
  ]);
  for (let round = 0; round < 10; round++) {
    await fill(binlog, 1, round * 40 + 1, round * 40 + 40, 1 + round);
    binlog.release(1, round * 40 + 40);
    await binlog.purge();
    assert.ok(binlog.sizeBytes <= small.binlogBytesMax, 'bounded');
  }
  await binlog.close();
  const { replicas } = await open(files.incarnation(), ({ replicaId }) =>
    replicaId === 1 ? 400 : replicaId === 4 ? 50 : 0,
  );
  for (const { corruptionReason } of replicas.values()) assert.equal(corruptionReason, undefined);
  const first = replicas.get(1)!;
  assert.equal(first.lastIndex, 400);
  assert.ok(first.compactedIndex > 300 && first.compactedIndex <= 400);
  assert.equal(first.compactedTerm, 1 + Math.floor((first.compactedIndex - 1) / 40));
  assert.equal(first.descriptor.toString(), 'birth of 1');
  assert.deepEqual(replicas.get(2)!.hardState, { term: 7, votedFor: 2 ** 52, commit: 0 });
  assert.equal(replicas.get(3)!.tombstone?.toString(), 'gone');
  assert.deepEqual(replicas.get(4)!.snapshot, { index: 50, term: 6, metadata: Buffer.from('mark') });
  assert.equal(replicas.get(4)!.lastIndex, 50);
});

test('a replica that pins a segment is reported first, and its entries are rewritten only if that frees enough space', async () => {
  const pinned: number[] = [];
  const files = new SimFiles();
  const { binlog } = await open(files, undefined, { ...small, onPinned: (id) => pinned.push(id) });
  await binlog.append([descriptor(1), descriptor(2)]);
  await binlog.append([append(2, entryRange(1, 3, 1))]);
  await fill(binlog, 1, 1, 120);
  binlog.release(1, 120);
  await binlog.purge();
  assert.deepEqual(pinned, [2], 'a replica that never released entries pins the segment');
  assert.deepEqual((await files.list('binlog'))[0], '00000001.seg');
  await binlog.purge();
  assert.deepEqual(pinned, [2], 'the few pinned bytes were rewritten');
  assert.notEqual((await files.list('binlog'))[0], '00000001.seg');
  assert.deepEqual(await binlog.read(2, 1, 1e6), entryRange(1, 3, 1));
  binlog.release(2, 3);
  pinned.length = 0;
  await fill(binlog, 2, 4, 120);
  for (let i = 0; i < 3; i++) await binlog.purge();
  assert.ok(
    pinned.length >= 2 && pinned.every((id) => id === 2),
    'a log whose entries are all needed is not rewritten repeatedly',
  );
  assert.deepEqual(await binlog.read(2, 4, 1e6), entryRange(4, 120, 1));
});

test('rewritten entries stay readable, survive restarts and can be truncated', async () => {
  const files = new SimFiles();
  const { binlog } = await open(files, undefined, small);
  await binlog.append([
    descriptor(1),
    descriptor(2),
    append(2, entryRange(1, 2, 1)),
    append(2, entryRange(3, 5, 2)),
  ]);
  await fill(binlog, 1, 1, 30);
  await binlog.append([append(2, entryRange(6, 8, 2))]);
  await fill(binlog, 1, 31, 150);
  binlog.release(1, 150);
  binlog.release(2, 1);
  for (let i = 0; i < 4; i++) await binlog.purge();
  const expected = [...entryRange(2, 2, 1), ...entryRange(3, 8, 2)];
  assert.deepEqual(await binlog.read(2, 2, 1e6), expected);
  await binlog.close();
  const second = await open(files.incarnation(), ({ replicaId }) => (replicaId === 1 ? 150 : 1), small);
  assert.equal(second.replicas.get(2)!.corruptionReason, undefined);
  assert.deepEqual(second.replicas.get(2)!.entries, expected);
  await second.binlog.append([append(2, entryRange(4, 4, 3))]);
  await second.binlog.close();
  const third = await open(files.incarnation(), ({ replicaId }) => (replicaId === 1 ? 150 : 1), small);
  assert.deepEqual(third.replicas.get(2)!.entries, [
    ...entryRange(2, 2, 1),
    ...entryRange(3, 3, 2),
    ...entryRange(4, 4, 3),
  ]);
});

test('rewriting an old hard state does not undo a concurrent vote', async () => {
  const files = new SimFiles();
  const { binlog } = await open(files, undefined, small);
  await binlog.append([descriptor(1), descriptor(2), hardState(2, 1, 11)]);
  await fill(binlog, 1, 1, 150);
  binlog.release(1, 150);
  const purging = binlog.purge();
  for (let term = 2; term <= 30; term++) {
    void binlog.append([hardState(2, term, 100 + term)]);
    await Promise.resolve();
  }
  await purging;
  await binlog.close();
  const { replicas } = await open(files.incarnation(), () => 0, small);
  assert.deepEqual(replicas.get(2)!.hardState, { term: 30, votedFor: 130, commit: 0 });
});

test('reads stay correct while purge deletes their segments', async () => {
  const files = new SimFiles();
  const { binlog } = await open(files, undefined, small);
  await binlog.append([descriptor(1), descriptor(2), append(2, entryRange(1, 5, 1))]);
  await fill(binlog, 1, 1, 100);
  binlog.release(1, 100);
  await binlog.purge();
  const reads: Promise<unknown>[] = [];
  const purging = binlog.purge().then(() => binlog.purge());
  for (let i = 0; i < 200; i++) {
    reads.push(binlog.read(2, 1, 1e6).then((entries) => assert.deepEqual(entries, entryRange(1, 5, 1))));
    reads.push(
      binlog.read(1, 20, 1e6).then((entries) => {
        assert.ok(entries.length === 0 || entries.length === 81, `${entries.length} entries`);
      }),
    );
    await Promise.resolve();
  }
  await Promise.all([...reads, purging]);
});

test('a binlog that is below its size limit or has only one segment is not purged', async () => {
  const files = new SimFiles();
  const { binlog } = await open(files, undefined, { segmentBytes: 1e6, binlogBytesMax: 100 });
  await binlog.append([descriptor(1), append(1, entryRange(1, 50, 1))]);
  binlog.release(1, 50);
  await binlog.purge();
  assert.deepEqual(await files.list('binlog'), ['00000001.seg']);
  assert.equal((await binlog.read(1, 1, 1e6)).length, 50);
});

test('rewritten records are synced before their old segment is deleted', async () => {
  const operations: string[] = [];
  const files = new SimFiles((label, run) => {
    operations.push(label);
    queueMicrotask(run);
  });
  const { binlog } = await open(files, undefined, small);
  await binlog.append([descriptor(1), descriptor(2), append(2, entryRange(1, 5, 1)), hardState(2, 3, 1)]);
  await fill(binlog, 1, 1, 120);
  binlog.release(1, 120);
  for (let i = 0; i < 4; i++) await binlog.purge();
  const removals = operations.flatMap((label, at) => (label.startsWith('remove') ? [at] : []));
  assert.ok(removals.length >= 2);
  for (const at of removals) {
    const last = operations.slice(0, at).findLast((label) => /^(append|sync) /.test(label));
    assert.match(last!, /^sync /, 'all appends are synced before the removal');
    assert.match(operations[at + 1]!, /^syncDirectory/);
  }
});

test('the binlog stays within its limit or twice its live size, even if some replicas rarely checkpoint', async () => {
  for (let seed = 1; seed <= 20; seed++) {
    const random = seededRandom(seed);
    const due = new Set<number>();
    const last = [0, 0, 0, 0, 0];
    const released = [0, 0, 0, 0, 0];
    const entryBytes = 60;
    const { binlog } = await open(new SimFiles(), undefined, { ...small, onPinned: (id) => due.add(id) });
    await binlog.append([1, 2, 3, 4].map((id) => descriptor(id)));
    for (let step = 0; step < 400; step++) {
      // The first replica gets most of the writes, and each further replica gets fewer.
      const id = 1 + Math.floor(4 * random.float() ** 4);
      await binlog.append([append(id, entryRange(last[id]! + 1, last[id]! + 1, 1))]);
      last[id]!++;
      if (id === 1) due.add(id);
      if (step % 10 !== 0) continue;
      await binlog.purge();
      for (const one of due) {
        released[one] = last[one]!;
        binlog.release(one, last[one]!);
      }
      due.clear();
      await binlog.purge();
      await binlog.purge();
      const live = last.reduce((sum, index, one) => sum + (index - released[one]!) * entryBytes, 0);
      const bound = Math.max(small.binlogBytesMax, 2 * live) + 2 * small.segmentBytes;
      assert.ok(binlog.sizeBytes <= bound, `seed ${seed}: ${binlog.sizeBytes} bytes exceed ${bound}`);
    }
  }
});

test('an early purge deletes released segments below the size limit, and stops at a pinned one without side effects', async () => {
  const files = new SimFiles();
  let purgesEarly = false;
  const options = { segmentBytes: 1000, binlogBytesMax: 1e9, purgesEarly: () => purgesEarly };
  const onPinned = () => assert.fail('an early purge requested a checkpoint');
  const { binlog } = await open(files, undefined, { ...options, onPinned });
  await binlog.append([descriptor(1), descriptor(2), hardState(2, 3, 1)]);
  await fill(binlog, 1, 1, 100);
  await binlog.append([append(2, entryRange(1, 1, 1))]);
  const pinned = (await files.list('binlog')).findLast((name) => name.endsWith('.seg'));
  await fill(binlog, 1, 101, 200);
  binlog.release(1, 200);
  const { sizeBytes } = binlog;
  await binlog.purge();
  assert.equal(binlog.sizeBytes, sizeBytes);
  purgesEarly = true;
  for (let i = 0; i < 3; i++) await binlog.purge();
  assert.equal(
    (await files.list('binlog')).find((name) => name.endsWith('.seg')),
    pinned,
  );
  assert.equal(binlog.stats.entries, 201, 'no entry was copied');
  binlog.release(2, 1);
  await binlog.rotate();
  await binlog.purge();
  assert.equal((await files.list('binlog')).length, 1);
  assert.deepEqual(await binlog.read(1, 200, 1e6), []);
  await binlog.close();
  const { replicas } = await open(files.incarnation(), ({ replicaId }) => (replicaId === 1 ? 200 : 1));
  assert.deepEqual(
    [...replicas.values()].map((log) => [log.corruptionReason, log.compactedIndex, log.lastIndex]),
    [
      [undefined, 200, 200],
      [undefined, 1, 1],
    ],
  );
  assert.equal(replicas.get(2)!.hardState.term, 3);
});

test('segments that are purged during an inspection are not reported as corruption', async () => {
  const files = new SimFiles();
  const { binlog } = await open(files, undefined, {
    segmentBytes: 1000,
    binlogBytesMax: 1e9,
    purgesEarly: () => true,
  });
  await binlog.append([descriptor(1)]);
  await fill(binlog, 1, 1, 100);
  const readFile = async (path: string): Promise<Buffer | undefined> => {
    if (path.endsWith('00000002.seg')) {
      binlog.release(1, 90);
      await binlog.purge();
    }
    return files.readFile(path);
  };
  const inspected = await inspectBinlog(Object.assign(Object.create(files), { readFile }), () => {});
  assert.ok(!(await files.list('binlog')).includes('00000002.seg'));
  assert.deepEqual(inspected.corruption, []);
});
