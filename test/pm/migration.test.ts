/**
 * Tests `talus pm move` step by step on simulated stores. All metadata must be transferred, and at most one
 * store may be active after any write. Repeating the command must complete a migration that was interrupted
 * before or after any of its calls.
 */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { FEATURE_LEVEL } from '../../src/cluster/features.js';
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
import { type HarnessNode, type HarnessPm, PmHarness } from './pm-harness.js';

const NAMES = ['node-1', 'node-2', 'node-3'];
const BUILT_IN_PM = { featureLevel: FEATURE_LEVEL, managerPort: 9300 };
const LEASE_EXPIRY_MS = 4000;

/** Interrupts a command at one of its calls, either before the call is sent or after it has taken effect. */
class Interruption {
  readonly happened: Promise<undefined>;
  private end!: (nothing: undefined) => void;

  constructor(private pointsLeft = Number.POSITIVE_INFINITY) {
    this.happened = new Promise((resolve) => {
      this.end = resolve;
    });
  }

  async around<T>(call: () => Promise<T>): Promise<T> {
    await this.reachPoint();
    const reply = await call();
    await this.reachPoint();
    return reply;
  }

  private async reachPoint(): Promise<void> {
    if (this.pointsLeft-- > 0) return;
    this.end(undefined);
    await new Promise(() => {});
  }
}

class Cluster {
  readonly harness = new PmHarness();
  readonly env = this.harness.clock.env(1000).env;
  readonly stores = [this.harness.metadata];
  /**
   * The store of the built-in PM. The next field is the built-in PM itself, once the nodes have started it.
   */
  readonly slot = this.newStore();
  builtInPm: HarnessPm | undefined;
  topologyOfNodes: Topology | undefined;
  nodes: HarnessNode[] = [];
  /** The largest number of stores that were active after any write. */
  liveMax = 0;
  pm!: HarnessPm;

  /**
   * Starts a cluster with every kind of metadata: a password, a user, a dropped table, a drained node and an
   * operation.
   */
  static async start(nodeOf: (name: string) => object = () => BUILT_IN_PM): Promise<Cluster> {
    const cluster = new Cluster();
    const { harness } = cluster;
    harness.metadata.onWrite = () => cluster.countLive();
    cluster.pm = await harness.pm('pm-1:9300', 3, undefined, 'sesame');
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
    return this.harness.clock.settle(promise);
  }

  newStore(): SimMetadata {
    const metadataStore = new SimMetadata(this.env);
    metadataStore.onWrite = () => this.countLive();
    this.stores.push(metadataStore);
    return metadataStore;
  }

  startPm(metadata: SimMetadata): Promise<HarnessPm> {
    return this.harness.pm('pm-2:9300', 3, undefined, undefined, { metadata });
  }

  async attach(
    pm: HarnessPm,
    names = [...NAMES, 'node-4'],
    nodeOf: (name: string) => object = () => BUILT_IN_PM,
  ): Promise<void> {
    this.nodes = [];
    for (const [at, name] of names.entries())
      this.nodes.push(await this.harness.node(pm, name, 7000 + 10 * at, nodeOf(name)));
    await this.harness.clock.pass(100);
    await this.report(pm);
  }

  async report(pm: HarnessPm): Promise<void> {
    const groups = pm.manager.state().tables.flatMap((table) => table.groups);
    const leaderOf = (id: number): number => groups.find(({ groupId }) => groupId === id)!.birthNodeIds[0]!;
    for (const node of this.nodes) pm.manager.report(node.reportOf(leaderOf));
  }

  /** Migrates to another PM's store. Resolves with undefined if it was interrupted. */
  toPm(
    from: HarnessPm,
    metadataStore: SimMetadata,
    stop = new Interruption(),
    dryRun = false,
  ): Promise<MigrationOutcome | undefined> {
    const real = metadataStore.connect(this.env);
    const store: Pick<typeof real, 'list' | 'txn'> = {
      list: (prefix) => stop.around(() => real.list(prefix)),
      txn: (compares, writes) => stop.around(() => real.txn(compares, writes)),
    };
    const pm = { store, description: 'the other PM', address: 'pm-2:9300' };
    return this.run(
      Promise.race([moveToPm(migrationSource(from, stop), pm, { env: this.env, dryRun }), stop.happened]),
    );
  }

  toNodes(from: HarnessPm, stop = new Interruption(), dryRun = false): Promise<MigrationOutcome | undefined> {
    const nodes: DestinationNodes = {
      check: () => stop.around(async () => {}),
      sendTopology: (_node, topology) =>
        stop.around(async () => {
          this.topologyOfNodes ??= topology;
          this.builtInPm ??= this.startBuiltInPm();
        }),
      arrive: (_node, records) => stop.around(() => this.builtInPm!.manager.migration.arrive(records)),
    };
    return this.run(
      Promise.race([
        moveToNodes(migrationSource(from, stop), nodes, { env: this.env, dryRun }),
        stop.happened,
      ]),
    );
  }

  private startBuiltInPm(): HarnessPm {
    const firstNode = { registrationKey: 'of-the-node', commitId: 'founded', nowMs: 0 };
    const initialState = () => buildInitialState(this.topologyOfNodes!, firstNode);
    return this.harness.start('node-1:9300', 1, undefined, undefined, { metadata: this.slot, initialState });
  }

  private countLive(): void {
    const isLive = (state: State | undefined) =>
      state?.cluster.move === undefined && (state?.nodes.length ?? 0) > 0;
    this.liveMax = Math.max(this.liveMax, this.stores.map(stateIn).filter(isLive).length);
  }
}

function migrationSource({ manager }: HarnessPm, stop: Interruption): MigrationSource {
  return { leave: (request) => stop.around(() => manager.migration.leave(request)) };
}

function stateIn(metadataStore: SimMetadata): State | undefined {
  return decodeState(metadataStore.map.list(METADATA_PREFIX).records);
}

/** Returns the part of the state that a migration must not change. */
function contentOf({ cluster, tables, ...rest }: State): object {
  const { clusterId, nextNodeId, nextOperationId, obeyedPasswordHash, droppedTableIds } = cluster;
  const own = { clusterId, nextNodeId, nextOperationId, obeyedPasswordHash, dropped: droppedTableIds![0] };
  return { ...own, tables: userTables(tables), ...rest };
}

/** Checks that the new PM is active and has the old PM's final state, and that the old PM rejects changes. */
async function assertMoved(cluster: Cluster, from: HarnessPm, to: HarnessPm): Promise<void> {
  await cluster.harness.clock.pass(10);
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

/**
 * Runs the scenario with an interruption at each point in turn, until the command completes. Returns the
 * number of points.
 */
async function atEachPoint(
  scenario: (stop: Interruption) => Promise<MigrationOutcome | undefined>,
): Promise<number> {
  for (let points = 0; ; points++)
    if ((await scenario(new Interruption(points))) !== undefined) return points;
}

test('an interrupted migration to another PM can be resumed from any point, even after the old PM has restarted', async () => {
  const points = await atEachPoint(async (stop) => {
    const cluster = await Cluster.start();
    const metadataStore = cluster.newStore();
    const first = await cluster.toPm(cluster.pm, metadataStore, stop);
    cluster.pm.crash();
    const old = await cluster.startPm(cluster.harness.metadata);
    // This PM starts too early. It must not treat partially copied records as a cluster.
    const early = await cluster.startPm(metadataStore);
    await cluster.harness.clock.pass(LEASE_EXPIRY_MS);
    if (old.manager.catalog.state !== undefined) await cluster.attach(old);
    await cluster.toPm(old, metadataStore);
    await assertMoved(cluster, old, early);
    return first;
  });
  assert.ok(points > 20, `${points} points`);
});

test('an interrupted migration into the nodes can be resumed from any point', async () => {
  const points = await atEachPoint(async (stop) => {
    const cluster = await Cluster.start();
    const first = await cluster.toNodes(cluster.pm, stop);
    await cluster.harness.clock.pass(100);
    await cluster.toNodes(cluster.pm);
    const builtInPm = cluster.builtInPm!;
    const own = builtInPm.manager.topology!.tables.find(isManagerTable)!;
    assert.deepEqual([...own.groups[0]!.birthNodeIds].sort(), [1, 2, 3], 'not on the drained node');
    await assertMoved(cluster, cluster.pm, builtInPm);
    return first;
  });
  assert.ok(points > 10, `${points} points`);
});

test('while it waits for the migration, the built-in PM neither initializes metadata from the topology nor accepts nodes', async () => {
  const cluster = await Cluster.start();
  await cluster.toNodes(cluster.pm, new Interruption(9));
  await cluster.harness.clock.pass(60_000);
  const builtInPm = cluster.builtInPm!;
  assert.ok(builtInPm.leadership.isLeading);
  await assert.rejects(cluster.attach(builtInPm), {
    code: 'UNAVAILABLE',
    message: /is being migrated to this PM/,
  });
});

test('migrating back to the original store from any point leaves none of its old records', async () => {
  await atEachPoint(async (stop) => {
    const cluster = await Cluster.start();
    await cluster.toNodes(cluster.pm);
    const builtInPm = cluster.builtInPm!;
    await cluster.attach(builtInPm);
    await cluster.run(builtInPm.manager.dropTable('orders'));
    await cluster.run(builtInPm.manager.createTable({ name: 'orders', mode: 'quorum' }));
    const { tableId } = builtInPm.manager.state().tables.find(isManagerTable)!;
    const first = await cluster.toPm(builtInPm, cluster.harness.metadata, stop);
    await cluster.toPm(builtInPm, cluster.harness.metadata);
    await assertMoved(cluster, builtInPm, cluster.pm);
    const { tables, droppedTableIds } = cluster.nodes[0]!.topology;
    assert.ok(
      !tables.some(isManagerTable) && droppedTableIds!.includes(tableId),
      'the nodes delete their slot',
    );
    return first;
  });
});

test('the old PM ends its sessions, redirects nodes, and stores a version that released PMs reject', async () => {
  const cluster = await Cluster.start();
  await cluster.toPm(cluster.pm, cluster.newStore());
  assert.match(cluster.nodes[0]!.ended!, /moved to the other PM/);
  await assert.rejects(cluster.attach(cluster.pm), { code: 'UNAVAILABLE', leaderAddress: 'pm-2:9300' });
  assert.deepEqual(
    [cluster.stores[0]!, cluster.stores[2]!].map((metadataStore) => stateIn(metadataStore)!.cluster.version),
    [4, 1],
  );
  const store = cluster.harness.metadata.connect(cluster.env);
  await assert.rejects(cluster.run(writeMetadata(store, emptyState('other'))), /specify an empty data-dir/);
});

test('a source store migrates only once, and repeating an old command does not undo a later migration', async () => {
  const cluster = await Cluster.start();
  const [second, third] = [cluster.newStore(), cluster.newStore()];
  // Reserves the third store and is then interrupted.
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

test('a destination with another cluster or an older copy of this one is rejected and left unchanged', async () => {
  const cluster = await Cluster.start();
  const state = cluster.pm.manager.state();
  for (const [change, reason] of [
    [{ clusterId: 'other' }, /already contains the metadata of cluster other/],
    [{ epoch: 2 }, /already contains an older copy/],
  ] as const) {
    const metadataStore = new SimMetadata(cluster.env);
    await cluster.run(
      writeMetadata(metadataStore.connect(cluster.env), {
        ...state,
        cluster: { ...state.cluster, ...change },
      }),
    );
    const { revision } = metadataStore.map;
    await assert.rejects(cluster.toPm(cluster.pm, metadataStore), reason);
    assert.equal(metadataStore.map.revision, revision);
  }
  assert.equal(cluster.pm.manager.state().cluster.move, undefined);
});

test('nodes that have no built-in PM or are down are all reported at once, with instructions', async () => {
  const kinds: Record<string, object> = { 'node-1': {}, 'node-2': {} };
  const cluster = await Cluster.start((name) => kinds[name] ?? BUILT_IN_PM);
  cluster.pm.manager.closeSession(cluster.nodes[2]!);
  await assert.rejects(
    cluster.toNodes(cluster.pm),
    /do not have manager: true \(node-1, node-2\): add it.*down \(node-3\): start/,
  );
  assert.equal(cluster.pm.manager.state().cluster.move, undefined);
});

test('a dry run changes neither store', async () => {
  const cluster = await Cluster.start();
  const metadataStore = cluster.newStore();
  assert.equal((await cluster.toPm(cluster.pm, metadataStore, undefined, true))?.kind, 'possible');
  assert.equal((await cluster.toNodes(cluster.pm, undefined, true))?.kind, 'possible');
  assert.deepEqual(
    [stateIn(metadataStore), cluster.builtInPm, cluster.pm.manager.state().cluster.move],
    [undefined, undefined, undefined],
  );
});

test('settings that differ on the new PMs are listed with the affected nodes', () => {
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
