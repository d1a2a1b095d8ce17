/** Checks that a logged command does not hold all of a key that is larger than the buffer pool. */
import assert from 'node:assert/strict';
import { randomBytes } from 'node:crypto';
import { test } from 'node:test';
import { expand } from './cold-cases.js';
import { ColdStore, entryOf } from './cold-store.js';

const MIB = 2 ** 20;
const KEY_BYTES = 16 * MIB;
const CASES = [
  'lrem K 0 last',
  'multi ; lpop K ; linsert K before last x ; lset K 7 y ; exec',
  `eval "redis.call('lpush',KEYS[1],'x') for i=0,N do redis.call('lindex',KEYS[1],i) end" 1 K`,
  '<lindex K $ ;> lpop K',
];

// The value log reads large blocks differently from small ones.
for (const elementBytes of [8192, 65_536])
  test(`a scan of elements of ${elementBytes} bytes takes bounded memory`, async (t) => {
    const count = KEY_BYTES / elementBytes;
    const elements = Array.from({ length: count }, () => randomBytes(elementBytes));
    const store = await ColdStore.create([[...expand('lpush K last', 0)[0]!, ...elements]]);
    t.after(() => store.close());
    for (const line of CASES) {
      const entry = entryOf(expand(line, count));
      const large = await store.open({ poolBytes: 4 * KEY_BYTES, inlineReadMicros: 60 });
      const small = await store.open({ poolBytes: MIB, inlineReadMicros: 60 });
      const { pages } = small.state;
      const find = pages.find.bind(pages);
      let peakBytes = 0;
      pages.find = (page) => {
        peakBytes = Math.max(peakBytes, pages.bytes);
        return find(page);
      };
      assert.deepEqual(await small.apply(entry), await large.apply(entry), line);
      assert.equal(small.digestOfChanges(), large.digestOfChanges(), line);
      assert.ok(peakBytes < KEY_BYTES / 2, `${line}: holds ${peakBytes} bytes`);
      const { stats, pool } = small.shared;
      assert.ok(stats.pagesLoaded < 1.5 * count, `${line}: loads ${stats.pagesLoaded} pages`);
      assert.equal(pool.pinnedBytes, 0);
    }
  });

test('a lookup in a filter reads only the pages that decide it, or faults once for all of them', async (t) => {
  const store = await ColdStore.create(expand('bf.insert K capacity 1000000 items x', 0));
  t.after(() => store.close());
  const env = { ...store.workspace.env, loopIterationMs: () => 0, monotonicMs: () => 0 };
  const statsOf = async (line: string, inlineReadMicros: number) => {
    const slot = await store.open({ poolBytes: MIB, inlineReadMicros }, env);
    await slot.state.load([Buffer.from('K')]);
    await slot.apply(entryOf(expand(line, 0)));
    return slot.shared.stats;
  };
  assert.equal((await statsOf('bf.exists K x', 0)).faults, 1);
  assert.equal((await statsOf('bf.add K y', 0)).faults, 1);
  assert.equal((await statsOf('bf.exists K y', 60)).pagesLoaded, 1);
});
