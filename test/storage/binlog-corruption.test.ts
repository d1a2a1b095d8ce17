/**
 * Tests binlog recovery from corruption. Only a torn tail is truncated. Any other missing data is reported
 * for the affected replicas.
 */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { seededRandom } from '../../src/runtime/random.js';
import type { BinlogRecord } from '../../src/storage/binlog/binlog.js';
import { parseFrame } from '../../src/storage/binlog/record.js';
import type { OpenedBinlog } from '../../src/storage/binlog/recovery.js';
import { SEGMENT_HEADER_BYTES } from '../../src/storage/binlog/segment.js';
import { SimFiles } from '../sim/sim-files.js';
import { append, descriptor, entryRange, hardState, open } from './log-model.js';

const FIRST = 'binlog/00000001.seg';
const oneSegment = { segmentBytes: 1e6, binlogBytesMax: 1e9 };

async function writeLog(
  batches: readonly (readonly BinlogRecord[])[],
  settings = oneSegment,
): Promise<SimFiles> {
  const files = new SimFiles();
  const { binlog } = await open(files, undefined, settings);
  for (const batch of batches) await binlog.append(batch);
  await binlog.close();
  return files.incarnation();
}

/** Returns the start and end offsets of a segment's frames. */
async function framesOf(
  files: SimFiles,
  path = FIRST,
): Promise<{ start: number; end: number; replicaId: number }[]> {
  const bytes = (await files.readFile(path))!;
  const frames: { start: number; end: number; replicaId: number }[] = [];
  for (let at = SEGMENT_HEADER_BYTES; at < bytes.length;) {
    const frame = parseFrame(bytes, at, Number.parseInt(path.slice(7), 10));
    if (frame.kind !== 'good') break;
    frames.push({ start: at, end: frame.endOffset, replicaId: frame.replicaId });
    at = frame.endOffset;
  }
  return frames;
}

function corruptReplicaIds({ replicas }: OpenedBinlog): number[] {
  return [...replicas.values()]
    .filter(({ corruptionReason }) => corruptionReason !== undefined)
    .map(({ replicaId }) => replicaId);
}

const flip = (at: number) => (bytes: Buffer) => {
  bytes[at]! ^= 0x40;
  return bytes;
};

test('a last frame torn at any byte is truncated, earlier frames survive, and appends continue', async () => {
  const batches = [
    [descriptor(1), descriptor(2)],
    [append(1, entryRange(1, 3, 1))],
    [append(1, entryRange(4, 5, 1))],
  ];
  const [last] = (await framesOf(await writeLog(batches))).slice(-1);
  for (let length = last!.start; length < last!.end; length++) {
    for (const filler of ['nothing', 'zeros', 'noise']) {
      const files = await writeLog(batches);
      files.corrupt(FIRST, (bytes) => {
        const random = seededRandom(length);
        const tail = Buffer.from(
          Array.from({ length: 300 }, () => (filler === 'noise' ? random.below(256) : 0)),
        );
        return Buffer.concat([bytes.subarray(0, length), filler === 'nothing' ? Buffer.alloc(0) : tail]);
      });
      const opened = await open(files, undefined, oneSegment);
      assert.deepEqual(corruptReplicaIds(opened), []);
      assert.deepEqual(opened.replicas.get(1)!.entries, entryRange(1, 3, 1));
      await opened.binlog.append([append(1, entryRange(4, 4, 2))]);
      await opened.binlog.close();
      const again = await open(files.incarnation(), undefined, oneSegment);
      assert.deepEqual(again.replicas.get(1)!.entries, [...entryRange(1, 3, 1), ...entryRange(4, 4, 2)]);
      assert.equal(again.tornBytes, 0);
    }
  }
});

test('a batch torn in the middle is truncated there, even if its later frames were written', async () => {
  const files = await writeLog([
    [descriptor(1), descriptor(2), descriptor(3)],
    [append(1, entryRange(1, 1, 1)), append(2, entryRange(1, 1, 1)), append(3, entryRange(1, 1, 1))],
  ]);
  const frames = await framesOf(files);
  files.corrupt(FIRST, (bytes) => bytes.fill(0, frames[4]!.start, frames[4]!.end));
  const opened = await open(files, undefined, oneSegment);
  assert.deepEqual(corruptReplicaIds(opened), []);
  assert.ok(opened.tornBytes > 0);
  assert.deepEqual(
    [1, 2, 3].map((id) => opened.replicas.get(id)!.lastIndex),
    [1, 0, 0],
  );
});

test('a corrupt payload before a later batch affects only its own replica', async () => {
  const batches = [
    [descriptor(1), descriptor(2)],
    [append(1, entryRange(1, 3, 1))],
    [hardState(2, 4, 9)],
    [append(2, entryRange(1, 1, 4))],
  ];
  const frames = await framesOf(await writeLog(batches));
  for (const [frame, victim] of [
    [2, 1],
    [3, 2],
  ] as const) {
    for (let at = frames[frame]!.start + 16; at < frames[frame]!.end; at++) {
      const files = await writeLog(batches);
      files.corrupt(FIRST, flip(at));
      const opened = await open(files, undefined, oneSegment);
      assert.deepEqual(corruptReplicaIds(opened), [victim]);
      assert.equal(opened.corruption.length, 1);
      assert.deepEqual(opened.replicas.get(victim)!.entries, []);
    }
  }
});

test('a corrupt frame header affects the replicas that existed at that point', async () => {
  const batches = [
    [descriptor(1), descriptor(2)],
    [append(1, entryRange(1, 3, 1))],
    [{ kind: 'tombstone', replicaId: 2, tombstone: Buffer.from('gone') } as const],
    [descriptor(3)],
    [append(3, entryRange(1, 1, 4))],
  ];
  const frames = await framesOf(await writeLog(batches));
  for (let at = frames[2]!.start; at < frames[2]!.start + 16; at++) {
    const files = await writeLog(batches);
    files.corrupt(FIRST, flip(at));
    const opened = await open(files, undefined, oneSegment);
    // Bytes 4 to 7 are the CRC, so the header still identifies the replica. In any case only replica 1 is
    // affected: replica 2 was removed, and replica 3 did not exist yet.
    assert.deepEqual(corruptReplicaIds(opened), [1]);
    assert.deepEqual(opened.replicas.get(3)!.entries, entryRange(1, 1, 4));
    assert.equal(opened.replicas.get(2)!.tombstone?.toString(), 'gone');
  }
});

test('a zeroed page in the middle of a segment is corruption, not a clean end', async () => {
  const batches: BinlogRecord[][] = [[descriptor(1), descriptor(2)]];
  for (let i = 1; i <= 100; i++)
    batches.push([append(1 + (i % 2), entryRange(Math.ceil(i / 2), Math.ceil(i / 2), 1))]);
  const files = await writeLog(batches);
  files.corrupt(FIRST, (bytes) => bytes.fill(0, 1024, 1536));
  const opened = await open(files, undefined, oneSegment);
  assert.deepEqual(corruptReplicaIds(opened), [1, 2]);
  assert.ok(
    opened.binlog.lastReplicaId > 2,
    'replica IDs that may have been allocated in the gap are skipped',
  );
});

test('the next segment reveals that an earlier segment was truncated, even at a frame boundary', async () => {
  const batches: BinlogRecord[][] = [[descriptor(1)]];
  for (let i = 1; i <= 120; i++) batches.push([hardState(1, i, 1)]);
  const small = { segmentBytes: 500, binlogBytesMax: 1e9 };
  const frames = await framesOf(await writeLog(batches, small), 'binlog/00000002.seg');
  for (const keptFrames of [0, 1, frames.length - 1]) {
    const files = await writeLog(batches, small);
    const end = frames[keptFrames - 1]?.end ?? SEGMENT_HEADER_BYTES;
    files.corrupt('binlog/00000002.seg', (bytes) => bytes.subarray(0, end));
    assert.deepEqual(
      corruptReplicaIds(await open(files, undefined, small)),
      [1],
      `${keptFrames} frames kept`,
    );
  }
  for (const name of ['00000002.seg', '00000003.seg']) {
    const files = await writeLog(batches, small);
    await files.remove(`binlog/${name}`);
    assert.deepEqual(corruptReplicaIds(await open(files, undefined, small)), [1], `${name} missing`);
  }
  const files = await writeLog(batches, small);
  files.corrupt('binlog/00000002.seg', flip(3));
  assert.deepEqual(corruptReplicaIds(await open(files, undefined, small)), [1], 'a corrupt segment header');
});

test('missing oldest, newest or all segments are reported at every startup', async () => {
  const batches: BinlogRecord[][] = [[descriptor(1)]];
  for (let i = 1; i <= 120; i++) batches.push([hardState(1, i, 1)]);
  const small = { segmentBytes: 500, binlogBytesMax: 1e9 };
  const names = (await (await writeLog(batches, small)).list('binlog')).filter((name) =>
    name.endsWith('.seg'),
  );
  assert.ok(names.length > 3);
  for (const removed of [names.slice(0, 1), names.slice(0, 2), names.slice(-1), names.slice(-2), names]) {
    const files = await writeLog(batches, small);
    for (const name of removed) await files.remove(`binlog/${name}`);
    const opened = await open(files, undefined, small);
    assert.deepEqual(corruptReplicaIds(opened), removed === names ? [] : [1], `${removed}`);
    assert.equal(opened.replicasMayBeMissing, true);
    // The log continues after the gap and does not fill it.
    await opened.binlog.append([descriptor(opened.binlog.lastReplicaId + 1)]);
    await opened.binlog.close();
    const again = await open(files.incarnation(), undefined, small);
    assert.deepEqual(corruptReplicaIds(again), removed === names ? [] : [1], `${removed}, at the next start`);
    assert.equal(again.replicasMayBeMissing, true);
  }
});

test('purged segments are not reported as missing', async () => {
  const small = { segmentBytes: 500, binlogBytesMax: 900 };
  const batches: BinlogRecord[][] = [[descriptor(1)]];
  for (let i = 1; i <= 120; i++) batches.push([hardState(1, i, 1)]);
  const files = await writeLog(batches, small);
  const { binlog } = await open(files, undefined, small);
  await binlog.purge();
  await binlog.close();
  assert.ok((await files.list('binlog')).length < 4);
  assert.deepEqual((await open(files.incarnation(), undefined, small)).corruption, []);
  const [oldest] = await files.list('binlog');
  await files.remove(`binlog/${oldest}`);
  assert.equal((await open(files.incarnation(), undefined, small)).replicasMayBeMissing, true);
});

test('an unused last segment is dropped, even if its header is torn', async () => {
  for (const left of [Buffer.alloc(0), Buffer.alloc(32), Buffer.from('TALUSLOG half')]) {
    const files = await writeLog([[descriptor(1)], [append(1, entryRange(1, 2, 1))]]);
    const file = await files.create('binlog/00000002.seg');
    await file.append([left]);
    const opened = await open(files, undefined, oneSegment);
    assert.deepEqual(corruptReplicaIds(opened), []);
    assert.deepEqual(await files.list('binlog'), ['00000001.seg']);
    await opened.binlog.append([append(1, entryRange(3, 3, 1))]);
  }
});

test('a flipped bit is harmless, reported or truncated with the last batch, but never silently accepted', async () => {
  const batches = [
    [descriptor(1), descriptor(2)],
    [append(1, entryRange(1, 3, 1)), hardState(2, 1, 5)],
    [append(2, entryRange(1, 2, 1)), hardState(1, 2, 6)],
    [append(1, entryRange(3, 4, 2))],
  ];
  const intact = await open(await writeLog(batches), undefined, oneSegment);
  const [last] = (await framesOf(await writeLog(batches))).slice(-1);
  for (let at = 0; at < last!.end; at++) {
    const files = await writeLog(batches);
    files.corrupt(FIRST, flip(at));
    const opened = await open(files, undefined, oneSegment);
    for (const [id, replica] of opened.replicas) {
      if (replica.corruptionReason !== undefined) continue;
      if (at >= last!.start && id === 1) assert.deepEqual(replica.entries, entryRange(1, 3, 1));
      else assert.deepEqual(replica, intact.replicas.get(id), `byte ${at}`);
    }
    if (at < last!.start) assert.ok(opened.corruption.length > 0, `byte ${at}`);
  }
});

test('a state ahead of the log, or a log that starts after the state, is reported as corruption', async () => {
  const files = await writeLog([[descriptor(1), append(1, entryRange(1, 5, 1))]]);
  const ahead = await open(files, () => 6, oneSegment);
  assert.match(ahead.replicas.get(1)!.corruptionReason!, /applied index is 6, but the log ends at index 5/);
  await ahead.binlog.append([
    { kind: 'snapshot', replicaId: 1, index: 9, term: 2, metadata: Buffer.alloc(0) },
  ]);
  await ahead.binlog.close();
  const behind = await open(files.incarnation(), () => 4, oneSegment);
  assert.match(
    behind.replicas.get(1)!.corruptionReason!,
    /log starts after index 9, but the applied index is only 4/,
  );
});

test('a corrupt replica blocks purging until its tombstone is written', async () => {
  const small = { segmentBytes: 500, binlogBytesMax: 600 };
  const batches: BinlogRecord[][] = [[descriptor(1), descriptor(2)]];
  batches.push([hardState(1, 1, 1)]);
  for (let i = 1; i <= 60; i++) batches.push([hardState(2, i, 1)]);
  const files = await writeLog(batches, small);
  const [, , frame] = await framesOf(files);
  files.corrupt(FIRST, flip(frame!.start + 16));
  const pinned: number[] = [];
  const opened = await open(files, undefined, { ...small, onPinned: (id) => pinned.push(id) });
  assert.deepEqual(corruptReplicaIds(opened), [1]);
  const before = await files.list('binlog');
  for (let i = 0; i < 3; i++) await opened.binlog.purge();
  assert.deepEqual(await files.list('binlog'), before);
  assert.deepEqual(pinned, [1, 1, 1]);
  await opened.binlog.append([{ kind: 'tombstone', replicaId: 1, tombstone: Buffer.from('rebuilt') }]);
  for (let i = 0; i < 3; i++) await opened.binlog.purge();
  assert.ok((await files.list('binlog')).length < before.length);
  await opened.binlog.close();
  assert.deepEqual(corruptReplicaIds(await open(files.incarnation(), undefined, small)), []);
});
