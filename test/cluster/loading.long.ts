/**
 * A node that has an identity but no topology yet must reply with Redis's LOADING error, so that clients
 * wait.
 */
import assert from 'node:assert/strict';
import { rm } from 'node:fs/promises';
import { join } from 'node:path';
import { test } from 'node:test';
import { TOPOLOGY_FILE } from '../../src/node/identity/data-directory.js';
import { clusterForTest } from '../../testkit/fixtures.js';
import { within } from '../../testkit/wait.js';

test('a node without topology and PM replies LOADING, and serves its keys once PM is back', async (context) => {
  const cluster = await clusterForTest(context, { nodes: 1, args: ['--slots', '1'] });
  const send = async (...args: readonly string[]): Promise<string> => {
    const client = await cluster.connect();
    const outcome = await client.call(...args).finally(() => client.close());
    if (outcome.kind !== 'ok') return outcome.error;
    return 'text' in outcome.reply ? outcome.reply.text : JSON.stringify(outcome.reply);
  };
  assert.equal(await send('SET', 'a', 'kept'), 'OK');
  assert.match(await send('INFO', 'persistence'), /^loading:0\r$/m);
  cluster.interrupt();
  await cluster.launcherExit();
  await rm(join(cluster.dataDir, 'node-1', TOPOLOGY_FILE));
  cluster.startAgain('node-1');
  await within('the node reports that it is loading', async () =>
    /^loading:1\r$/m.test(await send('INFO', 'persistence')),
  );
  assert.match(await send('GET', 'a'), /^LOADING /);
  assert.match(await send('SELECT', 'other'), /^LOADING /);
  cluster.startAgain('pm-1');
  await within('the node serves its keys', async () => (await send('GET', 'a')) === 'kept');
  assert.match(await send('INFO', 'persistence'), /^loading:0\r$/m);
});
