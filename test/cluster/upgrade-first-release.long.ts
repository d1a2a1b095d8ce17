/** Upgrades the first release by stopping all processes, while clients write through all nodes. */
import assert from 'node:assert/strict';
import { after, test } from 'node:test';
import { buildReleased, NO_RELEASES } from '../../testkit/released-build.js';
import type { RespClient } from '../../testkit/resp-client.js';
import { eventually } from '../../testkit/wait.js';
import { assertNothingLost, awaitWrites, startUnderLoad, startUpgraded } from './rolling-upgrade.js';

const released = buildReleased();
after(() => released?.remove());

async function replyStatus(client: RespClient, ...args: string[]): Promise<string> {
  const outcome = await client.call(...args);
  return outcome.kind === 'ok' ? 'ok' : outcome.error;
}

test('a cluster is stopped, upgraded and started, and accepts new commands before its last node is back', async (context) => {
  if (released === undefined) return context.skip(NO_RELEASES);
  const { cluster, writers } = await startUnderLoad(context, { program: released.program });
  await awaitWrites(writers);
  assert.deepEqual(await cluster.halt(), []);
  await startUpgraded(cluster, ['pm-1', 'node-1', 'node-2']);
  const client = await cluster.connect(1);
  await eventually(
    'the command is accepted',
    async () => (await replyStatus(client, 'SINTERSTORE', '{seen:1}copy', 'seen:1')) === 'ok',
  );
  await startUpgraded(cluster, ['node-3']);
  await assertNothingLost(writers, client);
});
