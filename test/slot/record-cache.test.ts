/** Tests that the record cache releases the memory of the records that it drops. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { setImmediate as turn } from 'node:timers/promises';
import { setFlagsFromString } from 'node:v8';
import { runInNewContext } from 'node:vm';
import { createCachedRecord, NOT_HASHED } from '../../src/slot/state/pool/cached-record.js';
import { RecordCache } from '../../src/slot/state/pool/record-cache.js';

/** Passes keys through the cache, 50 at a time. Returns a weak reference to each record. */
function churn(cache: RecordCache, count: number): WeakRef<object>[] {
  return Array.from({ length: count }, (_, at) => {
    const cached = createCachedRecord(`key${at}`, 'value', NOT_HASHED);
    cache.put(cached, undefined);
    if (at >= 50) cache.drop(cache.get(`key${at - 50}`)!);
    return new WeakRef(cached);
  });
}

test('an idle clock hand does not keep dropped records alive', async () => {
  const cache = new RecordCache(false);
  cache.put(createCachedRecord('hot', 'value', NOT_HASHED), undefined);
  cache.advanceHand();
  const records = churn(cache, 10_000).slice(0, 5000);
  // The target of a weak reference stays alive until the current job ends.
  await turn();
  setFlagsFromString('--expose-gc');
  runInNewContext('gc')();
  assert.equal(records.filter((record) => record.deref() !== undefined).length, 0);
  assert.equal(cache.size, 51);
});
