/** The rows that range deletions write at each feature level. Replicas of different versions must agree on them. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { expand } from '../complexity/cold-cases.js';
import { ColdStore, entryOf } from '../complexity/cold-store.js';

const FILL = `zadd Z <$ member$> ; rpush L <${'x'.repeat(200)}$> <$>`;
/** Digests at levels 7 and 8, on both sides of the thresholds of `MEMBER_REBUILD_LEVEL` and `MEASURED_TRIMS_LEVEL`. */
const DIGESTS: Readonly<Record<string, string>> = {
  'zremrangebyrank Z 0 1998': 'd6c179b77cb8 792da6a3c62f',
  'zremrangebyrank Z 0 1999': '3b1cea94109b e37c3beb63bc',
  'zremrangebyscore Z 100 7000': '0f84fc9f5c69 1f8d7e9af163',
  'ltrim L 100 -1': 'de0f91363435 6d4684886065',
  'ltrim L 2000 -1': '9c8b5510dadf 33801317fd6d',
  'ltrim L 7000 -1': '93a88409550d 8ce3d4648bcc',
  'ltrim L -500 -1': '125f41a4c22e 7a3f96dac812',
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
