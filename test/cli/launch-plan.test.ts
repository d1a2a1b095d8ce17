/**
 * `talus start` validates the effective settings of all its processes before it writes anything, because its
 * environment applies to all of them.
 */
import assert from 'node:assert/strict';
import { existsSync } from 'node:fs';
import { mkdir, readFile, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { type TestContext, test } from 'node:test';
import {
  type LaunchPlan,
  type LaunchSettings,
  planLaunch,
  writePlan,
} from '../../src/cli/start/launch-plan.js';
import { temporaryDirectory } from '../../testkit/directories.js';
import { freePorts } from '../../testkit/ports.js';

const OFFSETS = [0, 1, 2, 100, 101, 102, 200, 201, 202, 400, 401, 402, 600, 601, 700];

async function settingsOf(context: TestContext): Promise<LaunchSettings & { readonly port: number }> {
  const port = await freePorts(OFFSETS);
  const directory = join(temporaryDirectory(context), 'data');
  const nodes = ['node-1', 'node-2', 'node-3'].map((name, i) => ({ name, port: port + i }));
  return { directory, port, pm: { port: port + 600 }, nodes };
}

test('a variable that prevents a local cluster is rejected by name, and nothing is written', async (context) => {
  const settings = await settingsOf(context);
  const stray = `${settings.port + 700}`;
  for (const [name, value, message] of [
    ['TALUS_PM', '127.0.0.1:1', /the placement manager at 127\.0\.0\.1:1, .*unset TALUS_PM/],
    ['TALUS_NAME', 'alone', /all nodes would be named alone: unset TALUS_NAME/],
    [
      'TALUS_BOOTSTRAP_NODES',
      '5',
      /wait for 5 nodes, but only 3 would be started: unset TALUS_BOOTSTRAP_NODES/,
    ],
    [
      'TALUS_HTTP_PORT',
      stray,
      /port \d+ is assigned to both the HTTP port of pm-1 and .*: unset TALUS_HTTP_PORT/,
    ],
    ['TALUS_PEER_PORT', stray, /port \d+ is assigned to both .*: unset TALUS_PEER_PORT/],
    ['TALUS_POOL_BYTES', 'much', /pool-bytes \(from TALUS_POOL_BYTES\): "much"/],
  ] as const) {
    await assert.rejects(planLaunch(settings, { [name]: value }), message);
    assert.equal(existsSync(settings.directory), false);
  }
});

test('variables that are compatible with a local cluster take effect', async (context) => {
  const settings = await settingsOf(context);
  const planned = (env: Readonly<Record<string, string>>): Promise<LaunchPlan> => planLaunch(settings, env);
  const pm = `localhost:${settings.port + 600}`;
  assert.equal((await planned({ TALUS_PM: pm })).pmAddresses.join(), `127.0.0.1:${settings.port + 600}`);
  assert.equal((await planned({ TALUS_CLUSTER_TOKEN: 'sesame' })).pm.clusterToken, 'sesame');
  assert.equal((await planned({ TALUS_DEFAULT_TABLE_REPLICAS: '1' })).pm.defaultTableReplicas, 1);
});

test('settings that a user added to a configuration file are preserved and applied', async (context) => {
  const settings = await settingsOf(context);
  const file = join(settings.directory, 'node-2', 'node.yaml');
  await mkdir(join(settings.directory, 'node-2'), { recursive: true });
  await writeFile(file, `# mine\nhttp-port: ${settings.port}\n`);
  await assert.rejects(
    planLaunch(settings, {}),
    /is assigned to both the RESP port of node-1 and the HTTP port of node-2/,
  );
  await writeFile(file, '# mine\npool-bytes: 8388608\n');
  await writePlan(await planLaunch(settings, {}));
  assert.match(await readFile(file, 'utf8'), /^# mine\npool-bytes: 8388608\nname: node-2\n/);
  const token = await readFile(join(settings.directory, 'cluster-token'), 'utf8');
  await writePlan(await planLaunch(settings, {}));
  assert.equal(await readFile(join(settings.directory, 'cluster-token'), 'utf8'), token);
});
