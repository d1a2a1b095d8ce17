/** Which manager a node names as the leading one, when its own replica of the manager's slot knows none. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { managerTable } from '../../src/cluster/manager-table.js';
import { ManagerReplica, type ManagerReplicaDeps } from '../../src/node/replicas/manager-replica.js';
import { LeaderCache } from '../../src/node/routing/leader-cache.js';
import { TopologyView } from '../../src/node/topology/topology-view.js';
import { silentLog } from '../../src/runtime/env.js';
import { seededRandom } from '../../src/runtime/random.js';
import { Scheduler } from '../sim/scheduler.js';
import { ProcessLife } from '../sim/sim-env.js';
import { addressOf } from '../sim/sim-placement.js';

/** The manager's slot as node 2 sees it. Members answer with `leaderNodeId()` when they are asked. */
function onSecondNode(
  slot: object | undefined,
  sessionAddress: string | undefined,
  leaderNodeId: () => number,
) {
  const scheduler = new Scheduler(seededRandom(1, 1));
  const clock = { rate: 1, wallOffsetMs: 0, sleeps: [] };
  const env = new ProcessLife(scheduler, 1, clock, seededRandom(1, 2), silentLog);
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
  const namedIn = async (seconds: number): Promise<readonly (string | undefined)[]> => {
    const named = new Set<string | undefined>();
    for (let looks = 0; looks < seconds * 10; looks++) {
      named.add(replica.leaderAddress);
      await scheduler.runUntil(scheduler.nowUs + 100_000);
    }
    return [...named];
  };
  return { namedIn, leaders };
}

test('a replica that was removed unawares learns the leader from other members, and forgets one that leads no more', async () => {
  let leaderNodeId = 1;
  const slot = { leaderNodeId: 0, descriptor: { groupId: 1 } };
  const { namedIn } = onSecondNode(slot, undefined, () => leaderNodeId);
  assert.deepEqual(await namedIn(4), [undefined]);
  assert.deepEqual(await namedIn(4), [undefined, 'node-1:9300']);
  assert.deepEqual(await namedIn(10), ['node-1:9300']);
  leaderNodeId = 0;
  assert.deepEqual(await namedIn(4), ['node-1:9300', undefined]);
  assert.deepEqual(await namedIn(10), [undefined]);
});

test('a node without a replica never takes its own manager for the leading one', async () => {
  const { namedIn, leaders } = onSecondNode(undefined, 'node-2:9300', () => 1);
  leaders.update(1, { nodeId: 2, term: 1 });
  assert.deepEqual(await namedIn(1), [undefined, 'node-1:9300']);
});
