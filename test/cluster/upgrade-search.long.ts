/** Tests what FT.INFO reports about an index of version 0.2.0 while the cluster is being upgraded. */
import assert from 'node:assert/strict';
import { after, test } from 'node:test';
import { TALUS } from '../../testkit/admin.js';
import { buildReleased, FOURTH_RELEASE, NO_HISTORY } from '../../testkit/released-build.js';
import { TalusCluster } from '../../testkit/talus-cluster.js';
import { eventually } from '../../testkit/wait.js';
import { replace } from './rolling-upgrade.js';

const SLOTS = 4;
const released = buildReleased(FOURTH_RELEASE);
after(() => released?.remove());

test('legacy_slots counts the slots that old nodes lead, and is 0 only after the rebuild', async (context) => {
  if (released === undefined) return context.skip(NO_HISTORY);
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

  // Node 1 hands its leaderships to the old nodes when it stops, and gets back at most its share.
  for (const name of ['pm-1', 'node-1']) await replace(cluster, name, TALUS);
  let count: unknown;
  await eventually('FT.INFO succeeds', async () => {
    count = await legacySlots();
    return count !== undefined;
  });
  assert.equal(count, SLOTS);

  for (const name of ['node-2', 'node-3']) await replace(cluster, name, TALUS);
  await eventually('the index is rebuilt', async () => (await legacySlots()) === 0);
});
