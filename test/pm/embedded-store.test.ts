/**
 * Runs the store contract against the embedded store, and checks that acknowledged writes survive reopening.
 */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { StoreError } from '../../src/pm/store.js';
import { EmbeddedStore } from '../../src/pm/stores/embedded.js';
import { temporaryDirectory } from '../../testkit/directories.js';
import { realEnv } from '../../testkit/real-env.js';
import { storeContract } from './store-contract.js';

storeContract('embedded store', async (context) => {
  const store = await EmbeddedStore.open(`${temporaryDirectory(context)}/metadata`, realEnv);
  context.after(() => store.close());
  return [store, store];
});

test('embedded store: records and revisions survive reopening, and revisions continue from there', async (context) => {
  const directory = `${temporaryDirectory(context)}/metadata`;
  const first = await EmbeddedStore.open(directory, realEnv);
  await first.txn([], [{ kind: 'put', key: 'k', value: '1' }]);
  await first.txn([], [{ kind: 'put', key: 'gone', value: 'x' }]);
  await first.txn([], [{ kind: 'delete', key: 'gone' }]);
  const before = await first.list('');
  await first.close();
  const second = await EmbeddedStore.open(directory, realEnv);
  context.after(() => second.close());
  assert.deepEqual(await second.list(''), before);
  const result = await second.txn(before.records, [{ kind: 'put', key: 'k', value: '2' }]);
  assert.ok(result.kind === 'committed' && result.revision === before.revision + 1);
});

test('embedded store: opening the same directory twice reports that it is in use', async (context) => {
  const directory = `${temporaryDirectory(context)}/metadata`;
  const store = await EmbeddedStore.open(directory, realEnv);
  context.after(() => store.close());
  await assert.rejects(EmbeddedStore.open(directory, realEnv), (error) => {
    assert.ok(error instanceof StoreError);
    assert.match(error.message, /in use by another process/);
    return true;
  });
});
