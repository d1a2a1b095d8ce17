/** Nodes that lead equally many slots come to have about equally much to do, with few exchanges, and then nothing more happens. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import fc from 'fast-check';
import { type LoadedLeadership, planLeaderSwap } from '../../src/pm/leader-swap.js';
import { SlotLoads, SustainedLoads } from '../../src/pm/nodes/slot-loads.js';

const NODES = [1, 2, 3, 4];

function busiest(groups: readonly LoadedLeadership[]): number {
  const loads = NODES.map((node) =>
    groups.reduce((sum, { leaderNodeId, load }) => sum + (leaderNodeId === node ? load : 0), 0),
  );
  return Math.max(...loads);
}

const led = (groups: readonly LoadedLeadership[]): readonly string[] =>
  groups.map(({ tableId, leaderNodeId }) => `${tableId} ${leaderNodeId}`).sort();

function exchanged(groups: readonly LoadedLeadership[]): readonly LoadedLeadership[] {
  const moves = planLeaderSwap(groups);
  return groups.map((group) => ({ ...group, leaderNodeId: moves.get(group.groupId) ?? group.leaderNodeId }));
}

test('each exchange relieves the busiest node and leaves the numbers of leaderships alone, until none is worth it', () => {
  const one = fc.record({
    tableId: fc.integer({ min: 1, max: 2 }),
    others: fc.subarray(NODES),
    leaderNodeId: fc.constantFrom(...NODES),
    load: fc.oneof(fc.integer({ min: 0, max: 100 }), fc.integer({ min: 0, max: 20_000 })),
  });
  const property = fc.property(fc.array(one, { maxLength: 60 }), (some) => {
    let groups: readonly LoadedLeadership[] = some.map(({ others, ...group }, groupId) => ({
      ...{ ...group, groupId },
      targetNodeIds: [...new Set([group.leaderNodeId, ...others])],
    }));
    for (let round = 0; planLeaderSwap(groups).size > 0; round++) {
      const after = exchanged(groups);
      assert.ok(busiest(after) < busiest(groups));
      assert.deepEqual(led(after), led(groups));
      for (const { targetNodeIds, leaderNodeId } of after) assert.ok(targetNodeIds.includes(leaderNodeId));
      assert.ok(round < 60, 'it has no end');
      groups = after;
    }
  });
  fc.assert(property);
});

test('hot slots that happen to be led by one node are spread', () => {
  let groups: readonly LoadedLeadership[] = Array.from({ length: 16 }, (_, groupId) => ({
    ...{ groupId, tableId: 1, targetNodeIds: NODES },
    leaderNodeId: NODES[groupId % 4]!,
    load: groupId % 4 === 0 ? 1000 : 10,
  }));
  for (let round = 0; round < 10; round++) groups = exchanged(groups);
  assert.ok(busiest(groups) < 1100, `${busiest(groups)}`);
});

test('the load of a slot follows what its leader tells, slowly, and stands still while it is held', () => {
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

test('a load lasts that is there for minutes, not one that is heavy and over', () => {
  const loads = new SustainedLoads();
  const hear = (fromMinute: number, toMinute: number, commands: (groupId: number) => number): void => {
    const slots = [7, 8].map((groupId) => ({ groupId, commands: commands(groupId) }));
    for (let second = fromMinute * 60; second < toMinute * 60; second++)
      loads.record(second * 1000, { slots });
  };
  const seen = (minute: number): readonly number[] =>
    [7, 8].map((groupId) => loads.rate(groupId, minute * 60_000));
  hear(100, 104, () => 50_000);
  assert.deepEqual(seen(104), [0, 0], 'an import of four minutes');
  hear(104, 110, (groupId) => (groupId === 7 ? 200 : 0));
  assert.deepEqual(seen(110), [200, 0]);
  assert.deepEqual(seen(111), [0, 0], 'over for a minute');
});
