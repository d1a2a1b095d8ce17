/** Tests unsafe recovery of a slot that loses its quorum while a quarantined voter is being replaced or moved. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { desiredMembers, hasMember } from '../../src/cluster/group-members.js';
import { replicationRisks } from '../../src/pm/health/risks.js';
import { withScriptedFailover } from './scripted-failover.js';

const WAIT_MS_MAX = 30_000;
/** With the default election timeout, the leader is still in office when PM learns of the quarantine. */
const raft = { electionTimeoutMs: 1000, heartbeatMs: 100 };
/** The only reason for a quarantine that does not fail a fault-free simulation. */
const expectedFault = 'cannot merge Raft group into this replica';

for (const replicas of [2, 3])
  for (const isDrained of [false, true])
    test(`a slot with ${replicas} replicas is recovered from its only intact one${isDrained ? ' during a drain' : ''}`, () =>
      withScriptedFailover({ machines: replicas + 1, replicas, raft }, async (cluster) => {
        const { sim } = cluster;
        const { scheduler } = sim;
        const { manager } = sim.placement.pm!;
        const group = () => sim.placement.topology!.tables[0]!.groups[0]!;
        await cluster.connect().run('SET key value');
        const { groupId } = group();
        const [corrupt, failed] = sim.machines
          .filter(({ node }) => node!.replicas.get(groupId)?.isLeader === false)
          .reverse();
        const { nodeId, number, node } = corrupt!;
        const member = desiredMembers(group()).find((candidate) => candidate.nodeId === nodeId)!;
        const isDesired = (): boolean => hasMember(desiredMembers(group()), member);

        if (isDrained) {
          manager.operations.drain(`node-${number}`).catch((reason) => scheduler.fail(reason));
          assert.ok(await scheduler.runUntil(scheduler.nowUs + WAIT_MS_MAX * 1000, () => !isDesired()));
        }
        node!.replicas.quarantine(node!.replicas.get(groupId)!, expectedFault);
        if (failed !== undefined) sim.stopMachine(failed, 'drop');
        await cluster.pass(WAIT_MS_MAX);
        assert.ok(!isDesired());
        assert.deepEqual(cluster.leaders, []);
        const [risk] = replicationRisks(manager.state(), manager.nodeRegistry);
        assert.match(risk!.text, /quorum lost .* no longer has a usable replica/);

        await scheduler.settle(
          manager.slotRecovery.recover('default', 0, false),
          WAIT_MS_MAX * 1000,
          'the recovery',
        );
        await sim.wait('a second voter', WAIT_MS_MAX, () =>
          cluster.leaders.some(({ status }) => status.configuration.voters.length > 1),
        );
        if (failed !== undefined) failed.boot();
        await cluster.pass(WAIT_MS_MAX);
        assert.deepEqual(await cluster.connect().run('GET key', 'SET key other'), ['value', 'OK']);
      }));
