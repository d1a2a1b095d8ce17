/** Tests that a split divides the key count exactly, and that only the first one after a restart scans the slot. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { scanDebt } from '../../src/node/splits/splits.js';
import type { JobScheduler } from '../../src/runtime/jobs/scheduler.js';
import { seededRandom } from '../../src/runtime/random.js';
import { WritePressure } from '../../src/slot/checkpoint/write-pressure.js';
import { containsKey } from '../../src/slot/model/position.js';
import { KeyCensus } from '../../src/slot/state/key-census.js';
import { FilterBuilder } from '../../src/slot/state/pool/filter-builder.js';
import { withScriptedFailover } from './scripted-failover.js';

const KEYS = 2500;
const ELEMENTS = Array.from({ length: 200 }, (_, at) => `${at}`);
const LISTS = Array.from({ length: 12 }, (_, at) => `list${at}`);

for (const restarts of [false, true])
  test(`keys that change during splits are counted, ${restarts ? 'after a restart' : 'without a scan'}`, (context) =>
    withScriptedFailover({ slot: { poolBytes: 400_000 } }, async (cluster) => {
      const { sim } = cluster;
      const scanSteps = context.mock.method(KeyCensus.prototype, 'scanStep').mock;
      // Otherwise the scan for the key filter would count the keys before the split does.
      context.mock.method(FilterBuilder.prototype, 'startIfDue', () => {});
      const client = cluster.connect();
      const random = seededRandom(1);
      const names = new Set(Array.from({ length: KEYS }, (_, at) => `key${2 * at}`));
      const loaded = await client.run(...[...names].map((name) => `SET ${name} v`));
      assert.deepEqual(new Set(loaded), new Set(['OK']));
      for (const list of LISTS)
        await client.run(`RPUSH old${list} ${ELEMENTS.join(' ')}`, `RENAME old${list} ${list}`);
      if (restarts) await cluster.crash(2);
      const toggleKey = () => {
        const name = `key${random.below(2 * KEYS)}`;
        if (names.delete(name)) return `DEL ${name}`;
        names.add(name);
        return `SETNX ${name} v`;
      };
      for (const slots of [2, 4]) {
        await cluster.lead(2);
        scanSteps.resetCalls();
        sim.placement
          .pm!.manager.operations.setSlots('default', slots)
          .catch((why) => sim.scheduler.fail(why));
        while (sim.machines[0]!.node!.publishedTopology().tableById(0)!.slots !== slots)
          assert.deepEqual(await client.run(toggleKey(), toggleKey()), [1, 1]);
        await cluster.settle();
        assert.equal(scanSteps.callCount() > 0, restarts && slots === 2);
        for (const { state } of cluster.leaders) {
          const owned = [...names, ...LISTS].filter((name) => containsKey(state.range, Buffer.from(name)));
          assert.equal(state.keys, owned.length);
          assert.ok(owned.every((name) => state.lookUp(name) !== 'absent'));
          if (!restarts)
            assert.equal(state.lookUp('never written'), 'absent', 'the key filter was passed on');
        }
        for (const list of LISTS) assert.deepEqual(await client.run(`LRANGE ${list} 0 -1`), [ELEMENTS]);
      }
    }));

test('a scan catches up with ascending keys that arrive faster than it can count them', () => {
  const [keysBefore, scannedPerStep, offeredPerStep] = [1_000_000, 1000, 10_000];
  for (let newKeys = 0, scanned = 0; scanned < keysBefore + newKeys; scanned += scannedPerStep) {
    const jobs = { writePressure: Math.max(0, scanDebt(keysBefore, newKeys, scanned) - 1) } as JobScheduler;
    newKeys +=
      offeredPerStep * (1 - new WritePressure({ jobs, cachedMonotonicMs: () => 0 }, {}).at(0, false));
    assert.ok(newKeys < 1.5 * keysBefore);
  }
  assert.equal(scanDebt(keysBefore, 0, 0), 0);
});
