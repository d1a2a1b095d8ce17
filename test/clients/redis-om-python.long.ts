/**
 * Runs typical redis-om usage in Python (programs/redis_om_py.py). This is a long test because its first run
 * may install Python.
 */
import assert from 'node:assert/strict';
import { execFile } from 'node:child_process';
import { join } from 'node:path';
import { test } from 'node:test';
import { promisify } from 'node:util';
import { packageRoot } from '../../src/rpc/grpc/package-root.js';
import { clusterForTest } from '../../testkit/fixtures.js';
import { SEVERAL_SLOTS } from '../../testkit/talus-cluster.js';
import { pythonWithRedisOm } from './python-redis-om.js';

const PROGRAM = join(packageRoot(), 'test', 'clients', 'programs', 'redis_om_py.py');

test('redis-om for Python stores objects as JSON documents and as hashes', async (context) => {
  const python = await pythonWithRedisOm();
  if ('reasonMissing' in python) return context.skip(python.reasonMissing);
  const cluster = await clusterForTest(context, { nodes: 2, args: SEVERAL_SLOTS });
  const ports = cluster.addresses.map(({ port }) => `${port}`);
  // The library checks some models against its default address, which must be this cluster, too.
  const env = { ...process.env, REDIS_OM_URL: `redis://127.0.0.1:${cluster.port}` };
  const { stdout } = await promisify(execFile)(python.program, [PROGRAM, ...ports], { env });
  assert.equal(stdout, 'flow\n');
});
