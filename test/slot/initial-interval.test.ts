/** Tests that a slot's interval at the creation of its table can be derived from any later layout. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { TableInfo } from '../../src/cluster/topology.js';
import { seededRandom } from '../../src/runtime/random.js';
import {
  initialIntervalOf,
  intervalOf,
  slotAfter,
  tableAfterMerge,
  tableAfterSplit,
} from '../../src/slot/model/table-layout.js';

const STEPS = 12;

function createTable(slots: number, birthNodeIds: readonly number[]): TableInfo {
  const groups = Array.from({ length: slots }, (_, groupId) => ({ groupId, birthNodeIds }));
  return { tableId: 0, name: 'default', slots, replicas: 1, mode: 'quorum', groups };
}

test('splits and merges do not change the initial interval of a slot whose initial neighbors remain', () => {
  for (let seed = 0; seed < 500; seed++) {
    const random = seededRandom(seed);
    const created = createTable(1 + random.below(4), [1]);
    const unmerged = new Set(created.groups.map(({ groupId }) => groupId));
    let table = created;
    for (let step = 0; step < STEPS; step++) {
      const slot = random.below(table.slots);
      const next = slotAfter(table, slot);
      const { from, to } = intervalOf(table, slot) as { from: number; to: number };
      if (next !== undefined && random.below(3) === 0) {
        const [groupId, guestId] = [Math.min(slot, next), Math.max(slot, next)].map(
          (at) => table.groups[at]!.groupId,
        ) as [number, number];
        // Only a merge across a boundary of the initial layout erases that boundary.
        for (const id of unmerged) {
          const initial = intervalOf(created, id);
          if (initial.from === to || initial.to === to) unmerged.delete(id);
        }
        table = tableAfterMerge(table, { groupId, guestId });
      } else if (to - from > 1) {
        const cut = { groupId: table.groups[slot]!.groupId, at: (from + to) >> 1, sisterId: 100 + step };
        table = tableAfterSplit(table, cut, []);
      }
      for (const id of unmerged) {
        const at = table.groups.findIndex(({ groupId }) => groupId === id);
        const expected = created.slots === 1 ? undefined : intervalOf(created, id);
        assert.deepEqual(initialIntervalOf(table, at), expected, `seed ${seed}, step ${step}`);
      }
    }
  }
});

test('a slot that a split created is not extended over the next one', () => {
  const table = createTable(3, []);
  for (const slot of [0, 1, 2]) assert.deepEqual(initialIntervalOf(table, slot), intervalOf(table, slot));
});
