/** Tests which PM leader a node reports when its own replica of PM's slot knows no leader. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { managerTable } from '../../src/cluster/manager-table.js';
import { ManagerReplica, type ManagerReplicaDeps } from '../../src/node/replicas/manager-replica.js';
import { LeaderCache } from '../../src/node/routing/leader-cache.js';
import { TopologyView } from '../../src/node/topology/topology-view.js';
import { silentLog } from '../../src/runtime/env.js';
import { seededRandom } from '../../src/runtime/random.js';
import { Scheduler } from '../sim/scheduler.js';
import { SimProcess } from '../sim/sim-env.js';
import { addressOf } from '../sim/sim-placement.js';

/** Sets up PM's slot as node 2 sees it. Other members reply to leader queries with `leaderNodeId()`. */
function onSecondNode(
  slot: object | undefined,
  sessionAddress: string | undefined,
  leaderNodeId: () => number,
) {
  const scheduler = new Scheduler(seededRandom(1, 1));
  const clock = { rate: 1, wallOffsetMs: 0, suspensions: [] };
  const env = new SimProcess(scheduler, 1, clock, seededRandom(1, 2), silentLog);
  const nodes = [1, 2].map((nodeId) => ({ nodeId, ...addressOf(`node-${nodeId}`, true) }));
  const view = new TopologyView({ clusterId: 'c', epoch: 1, nodes, tables: [managerTable(16, 1, 1)] });
  const leaders = new LeaderCache(env, {
    membersOf: () => [1],
    queryLeader: (_nodeId, _groupId, reply) => reply({ nodeId: leaderNodeId(), term: 1 }),
  });
  const replicas = { get: () => slot } as unknown as ManagerReplicaDeps['replicas'];
  const replica = new ManagerReplica({
    env,
    replicas,
    leaders,
    nodeId: () => 2,
    topology: () => view,
    sessionAddress: () => sessionAddress,
  });
  const reportedLeaders = async (seconds: number): Promise<readonly (string | undefined)[]> => {
    const reported = new Set<string | undefined>();
    for (let polls = 0; polls < seconds * 10; polls++) {
      reported.add(replica.leaderAddress);
      await scheduler.runUntil(scheduler.nowUs + 100_000);
    }
    return [...reported];
  };
  return { reportedLeaders, leaders };
}

test('a replica that does not know it was removed learns the leader from other members, and forgets a deposed leader', async () => {
  let leaderNodeId = 1;
  const slot = { leaderNodeId: 0, descriptor: { groupId: 1 } };
  const { reportedLeaders } = onSecondNode(slot, undefined, () => leaderNodeId);
  assert.deepEqual(await reportedLeaders(4), [undefined]);
  assert.deepEqual(await reportedLeaders(4), [undefined, 'node-1:9300']);
  assert.deepEqual(await reportedLeaders(10), ['node-1:9300']);
  leaderNodeId = 0;
  assert.deepEqual(await reportedLeaders(4), ['node-1:9300', undefined]);
  assert.deepEqual(await reportedLeaders(10), [undefined]);
});

test('a node without a replica never reports its own PM as the leader', async () => {
  const { reportedLeaders, leaders } = onSecondNode(undefined, 'node-2:9300', () => 1);
  leaders.update(1, { nodeId: 2, term: 1 });
  assert.deepEqual(await reportedLeaders(1), [undefined, 'node-1:9300']);
});
