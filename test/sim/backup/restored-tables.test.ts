/** Tables that are restored into a running cluster, and the backups that then contain them. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { PackReader } from '../../../src/backup/catalog/packs.js';
import { planRestore } from '../../../src/backup/restore/plan.js';
import { rebuildTable } from '../../../src/backup/restore/scratch.js';
import { type RestoreTarget, selectTables } from '../../../src/backup/restore/selection.js';
import { MemoryEngine } from '../../../src/storage/engine/memory-engine.js';
import { RestoreSimulation } from '../../backup/restore-simulation.js';
import { SimFiles } from '../sim-files.js';
import { type BackupCase, backupCase } from './backup-case.js';
import { restoreAndStart } from './restored-node.js';

async function restoreAs(
  run: BackupCase,
  target: RestoreTarget,
  name: string,
  intercept?: RestoreSimulation['intercept'],
) {
  const restore = new RestoreSimulation(run.sim);
  if (intercept) restore.intercept = intercept;
  const packs = new PackReader(run.store);
  const [plan] = await planRestore(packs, await selectTables(await run.inventory(), target));
  const create = async () => ({ files: new SimFiles(), engine: new MemoryEngine(), remove: async () => {} });
  await restore.startRestore(
    rebuildTable(packs, plan!, { env: run.newProcess(), batchBytes: 0, create }),
    name,
  );
  await run.target.settle();
}

for (const isByRange of [false, true])
  test(`a restored table keeps its slot boundaries in the next restore (by ${isByRange ? 'range' : 'hash'})`, () =>
    backupCase({}, async (run) => {
      await run.change(run.target.createTable({ name: 'orders', slots: 1, isByRange, isAsync: false }));
      await run.fill(30, 'key', 'orders');
      for (const at of ['key3', 'key2'])
        await run.change(run.target.split('orders', 0, isByRange ? at : undefined));
      await run.once();
      await restoreAs(run, { tables: ['orders'] }, 'old');
      await run.once();
      const keys = Array.from({ length: 30 }, (_, at) => `key${at}`);
      assert.deepEqual(await run.restored({}, `old exists ${keys.join(' ')}`), [':30']);
    }));

test('a size limit that was set later does not evict the restored keys', () =>
  backupCase({}, async (run) => {
    await run.once();
    await run.createTable('orders');
    await run.fill(60, 'key', 'orders');
    const toMs = await run.moment();
    await run.change(run.target.setLimit('orders', 10_000, 'allkeys-random'));
    await run.once();
    await restoreAs(run, { tables: ['orders'], toMs }, 'old');
    await run.target.sleep(5000);
    assert.equal(await run.call('old dbsize'), ':60');
  }));

test('while a database is being restored, FLUSHALL does nothing, and a backup shows it as incomplete', () =>
  backupCase({}, async (run) => {
    await run.fill(10);
    await run.once();
    let toMs = 0;
    await restoreAs(run, { tables: ['default'] }, '3', async ({ step }) => {
      if (step !== 'compare') return;
      toMs = await run.moment();
      await new RestoreSimulation(run.sim).send('default', [['flushall']]);
    });
    assert.equal(await run.call('default dbsize'), ':10');
    await run.once();
    const restored = await restoreAndStart(run, { tables: [], toMs });
    restored.stop();
    assert.deepEqual(
      restored.topology.tables.flatMap(({ name, restoreId }) => (restoreId ? name : [])),
      ['3'],
    );
  }));

test('a table whose restore stopped before its first step cannot be restored as an empty one', () =>
  backupCase({}, async (run) => {
    await run.fill(10);
    await run.once();
    await assert.rejects(
      restoreAs(run, { tables: ['default'] }, 'old', async () => assert.fail('stopped')),
      /stopped/,
    );
    await run.once();
    await assert.rejects(restoreAs(run, { tables: ['old'] }, 'copy'), /was itself being restored/);
  }));
