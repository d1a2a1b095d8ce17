/**
 * The scripted stories (crash-script.ts, install-story.ts, reshape-story.ts), crashed at many of their effects, all over them: one machine, then all at
 * once; and one machine stopped in good order. The mode says what becomes of unsynced bytes.
 */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { type CrashPoint, countEffects, crashAt, LIFE, type Story } from './crash-script.js';
import { INSTALL } from './install-story.js';
import { RESHAPED, RESHAPED_ALONE, RESHAPED_BY_RANGE } from './reshape-story.js';

/** With fewer effects a story has lost something on the way. */
const SCENARIOS: readonly (readonly [name: string, scenario: Story, effectsMin: number])[] = [
  ['a life', LIFE, 400],
  ['a snapshot', INSTALL, 100],
  ['a split and a merge', RESHAPED, 500],
];
interface Case extends Omit<CrashPoint, 'effect'> {
  /** Every effect is crash-points.long.ts'. Primes: the cases meet at few effects, and no rhythm of a story hides from all. */
  readonly every: number;
}

const CASES: readonly Case[] = [
  { who: 'one', mode: 'torn', every: 53 },
  { who: 'all', mode: 'torn', every: 67 },
  { who: 'one', mode: 'stop', every: 29 },
  { who: 'one', mode: 'drop', every: 59 },
  { who: 'all', mode: 'drop', every: 61 },
];

for (const [name, scenario, effectsMin] of SCENARIOS) {
  for (const one of CASES) {
    test(`${name}: an end of ${one.who} at one effect in ${one.every}: ${one.mode}`, () =>
      assertOutlived(scenario, one, effectsMin));
  }
}

for (const mode of ['drop', 'stop'] as const) {
  test(`a split and a merge of a single copy, which nobody could replace: an end at one effect in 3: ${mode}`, () =>
    assertOutlived(RESHAPED_ALONE, { who: 'one', mode, every: 3 }, 50));
}

test('the same of a table by range: an end at one effect in 7: drop', () =>
  assertOutlived(RESHAPED_BY_RANGE, { who: 'one', mode: 'drop', every: 7 }, 50));

async function assertOutlived(
  scenario: Story,
  { who, mode, every }: Case,
  effectsMin: number,
): Promise<void> {
  const effects = await countEffects(scenario);
  assert.ok(effects >= effectsMin, `only ${effects} effects`);
  const failures: string[] = [];
  for (let effect = 0; effect < effects; effect += every) {
    await crashAt(scenario, { effect, who, mode }).catch((reason: Error) =>
      failures.push(`effect ${effect}: ${reason.message}`),
    );
  }
  assert.deepEqual(failures, []);
}
