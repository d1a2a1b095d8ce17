/**
 * Tests recovery of a large binlog from its segment indexes. The result must equal that of a full scan, and
 * corruption must still be detected, although later.
 */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { seededRandom } from '../../src/runtime/random.js';
import type { OpenedBinlog, ReplicaIdentity } from '../../src/storage/binlog/recovery.js';
import { SEGMENT_HEADER_BYTES } from '../../src/storage/binlog/segment.js';
import { SimFiles } from '../sim/sim-files.js';
import { append, descriptor, entryRange, hardState, open } from './log-model.js';

const byIndex = { segmentBytes: 1000, binlogBytesMax: 1e9, fullScanBytesMax: 0 };
const byFrames = { ...byIndex, fullScanBytesMax: 1e9 };
const noPause = () => Promise.resolve();

/** Returns the applied index of a replica whose state is its last snapshot. */
const snapshotIndexOf = ({ snapshot }: ReplicaIdentity): number => snapshot?.index ?? 0;

/** Writes a binlog for two replicas, with random appends, truncations and snapshots. */
async function writeRandomLog(seed: number): Promise<SimFiles> {
  const random = seededRandom(seed);
  const files = new SimFiles();
  const { binlog } = await open(files, undefined, byIndex);
  await binlog.append([descriptor(1), descriptor(2)]);
  const logs = [1, 2].map((replicaId) => ({ replicaId, start: 0, last: 0 }));
  for (let term = 1; term <= 150; term++) {
    const log = logs[random.below(2)]!;
    const { replicaId, start, last } = log;
    const kind = random.below(12);
    if (kind === 0) {
      log.last = log.start = last + random.below(5);
      const metadata = Buffer.from(`mark ${term}`);
      await binlog.append([{ kind: 'snapshot', replicaId, index: log.start, term, metadata }]);
    } else {
      const first = kind === 1 ? start + 1 + random.below(last - start + 1) : last + 1;
      log.last = first + random.below(4);
      await binlog.append([
        append(replicaId, entryRange(first, log.last, term)),
        hardState(replicaId, term, 1, last),
      ]);
    }
  }
  await binlog.close();
  return files.incarnation();
}

const summarize = ({ replicas, corruption }: OpenedBinlog): unknown => ({
  corruption,
  // The number of spans may differ, because a span never continues across a segment index.
  replicas: [...replicas.values()].map(({ runs, ...replica }) => ({ ...replica, last: runs.at(-1)?.last })),
});

test('recovery from segment indexes gives the same result as a full scan', async () => {
  for (let seed = 1; seed <= 100; seed++) {
    const files = await writeRandomLog(seed);
    const names = await files.list('binlog');
    assert.ok(names.filter((name) => name.endsWith('.cat')).length > 5, `${names}`);
    const frames = await open(await writeRandomLog(seed), snapshotIndexOf, byFrames);
    assert.equal(await frames.scrub(noPause), 0);
    const opened = await open(files, snapshotIndexOf, byIndex);
    assert.deepEqual(summarize(opened), summarize(frames), `seed ${seed}`);
    assert.equal(await opened.scrub(noPause), names.filter((name) => name.endsWith('.cat')).length);
  }
});

/**
 * Writes a binlog for one replica. After the first entry it contains either unapplied entries or only hard
 * states.
 */
async function writeSimpleLog(kind: 'entries' | 'votes'): Promise<SimFiles> {
  const files = new SimFiles();
  const { binlog } = await open(files, undefined, byIndex);
  await binlog.append([descriptor(1), append(1, entryRange(1, 1, 1))]);
  for (let next = 2; next <= 150; next++)
    await binlog.append([kind === 'entries' ? append(1, entryRange(next, next, 1)) : hardState(1, next, 1)]);
  await binlog.close();
  return files.incarnation();
}

const SEGMENT = 'binlog/00000002.seg';
const flipBit = (bytes: Buffer): Buffer => bytes.fill(bytes[40]! ^ 1, 40, 41);
const shorten = (bytes: Buffer): Buffer => bytes.subarray(0, bytes.length - 9);

test('the scrub finds corruption in an indexed segment, and every later startup reports it', async () => {
  // Zeros look like the preallocated space at the end of a file.
  const empty = (bytes: Buffer): Buffer => bytes.fill(0, SEGMENT_HEADER_BYTES);
  for (const change of [flipBit, empty]) {
    const files = await writeSimpleLog('votes');
    files.corrupt(SEGMENT, change);
    const first = await open(files, undefined, byIndex);
    assert.deepEqual(first.corruption, []);
    await assert.rejects(first.scrub(noPause), /corrupt frame in binlog\/00000002\.seg/);
    for (let start = 2; start < 5; start++) {
      const next = await open(files.incarnation(), undefined, byIndex);
      assert.match(next.corruption.join(), /00000002\.seg/, `start ${start}`);
      assert.notEqual(next.replicas.get(1)!.corruptionReason, undefined);
    }
  }
});

test('corruption in entries that must be replayed, or a truncated segment, is reported at startup', async () => {
  for (const change of [flipBit, shorten]) {
    const files = await writeSimpleLog('entries');
    files.corrupt(SEGMENT, change);
    assert.match((await open(files, undefined, byIndex)).corruption.join(), /00000002\.seg/);
  }
});

test('recovery reads the frames if a segment index is corrupt, truncated or missing', async () => {
  const expected = summarize(await open(await writeSimpleLog('entries'), undefined, byFrames));
  const indexFile = SEGMENT.replace('seg', 'cat');
  for (const change of [flipBit, shorten, () => Buffer.alloc(0)]) {
    const files = await writeSimpleLog('entries');
    files.corrupt(indexFile, change);
    assert.deepEqual(summarize(await open(files, undefined, byIndex)), expected);
  }
  const files = await writeSimpleLog('entries');
  await files.remove(indexFile);
  assert.deepEqual(summarize(await open(files, undefined, byIndex)), expected);
});
