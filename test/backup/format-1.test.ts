/** Tests how the manifests of earlier releases are selected and pruned. */
import assert from 'node:assert/strict';
import test from 'node:test';
import { type Manifest, pruneManifests, toCatalog } from '../../src/backup/catalog/format-1.js';
import { backupName } from '../../src/backup/catalog/records.js';
import { DirectoryStore } from '../../src/backup/directory-store.js';
import { Inventory } from '../../src/backup/restore/inventory.js';
import { selectTables } from '../../src/backup/restore/selection.js';
import { temporaryDirectory } from '../../testkit/directories.js';

const START_MS = Date.parse('2026-12-21T10:20:30.400Z');
const packName = (number: number): string => `packs/0123456789abcdef-${number}`;

/** Times are relative to `START_MS`. `id` becomes the last index of the only slot. */
async function addBackup(
  store: DirectoryStore,
  id: number,
  { through = 0, usableFrom = 5, named = 0, packs = [] as number[] },
) {
  for (const pack of packs) await store.put(packName(pack), Buffer.from('x'));
  const entries = packs.map((pack) => ({ pack: packName(pack), at: 0, bytes: 1, checksum: 0 }));
  const states = [{ usableFromMs: START_MS + usableFrom, settledIndex: 0, meta: '', rows: [] }];
  const groups = [{ groupId: 1, birthNodeIds: [1] }];
  const tables = [{ tableId: 0, name: 'default', slots: 1, replicas: 1, mode: 'quorum' as const, groups }];
  const manifest: Manifest = {
    format: 1,
    throughMs: START_MS + through,
    topology: { clusterId: 'one', epoch: 1, nodes: [], tables },
    slots: [{ groupId: 1, states, log: [{ first: 1, last: 1, entries }], settledIndex: id }],
  };
  await store.put(
    `runs/${backupName(START_MS + (named || through))}.json`,
    Buffer.from(JSON.stringify(manifest)),
  );
}

async function selected(store: DirectoryStore, to?: number, note: (text: string) => void = assert.fail) {
  const target = { tables: [], toMs: to === undefined ? undefined : START_MS + to };
  return (await selectTables(await Inventory.open(store, note), target))[0]!.table.groups[1]!.pointIndex;
}

test('a time selects the first backup that covers it, even if that is usable only after its own time', async (context) => {
  const store = new DirectoryStore(temporaryDirectory(context));
  await addBackup(store, 0, {});
  await addBackup(store, 1, { through: 1000, usableFrom: 1005 });
  await addBackup(store, 2, { through: 2000, usableFrom: 1005 });
  assert.deepEqual(
    await Promise.all([0, 5, 1000, 1006, 2000].map((to) => selected(store, to))),
    [0, 0, 1, 2, 2],
  );
  await assert.rejects(selected(store, 500), /nearest restorable times are \S+30.405Z and \S+31.400Z/);
  await assert.rejects(selected(store, 2001), /the latest backup ends at \S+32.400Z/);
});

test('pruning removes old backups and the packs that only they use', async (context) => {
  const store = new DirectoryStore(temporaryDirectory(context));
  for (const [at, packs] of [[1], [1, 2], [2, 3]].entries())
    await addBackup(store, at, { through: 1000 * at, packs });
  const current = 'packs/0000000001-0123456789abcdef-0';
  for (const name of [packName(4), current]) await store.put(name, Buffer.from('x'));
  for await (const _ of pruneManifests(store, START_MS + 1500, assert.fail));
  assert.deepEqual(await store.list('packs/'), [current, ...[2, 3, 4].map(packName)]);
  assert.equal((await store.list('runs/')).length, 1);
  for await (const _ of pruneManifests(store, START_MS + 9000, assert.fail));
  assert.deepEqual([await store.list('packs/'), await store.list('runs/')], [[current], []]);
});

test('a truncated manifest is reported, and the previous one is used', async (context) => {
  const store = new DirectoryStore(temporaryDirectory(context));
  await addBackup(store, 7, {});
  await store.put('runs/2026-12-22T10-00-00.000Z.json', Buffer.from('{"format":1,"thr'));
  await store.put('runs/.DS_Store', Buffer.from('of another program'));
  const notes: string[] = [];
  assert.equal(await selected(store, undefined, (text) => notes.push(text)), 7);
  assert.match(
    notes.join(),
    /^skipping backup manifest runs\/2026-12-22T10-00-00.000Z.json: it is truncated or corrupt/,
  );
});

test('the most recently written backup is the latest, even if the clock was set back', async (context) => {
  const store = new DirectoryStore(temporaryDirectory(context));
  for (const [at, through] of [7_200_000, 0, 1000].entries()) {
    await addBackup(store, at, { through, usableFrom: 7_200_005, named: 7_200_000 + at });
    assert.equal(await selected(store), at);
  }
});

test('tables stay protected if an old process backed up an upgraded cluster', () => {
  const tables = [
    {
      tableId: 0,
      name: 'default',
      slots: 0,
      replicas: 1,
      mode: 'quorum' as const,
      groups: [],
      passwordHash: 'hash',
    },
  ];
  const sharingAt = (featureLevel: number) => {
    const topology = { clusterId: 'one', epoch: 1, nodes: [], tables, featureLevel };
    const catalog = toCatalog({ format: 1, throughMs: START_MS, topology, slots: [] }, 1);
    return [catalog.sharedPassword?.passwordHash, catalog.tables['0.0']!.settings.sharesPassword];
  };
  assert.deepEqual(sharingAt(7), [undefined, undefined]);
  assert.deepEqual(sharingAt(8), ['hash', true]);
});
