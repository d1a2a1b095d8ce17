/** Imports a million keys of all types while clients change them, and exports them again. */
import assert from 'node:assert/strict';
import { join } from 'node:path';
import { test } from 'node:test';
import { sendWithRetries } from '../../src/import-export/client/command-runner.js';
import { spawnTalus } from '../../testkit/admin.js';
import { temporaryDirectory } from '../../testkit/directories.js';
import { realEnv } from '../../testkit/real-env.js';
import { startRedis } from '../../testkit/redis-server.js';
import { assertSameData, clientOf, startTalus } from './servers.js';
import { commandsForAllTypes, Writers } from './test-data.js';

const SMALL_ROUNDS = 112_000;
const ELEMENTS = 100_000;
const BATCH = 5000;

test('a million keys are imported under writes and exported again', async (context) => {
  const talus = await startTalus();
  context.after(() => talus.stop());
  const limits = ['--client-output-buffer-limit', 'replica 0 0 0', '--proto-max-bulk-len', '512mb'];
  const source = await startRedis(context, ['--enable-debug-command', 'yes', ...limits]);
  const client = await clientOf(source.port);
  context.after(() => client.close());
  const commands = commandsForAllTypes(SMALL_ROUNDS, ELEMENTS);
  for (let at = 0; at < commands.length; at += BATCH)
    await sendWithRetries(client, realEnv, commands.slice(at, at + BATCH));
  const writers = new Writers(client, 1);
  const to = `127.0.0.1:${talus.port}`;
  const importer = spawnTalus('import', `redis://127.0.0.1:${source.port}`, '--to', to);
  let ended = false;
  void importer.done.then(() => {
    ended = true;
  });
  while (!/replication lag/.test(importer.stderr) && !ended)
    await new Promise((resolve) => setTimeout(resolve, 1000));
  await writers.stop();
  importer.signal('SIGINT');
  const { code, stderr } = await importer.done;
  assert.equal(code, 0, stderr);
  assert.ok((await assertSameData([source.port, '0'], [talus.port, '0'])) > 1_000_000);
  const directory = temporaryDirectory(context);
  const exported = await spawnTalus('export', '--rdb', join(directory, 'out.rdb'), '--from', to).done;
  assert.equal(exported.code, 0, exported.stderr);
  const options = ['--enable-debug-command', 'yes', '--dir', directory, '--dbfilename', 'out.rdb'];
  const second = await startRedis(context, options);
  await assertSameData([source.port, '0'], [second.port, '0']);
});
