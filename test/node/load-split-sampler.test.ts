/**
 * Tests the sampling for load-based splitting: which keys of a slot are accessed together, and which split
 * key PM chooses.
 */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import * as fc from 'fast-check';
import { findSplitCandidates, LoadSplitSampler } from '../../src/node/stats/load-split-sampler.js';
import { chooseLoadSplitKey } from '../../src/pm/slots/load-split-key.js';
import { ALL_HASH_SLOTS, ALL_NAMES } from '../../src/slot/model/position.js';
import { runs } from '../property-runs.js';

const position = fc.integer({ min: 0, max: 16_383 });
const use = fc.tuple(position, position).map(([a, b]) => ({ from: Math.min(a, b), to: Math.max(a, b) }));
const interval = fc
  .tuple(position, position)
  .map(([a, b]) => ({ from: Math.min(a, b), to: Math.max(a, b) + 1 }));

/** Returns a sampler with `count` samples of the accesses that `access` makes. */
function buildSampler(
  count: number,
  access: (uses: LoadSplitSampler, at: number) => void,
  byName = false,
): LoadSplitSampler {
  const uses = new LoadSplitSampler(byName);
  // One in seven commands is sampled.
  uses.adjustRate(6 * 64);
  for (let at = 0; at < count * 7; at++) access(uses, at);
  return uses;
}

function command(uses: LoadSplitSampler, ...keys: readonly string[]): void {
  if (!uses.beginCommand()) return;
  uses.addKeys(() => keys.map((key) => Buffer.from(key)));
  uses.endCommand();
}

test('each sample is left of, right of or across a candidate, and the counts are monotonic', async () => {
  await fc.assert(
    fc.property(fc.array(use, { maxLength: 200 }), interval, (uses, own) => {
      const all = uses.filter(({ from, to }) => from >= own.from && to < own.to);
      const within = all.slice(Math.floor(all.length / 2));
      let before = { left: 0, right: within.length };
      for (const { at, left, right, across } of findSplitCandidates(uses, own)) {
        assert.ok(own.from < at && at < own.to);
        assert.equal(left + right + across, within.length);
        assert.equal(across, within.filter(({ from, to }) => from < at && at <= to).length);
        assert.ok(left >= before.left && right <= before.right);
        before = { left, right };
      }
    }),
    { numRuns: runs(200) },
  );
});

test('the chosen split key separates few samples, and leaves load on both sides', async () => {
  await fc.assert(
    fc.property(fc.array(use, { minLength: 100, maxLength: 400 }), (all) => {
      const best = chooseLoadSplitKey(findSplitCandidates(all, ALL_HASH_SLOTS), ALL_HASH_SLOTS);
      const uses = all.slice(Math.floor(all.length / 2));
      if (best === undefined || 'reason' in best) return;
      const at = best.at as number;
      const sides = [uses.filter(({ to }) => to < at), uses.filter(({ from }) => from >= at)];
      assert.ok(uses.length - sides[0]!.length - sides[1]!.length <= uses.length * 0.05);
      assert.ok(sides.every((side) => side.length >= uses.length * 0.2));
    }),
    { numRuns: runs(200) },
  );
});

test('single-key load splits in the middle, and keys shared by transactions or scripts do not split', () => {
  const singleKey = buildSampler(512, (uses, at) => command(uses, `key:${at}`));
  const best = chooseLoadSplitKey(singleKey.splitCandidates(ALL_HASH_SLOTS), ALL_HASH_SLOTS);
  assert.ok(best && 'at' in best && Math.abs((best.at as number) - 8192) < 2000, JSON.stringify(best));
  const transactions = buildSampler(200, (uses, at) => {
    uses.beginRequest(3);
    for (const key of ['waiting', 'active', `job:${at}`]) command(uses, key);
  });
  const scripts = buildSampler(200, (uses, at) => {
    if (!uses.beginCommand()) return;
    for (const key of ['waiting', 'active', `job:${at}`]) uses.addKeys(() => [Buffer.from(key)]);
    uses.endCommand();
  });
  // Every command uses the same two keys.
  const sameKeys = buildSampler(200, (uses) => command(uses, 'waiting', 'active'));
  for (const uses of [transactions, scripts, sameKeys])
    assert.deepEqual(chooseLoadSplitKey(uses.splitCandidates(ALL_HASH_SLOTS), ALL_HASH_SLOTS), {
      reason: 'keysUsedTogether',
    });
});

test('queues with separate hash tags can be split, and a single key cannot', () => {
  const queues = buildSampler(512, (uses, at) =>
    command(uses, `{q${at % 40}}waiting`, `{q${at % 40}}active`),
  );
  const best = chooseLoadSplitKey(queues.splitCandidates(ALL_HASH_SLOTS), ALL_HASH_SLOTS);
  assert.ok(best && 'at' in best);
  const single = buildSampler(512, (uses) => command(uses, 'counter'));
  assert.deepEqual(chooseLoadSplitKey(single.splitCandidates(ALL_HASH_SLOTS), ALL_HASH_SLOTS), {
    reason: 'hotSpot',
  });
  assert.equal(
    chooseLoadSplitKey(
      buildSampler(20, (uses) => command(uses, 'a')).splitCandidates(ALL_HASH_SLOTS),
      ALL_HASH_SLOTS,
    ),
    undefined,
  );
});

test('no split key is chosen for monotonically increasing keys', () => {
  const uses = buildSampler(512, (one, at) => command(one, `event:${String(at).padStart(9, '0')}`), true);
  assert.deepEqual(chooseLoadSplitKey(uses.splitCandidates(ALL_NAMES), ALL_NAMES), { reason: 'hotSpot' });
});

test('a range-partitioned table splits at a key name, and samples outside the slot are ignored', () => {
  const name = (at: number): string => `user:${String(at % 1000).padStart(4, '0')}`;
  const uses = buildSampler(512, (one, at) => command(one, name(at), `${name(at)}:mail`), true);
  const best = chooseLoadSplitKey(uses.splitCandidates(ALL_NAMES), ALL_NAMES);
  assert.ok(best && 'at' in best && `${best.at}`.startsWith('user:0'), JSON.stringify(best));
  const upper = { from: 'user:0900', to: ALL_NAMES.to };
  for (const { atKey } of uses.splitCandidates(upper)) assert.ok(Buffer.from(atKey).toString() > 'user:0900');
  const old = buildSampler(512, (one, at) => command(one, `key:${at}`));
  const left = old.splitCandidates({ from: 0, to: 100 });
  assert.ok(left.every(({ left: l, right, across }) => l + right + across < 20));
});
