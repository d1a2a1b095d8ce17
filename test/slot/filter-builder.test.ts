/** Tests that a rebuilt key filter saves lookups, and never hides a key that was written while it was built. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { seededRandom } from '../../src/runtime/random.js';
import { keyNames, PoolHarness } from './pool-harness.js';

const OLD = [...keyNames('old', 3000), 'zero\0\0byte'];

/** Returns a slot with a full pool and no filter, whose scans wait for `resume` after each step. */
async function withoutFilter() {
  const harness = await PoolHarness.create({ poolBytes: 200_000 });
  await harness.insert(OLD);
  const { engine, slot } = harness.member;
  slot.state.cachedRecords.reset(false);
  slot.state.census = undefined;
  await harness.readInGroups(OLD.slice(0, 600), 20);
  const paused: (() => void)[] = [];
  const iterate = engine.iterate.bind(engine);
  engine.iterate = (range) => {
    const rows = iterate(range);
    const close = () => new Promise<void>((resolve) => paused.push(resolve)).then(() => rows.close());
    return range.headsOnly ? { next: (count) => rows.next(count), close } : rows;
  };
  const resume = (): Promise<void> => {
    paused.shift()?.();
    return harness.group.clock.pass(1);
  };
  const isBuilding = (): boolean => slot.env.jobs.list().some(({ spec }) => spec.kind === 'key-filter');
  assert.ok(!isBuilding(), 'reads of existing keys start no scan');
  await harness.run('read', 'pipelined', keyNames('get missing', 100));
  assert.ok(isBuilding());
  return { harness, resume, isBuilding };
}

for (const seed of [1, 2, 3])
  test(`seed ${seed}: keys that are created during and after the scan are found`, async () => {
    const { harness, resume, isBuilding } = await withoutFilter();
    const random = seededRandom(seed);
    const names = [...OLD];
    for (let round = 0; isBuilding(); round++) {
      assert.ok(round < 1000);
      const created = keyNames(`new${round}:`, 10);
      names.push(...created);
      // The absence of these keys is still cached when the filter is completed.
      await harness.run(
        'read',
        'pipelined',
        created.map((name) => `get ${name}`),
      );
      await resume();
      if (random.below(3) === 0) await harness.insert(created);
      else
        await harness.run(
          'write',
          'pipelined',
          created.map((name) => `set ${name} ${name}`),
        );
    }
    const before = harness.stats.recordsLoaded;
    const later = keyNames('later', 1000);
    await harness.insert(later);
    assert.ok(harness.stats.recordsLoaded - before <= 10);
    await harness.readInGroups([...names, ...later], 100);
    const { census, keys } = harness.member.slot.state;
    assert.deepEqual([census?.isComplete, census?.keys], [true, keys], 'the scan has also counted the keys');
  });

test('keys that were deleted during the scan can be created again before the next checkpoint', async () => {
  const { harness, resume, isBuilding } = await withoutFilter();
  const { cachedRecords, buffer } = harness.member.slot.state;
  cachedRecords.policy.admits = () => false;
  const deleted = OLD.slice(1000, 1100);
  for (const name of deleted) await harness.run('write', 'pipelined', [`del ${name}`]);
  while (isBuilding()) await resume();
  assert.equal(buffer.active.packed.size, deleted.length);
  await harness.insert(deleted);
  await harness.readInGroups(OLD, 100);
});

test('clearing the slot ends the scan, and leaves the filter of the empty slot', async () => {
  const { harness, resume, isBuilding } = await withoutFilter();
  await resume();
  await harness.run('write', 'pipelined', ['clear']);
  await resume();
  await harness.group.clock.pass(1000);
  assert.deepEqual([isBuilding(), harness.member.slot.state.isFullyCached], [false, true]);
});
