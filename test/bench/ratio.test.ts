/**
 * Tests that a threshold does not count as met if the load generator, rather than the baseline, was the
 * bottleneck.
 */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { ratioVerdict } from '../../bench/report.js';
import { ratio, type SystemStats } from '../../bench/throughput/comparison.js';

function system(name: string, perSecond: number, generatorCpu: number): SystemStats {
  const round = { perSecond, generatorCpu, serverCpu: 1, p50Ms: 1, p99Ms: 2, errors: 0 };
  return { name, perSecond, p50Ms: 1, p99Ms: 2, rounds: [round] } as unknown as SystemStats;
}

test('a threshold is met only against a saturated baseline, and missed by any ratio that is too low', () => {
  const verdict = (othersPerSecond: number, generatorCpu: number): string => {
    const systems = [system('ours', 45_000, 0.8), system('other', othersPerSecond, generatorCpu)];
    return ratioVerdict(ratio({ systems }, 'ours', 'other'), 0.55);
  };
  assert.equal(verdict(50_000, 0.7), 'pass');
  assert.equal(verdict(50_000, 0.95), 'skipped');
  assert.equal(verdict(125_000, 0.95), 'fail');
  assert.equal(verdict(Number.NaN, 0.7), 'fail');
});
