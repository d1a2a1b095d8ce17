/** What `--keep-days` must keep, and what it must delete. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { backupCase } from './backup-case.js';
import { SMALL_LIMITS } from './backup-process.js';

const DAY_MS = 86_400_000;
const ONE_DAY = { keepMs: DAY_MS };
const MOVING_CLOCKS = { wallOffsetMsMax: 50 * DAY_MS };

test('the log that was stored during a long first snapshot is kept', () =>
  backupCase({ slots: 1 }, async (run) => {
    await run.fill(60);
    await run.target.sleep(1000);
    run.onRequest = (method, name) => method === 'put' && name.startsWith('packs/') && run.target.sleep(700);
    const { done } = run.start({ ...ONE_DAY, limits: { ...SMALL_LIMITS, logBytesMin: 1e9 } });
    while (run.results.length === 0) await Promise.all([run.fill(5), run.target.sleep(200)]);
    await done;
    assert.ok((await run.inventory()).records[0]!.number > 1, 'no record has expired');
    assert.deepEqual(await run.restored({}, 'default dbsize'), [':60']);
  }));

test('a table that was just dropped is kept, although its previous backup has expired', () =>
  backupCase(MOVING_CLOCKS, async (run) => {
    await run.setClocks(0);
    await run.createTable('orders');
    await run.once(ONE_DAY);
    await run.setClocks(2 * DAY_MS);
    await run.call('orders set a 1');
    await run.change(run.target.dropTable('orders'));
    await run.once(ONE_DAY);
    assert.deepEqual(await run.restored({ tables: ['orders'] }, 'orders get a'), ['"1"']);
  }));

test('a backup from the future neither shadows later ones nor stops pruning', () =>
  backupCase(MOVING_CLOCKS, async (run) => {
    for (const day of [0, 30, 0, 1, 2, 3, 4]) await run.setClocks(day * DAY_MS).then(() => run.once());
    await run.call('default set a 1');
    const toMs = await run.moment();
    for (const options of [{}, ONE_DAY]) {
      await run.once(options);
      assert.deepEqual(await run.restored({ toMs }, 'default get a'), ['"1"']);
    }
    assert.ok((await run.inventory()).backups.every(({ timeMs }) => timeMs < toMs + DAY_MS));
  }));

test('expired backups are deleted before the next one needs their space', () =>
  backupCase(MOVING_CLOCKS, async (run) => {
    await run.fill(20);
    for (const day of [0, 2, 4]) await run.setClocks(day * DAY_MS).then(() => run.once({ isFull: true }));
    const capacity = run.names('packs/').length;
    run.onRequest = (method, name) =>
      assert.ok(
        method !== 'put' || !name.startsWith('packs/') || run.names('packs/').length < capacity,
        'the disk is full',
      );
    await run.once({ ...ONE_DAY, isFull: true });
  }));

test('a table that was just dropped keeps its expired backup if the end of its log was missed', () =>
  backupCase({ ...MOVING_CLOCKS, logBytes: 30_000 }, async (run) => {
    await run.setClocks(0);
    await run.createTable('orders');
    await run.call('orders set a 1');
    await run.once(ONE_DAY);
    await run.setClocks(2 * DAY_MS);
    await run.fill(100, 'key', 'orders');
    await run.change(run.target.dropTable('orders'));
    await run.until(() => run.sim.machines.every(({ node }) => node!.binlog.sizeBytes < 50_000));
    assert.equal((await run.once(ONE_DAY)).gaps[0]!.table, 'orders');
    assert.deepEqual(await run.restored({ tables: ['orders'] }, 'orders dbsize'), [':1']);
  }));

for (const keepMs of [30 * DAY_MS, undefined])
  test(`a short retention for one table does not shorten that of another (${keepMs ?? 'unlimited'})`, () =>
    backupCase(MOVING_CLOCKS, async (run) => {
      await run.setClocks(0);
      await run.createTable('orders');
      for (const day of [0, 2, 4]) {
        await run.setClocks(day * DAY_MS);
        await run.call(`orders set a ${day}`);
        await run.once({ tables: ['orders'], keepMs });
        await run.once({ tables: ['default'], ...ONE_DAY });
      }
      assert.deepEqual(
        await run.restored({ tables: ['orders'], backup: run.results[0]!.name }, 'orders get a'),
        ['"0"'],
      );
    }));
