/** Tests membership changes of a slot that has a single replica. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { desiredNodeIds } from '../../src/cluster/group-members.js';
import { desiredMemberIds } from '../../src/node/topology/members.js';
import { isAsDesired } from '../../src/node/topology/membership-plan.js';
import { withScriptedFailover } from './scripted-failover.js';

const WAIT_US_MAX = 30_000_000;

test('a slot keeps its only replica if it is placed on that node again before the replica has left', () =>
  withScriptedFailover({ machines: 3, replicas: 1 }, async (cluster) => {
    const { sim } = cluster;
    await cluster.settle();
    const { operations, nodeChanges } = sim.placement.pm!.manager;
    const group = () => sim.placement.topology!.tables[0]!.groups[0]!;
    const { nodes } = sim.placement.topology!;
    const from = nodes.find(({ nodeId }) => nodeId === desiredNodeIds(group())[0])!;
    const to = nodes.find((node) => node !== from)!;
    const settle = <T>(call: Promise<T>) => sim.scheduler.settle(call, WAIT_US_MAX, 'the call');
    await cluster.connect().run('SET key value');

    sim.network.partition(from.nodeId, to.nodeId);
    await settle(operations.move('default', 0, from.name, to.name));
    await sim.wait('the move to start', 10_000, () => desiredNodeIds(group())[0] === to.nodeId);
    sim.stopMachine(sim.machines.find(({ nodeId }) => nodeId === to.nodeId)!, 'kill');
    await cluster.pass(20_000);
    await settle(nodeChanges.replace(to.name, from.name));
    await sim.wait('the slot to be placed again', 10_000, () => desiredNodeIds(group())[0] === from.nodeId);

    await sim.wait('the slot to settle', 30_000, () =>
      cluster.leaders.some(({ status }) => isAsDesired(status.configuration, desiredMemberIds(group()))),
    );
    assert.deepEqual(desiredNodeIds(group()), [from.nodeId]);
    assert.deepEqual(await cluster.connect().run('GET key'), ['value']);
  }));
