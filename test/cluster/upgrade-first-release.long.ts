/**
 * Upgrades a running cluster from the released version to the current one, process by process, while clients
 * write through all nodes. One node is downgraded and upgraded again along the way.
 */
import assert from 'node:assert/strict';
import { after, test } from 'node:test';
import { TALUS } from '../../testkit/admin.js';
import { waitUntil } from '../../testkit/processes.js';
import { buildReleased, NO_HISTORY } from '../../testkit/released-build.js';
import type { RespClient } from '../../testkit/resp-client.js';
import { assertNothingLost, replace, startUnderLoad, WAIT_MS } from './rolling-upgrade.js';

const released = buildReleased();
after(() => released?.remove());

async function replyStatus(client: RespClient, ...args: string[]): Promise<string> {
  const outcome = await client.call(...args);
  return outcome.kind === 'ok' ? 'ok' : outcome.error;
}

test('a cluster is upgraded node by node under load, with one node downgraded and upgraded again', async (context) => {
  if (released === undefined) return context.skip(NO_HISTORY);
  const { cluster, writers } = await startUnderLoad(context, { program: released.program });
  await replace(cluster, 'pm-1', TALUS);
  for (const [name, program] of [
    ['node-1', TALUS],
    ['node-1', released.program],
    ['node-2', TALUS],
    ['node-1', TALUS],
  ] as const) {
    await replace(cluster, name, program);
  }
  const client = await cluster.connect(1);
  assert.match(
    await replyStatus(client, 'SINTERSTORE', '{seen:1}copy', 'seen:1'),
    /needs all nodes to be upgraded/,
  );
  await replace(cluster, 'node-3', TALUS);
  await waitUntil(
    async () => (await replyStatus(client, 'SINTERSTORE', '{seen:1}copy', 'seen:1')) === 'ok',
    WAIT_MS,
  );
  await assertNothingLost(writers, client);
});
