/**
 * Tests drain, rebalance and single replica moves. An operation is stored before anything moves, moves a few
 * replicas at a time, and is resumed by the next PM.
 */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { FEATURE_LEVEL } from '../../src/cluster/features.js';
import { desiredMembers, desiredNodeIds, hasMember } from '../../src/cluster/group-members.js';
import type { GroupInfo, GroupMember } from '../../src/cluster/topology.js';
import { applyTopologyChange, diffTopology } from '../../src/cluster/topology-change.js';
import { buildRecoveredState } from '../../src/pm/initial-metadata.js';
import type { Operation } from '../../src/pm/operations/operation.js';
import { writeMetadata } from '../../src/pm/recover-metadata.js';
import { decodeTopologyChange, encodeTopologyChange } from '../../src/rpc/placement/topology-change-wire.js';
import { decodeTopology, encodeTopology } from '../../src/rpc/placement/topology-wire.js';
import { SimMetadata } from '../sim/sim-metadata-store.js';
import {
  address,
  type HarnessNode,
  type HarnessPm,
  type NodeOptions,
  PmHarness,
  registrationKey,
} from './pm-harness.js';
import { rejection } from './rejection.js';

const NAMES = ['a', 'b', 'c', 'd', 'e'];

/**
 * Five nodes, the first three of which hold the default table. Leaders apply membership changes at the rate
 * of one per group per second.
 */
class Cluster {
  readonly harness = new PmHarness();
  readonly nodes: HarnessNode[] = [];
  private readonly voters = new Map<number, readonly GroupMember[]>();
  pm!: HarnessPm;
  /** The largest number of replicas that were being added to one node at the same time. */
  arrivalsMax = 0;

  static async start(locations: readonly NodeOptions[] = []): Promise<Cluster> {
    const cluster = new Cluster();
    cluster.pm = await cluster.harness.pm();
    for (const [at, name] of NAMES.entries()) {
      cluster.nodes.push(await cluster.harness.node(cluster.pm, name, 7000 + 10 * at, locations[at]));
      if (at === 2) await cluster.harness.clock.pass(50);
    }
    await cluster.pass(3);
    return cluster;
  }

  get groups(): readonly GroupInfo[] {
    return this.pm.manager.state().tables.flatMap(({ groups }) => groups);
  }

  get operations(): readonly Operation[] {
    return this.pm.manager.state().operations;
  }

  get risks(): readonly string[] {
    return this.pm.manager.risks().map(({ kind, text }) => `${kind}: ${text}`);
  }

  counts(): readonly number[] {
    return this.nodes.map(
      ({ nodeId }) => this.groups.filter((group) => desiredNodeIds(group).includes(nodeId)).length,
    );
  }

  /** Advances time. Every second the nodes report, and then each group adopts its desired members. */
  async pass(seconds: number): Promise<void> {
    for (let second = 0; second < seconds; second++) {
      this.countArrivals();
      const leaderOf = (groupId: number): number => this.votersOf(groupId)[0]!.nodeId;
      for (const node of this.nodes)
        this.pm.manager.report(node.reportOf(leaderOf, 2, (group) => this.votersOf(group.groupId)));
      for (const group of this.groups) this.voters.set(group.groupId, desiredMembers(group));
      await this.harness.clock.pass(1000);
    }
  }

  private votersOf(groupId: number): readonly GroupMember[] {
    const group = this.groups.find((candidate) => candidate.groupId === groupId)!;
    return this.voters.get(groupId) ?? desiredMembers(group);
  }

  private countArrivals(): void {
    for (const { nodeId } of this.nodes) {
      const arriving = this.groups.filter((group) =>
        desiredMembers(group).some(
          (member) => member.nodeId === nodeId && !hasMember(this.votersOf(group.groupId), member),
        ),
      );
      this.arrivalsMax = Math.max(this.arrivalsMax, arriving.length);
    }
  }
}

function inZones(zones: string): readonly NodeOptions[] {
  return [...zones].map((zone) => ({ zone }));
}

test('a drained node gives up all its replicas a few at a time and receives no new ones', async () => {
  const cluster = await Cluster.start();
  const { manager } = cluster.pm;
  const { clock } = cluster.harness;
  assert.deepEqual(cluster.counts(), [16, 16, 16, 0, 0]);
  const operation = await clock.settle(manager.operations.drain('a'));
  assert.deepEqual([operation.kind, operation.copies], ['drain', 16]);
  assert.equal(
    (await clock.settle(manager.operations.drain('1'))).id,
    operation.id,
    'repeating the request returns the same operation',
  );
  await cluster.pass(60);
  assert.deepEqual(cluster.counts(), [0, 16, 16, 8, 8]);
  assert.ok(cluster.arrivalsMax <= 2, `${cluster.arrivalsMax} replicas were added to one node at once`);
  assert.equal(cluster.operations[0]!.state, 'done');
  await clock.settle(manager.createTable({ name: 'new', slots: 8, mode: 'quorum' }));
  assert.equal(cluster.counts()[0], 0);
});

test('drains survive the loss of the metadata, and an unfinished one continues', async () => {
  const cluster = await Cluster.start();
  const { harness, pm: lost } = cluster;
  const { clock } = harness;
  const before = lost.manager.topology!;
  for (const name of ['d', 'e']) await clock.settle(lost.manager.operations.drain(name));
  await clock.settle(lost.manager.operations.activate('d'));
  await clock.settle(lost.manager.operations.drain('a'));
  lost.crash();
  // The topology reaches a node as a change, and is then fetched in full.
  const change = decodeTopologyChange(encodeTopologyChange(diffTopology(before, lost.manager.topology!)));
  const topology = decodeTopology(encodeTopology(applyTopologyChange(before, change)));
  assert.ok(cluster.counts()[0]! > 0);

  const { env } = clock.env(99);
  const metadata = new SimMetadata(env);
  await clock.settle(writeMetadata(metadata.connect(env), buildRecoveredState(topology, 'commit', 0)));
  cluster.pm = await harness.pm('pm-2:9300', 3, undefined, undefined, { metadata });
  const { manager } = cluster.pm;
  for (const [at, name] of NAMES.entries()) {
    const identity = {
      nodeId: at + 1,
      clusterId: topology.clusterId,
      registrationKey: registrationKey(name),
    };
    await clock.settle(manager.register({ ...identity, address: address(name, 7000 + 10 * at) }));
    manager.openSession(cluster.nodes[at]!, topology.clusterId, registrationKey(name));
  }
  await cluster.pass(60);
  assert.deepEqual(cluster.counts(), [0, 16, 16, 16, 0]);
  await clock.settle(manager.createTable({ name: 'new', slots: 8, mode: 'quorum' }));
  assert.deepEqual(cluster.counts(), [0, 24, 24, 24, 0]);
  await clock.settle(manager.operations.drain('e'));
  assert.deepEqual(
    cluster.operations.map(({ id, nodeId }) => [id, nodeId]),
    [
      [1, 1],
      [2, 5],
    ],
  );
});

test('replicas of many small tables move with the same concurrency as those of one large table', async () => {
  const cluster = await Cluster.start();
  const { manager } = cluster.pm;
  const { clock } = cluster.harness;
  const names = Array.from({ length: 12 }, (_, at) => `t${at}`);
  for (const name of names) await clock.settle(manager.createTable({ name, slots: 1, mode: 'quorum' }));
  await cluster.pass(2);
  assert.equal(cluster.counts()[4], names.length, 'the new tables were placed on the empty nodes');
  await clock.settle(manager.operations.drain('e'));
  await cluster.pass(1);
  assert.ok(
    cluster.counts()[4]! <= names.length - 4,
    `${cluster.counts()[4]} replicas are left after one second`,
  );
  await cluster.pass(20);
  assert.ok(cluster.arrivalsMax <= 2, `${cluster.arrivalsMax} replicas were added to one node at once`);
  assert.equal(cluster.operations[0]!.state, 'done');
});

test('a new PM resumes the operation of a crashed PM', async () => {
  const cluster = await Cluster.start();
  await cluster.harness.clock.settle(cluster.pm.manager.operations.drain('a'));
  await cluster.pass(3);
  cluster.pm.crash();
  cluster.pm = await cluster.harness.pm('pm-2:9300');
  await cluster.harness.clock.pass(20_000);
  const { clusterId } = cluster.pm.manager.state().cluster;
  for (const [at, node] of cluster.nodes.entries())
    cluster.pm.manager.openSession(node, clusterId, NAMES[at]!.padEnd(16, '-'));
  await cluster.pass(60);
  assert.equal(cluster.counts()[0], 0);
  assert.equal(cluster.operations[0]!.state, 'done');
});

test('rebalance supports a dry run, fills new nodes, and then finds nothing more to do', async () => {
  const cluster = await Cluster.start();
  const { operations } = cluster.pm.manager;
  const { clock } = cluster.harness;
  const { moves, operation } = await clock.settle(operations.rebalance(true));
  assert.equal(operation, undefined);
  assert.ok(moves.length >= 18, `${moves.length} moves`);
  assert.deepEqual(cluster.counts(), [16, 16, 16, 0, 0], 'a dry run moves nothing');
  await clock.settle(operations.rebalance(false));
  await cluster.pass(80);
  assert.deepEqual([...cluster.counts()].sort(), [10, 10, 10, 9, 9].sort());
  assert.equal(cluster.operations[0]!.state, 'done');
  assert.equal((await clock.settle(operations.rebalance(false))).operation, undefined);
});

test('progress is monotonic even if a node joins during the operation', async () => {
  const cluster = await Cluster.start();
  const { manager } = cluster.pm;
  await cluster.harness.clock.settle(manager.operations.rebalance(false));
  const left: number[] = [];
  for (let second = 0; second < 60; second++) {
    if (second === 3) cluster.nodes.push(await cluster.harness.node(cluster.pm, 'f', 7050));
    await cluster.pass(1);
    left.push(manager.operations.remainingWork(cluster.operations[0]!).copies);
  }
  assert.deepEqual(
    left,
    [...left].sort((a, b) => b - a),
  );
  assert.equal(left.at(-1), 0);
});

test('rebalance spreads hot slots according to the load at its start', async () => {
  const cluster = await Cluster.start();
  const { manager } = cluster.pm;
  const { clock } = cluster.harness;
  await clock.settle(manager.operations.rebalance(false));
  await cluster.pass(80);
  const hot = cluster.groups.filter((group) => desiredNodeIds(group).includes(cluster.nodes[0]!.nodeId));
  const hotIds = new Set(hot.map(({ groupId }) => groupId));
  const busiest = (): number => {
    const now = cluster.groups.filter(({ groupId }) => hotIds.has(groupId));
    const busy = cluster.nodes.map(
      ({ nodeId }) => now.filter((group) => desiredNodeIds(group).includes(nodeId)).length,
    );
    return Math.max(...busy);
  };
  assert.equal(busiest(), hot.length);
  const reportLoad = (groups: readonly GroupInfo[]): void => {
    const slots = groups.map(({ groupId }) => ({ groupId, commands: 3_000_000 }));
    manager.nodeRegistry.noteLoads(1, { spanMs: 1000, slots, process: null });
  };
  reportLoad(hot);
  await clock.settle(manager.operations.rebalance(false));
  for (let round = 0; round < 10; round++) {
    await cluster.pass(10);
    reportLoad(cluster.groups.slice(round, round + 1));
  }
  assert.deepEqual(
    cluster.operations.map(({ state }) => state),
    ['done', 'done'],
  );
  assert.ok(busiest() <= Math.ceil((hot.length * 3) / 5) + 1, `${busiest()} of ${hot.length}`);
});

test('rebalance finishes when its planned moves are no longer possible', async () => {
  const cluster = await Cluster.start();
  const { manager } = cluster.pm;
  const { clock } = cluster.harness;
  await clock.settle(manager.operations.rebalance(false));
  await cluster.pass(2);
  assert.equal(cluster.operations[0]!.state, 'running');
  await clock.settle(manager.setReplicas('default', 5));
  await cluster.pass(80);
  assert.deepEqual(cluster.counts(), [16, 16, 16, 16, 16]);
  assert.equal(cluster.operations[0]!.state, 'done');
});

test('after a drain is canceled, moves in progress finish and the node accepts replicas again', async () => {
  const cluster = await Cluster.start();
  const { operations } = cluster.pm.manager;
  const { clock } = cluster.harness;
  const { id } = await clock.settle(operations.drain('a'));
  await cluster.pass(3);
  assert.equal((await clock.settle(operations.cancel(id))).state, 'cancelled');
  const counts = cluster.counts();
  await cluster.pass(20);
  assert.deepEqual(cluster.counts(), counts);
  await clock.settle(operations.rebalance(false));
  await cluster.pass(80);
  assert.ok(cluster.counts()[0]! >= 9);
  await assert.rejects(
    clock.settle(operations.cancel(99)),
    rejection('NOT_FOUND', /operation 99 does not exist/),
  );
});

test('a single replica can be moved manually, and invalid moves are rejected with the reason', async () => {
  const cluster = await Cluster.start();
  const { operations } = cluster.pm.manager;
  const { clock } = cluster.harness;
  const move = (slot: number, from: string, to: string): Promise<Operation> =>
    clock.settle(operations.move('default', slot, from, to));
  await move(3, 'a', 'e');
  await cluster.pass(8);
  assert.deepEqual([...desiredNodeIds(cluster.groups[3]!)].sort(), [2, 3, 5]);
  assert.equal(cluster.operations[0]!.state, 'done');
  await assert.rejects(move(3, 'a', 'd'), rejection('FAILED_PRECONDITION', /node 1 \(a\) has no replica/));
  await assert.rejects(
    move(3, 'b', 'e'),
    rejection('FAILED_PRECONDITION', /node 5 \(e\) already has a replica of slot \d+/),
  );
  await assert.rejects(move(16, 'b', 'e'), rejection('INVALID_ARGUMENT', /out of range, expected 0 to 15/));
  await clock.settle(operations.drain('d'));
  await assert.rejects(move(4, 'a', 'd'), rejection('FAILED_PRECONDITION', /node 4 \(d\) is draining/));
});

test('a move does not compete with a merge for the same slot', async () => {
  const cluster = await Cluster.start(NAMES.map(() => ({ featureLevel: FEATURE_LEVEL })));
  const { clock } = cluster.harness;
  const { operations } = cluster.pm.manager;
  await clock.settle(operations.move('default', 3, 'a', 'e'));
  await clock.settle(operations.mergeSlot('default', 2));
  await cluster.pass(10);
  const source = cluster.groups[3];
  await cluster.pass(10);
  assert.deepEqual(cluster.groups[3], source);
  await assert.rejects(
    clock.settle(operations.move('default', 3, 'b', 'd')),
    rejection('FAILED_PRECONDITION', /is being merged/),
  );
});

test('a replica cannot be moved back until its move has ended', async () => {
  const cluster = await Cluster.start();
  const { clock } = cluster.harness;
  const move = (from: string, to: string) =>
    clock.settle(cluster.pm.manager.operations.move('default', 3, from, to));
  await move('a', 'e');
  while (!desiredNodeIds(cluster.groups[3]!).includes(5)) await cluster.pass(1);
  await assert.rejects(
    move('e', 'a'),
    rejection('FAILED_PRECONDITION', /operation 1 is moving it off node 1/),
  );
  await cluster.pass(8);
  await move('e', 'a');
  await cluster.pass(8);
  assert.deepEqual(
    cluster.operations.map(({ state }) => state),
    ['done', 'done'],
  );
});

test('a drain is rejected if no other node can take the replicas', async () => {
  const harness = new PmHarness();
  const pm = await harness.pm();
  for (const name of ['a', 'b', 'c']) await harness.node(pm, name);
  await harness.clock.pass(50);
  await assert.rejects(
    harness.clock.settle(pm.manager.operations.drain('a')),
    rejection('FAILED_PRECONDITION', /cannot drain node 1 \(a\): 16 of its replicas cannot be moved/),
  );
  assert.deepEqual(pm.manager.state().operations, []);
});

test('replicas that share a zone are reported until a rebalance has separated them', async () => {
  const cluster = await Cluster.start(inZones('xxyzx'));
  assert.match(
    cluster.risks.join(),
    /^colocated: table default, slots 0-15: 2 of 3 replicas share zone "x".*rebalance/,
  );
  await cluster.harness.clock.settle(cluster.pm.manager.operations.rebalance(false));
  await cluster.pass(90);
  assert.deepEqual(cluster.counts().slice(2, 4), [16, 16]);
  assert.deepEqual([cluster.operations[0]!.state, cluster.risks], ['done', []]);
});

test('a quorum in one of two zones is reported, but a single zone is not', async () => {
  const risksIn = async (zones: string): Promise<string> =>
    (await Cluster.start(inZones(zones))).risks.join();
  assert.match(await risksIn('xxyyy'), /^few-zones: .*zone "x", whose failure would cause a loss of quorum/);
  assert.equal(await risksIn('xxxxx'), '');
});

test('the replicas of a drained node leave its machine if they can', async () => {
  const cluster = await Cluster.start([...'pqrps'].map((machine) => ({ machine })));
  await cluster.harness.clock.settle(cluster.pm.manager.operations.drain('a'));
  await cluster.pass(60);
  assert.deepEqual(cluster.counts(), [0, 16, 16, 0, 16]);
});

test('draining a machine empties all of its nodes', async () => {
  const cluster = await Cluster.start([...'pqrps'].map((machine) => ({ machine })));
  const { operations } = cluster.pm.manager;
  const { clock } = cluster.harness;
  await clock.settle(operations.move('default', 0, 'a', 'd'));
  await cluster.pass(10);
  const started = await clock.settle(operations.drainMachine('p'));
  assert.deepEqual(
    started.map(({ copies }) => copies),
    [15, 1],
  );
  assert.deepEqual(await clock.settle(operations.drainMachine('p')), started);
  await cluster.pass(60);
  assert.deepEqual(cluster.counts(), [0, 16, 16, 0, 16]);
  assert.ok(cluster.operations.every(({ state }) => state === 'done'));
  await assert.rejects(clock.settle(cluster.pm.manager.nodeChanges.replace('b', 'a')), /is draining/);
});

test('a machine whose replicas have nowhere else to go is left unchanged', async () => {
  const cluster = await Cluster.start([...'pqrpq'].map((machine) => ({ machine })));
  const { manager } = cluster.pm;
  await assert.rejects(
    cluster.harness.clock.settle(manager.operations.drainMachine('p')),
    /cannot drain machine p: 16 of/,
  );
  assert.ok(manager.state().nodes.every(({ draining }) => !draining));
});

test('a move is a risk only if the replica that it replaces has failed', async () => {
  const cluster = await Cluster.start();
  const { manager } = cluster.pm;
  const { groupId, birthNodeIds } = cluster.groups[0]!;
  const follower = cluster.nodes[birthNodeIds[1]! - 1]!;
  await cluster.harness.clock.settle(manager.operations.move('default', 0, `id:${follower.nodeId}`, 'd'));
  await cluster.pass(1);
  assert.ok(desiredNodeIds(cluster.groups[0]!).includes(4));
  assert.ok(
    manager.nodeRegistry.leaderOf(groupId)!.report.configuration!.voters.every(({ nodeId }) => nodeId !== 4),
  );
  assert.deepEqual(cluster.risks, []);
  manager.closeSession(follower);
  assert.match(cluster.risks.join(), /few-copies: table default, slot 0: 2 of 3/);
});
