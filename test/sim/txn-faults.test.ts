/** Regression tests for transactions on the node that runs them. The keys `a` and `b` are in different slots. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { ASYNC_TABLE } from './async-workload.js';
import { asyncTable, withScriptedFailover } from './scripted-failover.js';

test('a COPY that changes only another database is committed', () =>
  withScriptedFailover({ slots: 2, asyncTable: asyncTable(1) }, async (cluster) => {
    const { tableId } = cluster.sim.placement.topology!.tables.find(({ name }) => name === ASYNC_TABLE)!;
    const client = cluster.connect();
    await client.run('SET a 1');
    assert.deepEqual(await client.run(`COPY a b DB ${tableId}`), [1]);
    assert.deepEqual(await client.run(`SELECT ${ASYNC_TABLE}`, 'GET b'), ['OK', '1']);
  }));
