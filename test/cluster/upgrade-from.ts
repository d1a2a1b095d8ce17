/** Tests a rolling upgrade under load, with the placement manager in the nodes and as a separate process. */
import assert from 'node:assert/strict';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { after, test } from 'node:test';
import { FEATURE_LEVEL } from '../../src/cluster/features.js';
import { readTopology } from '../../src/node/topology/topology-file.js';
import { nodeFiles } from '../../src/storage/node-files.js';
import { TALUS } from '../../testkit/admin.js';
import { waitUntil } from '../../testkit/processes.js';
import { buildReleased, NO_HISTORY } from '../../testkit/released-build.js';
import { assertNothingLost, replace, startUnderLoad, WAIT_MS } from './rolling-upgrade.js';

export function testUpgradeFrom(commit: string, oldLevel: number): void {
  const released = buildReleased(commit);
  after(() => released?.remove());
  for (const isBuiltIn of [true, false]) {
    const manager = isBuiltIn ? 'in the nodes' : 'as a separate process';
    test(`the release at level ${oldLevel} is upgraded node by node, with one downgrade and the manager ${manager}`, {
      skip: released === undefined && NO_HISTORY,
    }, async (t) => {
      const { program } = released!;
      const { cluster, writers } = await startUnderLoad(t, {
        program,
        args: ['--slots', '4', ...(isBuiltIn ? ['--manager'] : [])],
      });
      const level = async () =>
        (await readTopology(nodeFiles(join(cluster.dataDir, 'node-1'))))?.featureLevel;
      if (!isBuiltIn) await replace(cluster, 'pm-1', TALUS);
      await replace(cluster, 'node-1', TALUS);
      await replace(cluster, 'node-2', TALUS);
      await replace(cluster, 'node-1', program);
      await replace(cluster, 'node-1', TALUS);
      assert.equal(await level(), oldLevel, 'the feature level stays while one node is old');
      await replace(cluster, 'node-3', TALUS);
      assert.ok(
        await waitUntil(async () => (await level()) === FEATURE_LEVEL, WAIT_MS),
        'the feature level rises',
      );
      await assertNothingLost(writers, await cluster.connect(1));
      const runs = JSON.parse(readFileSync(join(cluster.dataDir, 'node-1', 'runs.json'), 'utf8'));
      assert.equal(runs.rolledBackIn, undefined, 'a downgrade is not mistaken for a rollback of the disk');
    });
  }
}
