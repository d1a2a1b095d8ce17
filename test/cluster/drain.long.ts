/** Repeats a rolling restart under load while PM rebalances leaders. No client may see an error. */
import assert from 'node:assert/strict';
import { after, test } from 'node:test';
import { BalancedCluster } from './balanced-cluster.js';
import { BUSY, QUIET } from './load.js';

const DRAINS = 12;

const balanced = await BalancedCluster.start();
after(() => balanced.stop());

for (const [name, profile, step] of [
  ['busy', BUSY, 3000],
  ['quiet', QUIET, 100],
] as const) {
  test(`clients see no errors during ${DRAINS} drains of a ${name} cluster`, async () => {
    const load = balanced.load(name, profile);
    for (let i = 0; i < DRAINS; i++) {
      await balanced.drainOne(load, step);
      assert.deepEqual(load.errors, [], `drain ${i + 1}`);
    }
    await load.stop();
    assert.deepEqual(load.errors, []);
    await load.assertAllThere();
  });
}
