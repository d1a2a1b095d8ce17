/**
 * Upgrades older releases by stopping all processes under load, with the placement manager in the nodes and
 * as a separate process.
 */
import assert from 'node:assert/strict';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { after, test } from 'node:test';
import { FEATURE_LEVEL } from '../../src/cluster/features.js';
import { buildReleased, FOURTH_RELEASE, NO_RELEASES, THIRD_RELEASE } from '../../testkit/released-build.js';
import { eventually } from '../../testkit/wait.js';
import {
  assertNothingLost,
  assertReplicasEqual,
  awaitWrites,
  featureLevelOf,
  startUnderLoad,
  startUpgraded,
} from './rolling-upgrade.js';

for (const [commit, oldLevel] of [
  [THIRD_RELEASE, 6],
  [FOURTH_RELEASE, 7],
] as const) {
  const released = buildReleased(commit);
  after(() => released?.remove());
  for (const isBuiltIn of [true, false]) {
    const manager = isBuiltIn ? 'in the nodes' : 'as a separate process';
    test(`the release at level ${oldLevel} is stopped, upgraded and started, with the manager ${manager}`, async (context) => {
      if (released === undefined) return context.skip(NO_RELEASES);
      const { cluster, writers } = await startUnderLoad(context, {
        program: released.program,
        args: ['--slots', '4', ...(isBuiltIn ? ['--manager'] : [])],
      });
      await awaitWrites(writers);
      assert.equal(await featureLevelOf(cluster), oldLevel);
      assert.deepEqual(await cluster.halt(), []);
      await startUpgraded(cluster, cluster.names.slice(isBuiltIn ? 1 : 0));
      await eventually('the level rises', async () => (await featureLevelOf(cluster)) === FEATURE_LEVEL);
      await assertNothingLost(writers, await cluster.connect(1));
      await assertReplicasEqual(cluster);
      const runs = JSON.parse(readFileSync(join(cluster.nodeDirectory(1), 'runs.json'), 'utf8'));
      assert.equal(runs.rolledBackIn, undefined, 'an upgrade is not mistaken for a rollback of the disk');
    });
  }
}
