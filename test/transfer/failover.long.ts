/** Nodes are killed while an import applies changes that must not be lost, doubled or out of place. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { sendWithRetries } from '../../src/import-export/client/command-runner.js';
import { spawnTalus } from '../../testkit/admin.js';
import { clusterForTest } from '../../testkit/fixtures.js';
import { realEnv } from '../../testkit/real-env.js';
import { startRedis } from '../../testkit/redis-server.js';
import { SEVERAL_SLOTS } from '../../testkit/talus-cluster.js';
import { eventually } from '../../testkit/wait.js';
import { everyKind, Writers } from './contents.js';
import { assertSame, clientOf } from './servers.js';

const ROUNDS = 500;

test('a copy is exact though its target loses nodes', async (context) => {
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
  await sendWithRetries(client, realEnv, everyKind(60, 1000));
  const from = `redis://127.0.0.1:${source.port}`;
  const copy = spawnTalus('import', from, '--to', `127.0.0.1:${talus.respPort(1)}`);
  await eventually('the copy follows', () => /replication lag/.test(copy.stderr));
  const writers = new Writers(client);
  await eventually('much is to be done', () => writers.count >= ROUNDS);
  await writers.stop();
  for (const name of ['node-2', 'node-3']) {
    process.kill(talus.pidOf(name), 'SIGKILL');
    talus.startAgain(name);
    await eventually(`${name} is back`, () => talus.isReady(Number(name.at(-1))));
  }
  copy.signal('SIGINT');
  const { code, stderr } = await copy.done;
  assert.equal(code, 0, stderr);
  assert.ok((await assertSame([source.port, '0'], [talus.respPort(1), '0'])) > 500);
});
