/** Tests restores of numbered databases, which share their function libraries. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { Client } from '../../everything/client.js';
import { LIBRARY } from '../../everything/operations.js';
import { backupCase } from './backup-case.js';

for (const tables of [['default'], ['1'], ['default', '1']])
  test(`the libraries can be changed after a restore of ${tables.join(' and ')}, without the other databases`, () =>
    backupCase({}, async (run) => {
      for (const name of ['1', '2']) await run.call(`${name} ping`);
      await run.target.settle();
      await new Client(run.target, run.sim.rng(90), 1).query('default', ['function', 'load', LIBRARY]);
      await run.once();
      const lines = ['function stats', 'function delete everything', 'function stats'];
      const [before, deleted, after] = await run.restored(
        { tables },
        ...lines.map((line) => `${tables[0]} ${line}`),
      );
      assert.match(before!, /"libraries_count", :1/);
      assert.equal(deleted, '+OK');
      assert.match(after!, /"libraries_count", :0/);
    }));
