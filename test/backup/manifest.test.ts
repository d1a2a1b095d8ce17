/** Tests how backup manifests are found, and what remains after old backups are pruned. */
import assert from 'node:assert/strict';
import test from 'node:test';
import { DirectoryStore } from '../../src/backup/directory-store.js';
import {
  findManifestCovering,
  type Manifest,
  pruneBackupsBefore,
  readLatestManifest,
  writeManifest,
} from '../../src/backup/manifest.js';
import { PackWriter, removeAbandoned } from '../../src/backup/packs.js';
import type { Topology } from '../../src/cluster/topology.js';
import { temporaryDirectory } from '../../testkit/directories.js';
import { realEnv } from '../../testkit/real-env.js';

const fail = (text: string): never => assert.fail(text);
const START_MS = Date.parse('2026-12-21T10:20:30.400Z');

test('pruning removes old backups and the packs that only they use, and a time maps to the first backup that covers it', async (context) => {
  const store = new DirectoryStore(temporaryDirectory(context));
  const runs = [['packs/a'], ['packs/a', 'packs/b'], ['packs/b', 'packs/c']];
  for (const [at, packs] of runs.entries()) {
    for (const pack of packs) await store.put(pack, Buffer.from(pack));
    const entries = packs.map((pack) => ({ pack, at: 0, bytes: 1, checksum: 0 }));
    const slot = { groupId: 1, states: [], log: [{ first: 1, last: 1, entries }], settledIndex: at };
    await writeManifest(store, {
      format: 1,
      throughMs: START_MS + at * 1000,
      topology: {} as Topology,
      slots: [slot],
    });
  }
  // This pack belongs to a backup in progress.
  await store.put('packs/d', Buffer.from('d'));
  const foundAt = async (timeMs: number) =>
    (await findManifestCovering(store, START_MS + timeMs, fail))?.slots[0]?.settledIndex;
  assert.deepEqual(
    [await foundAt(-5), await foundAt(0), await foundAt(1), await foundAt(2001)],
    [0, 0, 1, undefined],
  );
  await pruneBackupsBefore(store, START_MS + 1500, fail);
  assert.deepEqual(await store.list('packs/'), ['packs/b', 'packs/c', 'packs/d']);
  assert.equal((await store.list('runs/')).length, 1);
  await pruneBackupsBefore(store, START_MS + 9000, fail);
  assert.equal((await store.list('runs/')).length, 1, 'the newest backup is kept');
});

test('a truncated manifest is reported, and the previous one is used', async (context) => {
  const store = new DirectoryStore(temporaryDirectory(context));
  const manifest: Manifest = { format: 1, throughMs: START_MS, topology: {} as Topology, slots: [] };
  await writeManifest(store, manifest);
  await store.put('runs/2026-12-22T10-00-00.000Z.json', Buffer.from('{"format":1,"thr'));
  await store.put('runs/.DS_Store', Buffer.from('of another program'));
  const notes: string[] = [];
  assert.deepEqual(await readLatestManifest(store, (text) => notes.push(text)), manifest);
  assert.match(
    notes.join(),
    /^skipping backup manifest runs\/2026-12-22T10-00-00.000Z.json: it is truncated or corrupt/,
  );
});

test('packs of a failed backup are removed at once, packs of a killed one after a day, and all others are kept', async (context) => {
  const store = new DirectoryStore(temporaryDirectory(context));
  let nowMs = START_MS;
  const env = { random: realEnv.random, wallMs: () => nowMs };
  const packs = async (): Promise<number> =>
    (await store.list('packs/')).filter((name) => !name.endsWith('.tmp')).length;
  const startWriter = async (): Promise<PackWriter> => {
    const writer = new PackWriter(store, env);
    await writer.add(Buffer.alloc(9 << 20));
    await writer.add(Buffer.from('more'));
    return writer;
  };
  await (await startWriter()).finish();
  assert.equal(await packs(), 2);
  await (await startWriter()).discard();
  assert.deepEqual([await packs(), await store.list('unfinished/')], [2, []]);
  const stopped = await startWriter();
  // The first pack is still being uploaded when `add` resolves.
  while ((await packs()) < 3) await new Promise((resolve) => setImmediate(resolve));
  await removeAbandoned(store, nowMs + 3_600_000);
  assert.equal(await packs(), 3);
  nowMs += 86_400_000;
  await removeAbandoned(store, nowMs);
  assert.equal(await packs(), 2);
  await assert.rejects(stopped.finish(), /its partial data was deleted by another backup/);
});

test('the most recently written backup is the latest, even if the clock was set back', async (context) => {
  const store = new DirectoryStore(temporaryDirectory(context));
  for (const throughMs of [START_MS + 7_200_000, START_MS, START_MS + 1000]) {
    await writeManifest(store, { format: 1, throughMs, topology: {} as Topology, slots: [] });
    assert.equal((await readLatestManifest(store, fail))?.throughMs, throughMs);
  }
});
