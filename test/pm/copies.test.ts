/** Copies follow machines: no table keeps fewer copies than it was asked for because a node was away, or had not come yet, when it was made. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { desiredNodeIds } from '../../src/cluster/group-members.js';
import type { TableInfo } from '../../src/cluster/topology.js';
import { feasibleReplicaCount } from '../../src/pm/replicas/replica-count.js';
import { World, type WorldNode, type WorldPm } from './world.js';

class Cluster {
  readonly world = new World();
  readonly nodes: WorldNode[] = [];
  pm!: WorldPm;

  static async start(nodes: number): Promise<Cluster> {
    const cluster = new Cluster();
    cluster.pm = await cluster.world.pm('pm-1:9300', nodes);
    for (let at = 0; at < nodes; at++) await cluster.join();
    await cluster.pass(3);
    return cluster;
  }

  async join(): Promise<void> {
    const at = this.nodes.length + 1;
    this.nodes.push(await this.world.node(this.pm, `node-${at}`, 7000 + 10 * at));
  }

  leave(node: WorldNode): void {
    this.pm.manager.closeSession(node);
    this.nodes.splice(this.nodes.indexOf(node), 1);
  }

  /** Nodes do as they are told: the first one here that holds a slot leads it. */
  async pass(seconds: number): Promise<void> {
    for (let second = 0; second < seconds; second++) {
      const leaderOf = (groupId: number): number =>
        this.nodes.find(({ nodeId }) => this.holders(groupId).includes(nodeId))?.nodeId ?? 0;
      for (const node of this.nodes) this.pm.manager.report(node.reportOf(leaderOf));
      await this.world.clock.pass(1000);
    }
  }

  async create(name: string, replicas?: number): Promise<void> {
    const desired = { name, mode: 'quorum', slots: 2, ...(replicas && { replicas }) } as const;
    await this.world.clock.settle(this.pm.manager.createTable(desired));
    await this.pass(3);
  }

  table(name: string): TableInfo {
    return this.pm.manager.state().tables.find((table) => table.name === name)!;
  }

  copies(name: string): readonly number[] {
    return this.table(name).groups.map((group) => desiredNodeIds(group).length);
  }

  risks(): readonly string[] {
    return this.pm.manager.risks().map(({ text }) => text);
  }

  private holders(groupId: number): readonly number[] {
    const groups = this.pm.manager.state().tables.flatMap((table) => table.groups);
    return desiredNodeIds(groups.find((group) => group.groupId === groupId)!);
  }
}

test('a table that is made while one of three nodes is away has three copies', async () => {
  const cluster = await Cluster.start(3);
  cluster.leave(cluster.nodes[2]!);
  await cluster.create('orders');
  assert.deepEqual(cluster.copies('orders'), [3, 3]);
  assert.match(cluster.risks().join('\n'), /orders.*2 of 3 copies, node-3 \(3\) is down/);
});

test('a new table gets no copy on a lost node whose copies were made anew: that would keep the next lost node from being replaced', async () => {
  const cluster = await Cluster.start(3);
  await cluster.join();
  cluster.leave(cluster.nodes[0]!);
  await cluster.pass(1);
  await cluster.world.clock.settle(cluster.pm.manager.nodeChanges.replace('node-1', ''));
  await cluster.pass(3);
  cluster.leave(cluster.nodes[0]!);
  await cluster.create('orders');
  await cluster.create('wide', 5);
  for (const name of ['orders', 'wide'])
    for (const group of cluster.table(name).groups)
      assert.deepEqual([...desiredNodeIds(group)].sort(), [2, 3, 4]);
});

test('a cluster of one machine serves at once, and its tables get their other copies as machines come', async () => {
  const cluster = await Cluster.start(1);
  await cluster.create('orders');
  await cluster.create('wide', 5);
  await cluster.create('cache', 1);
  assert.deepEqual(cluster.copies('orders'), [1, 1]);
  assert.deepEqual(cluster.risks(), [
    'table default: 1 of 3 copies: add machines',
    'table orders: 1 of 3 copies: add machines',
    'table wide: 1 of 5 copies: add machines',
  ]);
  const copies: (readonly [orders: number, wide: number])[] = [];
  for (let machines = 2; machines <= 5; machines++) {
    await cluster.join();
    await cluster.pass(8);
    copies.push([cluster.copies('orders')[1]!, cluster.copies('wide')[1]!]);
  }
  assert.deepEqual(copies, [
    [2, 2],
    [3, 3],
    [3, 3],
    [3, 5],
  ]);
  assert.deepEqual(cluster.copies('cache'), [1, 1], 'one copy was asked for');
  assert.deepEqual(cluster.risks(), []);
});

test('a table that is made while most nodes are away gets its copies when they are back', async () => {
  const cluster = await Cluster.start(3);
  const [, second, third] = cluster.nodes;
  for (const node of [second!, third!]) cluster.leave(node);
  await cluster.create('orders');
  assert.deepEqual(cluster.copies('orders'), [1, 1]);
  assert.match(
    cluster.risks().join('\n'),
    /orders: 1 of 3 copies: start node-2 \(2\), node-3 \(3\), or add machines/,
  );
  for (const name of ['node-2', 'node-3']) {
    const at = Number(name.slice(-1));
    cluster.nodes.push(await cluster.world.node(cluster.pm, name, 7000 + 10 * at));
  }
  await cluster.pass(8);
  assert.deepEqual(cluster.copies('orders'), [3, 3]);
  assert.deepEqual(cluster.risks(), []);
});

test('of even numbers of machines only two make a difference', () => {
  const copies = [1, 2, 3, 4, 5, 6, 7, 8].map((machines) => feasibleReplicaCount(7, machines));
  assert.deepEqual(copies, [1, 2, 3, 3, 5, 5, 7, 7]);
  assert.equal(feasibleReplicaCount(3, 9), 3);
});
