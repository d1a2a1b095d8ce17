/** Which replicas a loop gets to look at. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { NodeSlot } from '../../src/node/node-slot.js';
import { RecentlyActiveReplicas } from '../../src/node/replicas/active-replicas.js';

test('a loop gets those that are awake or were kept, never one that is gone, and all now and then', () => {
  const [awake, kept, quiesced, gone] = [1, 2, 3, 4].map((replicaId) => ({ replicaId }) as NodeSlot);
  const all = [awake!, kept!, quiesced!];
  let nowMs = 0;
  const restless = new RecentlyActiveReplicas(
    { monotonicMs: () => nowMs },
    { all: () => all, awake: () => [awake!], isOpen: (slot) => all.includes(slot) },
  );
  assert.deepEqual(restless.take(), all);
  for (const slot of [kept!, awake!, gone!]) restless.markActive(slot);
  assert.deepEqual(restless.take(), [kept, awake]);
  assert.deepEqual(restless.take(), [awake]);
  nowMs += 5000;
  assert.deepEqual(restless.take(), all);
});
