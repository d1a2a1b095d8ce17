/** Tests unsafe recovery of a slot that loses its quorum after PM has begun to replace a quarantined replica. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { desiredMembers } from '../../src/cluster/group-members.js';
import { withScriptedFailover } from './scripted-failover.js';

const WAIT_MS_MAX = 30_000;
/** With the default election timeout, the leader is still in office when PM learns of the quarantine. */
const raft = { electionTimeoutMs: 1000, heartbeatMs: 100 };
/** The only reason for a quarantine that does not fail a fault-free simulation. */
const expectedFault = 'cannot merge Raft group into this replica';

for (const replicas of [2, 3])
  test(`a slot with ${replicas} replicas is recovered from its only intact one`, () =>
    withScriptedFailover({ machines: replicas, replicas, raft }, async (cluster) => {
      const { sim } = cluster;
      const group = () => sim.placement.topology!.tables[0]!.groups[0]!;
      await cluster.lead(1);
      await cluster.connect().run('SET key value');

      const { nodeId, node } = sim.machines[1]!;
      node!.replicas.quarantine(node!.replicas.get(group().groupId)!, expectedFault);
      if (replicas === 3) sim.stopMachine(sim.machines[2]!, 'drop');
      await cluster.pass(WAIT_MS_MAX);
      assert.ok(desiredMembers(group()).find((member) => member.nodeId === nodeId)!.incarnation > 0);
      assert.deepEqual(cluster.leaders, []);

      const recovery = sim.placement.pm!.manager.slotRecovery.recover('default', 0, false);
      await sim.scheduler.settle(recovery, WAIT_MS_MAX * 1000, 'the recovery');
      await sim.wait('two voters', WAIT_MS_MAX, () => {
        const voters = sim
          .replicasOf(group().groupId)
          .map(({ status }) => status.configuration.voters.length);
        return voters.join() === '2,2';
      });
      assert.deepEqual(await cluster.connect().run('GET key', 'SET key other'), ['value', 'OK']);
    }));
