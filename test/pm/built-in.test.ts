/**
 * Tests clusters with the built-in PM: shrinking, reinstalled nodes, and the advice given after a loss of
 * quorum.
 */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { FEATURE_LEVEL } from '../../src/cluster/features.js';
import { desiredNodeIds } from '../../src/cluster/group-members.js';
import { MANAGER_TABLE, managerTable } from '../../src/cluster/manager-table.js';
import { buildInitialState } from '../../src/pm/initial-metadata.js';
import { allGroups } from '../../src/pm/model.js';
import { address, type HarnessNode, type HarnessPm, PmHarness, registrationKey } from './pm-harness.js';

const BUILT_IN_PM = { featureLevel: FEATURE_LEVEL, managerPort: 9300 };
const TEN_MINUTES_MS = 600_000;

class Cluster {
  readonly harness = new PmHarness();
  private readonly nodes: HarnessNode[] = [];
  private pm!: HarnessPm;
  private term = 1;

  /** Starts nodes db1, db2 and so on, with the ids 1, 2 and so on. */
  static async start(size: number): Promise<Cluster> {
    const cluster = new Cluster();
    const { harness } = cluster;
    const first = { nodeId: 1, ...address('db1', 7010), managerPort: BUILT_IN_PM.managerPort };
    const topology = { clusterId: 'c', epoch: 1, nodes: [first], tables: [managerTable(1000, 1, 1)] };
    const firstNode = { registrationKey: registrationKey('db1'), commitId: 'first', nowMs: 0 };
    const storeOptions = {
      metadata: harness.metadata,
      initialState: () => buildInitialState(topology, firstNode),
    };
    harness.replaceAfterMs = TEN_MINUTES_MS;
    cluster.pm = await harness.pm('pm:9300', 1, undefined, undefined, storeOptions);
    for (let id = 1; id <= size; id++) await cluster.add(`db${id}`, 7000 + 10 * id);
    await cluster.pass(10);
    return cluster;
  }

  get manager(): HarnessPm['manager'] {
    return this.pm.manager;
  }

  async add(key: string, port: number, name = key): Promise<void> {
    this.nodes.push(await this.harness.node(this.pm, key, port, { ...BUILT_IN_PM, name }));
  }

  kill(nodeId: number): void {
    const node = this.nodes.find((candidate) => candidate.nodeId === nodeId)!;
    node.end('killed');
    this.manager.closeSession(node);
  }

  /**
   * Lets the running nodes report once a second. A slot with a majority is led by its first running member.
   */
  async pass(seconds: number): Promise<void> {
    for (let second = 0; second < seconds; second++) {
      const running = this.nodes.filter(({ ended }) => ended === undefined);
      const leaders = new Map<number, number>();
      for (const group of allGroups(this.manager.state())) {
        const members = desiredNodeIds(group);
        const up = members.filter((id) => running.some(({ nodeId }) => nodeId === id));
        if (up.length * 2 > members.length) leaders.set(group.groupId, up[0]!);
      }
      this.term++;
      for (const node of running) this.manager.report(node.reportOf((id) => leaders.get(id) ?? 0, this.term));
      await this.harness.clock.pass(1000);
    }
  }

  async run(command: Promise<unknown>): Promise<void> {
    await this.harness.clock.settle(command);
    await this.pass(30);
  }

  replicaNodeIds(table: string): readonly number[] {
    const { groups } = this.manager.state().tables.find(({ name }) => name === table)!;
    return [...new Set(groups.flatMap(desiredNodeIds))].sort();
  }
}

test('a cluster of any size shrinks to one node without a separate command for the metadata', async () => {
  for (const size of [2, 3, 4, 5, 6]) {
    const cluster = await Cluster.start(size);
    const { manager } = cluster;
    await cluster.run(manager.setReplicas('default', 1));
    for (let id = 1; id < size; id++) {
      await cluster.run(manager.operations.drain(`db${id}`));
      cluster.kill(id);
      await cluster.run(manager.nodeChanges.remove(`db${id}`));
    }
    assert.deepEqual(
      [cluster.replicaNodeIds('default'), cluster.replicaNodeIds(MANAGER_TABLE)],
      [[size], [size]],
    );
    assert.deepEqual(manager.risks(), []);
  }
});

test('a drain that requires fewer replicas names the command to run and leaves the metadata unchanged', async () => {
  const cluster = await Cluster.start(3);
  await assert.rejects(
    cluster.run(cluster.manager.operations.drain('db3')),
    /start another node first, or lower the replica count to fit a smaller cluster: talus table replicas default 1 --wait$/,
  );
  assert.deepEqual(cluster.replicaNodeIds(MANAGER_TABLE), [1, 2, 3]);
});

test('shrinking never leaves the metadata without a running majority', async () => {
  const cluster = await Cluster.start(3);
  const { manager } = cluster;
  cluster.kill(3);
  await cluster.run(manager.setReplicas('default', 1));
  await assert.rejects(cluster.run(manager.operations.drain('db2')), /of its replicas cannot be moved/);
  assert.deepEqual(cluster.replicaNodeIds(MANAGER_TABLE), [1, 2, 3]);
  await cluster.run(manager.nodeChanges.replace('db3', ''));
  await cluster.run(manager.nodeChanges.remove('db3'));
  await cluster.run(manager.operations.drain('db2'));
  assert.deepEqual(cluster.replicaNodeIds(MANAGER_TABLE), [1]);
});

test('a machine that is reinstalled at a new address gets its replicas at once, although a spare node exists', async () => {
  const cluster = await Cluster.start(4);
  const slotsOn = (nodeId: number): readonly number[] =>
    allGroups(cluster.manager.state()).flatMap((group) =>
      desiredNodeIds(group).includes(nodeId) ? [group.groupId] : [],
    );
  const lost = slotsOn(2);
  assert.ok(lost.length > 0);
  cluster.kill(2);
  await cluster.add('reinstalled', 7900, 'db2');
  await cluster.pass(5);
  assert.deepEqual([slotsOn(2), slotsOn(5)], [[], lost]);
});

test('a reinstalled node gets its replicas while another node is down, and the down node keeps its replicas', async () => {
  const cluster = await Cluster.start(5);
  await cluster.run(cluster.manager.setReplicas('default', 5));
  for (const nodeId of [2, 5]) cluster.kill(nodeId);
  await cluster.add('reinstalled', 7020, 'db2');
  await cluster.pass(5);
  assert.deepEqual(cluster.replicaNodeIds(MANAGER_TABLE), [1, 3, 4, 5, 6]);
});

test('after the loss of a majority, status recommends the commands of the runbook', async () => {
  const cluster = await Cluster.start(3);
  for (const nodeId of [2, 3]) cluster.kill(nodeId);
  await cluster.pass(2);
  const advice = cluster.manager.risks().flatMap(({ text }) => /talus .*/.exec(text) ?? []);
  assert.deepEqual(advice.sort(), [
    'talus pm recover --in-nodes --from-nodes 127.0.0.1:7010 --without db2,db3',
    'talus slot recover default --unsafe',
  ]);
});
