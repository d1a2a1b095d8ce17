/** Every effect of the scripted stories, crashed in every way. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { countEffects, crashAt, LIFE } from './crash-script.js';
import { INSTALL } from './install-story.js';
import { RESHAPED, RESHAPED_ALONE, RESHAPED_BY_RANGE } from './reshape-story.js';
import type { EndMode } from './sim-machine.js';

const MODES: readonly EndMode[] = ['kill', 'drop', 'torn', 'scattered'];
const SCENARIOS = {
  'a life': LIFE,
  'a snapshot': INSTALL,
  'a split and a merge': RESHAPED,
  'a split and a merge of a single copy': RESHAPED_ALONE,
  'the same of a table by range': RESHAPED_BY_RANGE,
};

for (const mode of MODES) {
  for (const who of ['one', 'all'] as const) {
    for (const [name, scenario] of Object.entries(SCENARIOS)) {
      test(`${name}: a crash of ${who} at every effect: ${mode}`, async () => {
        const effects = await countEffects(scenario);
        const failures: string[] = [];
        for (let effect = 0; effect < effects; effect++) {
          await crashAt(scenario, { effect, who, mode }).catch((reason: Error) =>
            failures.push(`effect ${effect}: ${reason.message}`),
          );
        }
        assert.deepEqual(failures, []);
      });
    }
  }
}
