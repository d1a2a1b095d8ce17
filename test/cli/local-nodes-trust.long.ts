/** Tests client TLS and CA rotation on a machine that runs several nodes, each of which has its own keys. */
import assert from 'node:assert/strict';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { test } from 'node:test';
import { Redis } from 'ioredis';
import { nodePaths } from '../../src/cli/config/node-directory.js';
import { TALUS } from '../../testkit/admin.js';
import { run } from '../../testkit/child.js';
import { BANNER } from '../../testkit/local-nodes.js';
import { NodeGroup } from '../../testkit/node-group.js';
import { freePorts } from '../../testkit/ports.js';

test('all nodes of a machine get the new CA, and clients with the old one can still connect', async (context) => {
  const port = await freePorts([0, 100, 200, 300, 400, 500, 700].flatMap((at) => [at, at + 1, at + 2]));
  const group = new NodeGroup();
  context.after(() => group.stop('SIGTERM'));
  const ports = ['--port', `${port}`, '--manager-port', `${port + 500}`];
  const init = ['init', '--name', 'db', '--host', '127.0.0.1', '--nodes', '2', '--client-tls', ...ports];
  await group.start(1, init, { showStderr: false }).waitFor(BANNER);
  const dataDir = group.dataDir(1);
  const readAuthorities = () =>
    [dataDir, join(dataDir, 'nodes', '2')].map((directory) => readFileSync(nodePaths(directory).ca, 'utf8'));
  const [before] = readAuthorities();
  const rotation = await run('env', [`TALUS_DATA_DIR=${dataDir}`, process.execPath, TALUS, 'ca', 'rotate']);
  assert.equal(rotation.code, 0, rotation.stderr);
  const [first, second] = readAuthorities();
  assert.notEqual(first, before);
  assert.equal(second, first);
  for (const ca of [before, first])
    for (const at of [0, 1, 2]) {
      const client = new Redis({
        host: '127.0.0.1',
        port: port + at,
        tls: { ca },
        retryStrategy: () => null,
      });
      assert.equal(await client.set('key', 'value').finally(() => client.disconnect()), 'OK');
    }
});
