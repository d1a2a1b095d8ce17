/**
 * Crashes the scripted scenarios (`crash-script.ts`, `snapshot-scenario.ts`, `split-merge-scenario.ts`) at a
 * sample of their I/O operations. The cases cover a crash of one machine, a crash of all machines, and a
 * graceful stop. The mode determines what happens to unsynced data.
 */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import {
  BASIC_OPERATIONS,
  type CrashPoint,
  countEffects,
  crashAt,
  type ScriptedScenario,
} from './crash-script.js';
import { SNAPSHOT_INSTALL } from './snapshot-scenario.js';
import { SPLIT_MERGE, SPLIT_MERGE_BY_RANGE, SPLIT_MERGE_SINGLE_NODE } from './split-merge-scenario.js';

/** The minimum number of I/O operations guards against a scenario that no longer does its work. */
const SCENARIOS: readonly (readonly [name: string, scenario: ScriptedScenario, effectsMin: number])[] = [
  ['basic operations', BASIC_OPERATIONS, 400],
  ['snapshot installation', SNAPSHOT_INSTALL, 100],
  ['split and merge', SPLIT_MERGE, 500],
];
interface Case extends Omit<CrashPoint, 'effect'> {
  /**
   * Sampling interval; `crash-points.long.ts` covers every operation. The intervals are distinct primes, so
   * that the cases rarely overlap and do not align with any period in a scenario.
   */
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
  for (const testCase of CASES) {
    test(`${name}: survives a crash at one in ${testCase.every} I/O operations (machines: ${testCase.who}, mode: ${testCase.mode})`, () =>
      assertSurvivesCrashes(scenario, testCase, effectsMin));
  }
}

for (const mode of ['drop', 'stop'] as const) {
  test(`split and merge with one replica: survives a crash at one in 3 I/O operations (mode: ${mode})`, () =>
    assertSurvivesCrashes(SPLIT_MERGE_SINGLE_NODE, { who: 'one', mode, every: 3 }, 50));
}

test('split and merge of a range-partitioned table: survives a crash at one in 7 I/O operations (mode: drop)', () =>
  assertSurvivesCrashes(SPLIT_MERGE_BY_RANGE, { who: 'one', mode: 'drop', every: 7 }, 50));

async function assertSurvivesCrashes(
  scenario: ScriptedScenario,
  { who, mode, every }: Case,
  effectsMin: number,
): Promise<void> {
  const effectCount = await countEffects(scenario);
  assert.ok(effectCount >= effectsMin, `only ${effectCount} effects`);
  const failures: string[] = [];
  for (let effect = 0; effect < effectCount; effect += every) {
    await crashAt(scenario, { effect, who, mode }).catch((reason: Error) =>
      failures.push(`effect ${effect}: ${reason.message}`),
    );
  }
  assert.deepEqual(failures, []);
}
