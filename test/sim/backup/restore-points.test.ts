/** Which times a backup location can restore, through changes of the cluster's layout. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { type BackupCase, backupCase } from './backup-case.js';

const iso = (timeMs: number): string => new Date(timeMs).toISOString();

const CHANGES: Record<string, (run: BackupCase) => Promise<unknown>> = {
  'a first SELECT': (run) => run.call('5 ping'),
  'a dropped table': (run) => run.change(run.target.dropTable('orders')),
  'a split': (run) => run.change(run.target.split('default', 0, undefined)),
  'a merge': (run) => run.change(run.target.merge('default', 0)),
  'a merge, a split and a restart': async (run) => {
    await run.change(run.target.merge('default', 0));
    await run.change(run.target.split('default', 0, undefined));
    for (const node of [1, 2, 3]) run.target.kill(node);
    await run.change(run.target.sleep(100));
  },
};

for (const [name, change] of Object.entries(CHANGES))
  test(`after ${name}, earlier times can be restored and nothing is copied again`, () =>
    backupCase({}, async (run) => {
      await run.createTable('orders');
      await run.fill(40);
      await run.once();
      const snapshots = run.names('packs/');
      await run.call('default mset a 1 b 2');
      const toMs = await run.moment();
      await run.call('default del a b');
      await change(run);
      await run.call('default set a 3');
      const { bytes, gaps } = await run.once();
      assert.deepEqual([run.names('packs/'), gaps], [snapshots, []]);
      assert.ok(bytes < 4000, `stored ${bytes} bytes`);
      assert.deepEqual(await run.restored({ toMs }, 'default mget a b', 'orders dbsize'), [
        '["1", "2"]',
        ':0',
      ]);
      assert.deepEqual(await run.restored({}, 'default mget a b', 'default dbsize'), ['["3", nil]', ':41']);
    }));

test('the log of an only replica is read from the node that it has left', () =>
  backupCase({ replicas: 1, slots: 1, logBytes: 200_000 }, async (run) => {
    await run.once();
    await run.fill(150);
    const [from] = (await run.target.slotsOf('default'))[0]!.replicas;
    await run.change(run.target.move('default', 0, from!, (from! % 3) + 1));
    assert.deepEqual((await run.once()).gaps, []);
    assert.deepEqual(await run.restored({}, 'default dbsize'), [':150']);
  }));

test('a dropped table is restored by the time or the name of its backup, or up to the drop', () =>
  backupCase({}, async (run) => {
    await run.createTable('orders', 6);
    await run.call('orders set precious 42');
    const { timeMs, name } = await run.once();
    await run.call('orders set precious 43');
    await run.change(run.target.dropTable('orders'));
    assert.deepEqual((await run.once()).tables, ['default']);
    assert.deepEqual(await run.restored({ toMs: timeMs }, 'orders get precious'), ['"42"']);
    assert.deepEqual(await run.restored({ backup: name }, 'orders get precious'), ['"42"']);
    assert.deepEqual(await run.restored({ tables: ['orders'] }, 'orders get precious'), ['"43"']);
    await assert.rejects(run.restored({ backup: 'yesterday' }), /no backup named "yesterday"/);
    await assert.rejects(run.restored({ tables: ['order'] }), /has no table "order"/);
  }));

test('a table that came and went between two backups is restored, and not confused with its successor', () =>
  backupCase({}, async (run) => {
    await run.once();
    await run.createTable('orders');
    await run.call('orders mset a first b first');
    await run.change(run.target.merge('orders', 0));
    const toMs = await run.moment();
    await run.change(run.target.dropTable('orders'));
    await run.createTable('orders');
    await run.call('orders set a second');
    await run.once();
    assert.deepEqual(await run.restored({ toMs }, 'orders mget a b'), ['["first", "first"]']);
    assert.deepEqual(await run.restored({}, 'orders mget a b'), ['["second", nil]']);
  }));

test('a backup of some tables hides none of the others', () =>
  backupCase({}, async (run) => {
    await run.createTable('orders');
    await run.call('default set a 1');
    const all = await run.once();
    await run.call('orders set a 2');
    const { timeMs: toMs } = await run.once({ tables: ['orders'] });
    assert.deepEqual(await run.restored({}, 'default get a', 'orders get a'), ['"1"', '"2"']);
    await assert.rejects(
      run.restored({ toMs }),
      new RegExp(`table "default".*ends at ${iso(all.timeMs)}.*--tables`),
    );
    await assert.rejects(run.once({ tables: ['order'] }), /table "order" does not exist/);
    await run.once();
    assert.deepEqual(await run.restored({ toMs }, 'default get a', 'orders get a'), ['"1"', '"2"']);
  }));

test('lost entries cost one slot a snapshot and one table a gap, which is reported', () =>
  backupCase({ logBytes: 60_000 }, async (run) => {
    await run.createTable('orders');
    await run.fill(50, '{a}');
    const before = await run.once();
    const toMs = await run.moment();
    for (let round = 0; round < 20; round++) await run.fill(10, '{b}');
    await run.until(() => run.sim.machines.every(({ node }) => node!.binlog.sizeBytes < 100_000));
    const after = await run.once();
    assert.ok(after.bytes < 20_000, `stored ${after.bytes} bytes`);
    assert.deepEqual(
      run.status!.gaps.map(({ table, fromMs, toMs }) => [table, fromMs, toMs]),
      [['default', before.timeMs, after.timeMs]],
    );
    assert.match(run.notes.join(), /table "default" has no restore points from .*binlog-bytes-max/);
    await assert.rejects(
      run.restored({ toMs }),
      new RegExp(`nearest restorable times are ${iso(before.timeMs)} and ${iso(after.timeMs)}`),
    );
    await assert.rejects(
      run.restored({ toMs: 1 }),
      new RegExp(`earliest restorable time is ${iso(before.timeMs)}`),
    );
    assert.deepEqual(await run.restored({ toMs, tables: ['orders'] }, 'orders dbsize'), [':0']);
    assert.deepEqual(await run.restored({ toMs: before.timeMs }, 'default dbsize'), [':50']);
    assert.deepEqual(await run.restored({}, 'default dbsize'), [':60']);
  }));

test('after the clocks were set back, the last backup is the latest, and every backup has a name', () =>
  backupCase({ wallOffsetMsMax: 4_000_000 }, async (run) => {
    const names: string[] = [];
    for (const [at, offsetMs] of [3_600_000, 0, 0].entries()) {
      await run.setClocks(offsetMs);
      await run.call(`default set a ${at}`);
      names.push((await run.once()).name);
      assert.deepEqual(await run.restored({}, 'default get a'), [`"${at}"`]);
    }
    for (const [at, backup] of names.entries())
      assert.deepEqual(await run.restored({ backup }, 'default get a'), [`"${at}"`]);
  }));

test('a table that was created before a backup of other tables keeps its history', () =>
  backupCase({}, async (run) => {
    await run.once();
    await run.createTable('orders');
    await run.call('orders set a 1');
    await run.once({ tables: ['default'] });
    const toMs = await run.moment();
    await run.change(run.target.dropTable('orders'));
    await run.once();
    assert.deepEqual(await run.restored({ toMs }, 'orders get a'), ['"1"']);
    await assert.rejects(run.once({ tables: ['orders'] }), /no table is left/);
  }));

test('a node that answers late does not move later writes to earlier times', () =>
  backupCase({ slots: 6 }, async (run) => {
    await run.fill(30);
    await run.once();
    const { leader } = (await run.target.slotsOf('default'))[0]!;
    let requests = 0;
    run.onConfirm = (node) => node === leader && requests++ === 0 && run.target.sleep(2000);
    const { done } = run.start();
    await run.until(() => requests > 0);
    const toMs = await run.moment();
    await run.call('default flushdb');
    await done;
    await run.once();
    assert.deepEqual(await run.restored({ toMs }, 'default dbsize'), [':30']);
  }));

test('an unfinished restore does not hide the dropped table that it came from', () =>
  backupCase({}, async (run) => {
    const { placement } = run.sim;
    await run.createTable('orders');
    await run.call('orders set a 1');
    await run.once();
    const original = placement.topology!.tables.at(-1)!;
    await run.change(run.target.dropTable('orders'));
    await run.change(placement.pm!.manager.tableRestores.begin({ ...original, restoreId: 1 }, undefined));
    await run.once();
    assert.deepEqual(await run.restored({ tables: ['orders'] }, 'orders get a'), ['"1"']);
  }));
