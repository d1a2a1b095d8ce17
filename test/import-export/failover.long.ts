/**
 * Kills target nodes while a live import applies changes, which must not be lost, duplicated or reordered.
 */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { sendWithRetries } from '../../src/import-export/client/command-runner.js';
import { spawnTalus } from '../../testkit/admin.js';
import { clusterForTest } from '../../testkit/fixtures.js';
import { realEnv } from '../../testkit/real-env.js';
import { startRedis } from '../../testkit/redis-server.js';
import { SEVERAL_SLOTS } from '../../testkit/talus-cluster.js';
import { eventually } from '../../testkit/wait.js';
import { assertSameData, clientOf } from './servers.js';
import { commandsForAllTypes, Writers } from './test-data.js';

const ROUNDS = 500;

test('an import is exact even if its target loses nodes', async (context) => {
  const environment = { TALUS_ENABLE_DEBUG_COMMAND: 'yes' };
  const talus = await clusterForTest(context, {
    args: SEVERAL_SLOTS,
    nodes: 3,
    environment,
    readyMsMax: 600_000,
  });
  const source = await startRedis(context, ['--enable-debug-command', 'yes']);
  const client = await clientOf(source.port);
  context.after(() => client.close());
  await sendWithRetries(client, realEnv, commandsForAllTypes(60, 1000));
  const from = `redis://127.0.0.1:${source.port}`;
  const importer = spawnTalus('import', from, '--to', `127.0.0.1:${talus.respPort(1)}`);
  await eventually('the import is following the source', () => /replication lag/.test(importer.stderr));
  const writers = new Writers(client);
  await eventually('enough changes have been written', () => writers.count >= ROUNDS);
  await writers.stop();
  for (const name of ['node-2', 'node-3']) {
    process.kill(talus.pidOf(name), 'SIGKILL');
    talus.startAgain(name);
    await eventually(`${name} is back`, () => talus.isReady(Number(name.at(-1))));
  }
  importer.signal('SIGINT');
  const { code, stderr } = await importer.done;
  assert.equal(code, 0, stderr);
  assert.ok((await assertSameData([source.port, '0'], [talus.respPort(1), '0'])) > 500);
});
