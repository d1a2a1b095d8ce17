/**
 * Tests leader swaps. Nodes that lead the same number of slots must converge to about the same load in a few
 * swaps, after which no more swaps are planned.
 */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import * as fc from 'fast-check';
import { type LoadedLeadership, planLeaderSwap } from '../../src/pm/leader-swap.js';
import { SlotLoads, SustainedLoads } from '../../src/pm/nodes/slot-loads.js';

const NODES = [1, 2, 3, 4];

function maxLoad(groups: readonly LoadedLeadership[]): number {
  const loads = NODES.map((node) =>
    groups.reduce((sum, { leaderNodeId, load }) => sum + (leaderNodeId === node ? load : 0), 0),
  );
  return Math.max(...loads);
}

const leaderships = (groups: readonly LoadedLeadership[]): readonly string[] =>
  groups.map(({ tableId, leaderNodeId }) => `${tableId} ${leaderNodeId}`).sort();

function afterSwap(groups: readonly LoadedLeadership[]): readonly LoadedLeadership[] {
  const moves = planLeaderSwap(groups);
  return groups.map((group) => ({ ...group, leaderNodeId: moves.get(group.groupId) ?? group.leaderNodeId }));
}

test('each swap reduces the load of the busiest node and preserves leader counts, until no swap is worthwhile', async () => {
  const groupArbitrary = fc.record({
    tableId: fc.integer({ min: 1, max: 2 }),
    others: fc.subarray(NODES),
    leaderNodeId: fc.constantFrom(...NODES),
    load: fc.oneof(fc.integer({ min: 0, max: 100 }), fc.integer({ min: 0, max: 20_000 })),
  });
  const property = fc.property(fc.array(groupArbitrary, { maxLength: 60 }), (generated) => {
    let groups: readonly LoadedLeadership[] = generated.map(({ others, ...group }, groupId) => ({
      ...{ ...group, groupId },
      targetNodeIds: [...new Set([group.leaderNodeId, ...others])],
    }));
    for (let round = 0; planLeaderSwap(groups).size > 0; round++) {
      const after = afterSwap(groups);
      assert.ok(maxLoad(after) < maxLoad(groups));
      assert.deepEqual(leaderships(after), leaderships(groups));
      for (const { targetNodeIds, leaderNodeId } of after) assert.ok(targetNodeIds.includes(leaderNodeId));
      assert.ok(round < 60, 'the swaps do not terminate');
      groups = after;
    }
  });
  await fc.assert(property);
});

test('hot slots that are all led by one node are spread out', () => {
  let groups: readonly LoadedLeadership[] = Array.from({ length: 16 }, (_, groupId) => ({
    ...{ groupId, tableId: 1, targetNodeIds: NODES },
    leaderNodeId: NODES[groupId % 4]!,
    load: groupId % 4 === 0 ? 1000 : 10,
  }));
  for (let round = 0; round < 10; round++) groups = afterSwap(groups);
  assert.ok(maxLoad(groups) < 1100, `${maxLoad(groups)}`);
});

test("a slot's load is a moving average of its leader's reports, and is frozen while it is held", () => {
  const loads = new SlotLoads();
  for (let second = 0; second < 3600; second++)
    loads.record(second * 1000, { slots: [{ groupId: 7, commands: 200 }] });
  const endMs = 3_600_000;
  assert.ok(Math.abs(loads.rate(7, endMs) - 200) < 2);
  loads.hold(endMs);
  loads.record(endMs, { slots: [{ groupId: 8, commands: 1_000_000 }] });
  assert.deepEqual([Math.round(loads.rate(7, 2 * endMs) / 10), loads.rate(8, endMs)], [20, 0]);
  loads.release();
  assert.ok(loads.rate(8, endMs) > 3000);
  assert.ok(loads.rate(7, 2 * endMs) < 1);
});

test('load counts as sustained only if it has lasted for minutes and is still present', () => {
  const loads = new SustainedLoads();
  const recordLoad = (fromMinute: number, toMinute: number, commands: (groupId: number) => number): void => {
    const slots = [7, 8].map((groupId) => ({ groupId, commands: commands(groupId) }));
    for (let second = fromMinute * 60; second < toMinute * 60; second++)
      loads.record(second * 1000, { slots });
  };
  const ratesAt = (minute: number): readonly number[] =>
    [7, 8].map((groupId) => loads.rate(groupId, minute * 60_000));
  recordLoad(100, 104, () => 50_000);
  assert.deepEqual(ratesAt(104), [0, 0], 'an import of four minutes');
  recordLoad(104, 110, (groupId) => (groupId === 7 ? 200 : 0));
  assert.deepEqual(ratesAt(110), [200, 0]);
  assert.deepEqual(ratesAt(111), [0, 0], 'the load ended a minute ago');
});
