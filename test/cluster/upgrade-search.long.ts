/** Tests what FT.INFO reports about an index of version 0.2.0 when the stopped cluster starts with this build. */
import assert from 'node:assert/strict';
import { after, test } from 'node:test';
import { buildReleased, FOURTH_RELEASE, NO_RELEASES } from '../../testkit/released-build.js';
import { TalusCluster } from '../../testkit/talus-cluster.js';
import { eventually } from '../../testkit/wait.js';
import { startUpgraded } from './rolling-upgrade.js';

const SLOTS = 4;
const released = buildReleased(FOURTH_RELEASE);
after(() => released?.remove());

test('an old index is rebuilt after the upgrade', async (context) => {
  if (released === undefined) return context.skip(NO_RELEASES);
  const cluster = await TalusCluster.start({ program: released.program, args: ['--slots', `${SLOTS}`] });
  context.after(() => cluster.stop());
  const query = async (...args: string[]): Promise<unknown> => {
    const client = await cluster.connect(1);
    return client.valueOrError(...args).finally(() => client.close());
  };
  /** Returns undefined if the command fails, as it may while a leader changes. */
  const legacySlots = async (): Promise<unknown> => {
    const info = await query('FT.INFO', 'docs');
    return Array.isArray(info) ? info[info.indexOf('legacy_slots') + 1] : undefined;
  };
  assert.equal(await query('FT.CREATE', 'docs', 'SCHEMA', 'tag', 'TAG'), 'OK');
  assert.equal(await query('HSET', 'doc', 'tag', 'x'), 1);

  assert.deepEqual(await cluster.halt(), []);
  await startUpgraded(cluster, ['pm-1', 'node-1', 'node-2', 'node-3']);
  await eventually('the index is rebuilt', async () => (await legacySlots()) === 0);
  assert.deepEqual(await query('FT.SEARCH', 'docs', '@tag:{x}', 'NOCONTENT'), [1, 'doc']);
});
