/** HyperLogLogs: the same counts as a real Redis', and bytes that each of the two takes from the other. */
import assert from 'node:assert/strict';
import { after, test } from 'node:test';
import { type Random, seededRandom } from '../../src/runtime/random.js';
import { show, words } from '../commands/harness.js';
import { Pair } from './pair.js';

const SIZES = [0, 1, 10, 100, 1000, 3000, 10_000, 60_000];
const ADDED_AT_ONCE = 1000;

const pair = await Pair.start();
after(() => pair.stop());

function elements(random: Random, count: number): Buffer[] {
  return Array.from({ length: count }, () => Buffer.from(`${'x'.repeat(random.below(20))}${random.u32()}`));
}

test('counts are the same at all sizes, and values travel both ways', async () => {
  const random = seededRandom(14);
  let added = 0;
  for (const size of SIZES) {
    for (; added < size; added += ADDED_AT_ONCE) {
      const some = elements(random, Math.min(ADDED_AT_ONCE, size - added));
      await pair.compare([...words('pfadd h'), ...some], () => `${added} elements`);
    }
    added = size;
    await pair.compare(words('pfcount h'), () => `${size} elements`);
    await valuesTravel(`${size} elements`);
  }
});

/** What one of the two has made is set in the other, and counts there as it did here. */
async function valuesTravel(scenario: string): Promise<void> {
  const { theirs, ours } = await pair.both(words('get h'));
  if (theirs.kind !== 'bulk' || ours.kind !== 'bulk') return;
  const set = (name: string, value: Buffer) => pair.compare([...words(`set ${name}`), value], () => scenario);
  await set('theirs', theirs.bytes);
  await set('ours', ours.bytes);
  const counts = await Promise.all(
    ['h', 'theirs', 'ours'].map((name) => pair.both(words(`pfcount ${name}`))),
  );
  const told = new Set(counts.flatMap((both) => [show(both.theirs), show(both.ours)]));
  assert.equal(told.size, 1, `${scenario}: ${[...told]}`);
}

test('merges count alike, of sparse and dense ones', async () => {
  const random = seededRandom(15);
  for (const [name, count] of [
    ['few', 20],
    ['some', 700],
    ['many', 20_000],
  ] as const) {
    for (let left = count; left > 0; left -= ADDED_AT_ONCE) {
      const some = elements(random, Math.min(ADDED_AT_ONCE, left));
      await pair.compare([...words(`pfadd ${name}`), ...some], () => name);
    }
  }
  const merges = ['a few', 'a some', 'b few many', 'few few', 'few some', 'c', 'd none', 'many few some'];
  for (const line of merges) {
    await pair.compare(words(`pfmerge ${line}`), () => line);
    await pair.compare(words(`pfcount ${line.split(' ')[0]}`), () => line);
    await pair.compare(words('pfcount few some many none'), () => line);
  }
});

test('elements that come one by one make the same bytes as those that come together', async () => {
  // Few enough to be sparse, and too many.
  for (const count of [300, 3000]) {
    await pair.ours(words('flushall'));
    const some = elements(seededRandom(16), count);
    for (const element of some) await pair.ours([...words('pfadd single'), element]);
    await pair.ours([...words('pfadd together'), ...some]);
    const both = await Promise.all(['get single', 'get together'].map((line) => pair.ours(words(line))));
    assert.equal(show(both[0]!), show(both[1]!));
  }
});
