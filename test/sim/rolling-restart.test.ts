/** Where the leaderships go in a rolling restart. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { withSimCluster } from './cluster-with-client.js';

const WAIT_MS_MAX = 30_000;

test('a node that shuts down hands no slot to the node that has just restarted', () =>
  withSimCluster({ slots: 12 }, async (sim) => {
    const [restarted, stopping, other] = sim.machines;
    const ledBy = (machine: typeof other) =>
      [...machine!.node!.replicas.all].filter((slot) => slot.isLeader).length;
    const pass = (ms: number) => sim.scheduler.runUntil(sim.scheduler.nowUs + 1000 * ms);
    await sim.wait('leaders', WAIT_MS_MAX, () => sim.hasConverged());
    sim.stopMachine(restarted!, 'kill');
    await pass(3000);
    sim.bootIfDown(restarted!);
    await pass(3000);
    // This scenario's leases lapse between heartbeats, so the restarted node may have won an election.
    for (const machine of [restarted, other])
      for (const slot of machine!.node!.replicas.all) slot.transferLeadershipTo(stopping!.node!.nodeId);
    await pass(1000);
    assert.deepEqual(sim.machines.map(ledBy), [0, 12, 0]);
    void stopping!.node!.transferLeaderships(2000);
    await pass(2000);
    assert.deepEqual(sim.machines.map(ledBy), [0, 0, 12]);
  }));
