/** Commands such as TTL cache a key without its value. A size limit that is set later must still count it exactly. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { withSimCluster } from './cluster-with-client.js';

const WAIT_MS_MAX = 30_000;
const names = (prefix: string, count: number) => Array.from({ length: count }, (_, at) => `${prefix}${at}`);

for (const read of ['TTL', 'EXISTS', 'TYPE'])
  test(`after ${read}, overwriting values with others of the same size leaves the table's size unchanged`, () =>
    withSimCluster({ slots: 1 }, async (sim, execute) => {
      const pass = (ms: number) => sim.scheduler.runUntil(sim.scheduler.nowUs + 1000 * ms);
      const large = names('large', 10);
      const writeLarge = () => execute(large.map((key, at) => ['SET', key, 'x'.repeat(500 * (at + 1))]));
      await pass(5000);
      await execute(names('small', 100).map((key) => ['SET', key, '1']));
      await writeLarge();
      for (const { node } of sim.machines) void node!.checkpointer.runRound();
      await pass(1000);
      const { state } = sim.replicasOf(sim.groupIds()[0]!).find((slot) => slot.isLeader)!;
      state.evict(0);
      await execute(large.map((key) => [read, key]));
      assert.ok(large.some((key) => state.cachedRecords.get(key)?.lacksValue));
      await execute([['CONFIG', 'SET', 'maxmemory', '10mb']]);
      await sim.wait('the measurement', WAIT_MS_MAX, () => state.usage?.isMeasured === true);
      const { bytes } = state.usage!;
      assert.ok((await writeLarge()).every(({ kind }) => kind !== 'error'));
      assert.equal(state.usage!.bytes, bytes);
    }));
