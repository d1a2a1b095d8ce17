/** Backups that are slow, killed, displaced or pruned, and backup locations that are corrupt. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { PackReader } from '../../../src/backup/catalog/packs.js';
import {
  CatalogReader,
  listRecords,
  nameRecord,
  type RecordName,
} from '../../../src/backup/catalog/records.js';
import { Inventory } from '../../../src/backup/restore/inventory.js';
import { ObjectCheck } from '../../../src/backup/restore/verify.js';
import { NotReadable } from '../../../src/rpc/services/backup-service.js';
import { type BackupCase, backupCase } from './backup-case.js';
import { MemoryStore, SMALL_LIMITS } from './backup-process.js';

/** Returns the problems that `backup verify --all` finds, and the packs that nothing refers to. */
async function audit(run: BackupCase) {
  const unused = new Set(run.names('packs/'));
  const store = new MemoryStore(run.store.objects);
  store.get = (name, range) => run.store.get(name, range).finally(() => unused.delete(name));
  const check = new ObjectCheck(store, new PackReader(store));
  await check.run(await Inventory.open(store, () => {}));
  return { problems: [...check.problems], unused: [...unused] };
}

const CLEAN = { problems: [], unused: [] };

test('a slow first backup completes although the nodes discard their log several times over', () =>
  backupCase({ slots: 8, logBytes: 60_000 }, async (run) => {
    await run.fill(100);
    await run.target.sleep(1000);
    run.onRequest = (method, name) => method === 'put' && name.startsWith('packs/') && run.target.sleep(1000);
    const { done } = run.start();
    let rounds = 0;
    for (; run.results.length === 0; rounds++) await Promise.all([run.fill(8, 'hot'), run.target.sleep(300)]);
    await done;
    assert.ok(rounds * 8 * 1024 > 3 * 60_000, `only ${rounds} rounds`);
    assert.equal(new Set(run.names('packs/').map((name) => name.split('-')[0])).size, 8);
    assert.deepEqual(await run.restored({}, 'default dbsize'), [':108']);
  }));

for (const slots of [1, 8])
  test(`a killed backup of ${slots} slots resumes, and leaves nothing behind`, () =>
    backupCase({ slots }, async (run) => {
      await run.fill(200);
      await run.target.sleep(1000);
      let puts = 0;
      run.onRequest = (method, name) =>
        method === 'put' && name.startsWith('packs/') && ++puts && run.target.sleep(200);
      const { proc } = run.start();
      await run.until(() => puts >= 40);
      proc.kill();
      await run.call('default del key1 key2 key3');
      await run.change(run.target.split('default', 0, undefined));
      await run.once();
      assert.ok(
        puts < run.names('packs/').length + 10,
        `${puts} uploads for ${run.names('packs/').length} packs`,
      );
      assert.deepEqual(await audit(run), CLEAN);
      assert.deepEqual(await run.restored({}, 'default dbsize'), [':197']);
    }));

test('a single backup takes its turn beside a continuous one', () =>
  backupCase({}, async (run) => {
    const { proc } = run.start({ intervalMs: 500 });
    await run.until(() => run.results.length > 0);
    await run.call('default set a 1');
    const { name } = await run.once({ isFull: true });
    await run.call('default set a 2');
    const count = run.results.length;
    await run.until(() => run.results.length > count + 1);
    proc.kill();
    assert.match(run.notes.join(), /another backup process has taken over/);
    assert.equal((await run.inventory()).tables[0]!.periods.length, 1);
    assert.deepEqual(await run.restored({ backup: name }, 'default get a'), ['"1"']);
    assert.deepEqual(await run.restored({}, 'default get a'), ['"2"']);
  }));

test('a continuous backup outlasts a short failure, and gives up on a long one', () =>
  backupCase({}, async (run) => {
    const { done } = run.start({ intervalMs: 500, limits: { ...SMALL_LIMITS, failingMsMax: 12_000 } });
    const fail = () => Promise.reject(new Error('the disk is full'));
    await run.until(() => run.results.length === 1);
    run.onRequest = fail;
    await run.until(() => run.notes.length > 0);
    run.onRequest = () => {};
    await run.until(() => run.results.length === 2);
    run.onRequest = fail;
    await assert.rejects(done, /every backup has failed for 12 seconds: the disk is full/);
  }));

test('a continuous backup exits at once if its first backup fails', () =>
  backupCase({}, async (run) => {
    run.onRequest = () => Promise.reject(new Error('access denied'));
    await assert.rejects(run.start({ intervalMs: 500 }).done, { message: 'access denied' });
  }));

test('an unavailable slot fails the backup, but the other tables get their restore point', () =>
  backupCase({ replicas: 1, slots: 1 }, async (run) => {
    await run.createTable('orders');
    await run.once();
    await run.call('orders set a 1');
    const [{ leader }] = (await run.target.slotsOf('default')) as unknown as [{ leader: number }];
    run.sim.stopMachine(run.sim.machines[leader - 1]!, 'kill');
    await assert.rejects(
      run.once({ limits: { ...SMALL_LIMITS, stallMsMax: 4000 } }),
      /slot 0 of table "default" is unavailable/,
    );
    assert.deepEqual(await run.restored({}, 'orders get a'), ['"1"']);
  }));

test('pruning keeps every listed time and bounds the size, even if it is interrupted', () =>
  backupCase({}, async (run) => {
    const options = { keepMs: 3000, limits: { ...SMALL_LIMITS, logBytesMin: 100_000 } };
    await run.createTable('orders');
    await run.fill(10, 'key', 'orders');
    await run.once(options);
    await run.call('default set {a}cold 1');
    await run.change(run.target.dropTable('orders'));
    let kills = 0;
    for (let round = 0; round < 60; round++) {
      await Promise.all([run.fill(20, '{b}'), run.target.sleep(200)]);
      const { proc, done } = run.start(options);
      const prefix = ['logs/', 'packs/', 'catalog/', 'none'][round % 4]!;
      const killed = new Promise((resolve) => {
        run.onRequest = (method, name) => method === 'remove' && name.startsWith(prefix) && resolve(kills++);
      });
      await Promise.race([done, killed]);
      proc.kill();
      const toMs = (await run.inventory()).tables[0]!.periods[0]!.fromMs;
      if (round > 30 && round % 3 === 0)
        assert.deepEqual(await run.restored({ toMs }, 'default dbsize'), [':21']);
    }
    const bytes = [...run.store.objects.values()].reduce((sum, { length }) => sum + length, 0);
    assert.ok(kills > 2 && bytes < 800_000, `${kills} kills, ${bytes} bytes`);
    assert.deepEqual(
      (await run.inventory()).tables.map(({ settings }) => settings.name),
      ['default'],
    );
    assert.deepEqual(await audit(run), CLEAN);
  }));

test('the catalog does not grow with the data', () =>
  backupCase({}, async (run) => {
    const sizes: number[] = [];
    for (const count of [60, 400]) {
      await run.fill(count);
      await run.once({ isFull: true });
      await run.fill(count);
      await run.once();
      sizes.push(
        JSON.stringify(await new CatalogReader(run.store).load(run.names('catalog/').at(-1)!)).length,
      );
    }
    assert.ok(sizes[1]! < 1.5 * sizes[0]!, `${sizes}`);
  }));

test('every corrupt or missing object is found, and a full backup does not depend on it', () =>
  backupCase({}, async (run) => {
    for (const prefix of ['old', 'new']) {
      await run.fill(10, prefix);
      await run.target.sleep(1000);
      await run.once();
    }
    const { objects } = run.store;
    const packs = [...run.names('packs/'), ...run.names('logs/')];
    for (const name of [...packs, ...run.names('catalog/').slice(1, -1)]) {
      const intact = objects.get(name)!;
      objects.set(name, Buffer.from(intact.map((byte, at) => (at === 20 ? byte ^ 1 : byte))));
      if (packs.includes(name)) {
        assert.deepEqual((await audit(run)).problems, [`backup object ${name} is corrupt`]);
        objects.delete(name);
        await assert.rejects(run.restored({}), { message: `backup object ${name} is missing` });
      } else await assert.rejects(run.inventory(), new RegExp(`${name} is corrupt`));
      objects.set(name, intact);
    }
    const newest = run.names('catalog/').at(-1)!;
    objects.set(newest, objects.get(newest)!.subarray(0, 30));
    assert.deepEqual(await run.restored({}, 'default dbsize'), [':10']);
    assert.match(run.notes.join(), /is corrupt: ignoring the backups that depend on it/);
    for (const name of packs) objects.delete(name);
    await run.once({ isFull: true });
    assert.deepEqual(await run.restored({}, 'default dbsize'), [':20']);
  }));

test('a backup deletes nothing because a record is missing, and a full one needs no earlier record', () =>
  backupCase({}, async (run) => {
    const { objects } = run.store;
    await run.fill(10);
    for (const value of [1, 2, 3]) await run.call(`default set a ${value}`).then(() => run.once());
    const before = new Map(objects);
    const missing = run.names('catalog/').at(-2)!;
    objects.delete(missing);
    await run.once();
    await run.once();
    assert.deepEqual(
      [...before.keys()].filter((name) => !objects.has(name) && !name.startsWith('writers/')),
      [missing],
    );
    assert.deepEqual(await run.restored({ toMs: run.results[1]!.timeMs }, 'default get a'), ['"2"']);
    const earlier = run.names('');
    await run.once({ isFull: true });
    for (const name of earlier) objects.delete(name);
    assert.deepEqual(await run.restored({}, 'default get a'), ['"3"']);
  }));

test('two continuous backups of different tables take turns', () =>
  backupCase({}, async (run) => {
    await run.createTable('orders');
    for (const table of ['orders', 'default']) {
      run.start({ tables: [table], intervalMs: 10_000 });
      await run.target.sleep(2000);
    }
    await run.call('orders set a 1');
    await run.until(() => run.results.at(-1)!.tables.includes('orders'));
    assert.deepEqual(await run.restored({}, 'orders get a'), ['"1"']);
  }));

test('slots that split off during a snapshot share it', () =>
  backupCase({ slots: 1 }, async (run) => {
    await run.fill(300);
    await run.target.sleep(1000);
    run.onRequest = (method, name) => method === 'put' && name.startsWith('packs/') && run.target.sleep(60);
    const { done } = run.start({ limits: { ...SMALL_LIMITS, logPackBytes: 1e6, logBytesMin: 1000 } });
    await run.until(() => run.names('packs/').length > 0);
    for (const slot of [0, 1]) await run.change(run.target.split('default', slot, undefined));
    await run.fill(20, 'new');
    assert.equal(run.results.length, 0);
    await done;
    assert.deepEqual(run.names('packs/'), run.names('packs/0000000001-'));
    assert.deepEqual(await run.restored({}, 'default dbsize'), [':320']);
  }));

test('a full backup right after another needs none of its log', () =>
  backupCase({}, async (run) => {
    await run.once();
    await run.call('default mset a 1 b 2');
    await run.once();
    for (const name of run.names('logs/')) run.store.objects.delete(name);
    await run.once({ isFull: true });
    assert.deepEqual(await run.restored({}, 'default dbsize'), [':2']);
  }));

test('a backup of another table leaves an interrupted copy alone', () =>
  backupCase({ slots: 1 }, async (run) => {
    await run.createTable('orders');
    await run.fill(60);
    run.onRequest = (method, name) => method === 'put' && name.startsWith('packs/') && run.target.sleep(100);
    const { proc } = run.start({ tables: ['default'] });
    await run.until(() => run.names('packs/').length > 8);
    proc.kill();
    const stored = run.names('packs/');
    for (const table of ['orders', 'default']) await run.once({ tables: [table] });
    assert.ok(stored.every((name) => run.store.objects.has(name)));
    assert.deepEqual(await run.restored({}, 'default dbsize'), [':60']);
  }));

test('a record that is put back brings its backups back', () =>
  backupCase({ logBytes: 30_000 }, async (run) => {
    for (const value of [1, 2, 3]) await run.call(`default set a ${value}`).then(() => run.once());
    const name = run.names('catalog/').at(-2)!;
    const record = run.store.objects.get(name)!;
    run.store.objects.delete(name);
    await run.fill(100);
    await run.until(() => run.sim.machines.every(({ node }) => node!.binlog.sizeBytes < 70_000));
    assert.equal((await run.once()).gaps.length, 1);
    run.store.objects.set(name, record);
    assert.deepEqual(await run.restored({ backup: run.results[2]!.name }, 'default get a'), ['"3"']);
  }));

test('backups do not wait for a node that has stopped answering', () =>
  backupCase({ slots: 1, replicas: 1 }, async (run) => {
    const silent = run.sim.machines.find(({ node }) => !node!.replicas.get(run.sim.groupIds()[0]!))!;
    let timeouts = 0;
    run.onCall = async (machine) => {
      if (machine !== silent) return;
      await run.target.sleep(8000);
      timeouts++;
      throw new NotReadable('elsewhere', 'timed out');
    };
    await run.once();
    assert.equal(timeouts, 1);
  }));

for (const seen of [1, 2])
  test(`of the late records of two displaced writers, the one that their successor saw counts (${seen})`, async () => {
    const store = new MemoryStore();
    const add = (id: number, previous?: RecordName): RecordName => {
      const [writer, number] = [`${id}`.padStart(16, '0'), (previous?.number ?? 0) + 1];
      const record = nameRecord({ writer, number, timeMs: number, isCheckpoint: true }, previous);
      store.objects.set(record.name, Buffer.alloc(0));
      return record;
    };
    const first = add(1);
    const late = [add(1, first), add(2, first)][seen - 1]!;
    const last = add(3, late);
    assert.deepEqual(await listRecords(store), [first, late, last]);
  });
