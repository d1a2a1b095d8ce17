/** Tests which replicas a periodic pass visits. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { NodeSlot } from '../../src/node/node-slot.js';
import { RecentlyActiveReplicas } from '../../src/node/replicas/active-replicas.js';

test('a pass gets the awake and marked replicas, never closed ones, and occasionally all replicas', () => {
  const [awake, marked, quiesced, closed] = [1, 2, 3, 4].map((replicaId) => ({ replicaId }) as NodeSlot);
  const all = [awake!, marked!, quiesced!];
  let nowMs = 0;
  const active = new RecentlyActiveReplicas(
    { monotonicMs: () => nowMs },
    { all: () => all, awake: () => [awake!], isOpen: (slot) => all.includes(slot) },
  );
  assert.deepEqual(active.take(), all);
  for (const slot of [marked!, awake!, closed!]) active.markActive(slot);
  assert.deepEqual(active.take(), [marked, awake]);
  assert.deepEqual(active.take(), [awake]);
  nowMs += 5000;
  assert.deepEqual(active.take(), all);
});
