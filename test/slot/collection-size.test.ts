/** Range deletions in large collections: the recorded size, and the rebuild of a sorted set. */
import assert from 'node:assert/strict';
import { type TestContext, test } from 'node:test';
import { pagedValueOf } from '../../src/slot/state/pool/cached-record.js';
import { expand } from '../complexity/cold-cases.js';
import { type ColdSlot, ColdStore, entryOf } from '../complexity/cold-store.js';

const SMALL = 'x'.repeat(48);
const LARGE = 'x'.repeat(4998);

/** Returns a function that opens a list of 5,000-byte entries followed by 50-byte entries. */
async function mixedList(t: TestContext, large: number, small: number): Promise<() => Promise<ColdSlot>> {
  const store = await ColdStore.create([
    ...expand(`rpush K <${LARGE}>`, large),
    ...expand(`rpush K <${SMALL}>`, small),
  ]);
  t.after(() => store.close());
  return () => store.open({ poolBytes: 2 ** 30 });
}

async function sizeAfter(slot: ColdSlot, line: string, featureLevel?: number): Promise<number> {
  await slot.apply(entryOf(expand(line, 0), featureLevel));
  const cached = slot.state.find('K');
  assert.ok(typeof cached === 'object');
  return pagedValueOf(cached.record)!.bytes!;
}

test('the size is exact if a trim removes or leaves few pages', async (t) => {
  const open = await mixedList(t, 300, 1000);
  assert.equal(await sizeAfter(await open(), 'ltrim K 300 -1'), 50_000);
  assert.equal(await sizeAfter(await open(), 'ltrim K 100 -1'), 1_050_000);
  assert.equal(await sizeAfter(await open(), 'ltrim K 0 99'), 500_000);
  assert.equal(await sizeAfter(await open(), 'ltrim K -100 -1'), 5000);
});

test('a large trim reads a sample, and its result does not depend on the pool', async (t) => {
  const open = await mixedList(t, 1000, 40_000);
  const [cold, warm] = [await open(), await open()];
  const bytes = await sizeAfter(cold, 'ltrim K -25000 -1');
  assert.ok(Math.abs(bytes / 1_250_000 - 1) < 0.02, `${bytes}`);
  assert.ok(cold.shared.stats.pagesLoaded < 600);
  assert.equal(await sizeAfter(warm, 'lrange K 0 -1 ; ltrim K -25000 -1'), bytes);
});

test('an entry of level 7 keeps its estimate, which a later removal corrects', async (t) => {
  const slot = await (await mixedList(t, 300, 1000))();
  assert.equal(await sizeAfter(slot, 'ltrim K 300 -1', 7), Math.round((1_540_000 * 1000) / 1298));
  assert.equal(await sizeAfter(slot, 'lpop K'), 49_950);
});

test('a sorted set has the same members after a rebuild as after deletions at level 7', async (t) => {
  const store = await ColdStore.create(expand(`zadd K <$ ${SMALL}$>`, 3000));
  t.after(() => store.close());
  const check = expand(
    `zscan K 0 count N ; zmscore K <${SMALL}$> ; zadd K <7 ${SMALL}$> ; zrange K 0 -1 withscores`,
    3000,
  );
  for (const range of ['0 1500', '700 2500', '1 -1']) {
    const repliesAt = async (featureLevel: number): Promise<unknown> => {
      const slot = await store.open({ poolBytes: 4096 });
      return slot.apply(entryOf([...expand(`zremrangebyrank K ${range}`, 0), ...check], featureLevel));
    };
    assert.deepEqual(await repliesAt(8), await repliesAt(7));
  }
});
