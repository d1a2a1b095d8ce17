/**
 * Checks that HyperLogLog counts match a real Redis, and that each server accepts the other's stored values.
 */
import assert from 'node:assert/strict';
import { after, before, test } from 'node:test';
import { type Random, seededRandom } from '../../src/runtime/random.js';
import { reasonMissing } from '../../testkit/debian.js';
import { show, splitArgs } from '../commands/harness.js';
import { Pair } from './pair.js';

const skip = reasonMissing('redis-server');

const SIZES = [0, 1, 10, 100, 1000, 3000, 10_000, 60_000];
const BATCH_SIZE = 1000;

let pair: Pair;
before(async () => {
  if (!skip) pair = await Pair.start();
});
after(() => pair?.stop());

function elements(random: Random, count: number): Buffer[] {
  return Array.from({ length: count }, () => Buffer.from(`${'x'.repeat(random.below(20))}${random.u32()}`));
}

test('counts match Redis at all sizes, and values are interchangeable', { skip }, async () => {
  const random = seededRandom(14);
  let added = 0;
  for (const size of SIZES) {
    for (; added < size; added += BATCH_SIZE) {
      const batch = elements(random, Math.min(BATCH_SIZE, size - added));
      await pair.compare([...splitArgs('pfadd h'), ...batch], () => `${added} elements`);
    }
    added = size;
    await pair.compare(splitArgs('pfcount h'), () => `${size} elements`);
    await assertValuesInterchangeable(`${size} elements`);
  }
});

/** Stores each server's value on the other, and checks that all counts are equal. */
async function assertValuesInterchangeable(scenario: string): Promise<void> {
  const { theirs, ours } = await pair.both(splitArgs('get h'));
  if (theirs.kind !== 'bulk' || ours.kind !== 'bulk') return;
  const set = (name: string, value: Buffer) =>
    pair.compare([...splitArgs(`set ${name}`), value], () => scenario);
  await set('theirs', theirs.bytes);
  await set('ours', ours.bytes);
  const counts = await Promise.all(
    ['h', 'theirs', 'ours'].map((name) => pair.both(splitArgs(`pfcount ${name}`))),
  );
  const distinctCounts = new Set(counts.flatMap((both) => [show(both.theirs), show(both.ours)]));
  assert.equal(distinctCounts.size, 1, `${scenario}: ${[...distinctCounts]}`);
}

test('merges of sparse and dense values have the same counts as in Redis', { skip }, async () => {
  const random = seededRandom(15);
  for (const [name, count] of [
    ['few', 20],
    ['some', 700],
    ['many', 20_000],
  ] as const) {
    for (let left = count; left > 0; left -= BATCH_SIZE) {
      const batch = elements(random, Math.min(BATCH_SIZE, left));
      await pair.compare([...splitArgs(`pfadd ${name}`), ...batch], () => name);
    }
  }
  const merges = ['a few', 'a some', 'b few many', 'few few', 'few some', 'c', 'd none', 'many few some'];
  for (const line of merges) {
    await pair.compare(splitArgs(`pfmerge ${line}`), () => line);
    await pair.compare(splitArgs(`pfcount ${line.split(' ')[0]}`), () => line);
    await pair.compare(splitArgs('pfcount few some many none'), () => line);
  }
});

test('adding elements one by one produces the same bytes as adding them together', { skip }, async () => {
  // One count for the sparse encoding and one for the dense encoding.
  for (const count of [300, 3000]) {
    await pair.ours(splitArgs('flushall'));
    const batch = elements(seededRandom(16), count);
    for (const element of batch) await pair.ours([...splitArgs('pfadd single'), element]);
    await pair.ours([...splitArgs('pfadd together'), ...batch]);
    const both = await Promise.all(['get single', 'get together'].map((line) => pair.ours(splitArgs(line))));
    assert.equal(show(both[0]!), show(both[1]!));
  }
});
