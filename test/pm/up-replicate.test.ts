/**
 * Tests up-replication. A table must reach its requested replica count even if nodes were down or had not
 * joined when it was created.
 */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { desiredNodeIds } from '../../src/cluster/group-members.js';
import type { TableInfo } from '../../src/cluster/topology.js';
import { feasibleReplicaCount } from '../../src/pm/replicas/replica-count.js';
import { type HarnessNode, type HarnessPm, PmHarness } from './pm-harness.js';

class Cluster {
  readonly harness = new PmHarness();
  readonly nodes: HarnessNode[] = [];
  pm!: HarnessPm;

  static async start(nodes: number): Promise<Cluster> {
    const cluster = new Cluster();
    cluster.pm = await cluster.harness.pm('pm-1:9300', nodes);
    for (let at = 0; at < nodes; at++) await cluster.join();
    await cluster.pass(3);
    return cluster;
  }

  async join(): Promise<void> {
    const at = this.nodes.length + 1;
    this.nodes.push(await this.harness.node(this.pm, `node-${at}`, 7000 + 10 * at));
  }

  leave(node: HarnessNode): void {
    this.pm.manager.closeSession(node);
    this.nodes.splice(this.nodes.indexOf(node), 1);
  }

  /**
   * Advances time while the nodes follow the topology. Each slot is led by the first live node that has a
   * replica.
   */
  async pass(seconds: number): Promise<void> {
    for (let second = 0; second < seconds; second++) {
      const leaderOf = (groupId: number): number =>
        this.nodes.find(({ nodeId }) => this.replicaNodeIds(groupId).includes(nodeId))?.nodeId ?? 0;
      for (const node of this.nodes) this.pm.manager.report(node.reportOf(leaderOf));
      await this.harness.clock.pass(1000);
    }
  }

  async create(name: string, replicas?: number): Promise<void> {
    const desired = { name, mode: 'quorum', slots: 2, ...(replicas && { replicas }) } as const;
    await this.harness.clock.settle(this.pm.manager.createTable(desired));
    await this.pass(3);
  }

  table(name: string): TableInfo {
    return this.pm.manager.state().tables.find((table) => table.name === name)!;
  }

  replicaCounts(name: string): readonly number[] {
    return this.table(name).groups.map((group) => desiredNodeIds(group).length);
  }

  risks(): readonly string[] {
    return this.pm.manager.risks().map(({ text }) => text);
  }

  private replicaNodeIds(groupId: number): readonly number[] {
    const groups = this.pm.manager.state().tables.flatMap((table) => table.groups);
    return desiredNodeIds(groups.find((group) => group.groupId === groupId)!);
  }
}

test('a table created while one of three nodes is down has three replicas', async () => {
  const cluster = await Cluster.start(3);
  cluster.leave(cluster.nodes[2]!);
  await cluster.create('orders');
  assert.deepEqual(cluster.replicaCounts('orders'), [3, 3]);
  assert.match(cluster.risks().join('\n'), /orders.*2 of 3 replicas healthy: node-3 \(3\) is down/);
});

test('a new table gets no replica on a lost node that was already replaced, which would block the next replacement', async () => {
  const cluster = await Cluster.start(3);
  await cluster.join();
  cluster.leave(cluster.nodes[0]!);
  await cluster.pass(1);
  await cluster.harness.clock.settle(cluster.pm.manager.nodeChanges.replace('node-1', ''));
  await cluster.pass(3);
  cluster.leave(cluster.nodes[0]!);
  await cluster.create('orders');
  await cluster.create('wide', 5);
  for (const name of ['orders', 'wide'])
    for (const group of cluster.table(name).groups)
      assert.deepEqual([...desiredNodeIds(group)].sort(), [2, 3, 4]);
});

test('a single-node cluster serves at once, and its tables gain replicas as nodes join', async () => {
  const cluster = await Cluster.start(1);
  await cluster.create('orders');
  await cluster.create('wide', 5);
  await cluster.create('cache', 1);
  assert.deepEqual(cluster.replicaCounts('orders'), [1, 1]);
  assert.deepEqual(cluster.risks(), [
    'table default has only 1 of 3 requested replicas; add nodes on more machines',
    'table orders has only 1 of 3 requested replicas; add nodes on more machines',
    'table wide has only 1 of 5 requested replicas; add nodes on more machines',
  ]);
  const replicaCounts: (readonly [orders: number, wide: number])[] = [];
  for (let machines = 2; machines <= 5; machines++) {
    await cluster.join();
    await cluster.pass(8);
    replicaCounts.push([cluster.replicaCounts('orders')[1]!, cluster.replicaCounts('wide')[1]!]);
  }
  assert.deepEqual(replicaCounts, [
    [2, 2],
    [3, 3],
    [3, 3],
    [3, 5],
  ]);
  assert.deepEqual(cluster.replicaCounts('cache'), [1, 1], 'one replica was requested');
  assert.deepEqual(cluster.risks(), []);
});

test('a table created while most nodes are down gains its replicas when they return', async () => {
  const cluster = await Cluster.start(3);
  const [, second, third] = cluster.nodes;
  for (const node of [second!, third!]) cluster.leave(node);
  await cluster.create('orders');
  assert.deepEqual(cluster.replicaCounts('orders'), [1, 1]);
  assert.match(
    cluster.risks().join('\n'),
    /orders has only 1 of 3 requested replicas; start node-2 \(2\), node-3 \(3\), or add nodes on more machines/,
  );
  for (const name of ['node-2', 'node-3']) {
    const at = Number(name.slice(-1));
    cluster.nodes.push(await cluster.harness.node(cluster.pm, name, 7000 + 10 * at));
  }
  await cluster.pass(8);
  assert.deepEqual(cluster.replicaCounts('orders'), [3, 3]);
  assert.deepEqual(cluster.risks(), []);
});

test('the feasible replica count is odd, except with exactly two machines', () => {
  const replicaCounts = [1, 2, 3, 4, 5, 6, 7, 8].map((machines) => feasibleReplicaCount(7, machines));
  assert.deepEqual(replicaCounts, [1, 2, 3, 3, 5, 5, 7, 7]);
  assert.equal(feasibleReplicaCount(3, 9), 3);
});
