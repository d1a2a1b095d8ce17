/** Tests the first election of the slot that a split creates. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { FAULT_FREE_SCENARIO } from './crash-script.js';
import { withScriptedFailover } from './scripted-failover.js';

for (const roundTripMs of [1, 25, 40])
  test(`the new slot needs only one election if a round trip takes ${roundTripMs} ms`, () => {
    const delayUs = 500 * roundTripMs;
    const network = { ...FAULT_FREE_SCENARIO.network, delayUsMin: delayUs, delayUsMax: delayUs };
    return withScriptedFailover({ network }, async (cluster) => {
      const { sim } = cluster;
      await cluster.settle();
      const [parent] = cluster.leaders;
      const { term } = parent!.status;
      sim.placement.pm!.manager.operations.setSlots('default', 2).catch((why) => sim.scheduler.fail(why));
      await sim.wait('two leaders', 20_000, () => cluster.leaders.length === 2);
      assert.equal(cluster.leaders.find((slot) => slot !== parent)!.status.term, term + 1);
    });
  });
