/**
 * Tests that the soak test detects a slow leak under a sawtooth pattern, without mistaking the sawtooth or
 * the warm-up for a leak.
 */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { GROWTH_MAX, relativeGrowth, type Sample, withoutGarbage } from '../../bench/soak/growth.js';
import { seededRandom } from '../../src/runtime/random.js';

const SECONDS = 3600;

function samplesOf(valueAt: (atSeconds: number) => number): Sample[] {
  return Array.from({ length: SECONDS / 5 }, (_, at) => ({ atSeconds: at * 5, value: valueAt(at * 5) }));
}

const sawtooth = (atSeconds: number): number => 100 + (atSeconds % 45);

test('neither a sawtooth nor growth in the first half counts as a leak', () => {
  assert.ok(Math.abs(relativeGrowth(samplesOf(sawtooth))) < 0.02);
  assert.ok(relativeGrowth(samplesOf((at) => Math.min(at, 1500))) <= GROWTH_MAX);
});

test('stepwise growth that is compacted at irregular intervals does not count as a leak', () => {
  for (let seed = 0; seed < 100; seed++) {
    const random = seededRandom(seed);
    const cycleSeconds = (): number => 100 + (random.u32() % 100);
    let [start, cycle] = [-(random.u32() % 100), cycleSeconds()];
    const tables = samplesOf((at) => {
      if (at >= start + cycle) [start, cycle] = [start + cycle, cycleSeconds()];
      return 24 + 9 * Math.floor((4 * (at - start)) / cycle);
    });
    assert.ok(relativeGrowth(tables) <= GROWTH_MAX, `seed ${seed}`);
    const leaking = tables.map(({ atSeconds, value }) => ({ atSeconds, value: value + atSeconds / 200 }));
    assert.ok(relativeGrowth(leaking) > GROWTH_MAX, `seed ${seed}, with a leak`);
  }
});

test('a leak under a sawtooth is detected', () => {
  assert.ok(relativeGrowth(samplesOf((at) => sawtooth(at) + at / 60)) > GROWTH_MAX);
});

test('rarer garbage collections do not count as a leak, and more frequent ones do not hide a leak', () => {
  const garbage = (atSeconds: number, peak: number): number => (peak * (atSeconds % 45)) / 45;
  const rarer = samplesOf((at) => 35 + garbage(at, at / 60));
  assert.ok(relativeGrowth(rarer) > GROWTH_MAX);
  assert.ok(relativeGrowth(withoutGarbage(rarer)) <= GROWTH_MAX);
  const leaking = samplesOf((at) => 35 + at / 300 + garbage(at, 64 - at / 150));
  assert.ok(relativeGrowth(leaking) <= GROWTH_MAX);
  assert.ok(relativeGrowth(withoutGarbage(leaking)) > GROWTH_MAX);
});

test('a falling series has a negative rise, and a short run gives no result', () => {
  assert.ok(relativeGrowth(samplesOf((at) => 2000 - at / 4)) < 0);
  assert.ok(Number.isNaN(relativeGrowth(samplesOf(sawtooth).slice(0, 20))));
});
