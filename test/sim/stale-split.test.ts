/** Tests a leader whose topology still lists a split that has been completed, and then undone by a merge. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { withScriptedFailover } from './scripted-failover.js';

const WAIT_MS_MAX = 20_000;
const KEYS = Array.from({ length: 30 }, (_, at) => `key${at}`);

for (const slots of [1, 2])
  for (const restarts of [false, true])
    test(`slots: ${slots}: a split that was undone is not logged again${restarts ? ' after a restart' : ''}`, () =>
      withScriptedFailover({ machines: 3, replicas: 3, slots }, async (cluster) => {
        const { sim } = cluster;
        const { scheduler, placement } = sim;
        const { operations } = placement.pm!.manager;
        const table = () => placement.topology!.tables[0]!;
        const { groupId } = table().groups[0]!;
        const stale = sim.machines[2]!;
        const leader = () => cluster.leaders.find(({ descriptor }) => descriptor.groupId === groupId);
        await cluster.connect().run(...KEYS.map((key) => `SET ${key} ${key}`));
        await cluster.lead(1);
        const { to } = leader()!.state.range;

        operations.splitSlot('default', 0).catch((reason) => scheduler.fail(reason));
        const listsSplit = () => stale.node!.publishedTopology().plannedSplit(groupId) !== undefined;
        assert.ok(await scheduler.runUntil(scheduler.nowUs + WAIT_MS_MAX * 1000, listsSplit));
        placement.isPartitioned = (nodeId) => nodeId === stale.nodeId;
        await sim.wait('the split', WAIT_MS_MAX, () => table().slots === slots + 1);
        operations.mergeSlot('default', 0).catch((reason) => scheduler.fail(reason));
        await sim.wait('the merge', WAIT_MS_MAX, () => leader()?.state.range.to === to);
        await cluster.pass(1000);
        if (restarts) {
          sim.stopMachine(stale, 'kill');
          stale.boot();
        }

        await sim.wait('the transfer', WAIT_MS_MAX, () => {
          leader()?.transferLeadershipTo(stale.nodeId);
          return leader()?.leaderNodeId === stale.nodeId;
        });
        assert.ok(listsSplit());
        await cluster.pass(2000);
        assert.equal(leader()!.state.range.to, to);
        placement.isPartitioned = () => false;
        await cluster.settle();
        assert.deepEqual(await cluster.connect().run(`MGET ${KEYS.join(' ')}`), [KEYS]);
      }));
