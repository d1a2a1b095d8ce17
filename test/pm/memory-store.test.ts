/** Runs the store contract against the simulator's store on a real clock, and checks its fault injection. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { StoreError } from '../../src/pm/store.js';
import { realEnv } from '../../testkit/real-env.js';
import { SimMetadata } from '../sim/sim-metadata-store.js';
import { storeContract } from './store-contract.js';

storeContract('simulated store', async (context) => {
  const metadata = new SimMetadata(realEnv);
  const stores = [metadata.connect(realEnv), metadata.connect(realEnv)] as const;
  context.after(() => Promise.all(stores.map((store) => store.close())));
  return stores;
});

test('simulated store: a transaction whose reply is lost is still committed', async () => {
  const store = new SimMetadata(realEnv).connect(realEnv);
  store.loseNextReply();
  await assert.rejects(store.txn([], [{ kind: 'put', key: 'k', value: 'v' }]), StoreError);
  assert.equal((await store.get('k'))?.value, 'v');
});
