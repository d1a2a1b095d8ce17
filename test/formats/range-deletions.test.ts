/** The rows that range deletions write at each feature level. Replicas of different versions must agree on them. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { expand } from '../complexity/cold-cases.js';
import { ColdStore, entryOf } from '../complexity/cold-store.js';

const FILL = `zadd Z <$ member$> ; rpush L <${'x'.repeat(200)}$> <$>`;
/** Digests at levels 7 and 8, on both sides of the thresholds of `MEMBER_REBUILD_LEVEL` and `MEASURED_TRIMS_LEVEL`. */
const DIGESTS: Readonly<Record<string, string>> = {
  'zremrangebyrank Z 0 1998': '8952bec71fcf 1ff45abda291',
  'zremrangebyrank Z 0 1999': '963dc8fa625c 580d431f493f',
  'zremrangebyscore Z 100 7000': 'e82f4fa8e645 dd8a3bce02f9',
  'ltrim L 100 -1': 'ed7cbeb3141d 0a1d83806c75',
  'ltrim L 2000 -1': 'db51a3acc5ee e280c2769f7d',
  'ltrim L 7000 -1': '7db03e2e7b34 16932d53767c',
  'ltrim L -500 -1': '00fbe3c11a4d bd34d3ca16fd',
};

test('range deletions write the same rows as before', async (t) => {
  const store = await ColdStore.create(expand(FILL, 8000));
  t.after(() => store.close());
  const digestOf = async (line: string, level: number): Promise<string> => {
    const slot = await store.open({ poolBytes: 2 ** 30 });
    await slot.apply(entryOf(expand(line, 0), level));
    return slot.digestOfChanges().slice(0, 12);
  };
  const actual: Record<string, string> = {};
  for (const line of Object.keys(DIGESTS))
    actual[line] = `${await digestOf(line, 7)} ${await digestOf(line, 8)}`;
  assert.deepEqual(actual, DIGESTS);
});
