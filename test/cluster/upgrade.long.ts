/**
 * Upgrades the previous release one node at a time, under load. The first test also changes the version of
 * Node.js. The second runs the placement manager (PM) as a separate process. The third kills all nodes first.
 */
import assert from 'node:assert/strict';
import { readFileSync, readlinkSync, realpathSync } from 'node:fs';
import { join } from 'node:path';
import { after, type TestContext, test } from 'node:test';
import { FEATURE_LEVEL } from '../../src/cluster/features.js';
import { sumOf } from '../../src/util/lists.js';
import { TALUS, withAdmin } from '../../testkit/admin.js';
import { findCondaProgram } from '../../testkit/conda.js';
import { leadersBySlot } from '../../testkit/leaders.js';
import { buildReleased, NO_RELEASES, PREVIOUS_RELEASE } from '../../testkit/released-build.js';
import type { RespClient } from '../../testkit/resp-client.js';
import { TalusCluster } from '../../testkit/talus-cluster.js';
import { eventually, retry } from '../../testkit/wait.js';
import {
  assertNothingLost,
  assertReplicasEqual,
  featureLevelOf,
  replace,
  startUnderLoad,
  startUpgraded,
} from './rolling-upgrade.js';
import { createKeysAndIndexes, TAGS, UpgradeLoad } from './upgrade-load.js';

const PREVIOUS_LEVEL = 8;
const SLOTS = TAGS.length;

const oldNode = findCondaProgram('nodejs-20', 'node');
const released = buildReleased(PREVIOUS_RELEASE);
after(() => released?.remove());

class Stages {
  private rotations = 0;
  private checkedWrites = 0;

  constructor(
    private readonly context: TestContext,
    private readonly cluster: TalusCluster,
    private readonly load: UpgradeLoad,
    private readonly oldRuntime: string,
  ) {}

  /** Runs the load with leaders on every node, compares the replicas, and reads the new writes back. */
  async check(upgraded: ReadonlySet<number>): Promise<void> {
    const { cluster, load } = this;
    for (const node of cluster.numbers) {
      const runtime = upgraded.has(node) ? process.execPath : this.oldRuntime;
      assert.equal(readlinkSync(`/proc/${cluster.pidOf(`node-${node}`)}/exe`), realpathSync(runtime));
    }
    const leaders = await this.runWithLeadersOnAllNodes();
    const verified = await assertReplicasEqual(cluster);
    assert.deepEqual(await cluster.metrics('talus_verify_mismatches_total'), [0, 0, 0]);
    const from = this.checkedWrites;
    this.checkedWrites = load.acknowledged.length;
    const client = await cluster.connect(leaders[0]);
    await load.assertNothingLost(client, from).finally(() => client.close());
    this.context.diagnostic(`upgraded: [${[...upgraded]}], leaders: [${leaders}], ${verified}`);
  }

  /** Gives each slot another leader than in the last stage. Starts over if a leader changes meanwhile. */
  private runWithLeadersOnAllNodes(): Promise<readonly number[]> {
    const { cluster } = this;
    const first = this.rotations++;
    const leaders = TAGS.map((_, slot) => 1 + ((first + slot) % cluster.nodes));
    const assertLeaders = async (): Promise<void> =>
      assert.deepEqual(
        await leadersBySlot(cluster.addresses[0]!, SLOTS),
        leaders.map((node) => cluster.clusterAddresses[node - 1]),
      );
    return retry(async () => {
      await withAdmin(cluster.pmAddress, async (admin) => {
        for (const [slot, node] of leaders.entries())
          await admin.transferLeader({ table: 'default', slot, toNodeId: 0, toNode: `node-${node}` });
      });
      await assertLeaders();
      await this.load.progress();
      await assertLeaders();
      return leaders;
    });
  }
}

/** Replaces the nodes in turn, with one downgrade. `afterEach` runs while the cluster is in each state. */
async function upgradeNodes(
  cluster: TalusCluster,
  afterEach?: (upgraded: ReadonlySet<number>) => Promise<void>,
): Promise<void> {
  const upgraded = new Set<number>();
  for (const node of [1, 2, 1, 1, 3]) {
    assert.equal(await featureLevelOf(cluster), PREVIOUS_LEVEL, 'the level stays while one node is old');
    const isDowngrade = upgraded.delete(node);
    if (!isDowngrade) upgraded.add(node);
    await replace(cluster, `node-${node}`, isDowngrade ? cluster.program : TALUS);
    if (upgraded.size === cluster.nodes)
      await eventually('the level rises', async () => (await featureLevelOf(cluster)) === FEATURE_LEVEL);
    await afterEach?.(upgraded);
  }
  const runs = JSON.parse(readFileSync(join(cluster.nodeDirectory(1), 'runs.json'), 'utf8'));
  assert.equal(runs.rolledBackIn, undefined, 'a downgrade is not mistaken for a rollback of the disk');
}

test('the replicas stay equal while the nodes are upgraded under transactions, scripts, JSON, geo, sketches and search', async (context) => {
  if (released === undefined) return context.skip(NO_RELEASES);
  if ('reasonMissing' in oldNode) return context.skip(oldNode.reasonMissing);
  const cluster = await TalusCluster.start({
    program: released.program,
    runtime: oldNode.program,
    args: ['--slots', `${SLOTS}`, '--manager'],
  });
  let load: UpgradeLoad | undefined;
  context.after(async () => {
    await load?.stop();
    await cluster.stop();
  });
  const creator = await cluster.connect();
  await createKeysAndIndexes(creator).finally(() => creator.close());
  load = new UpgradeLoad(cluster);
  const stages = new Stages(context, cluster, load, oldNode.program);
  await stages.check(new Set());
  await upgradeNodes(cluster, (upgraded) => stages.check(upgraded));
  await load.stop();
  const client = await cluster.connect();
  await load.assertNothingLost(client).finally(() => client.close());
  context.diagnostic(`${load.acknowledged.length} writes were read back, ${load.interrupted} interrupted`);
});

test('a cluster with a separate PM process is upgraded node by node', async (context) => {
  if (released === undefined) return context.skip(NO_RELEASES);
  const { cluster, writers } = await startUnderLoad(context, {
    program: released.program,
    args: ['--slots', `${SLOTS}`],
  });
  await replace(cluster, 'pm-1', TALUS);
  await upgradeNodes(cluster);
  await assertNothingLost(writers, await cluster.connect());
});

test('the transactions that were open when the previous release was killed are finished', async (context) => {
  if (released === undefined) return context.skip(NO_RELEASES);
  const cluster = await TalusCluster.start({
    program: released.program,
    args: ['--slots', `${SLOTS}`, '--manager'],
  });
  context.after(() => cluster.stop());
  const keysOf = (writer: number): string[] => TAGS.map((tag) => `count${writer}:${tag}`);
  const increment = (client: RespClient, writer: number): Promise<unknown[]> => {
    const commands = [['MULTI'], ...keysOf(writer).map((key) => ['INCR', key]), ['EXEC']];
    return Promise.all(commands.map((command) => client.query(...command)));
  };
  // The writers never pause, so the kill finds their transactions in all phases.
  const acknowledged = Array.from({ length: 24 }, () => 0);
  const writers = Promise.allSettled(
    acknowledged.map(async (_, writer) => {
      const client = await cluster.connect(1 + (writer % cluster.nodes));
      try {
        for (; ; acknowledged[writer]!++) await increment(client, writer);
      } finally {
        client.close();
      }
    }),
  );
  await eventually('enough transactions', () => sumOf(acknowledged, Number) > 200);
  const names = cluster.numbers.map((node) => `node-${node}`);
  await Promise.all(names.map((name) => cluster.kill(name, 'SIGKILL')));
  await writers;
  await startUpgraded(cluster, names);
  await eventually('the level rises', async () => (await featureLevelOf(cluster)) === FEATURE_LEVEL);
  const client = await cluster.connect();
  context.after(() => client.close());
  for (const [writer, count] of acknowledged.entries()) {
    const found = await retry(async () =>
      ((await client.query('MGET', ...keysOf(writer))) as string[]).map(Number),
    );
    assert.ok(found[0] === count || found[0] === count + 1, `${found} after ${count} transactions`);
    assert.deepEqual(
      (await increment(client, writer)).at(-1),
      TAGS.map(() => found[0]! + 1),
    );
  }
  await assertReplicasEqual(cluster);
});
