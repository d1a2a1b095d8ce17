/** Transactions that span databases or block the event loop. The keys `a` and `b` are in different slots. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { ASYNC_TABLE } from './async-workload.js';
import { asyncTable, withScriptedFailover } from './scripted-failover.js';

test('a script is found in its own database, whatever else its pipeline contains', () =>
  withScriptedFailover({ slots: 2, asyncTable: asyncTable(1) }, async (cluster) => {
    const [client, other] = [cluster.connect(), cluster.connect()];
    const [, sha] = await other.run(`SELECT ${ASYNC_TABLE}`, 'SCRIPT LOAD return(7)');
    const block = ['MULTI', 'SET a 1', `SELECT ${ASYNC_TABLE}`, `EVALSHA ${sha} 0`, 'SELECT 0', 'EXEC'];
    assert.deepEqual((await client.run(...block)).at(-1), ['OK', 'OK', 7, 'OK']);
    assert.deepEqual((await client.run('EVAL return(1) 0', ...block)).at(-1), ['OK', 'OK', 7, 'OK']);
  }));
