/** Crashes each scripted scenario at every I/O operation, in every crash mode. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { BASIC_OPERATIONS, countEffects, crashAt } from './crash-script.js';
import type { StopMode } from './sim-machine.js';
import { SNAPSHOT_INSTALL } from './snapshot-scenario.js';
import { SPLIT_MERGE, SPLIT_MERGE_BY_RANGE, SPLIT_MERGE_SINGLE_NODE } from './split-merge-scenario.js';

const MODES: readonly StopMode[] = ['kill', 'drop', 'torn', 'scattered'];
const SCENARIOS = {
  'basic operations': BASIC_OPERATIONS,
  'snapshot installation': SNAPSHOT_INSTALL,
  'split and merge': SPLIT_MERGE,
  'split and merge with one replica': SPLIT_MERGE_SINGLE_NODE,
  'split and merge of a range-partitioned table': SPLIT_MERGE_BY_RANGE,
};

for (const mode of MODES) {
  for (const who of ['one', 'all'] as const) {
    for (const [name, scenario] of Object.entries(SCENARIOS)) {
      test(`${name}: survives a crash at every I/O operation (machines: ${who}, mode: ${mode})`, async () => {
        const effectCount = await countEffects(scenario);
        const failures: string[] = [];
        for (let effect = 0; effect < effectCount; effect++) {
          await crashAt(scenario, { effect, who, mode }).catch((reason: Error) =>
            failures.push(`effect ${effect}: ${reason.message}`),
          );
        }
        assert.deepEqual(failures, []);
      });
    }
  }
}
