/** Tests that transactions with scripts do not notice the splits and merges that they run into. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { withScriptedFailover } from './scripted-failover.js';

/** With two slots, `b` is in the first and `a` in the second. */
const READ_BOTH = "return(redis.call('exists','a','b'))";
const CALLS = {
  'a script with an undeclared key': `EVAL ${READ_BOTH} 1 b`,
  'a function of the slot that is merged away': 'FCALL count 1 a',
};

for (const [name, call] of Object.entries(CALLS))
  test(`MULTI runs ${name}`, () =>
    withScriptedFailover({}, async (cluster) => {
      const { sim } = cluster;
      const clients = Array.from({ length: 16 }, () => cluster.connect());
      const library = `#!lua\tname=library\nredis.register_function('count',function()${READ_BOTH}end)`;
      assert.deepEqual(await clients[0]!.run('MSET a 1 b 1', `FUNCTION LOAD ${library}`), ['OK', 'library']);
      let isDelayed = false;
      // The client's node then keeps sending to the slot that no longer exists.
      const delayPublication = (): void => {
        if (isDelayed || cluster.leaders.every(({ state }) => state.ownership.mergeTarget === undefined))
          return;
        isDelayed = true;
        sim.placement.pm!.proc.pause(200_000);
      };
      for (const slots of [2, 1]) {
        await cluster.lead(2);
        sim.placement
          .pm!.manager.operations.setSlots('default', slots)
          .catch((why) => sim.scheduler.fail(why));
        while (sim.machines[0]!.node!.publishedTopology().tableById(0)!.slots !== slots) {
          for (const client of clients) {
            client.send('MULTI', call, 'EXEC');
            await cluster.pass(1);
            delayPublication();
          }
          for (const client of clients) assert.deepEqual(await client.replies(), ['OK', 'QUEUED', [2]]);
        }
      }
    }));
