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

for (const slowdown of [1, 2, 4, 8])
  test(`with a node down, new slots need only one election each on disks that are ${slowdown} times as slow`, () =>
    withScriptedFailover({ slots: 4 }, async (cluster) => {
      const { sim } = cluster;
      await cluster.lead(1);
      sim.stopMachine(sim.machines[2]!, 'kill');
      await cluster.pass(2000);
      for (const machine of sim.machines) machine.diskSlowdown = slowdown;
      const parents = cluster.leaders;
      const terms = parents.map(({ status }) => status.term + 1);
      sim.placement.pm!.manager.operations.setSlots('default', 8).catch((why) => sim.scheduler.fail(why));
      await sim.wait('eight leaders', 20_000, () => cluster.leaders.length === 8);
      const newSlots = cluster.leaders.filter((slot) => !parents.includes(slot));
      assert.deepEqual(newSlots.map(({ status }) => status.term).sort(), terms.sort());
    }));
