/** The order in which V8 sorts NaN differs between versions, so a t-digest must never sort such a mean. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { FINITE_MEANS_LEVEL } from '../../src/cluster/features.js';
import {
  decodeTDigestHeader,
  emptyTDigest,
  mergeTDigests,
  readCentroids,
} from '../../src/commands/probabilistic/tdigest.js';
import { FakeSlot } from './fake-slot.js';
import { run } from './harness.js';

const EXTREMES = Array.from({ length: 200 }, (_, at) => (at % 2 === 0 ? 1.7e308 : -1.7e308)).join(' ');

function slotWithExtremes(featureLevel: number) {
  const slot = new FakeSlot(1000);
  slot.featureLevel = featureLevel;
  run(slot, 'tdigest.create t compression 2');
  assert.equal(run(slot, `tdigest.add t ${EXTREMES}`), '+OK');
  return slot;
}

function areMeansFinite(slot: FakeSlot, key: string) {
  const value = slot.begin().sparseBytes(Buffer.from(key), 'TDIS-TYPE');
  return readCentroids(decodeTDigestHeader(value.head!), value).every(({ mean }) => Number.isFinite(mean));
}

test('means stay finite when observations are further apart than the largest double', () => {
  const slot = slotWithExtremes(FINITE_MEANS_LEVEL);
  assert.equal(run(slot, 'tdigest.merge both 2 t t'), '+OK');
  assert.ok(areMeansFinite(slot, 't') && areMeansFinite(slot, 'both'));
});

test('entries of an earlier level overflow as they did, and the next merge of centroids repairs that', () => {
  const slot = slotWithExtremes(FINITE_MEANS_LEVEL - 1);
  assert.ok(!areMeansFinite(slot, 't'));
  slot.featureLevel = FINITE_MEANS_LEVEL;
  run(slot, `tdigest.add t ${EXTREMES}`);
  assert.ok(areMeansFinite(slot, 't'));
});

test('entries of an earlier level order NaN as 0.3.0 does on Node.js 20', () => {
  const means = [Number.NaN, 8, Number.NaN, 4];
  const empty = { head: emptyTDigest(100), centroids: [] };
  const digest = { ...empty, centroids: means.map((mean) => ({ mean, weight: 1 })) };
  // The centroids of one digest are sorted before those of the next are added.
  const { centroids } = mergeTDigests([digest, empty], 100, FINITE_MEANS_LEVEL - 1);
  assert.deepEqual(
    centroids.map(({ mean }) => mean),
    means,
  );
});
