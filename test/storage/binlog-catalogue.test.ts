/** A large log is opened by its catalogues: it says the same as by its frames, and damage is found all the same, only later. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { seededRandom } from '../../src/runtime/random.js';
import type { OpenedBinlog, ReplicaIdentity } from '../../src/storage/binlog/recovery.js';
import { SEGMENT_HEADER_BYTES } from '../../src/storage/binlog/segment.js';
import { SimFiles } from '../sim/sim-files.js';
import { append, descriptor, hardState, open, run } from './log-model.js';

const byCatalogue = { segmentBytes: 1000, binlogBytesMax: 1e9, fullScanBytesMax: 0 };
const byFrames = { ...byCatalogue, fullScanBytesMax: 1e9 };
const noPause = () => Promise.resolve();

/** A mark's state holds what the mark says. */
const marked = ({ snapshot }: ReplicaIdentity): number => snapshot?.index ?? 0;

/** Two replicas, whose logs are appended to, cut, and started anew. */
async function written(seed: number): Promise<SimFiles> {
  const random = seededRandom(seed);
  const files = new SimFiles();
  const { binlog } = await open(files, undefined, byCatalogue);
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
        append(replicaId, run(first, log.last, term)),
        hardState(replicaId, term, 1, last),
      ]);
    }
  }
  await binlog.close();
  return files.incarnation();
}

const told = ({ replicas, corruption }: OpenedBinlog): unknown => ({
  corruption,
  // How many runs there are may differ, for a run does not go on where a catalogue ended one.
  replicas: [...replicas.values()].map(({ runs, ...replica }) => ({ ...replica, last: runs.at(-1)?.last })),
});

test('a log says the same by its catalogues as by its frames', async () => {
  for (let seed = 1; seed <= 100; seed++) {
    const files = await written(seed);
    const names = await files.list('binlog');
    assert.ok(names.filter((name) => name.endsWith('.cat')).length > 5, `${names}`);
    const frames = await open(await written(seed), marked, byFrames);
    assert.equal(await frames.scrub(noPause), 0);
    const opened = await open(files, marked, byCatalogue);
    assert.deepEqual(told(opened), told(frames), `seed ${seed}`);
    assert.equal(await opened.scrub(noPause), names.filter((name) => name.endsWith('.cat')).length);
  }
});

/** One replica, whose entries nobody has applied yet or, from the second segment on, none at all. */
async function plain(kind: 'entries' | 'votes'): Promise<SimFiles> {
  const files = new SimFiles();
  const { binlog } = await open(files, undefined, byCatalogue);
  await binlog.append([descriptor(1), append(1, run(1, 1, 1))]);
  for (let next = 2; next <= 150; next++)
    await binlog.append([kind === 'entries' ? append(1, run(next, next, 1)) : hardState(1, next, 1)]);
  await binlog.close();
  return files.incarnation();
}

const SEGMENT = 'binlog/00000002.seg';
const rot = (bytes: Buffer): Buffer => bytes.fill(bytes[40]! ^ 1, 40, 41);
const shorten = (bytes: Buffer): Buffer => bytes.subarray(0, bytes.length - 9);

test('damage behind a catalogue is found while the node runs, and told by each start after that', async () => {
  // Zeros look like the room that a file is given ahead of its end.
  const empty = (bytes: Buffer): Buffer => bytes.fill(0, SEGMENT_HEADER_BYTES);
  for (const change of [rot, empty]) {
    const files = await plain('votes');
    files.corrupt(SEGMENT, change);
    const first = await open(files, undefined, byCatalogue);
    assert.deepEqual(first.corruption, []);
    await assert.rejects(first.scrub(noPause), /damage in binlog\/00000002\.seg/);
    for (let start = 2; start < 5; start++) {
      const next = await open(files.incarnation(), undefined, byCatalogue);
      assert.match(next.corruption.join(), /00000002\.seg/, `start ${start}`);
      assert.notEqual(next.replicas.get(1)!.corruptionReason, undefined);
    }
  }
});

test('damage among entries that are wanted, or a segment that is too short, is told at once', async () => {
  for (const change of [rot, shorten]) {
    const files = await plain('entries');
    files.corrupt(SEGMENT, change);
    assert.match((await open(files, undefined, byCatalogue)).corruption.join(), /00000002\.seg/);
  }
});

test('where a catalogue is rotten, torn or missing the frames count', async () => {
  const whole = told(await open(await plain('entries'), undefined, byFrames));
  const catalogue = SEGMENT.replace('seg', 'cat');
  for (const change of [rot, shorten, () => Buffer.alloc(0)]) {
    const files = await plain('entries');
    files.corrupt(catalogue, change);
    assert.deepEqual(told(await open(files, undefined, byCatalogue)), whole);
  }
  const files = await plain('entries');
  await files.remove(catalogue);
  assert.deepEqual(told(await open(files, undefined, byCatalogue)), whole);
});
