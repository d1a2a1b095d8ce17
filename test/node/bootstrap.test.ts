/**
 * Tests when the first of several identically configured nodes initializes a cluster.
 * test/deploy/containers.long.ts covers the whole procedure.
 */
import assert from 'node:assert/strict';
import { readdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { test } from 'node:test';
import { runNodeProcess } from '../../src/cli/server/node-process.js';
import { nodeConfigSchema } from '../../src/node/config/config.js';
import { bootstrap, bootstrapWarnings, decideBootstrap } from '../../src/node/disk/bootstrap.js';
import { IDENTITY_FILE, TOPOLOGY_FILE } from '../../src/node/identity/data-directory.js';
import { temporaryDirectory } from '../../testkit/directories.js';
import { freePorts } from '../../testkit/ports.js';
import { eventually } from '../../testkit/wait.js';
import { startTestPm } from '../pm/grpc-harness.js';

test('initializes a cluster only if all other nodes are new, and joins if any is a member', () => {
  const [fresh, member] = [{ state: 'new' }, { state: 'member' }] as const;
  const silent = { state: 'unknown', address: 'node-3:9300', why: 'refused' } as const;
  assert.equal(decideBootstrap([]), 'initialize');
  assert.equal(decideBootstrap([fresh, fresh]), 'initialize');
  assert.equal(decideBootstrap([fresh, silent]), 'wait');
  assert.equal(decideBootstrap([fresh, member]), 'join');
  assert.equal(decideBootstrap([silent, member]), 'join');
});

test('the first node does not initialize a cluster if one exists or a peer is unreachable, and can be stopped while it waits', async (context) => {
  const pm = await startTestPm(context);
  await eventually('leading', () => pm.leadership.isLeading);
  const managerPort = await freePorts([0, 1]);
  const outcomeWith = async (others: readonly string[], stopped = new Promise<void>(() => {})) => {
    const dataDir = temporaryDirectory(context);
    const settings = { dataDir, manager: true, bootstrap: true, managerPort };
    const config = nodeConfigSchema.parse({ ...settings, pm: [`127.0.0.1:${managerPort}`, ...others] });
    const mayStart = await bootstrap(config, stopped);
    return { mayStart, isInitialized: readdirSync(dataDir).includes(IDENTITY_FILE) };
  };
  const silent = `127.0.0.1:${managerPort + 1}`;
  assert.deepEqual(await outcomeWith([]), { mayStart: true, isInitialized: true });
  assert.deepEqual(await outcomeWith([silent, pm.address]), { mayStart: true, isInitialized: false });
  assert.deepEqual(await outcomeWith([silent], Promise.resolve()), { mayStart: false, isInitialized: false });
});

test('warns if the data directory belongs to a cluster with a separate PM process', async (context) => {
  const dataDir = temporaryDirectory(context);
  const config = nodeConfigSchema.parse({ dataDir, manager: true, bootstrap: true, pm: ['127.0.0.1:9300'] });
  assert.deepEqual(await bootstrapWarnings(config), []);
  await bootstrap(config, new Promise(() => {}));
  assert.deepEqual(await bootstrapWarnings(config), []);
  writeFileSync(join(dataDir, TOPOLOGY_FILE), JSON.stringify({ tables: [{ name: 'default' }] }));
  assert.match((await bootstrapWarnings(config)).join(), /stored by a separate PM process/);
});

test('bootstrap is rejected without the manager setting', () =>
  assert.rejects(runNodeProcess(nodeConfigSchema.parse({ bootstrap: true })), /set manager to true/));
