/**
 * A peer that the generator could not keep busy proves nothing good of us: such a goal was once called met.
 */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { type PeerStats, ratio } from '../../bench/comparison.js';
import { ratioVerdict } from '../../bench/report.js';

function peer(name: string, perSecond: number, generatorCpu: number): PeerStats {
  const round = { perSecond, generatorCpu, serverCpu: 1, p50Ms: 1, p99Ms: 2, errors: 0 };
  return { name, perSecond, p50Ms: 1, p99Ms: 2, rounds: [round] } as unknown as PeerStats;
}

test('a goal is met only by a ratio to a peer that was at its own limit, and missed by any that is too small', () => {
  const verdict = (othersPerSecond: number, generatorCpu: number): string => {
    const peers = [peer('ours', 45_000, 0.8), peer('other', othersPerSecond, generatorCpu)];
    return ratioVerdict(ratio({ peers }, 'ours', 'other'), 0.55);
  };
  assert.equal(verdict(50_000, 0.7), 'met');
  assert.equal(verdict(50_000, 0.95), 'skipped');
  assert.equal(verdict(125_000, 0.95), 'missed');
  assert.equal(verdict(Number.NaN, 0.7), 'missed');
});
