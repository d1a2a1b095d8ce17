/**
 * `talus pm move`, step by step, on simulated stores: all metadata goes over, at most one home is live after any write, and the same command finishes a
 * move that was interrupted before or after any of its calls.
 */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { BUILT_IN_PM_LEVEL, FEATURE_LEVEL } from '../../src/cluster/features.js';
import { isManagerTable, userTables } from '../../src/cluster/manager-table.js';
import type { Topology } from '../../src/cluster/topology.js';
import { buildInitialState } from '../../src/pm/initial-metadata.js';
import { differences } from '../../src/pm/migration/command.js';
import {
  type DestinationNodes,
  type MigrationOutcome,
  type MigrationSource,
  moveToNodes,
  moveToPm,
} from '../../src/pm/migration/steps.js';
import { decodeState, emptyState, METADATA_PREFIX, type State } from '../../src/pm/model.js';
import { writeMetadata } from '../../src/pm/recover-metadata.js';
import { SimMetadata } from '../sim/sim-metadata-store.js';
import { World, type WorldNode, type WorldPm } from './world.js';

const NAMES = ['node-1', 'node-2', 'node-3'];
const CARRYING = { featureLevel: FEATURE_LEVEL, managerPort: 9300 };
const LEASE_OVER_MS = 4000;

/** Ends a command at one of its calls: before the call is sent, or after it has had its effect. */
class Interruption {
  readonly happened: Promise<undefined>;
  private end!: (nothing: undefined) => void;

  constructor(private pointsLeft = Number.POSITIVE_INFINITY) {
    this.happened = new Promise((resolve) => {
      this.end = resolve;
    });
  }

  async around<T>(call: () => Promise<T>): Promise<T> {
    await this.pass();
    const reply = await call();
    await this.pass();
    return reply;
  }

  private async pass(): Promise<void> {
    if (this.pointsLeft-- > 0) return;
    this.end(undefined);
    await new Promise(() => {});
  }
}

class Cluster {
  readonly world = new World();
  readonly env = this.world.clock.env(1000).env;
  readonly homes = [this.world.metadata];
  /** The manager's slot in the nodes, and the manager of the node that leads it once the nodes have made it. */
  readonly slot = this.newHome();
  carried: WorldPm | undefined;
  topologyOfNodes: Topology | undefined;
  nodes: WorldNode[] = [];
  /** The most homes that were live after any write. */
  liveMax = 0;
  pm!: WorldPm;

  /** Has something of every kind: a password, a user, a dropped table, a drained node, an operation. */
  static async start(nodeOf: (name: string) => object = () => CARRYING): Promise<Cluster> {
    const cluster = new Cluster();
    const { world } = cluster;
    world.metadata.onWrite = () => cluster.countLive();
    cluster.pm = await world.pm('pm-1:9300', 3, undefined, 'sesame');
    await cluster.attach(cluster.pm, [...NAMES, 'node-4'], nodeOf);
    const { manager } = cluster.pm;
    for (const name of ['orders', 'gone']) await cluster.run(manager.createTable({ name, mode: 'async' }));
    await cluster.run(manager.dropTable('gone'));
    await cluster.report(cluster.pm);
    const user = { name: 'reader', rules: 'on +get' };
    await cluster.run(manager.users.change({ name: user.name, before: undefined, after: user }));
    await cluster.run(manager.operations.drain('node-4'));
    return cluster;
  }

  run<T>(promise: Promise<T>): Promise<T> {
    return this.world.clock.settle(promise);
  }

  newHome(): SimMetadata {
    const home = new SimMetadata(this.env);
    home.onWrite = () => this.countLive();
    this.homes.push(home);
    return home;
  }

  startPm(metadata: SimMetadata): Promise<WorldPm> {
    return this.world.pm('pm-2:9300', 3, undefined, undefined, { metadata });
  }

  async attach(
    pm: WorldPm,
    names = [...NAMES, 'node-4'],
    nodeOf: (name: string) => object = () => CARRYING,
  ): Promise<void> {
    this.nodes = [];
    for (const [at, name] of names.entries())
      this.nodes.push(await this.world.node(pm, name, 7000 + 10 * at, nodeOf(name)));
    await this.world.clock.pass(100);
    await this.report(pm);
  }

  async report(pm: WorldPm): Promise<void> {
    const groups = pm.manager.state().tables.flatMap((table) => table.groups);
    const leaderOf = (id: number): number => groups.find(({ groupId }) => groupId === id)!.birthNodeIds[0]!;
    for (const node of this.nodes) pm.manager.report(node.reportOf(leaderOf));
  }

  /** Resolves with undefined where it was interrupted. */
  toPm(
    from: WorldPm,
    home: SimMetadata,
    stop = new Interruption(),
    dryRun = false,
  ): Promise<MigrationOutcome | undefined> {
    const real = home.connect(this.env);
    const store: Pick<typeof real, 'list' | 'txn'> = {
      list: (prefix) => stop.around(() => real.list(prefix)),
      txn: (compares, writes) => stop.around(() => real.txn(compares, writes)),
    };
    const pm = { store, description: 'the other PM', address: 'pm-2:9300' };
    return this.run(
      Promise.race([moveToPm(oldHome(from, stop), pm, { env: this.env, dryRun }), stop.happened]),
    );
  }

  toNodes(from: WorldPm, stop = new Interruption(), dryRun = false): Promise<MigrationOutcome | undefined> {
    const nodes: DestinationNodes = {
      check: () => stop.around(async () => {}),
      sendTopology: (_node, topology) =>
        stop.around(async () => {
          this.topologyOfNodes ??= topology;
          this.carried ??= this.startCarried();
        }),
      arrive: (_node, records) => stop.around(() => this.carried!.manager.migration.arrive(records)),
    };
    return this.run(
      Promise.race([moveToNodes(oldHome(from, stop), nodes, { env: this.env, dryRun }), stop.happened]),
    );
  }

  private startCarried(): WorldPm {
    const founder = { registrationKey: 'of-the-node', commitId: 'founded', nowMs: 0 };
    const initialState = () => buildInitialState(this.topologyOfNodes!, founder);
    return this.world.start('node-1:9300', 1, undefined, undefined, { metadata: this.slot, initialState });
  }

  private countLive(): void {
    const isLive = (state: State | undefined) =>
      state?.cluster.move === undefined && (state?.nodes.length ?? 0) > 0;
    this.liveMax = Math.max(this.liveMax, this.homes.map(stateIn).filter(isLive).length);
  }
}

function oldHome({ manager }: WorldPm, stop: Interruption): MigrationSource {
  return { leave: (request) => stop.around(() => manager.migration.leave(request)) };
}

function stateIn(home: SimMetadata): State | undefined {
  return decodeState(home.map.list(METADATA_PREFIX).records);
}

/** All that a move must not change. */
function contentOf({ cluster, tables, ...rest }: State): object {
  const { clusterId, nextNodeId, nextOperationId, obeyedPasswordHash, droppedTableIds } = cluster;
  const own = { clusterId, nextNodeId, nextOperationId, obeyedPasswordHash, dropped: droppedTableIds![0] };
  return { ...own, tables: userTables(tables), ...rest };
}

/** The new home is live, has what the old one was left with, and decides; the old one doesn't. */
async function assertMoved(cluster: Cluster, from: WorldPm, to: WorldPm): Promise<void> {
  await cluster.world.clock.pass(10);
  const [left, arrived] = [from.manager.catalog.storedState!, to.manager.state()];
  assert.deepEqual(contentOf(arrived), contentOf(left));
  assert.deepEqual(
    [arrived.users.length, arrived.operations.length, arrived.nodes.at(-1)!.draining],
    [1, 1, true],
  );
  assert.ok(
    arrived.cluster.epoch > left.cluster.epoch && arrived.cluster.nextGroupId >= left.cluster.nextGroupId,
  );
  await assert.rejects(cluster.run(from.manager.dropTable('orders')), /the cluster metadata has moved to/);
  await cluster.attach(to);
  await cluster.run(to.manager.createTable({ name: `at-${arrived.cluster.epoch}`, mode: 'quorum' }));
  assert.equal(cluster.liveMax, 1);
}

/** Runs the story with an interruption at each point in turn, until the command gets through. Answers how many points there are. */
async function atEachPoint(
  scenario: (stop: Interruption) => Promise<MigrationOutcome | undefined>,
): Promise<number> {
  for (let points = 0; ; points++)
    if ((await scenario(new Interruption(points))) !== undefined) return points;
}

test('to another PM: the same command finishes it from any point, also after the old PM was started again', async () => {
  const points = await atEachPoint(async (stop) => {
    const cluster = await Cluster.start();
    const home = cluster.newHome();
    const first = await cluster.toPm(cluster.pm, home, stop);
    cluster.pm.crash();
    const old = await cluster.startPm(cluster.world.metadata);
    // Started too early: it must not take half the records for a cluster.
    const early = await cluster.startPm(home);
    await cluster.world.clock.pass(LEASE_OVER_MS);
    if (old.manager.catalog.state !== undefined) await cluster.attach(old);
    await cluster.toPm(old, home);
    await assertMoved(cluster, old, early);
    return first;
  });
  assert.ok(points > 20, `${points} points`);
});

test('into the nodes: the same command finishes it from any point', async () => {
  const points = await atEachPoint(async (stop) => {
    const cluster = await Cluster.start();
    const first = await cluster.toNodes(cluster.pm, stop);
    await cluster.world.clock.pass(100);
    await cluster.toNodes(cluster.pm);
    const carried = cluster.carried!;
    const own = carried.manager.topology!.tables.find(isManagerTable)!;
    assert.deepEqual([...own.groups[0]!.birthNodeIds].sort(), [1, 2, 3], 'not on the drained node');
    await assertMoved(cluster, cluster.pm, carried);
    return first;
  });
  assert.ok(points > 10, `${points} points`);
});

test("the nodes' manager doesn't found the metadata from the topology while it waits, and takes no node", async () => {
  const cluster = await Cluster.start();
  await cluster.toNodes(cluster.pm, new Interruption(9));
  await cluster.world.clock.pass(60_000);
  const carried = cluster.carried!;
  assert.ok(carried.leadership.isLeading);
  await assert.rejects(cluster.attach(carried), {
    code: 'UNAVAILABLE',
    message: /is being migrated to this PM/,
  });
});

test('into the nodes, and back to the first store from any point: nothing of its earlier life is left', async () => {
  await atEachPoint(async (stop) => {
    const cluster = await Cluster.start();
    await cluster.toNodes(cluster.pm);
    const carried = cluster.carried!;
    await cluster.attach(carried);
    await cluster.run(carried.manager.dropTable('orders'));
    await cluster.run(carried.manager.createTable({ name: 'orders', mode: 'quorum' }));
    const { tableId } = carried.manager.state().tables.find(isManagerTable)!;
    const first = await cluster.toPm(carried, cluster.world.metadata, stop);
    await cluster.toPm(carried, cluster.world.metadata);
    await assertMoved(cluster, carried, cluster.pm);
    const { tables, droppedTableIds } = cluster.nodes[0]!.topology;
    assert.ok(
      !tables.some(isManagerTable) && droppedTableIds!.includes(tableId),
      'the nodes delete their slot',
    );
    return first;
  });
});

test('the old PM ends its sessions, sends nodes to the new home, and has a version that released PMs refuse', async () => {
  const cluster = await Cluster.start();
  await cluster.toPm(cluster.pm, cluster.newHome());
  assert.match(cluster.nodes[0]!.ended!, /moved to the other PM/);
  await assert.rejects(cluster.attach(cluster.pm), { code: 'UNAVAILABLE', leaderAddress: 'pm-2:9300' });
  assert.deepEqual(
    [cluster.homes[0]!, cluster.homes[2]!].map((home) => stateIn(home)!.cluster.version),
    [4, 1],
  );
  const store = cluster.world.metadata.connect(cluster.env);
  await assert.rejects(cluster.run(writeMetadata(store, emptyState('other'))), /specify an empty data-dir/);
});

test('a home that was left gives its metadata to no second one, and an old command undoes no later move', async () => {
  const cluster = await Cluster.start();
  const [second, third] = [cluster.newHome(), cluster.newHome()];
  // Reserves the third, and gets no further.
  await cluster.toPm(cluster.pm, third, new Interruption(6));
  await cluster.toPm(cluster.pm, second);
  await assert.rejects(cluster.toPm(cluster.pm, third), /has already been moved to the other PM/);
  await assert.rejects(cluster.toNodes(cluster.pm), /has already been moved to the other PM/);
  const next = await cluster.startPm(second);
  await cluster.attach(next);
  assert.equal((await cluster.toPm(cluster.pm, second))?.kind, 'alreadyMoved');
  assert.equal((await cluster.toPm(next, second))?.kind, 'alreadyMoved');
  await cluster.toPm(next, third);
  await assert.rejects(cluster.toPm(cluster.pm, second), /has already been moved/);
  assert.equal(cluster.liveMax, 1);
});

test('a store with another cluster, or an older copy of this one, is refused and left as it is', async () => {
  const cluster = await Cluster.start();
  const state = cluster.pm.manager.state();
  for (const [change, reason] of [
    [{ clusterId: 'other' }, /has metadata of cluster other/],
    [{ epoch: 2 }, /has an older copy/],
  ] as const) {
    const home = new SimMetadata(cluster.env);
    await cluster.run(
      writeMetadata(home.connect(cluster.env), { ...state, cluster: { ...state.cluster, ...change } }),
    );
    const { revision } = home.map;
    await assert.rejects(cluster.toPm(cluster.pm, home), reason);
    assert.equal(home.map.revision, revision);
  }
  assert.equal(cluster.pm.manager.state().cluster.move, undefined);
});

test('nodes that are older, carry no manager or are down are named at once, with what to do', async () => {
  const older = { featureLevel: BUILT_IN_PM_LEVEL - 1 };
  const kinds: Record<string, object> = { 'node-1': older, 'node-2': { featureLevel: FEATURE_LEVEL } };
  const cluster = await Cluster.start((name) => kinds[name] ?? CARRYING);
  cluster.pm.manager.closeSession(cluster.nodes[2]!);
  await assert.rejects(
    cluster.toNodes(cluster.pm),
    /older release \(node-1\): upgrade.*without manager: true \(node-1, node-2\): add it.*down \(node-3\): start/,
  );
  const home = cluster.newHome();
  await assert.rejects(cluster.toPm(cluster.pm, home), /nothing was changed.*older release \(node-1\)/);
  assert.equal(stateIn(home), undefined);
  assert.equal(cluster.pm.manager.state().cluster.move, undefined);
});

test('a dry run changes neither home', async () => {
  const cluster = await Cluster.start();
  const home = cluster.newHome();
  assert.equal((await cluster.toPm(cluster.pm, home, undefined, true))?.kind, 'possible');
  assert.equal((await cluster.toNodes(cluster.pm, undefined, true))?.kind, 'possible');
  assert.deepEqual(
    [stateIn(home), cluster.carried, cluster.pm.manager.state().cluster.move],
    [undefined, undefined, undefined],
  );
});

test('settings that the new managers have otherwise are listed, with who has them', () => {
  const before = { 'split-ops': '0', 'replace-after-seconds': '0', 'preferred-leader': 'a' };
  const after = { ...before, 'replace-after-seconds': '600' };
  assert.deepEqual(
    differences(
      before,
      new Map([
        ['a', after],
        ['b', { ...after, 'preferred-leader': '' }],
      ]),
    ),
    [
      'replace-after-seconds: 0 on the old PM, 600 on a, b',
      'preferred-leader: a on the old PM, not set on b',
    ],
  );
});
