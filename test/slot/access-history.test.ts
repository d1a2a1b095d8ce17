/** The access history under a memory limit, and its encoding. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { MemoryTree } from '../../src/runtime/memory/tree.js';
import { seededRandom } from '../../src/runtime/random.js';
import { AccessHistory } from '../../src/slot/state/usage/access-history.js';
import { ByteReader, ByteWriter } from '../../src/util/bytes.js';

test('a history that cannot grow forgets the coldest keys, and a copy knows the same', () => {
  let nowMs = 0;
  const env = { cachedMonotonicMs: () => nowMs, memory: new MemoryTree(), random: seededRandom(1) };
  const account = env.memory.accessHistory;
  account.limitBytes = 100_000;
  const history = new AccessHistory(env, () => {});
  for (; nowMs < 5e6; nowMs += 100) history.onWritten(`${nowMs}`, true);
  assert.ok(account.peakBytes <= account.limitBytes);
  const encoded = history.encode(new ByteWriter(), history.hashes).finish();
  history.close();
  assert.equal(account.usedBytes, 0);
  const copy = new AccessHistory(env, () => {});
  copy.merge(new ByteReader(encoded), 0);
  for (let idleMs = 100; idleMs < 2e5; idleMs += 100)
    assert.equal(copy.get(`${nowMs - idleMs}`).idleMs, idleMs);
  assert.equal(copy.get('1000').idleMs, nowMs);
});
