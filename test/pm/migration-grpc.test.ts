/**
 * Tests nodes and admin commands over real gRPC when their PM has been migrated, has stale metadata, or stops
 * responding.
 */
import assert from 'node:assert/strict';
import { createServer, type Socket } from 'node:net';
import { join } from 'node:path';
import { type TestContext, test } from 'node:test';
import { pmConfigSchema } from '../../src/pm/config.js';
import { moveToProcess } from '../../src/pm/migration/command.js';
import { writeMetadata } from '../../src/pm/recover-metadata.js';
import { LEADER_KEY } from '../../src/pm/store.js';
import { EmbeddedStore } from '../../src/pm/stores/embedded.js';
import { loadSecurity } from '../../src/rpc/security/credentials.js';
import { temporaryDirectory } from '../../testkit/directories.js';
import { freePort } from '../../testkit/ports.js';
import { realEnv } from '../../testkit/real-env.js';
import { eventually } from '../../testkit/wait.js';
import { SimMetadata } from '../sim/sim-metadata-store.js';
import { type RunningPm, startTestNodes, startTestPm, type TestNode } from './grpc-harness.js';

const SETTINGS = { bootstrapNodes: 1, defaultTableSlots: 1 };

async function withNode(context: TestContext, pm: RunningPm, clusterToken?: string): Promise<TestNode> {
  const [node] = startTestNodes(context, ['node-1'], {
    pms: [pm.address],
    ...(clusterToken && { clusterToken }),
  });
  await eventually('table default', () => node!.topology?.tables.length === 1);
  return node!;
}

/** Starts another PM for the same cluster with its own store, `epochs` epochs ahead. */
async function startSecondPm(context: TestContext, pm: RunningPm, epochs: number): Promise<RunningPm> {
  const store = new SimMetadata(realEnv).connect(realEnv);
  const state = pm.manager.state();
  await writeMetadata(store, {
    ...state,
    cluster: { ...state.cluster, epoch: state.cluster.epoch + epochs },
  });
  const secondPm = await startTestPm(context, SETTINGS, store);
  await eventually('it leads', () => secondPm.leadership.isLeading);
  return secondPm;
}

test('migration to an embedded store requires the cluster token, and the old PM redirects the node', async (context) => {
  const clusterToken = 'the-token-of-this-cluster';
  const old = await startTestPm(context, { ...SETTINGS, clusterToken, splitOps: 500 });
  const node = await withNode(context, old, clusterToken);
  const config = pmConfigSchema.parse({ dataDir: temporaryDirectory(context), port: await freePort() });
  const connection = { addresses: [old.address], env: realEnv, security: loadSecurity({ clusterToken }) };
  await assert.rejects(
    moveToProcess({ ...connection, security: loadSecurity({}) }, config, false),
    /cluster token/,
  );
  const { kind, differences } = await moveToProcess(connection, config, false);
  assert.deepEqual([kind, differences], ['moved', ['split-ops: 500 on the old PM, 0 on the new PM']]);
  await assert.rejects(old.admin.getCluster(), new RegExp(`has moved .*--pm 127.0.0.1:${config.port}`));
  const store = await EmbeddedStore.open(join(config.dataDir, 'metadata'), realEnv);
  const next = await startTestPm(context, { port: config.port, httpPort: 0, clusterToken }, store);
  await eventually('the node has reported to the new PM', () =>
    next.manager.nodeRegistry.hasReportedInSession(1),
  );
  await next.admin.createTable({ name: 'orders' });
  await eventually('the node has the table', () => node.topology!.tables.length === 2);
});

test('a node switches its session only to a PM with newer metadata', async (context) => {
  const first = await startTestPm(context, SETTINGS);
  const node = await withNode(context, first);
  const newer = await startSecondPm(context, first, 2);
  node.client.follow(newer.address, node.topology!.epoch);
  assert.equal(node.client.sessionAddress, first.address);
  node.client.follow(newer.address, newer.manager.state().cluster.epoch);
  await eventually('the node has switched', () => node.client.sessionAddress === newer.address);
});

test('a node ends its session only when the node that runs its PM goes silent', async (context) => {
  const pm = await startTestPm(context, SETTINGS);
  const node = await withNode(context, pm);
  node.client.onPmNodeLivenessChanged('127.0.0.1:1', true);
  assert.deepEqual(node.events, ['up']);
  node.client.onPmNodeLivenessChanged(pm.address, true);
  assert.deepEqual(node.events, ['up', 'down']);
  await eventually('the node retries its only PM address', () => node.events.length === 3);
});

test('a call forwarded to an unresponsive PM fails when that PM loses leadership', async (context) => {
  const sockets: Socket[] = [];
  const silent = createServer((socket) => sockets.push(socket.on('error', () => {})));
  const port = await freePort();
  await new Promise<void>((resolve) => silent.listen(port, '127.0.0.1', resolve));
  context.after(() => {
    for (const socket of sockets) socket.destroy();
    silent.close();
  });
  const metadata = new SimMetadata(realEnv);
  metadata.run([], [{ kind: 'put', key: LEADER_KEY, value: `127.0.0.1:${port}` }]);
  const pm = await startTestPm(context, SETTINGS, metadata.connect(realEnv));
  await eventually('it knows the leader', () => pm.leadership.otherLeader);
  const rejected = assert.rejects(
    pm.admin.createTable({ name: 'orders' }),
    /outcome unknown.*lost leadership/,
  );
  await eventually('the call is forwarded', () => sockets.length > 0);
  metadata.run([], [{ kind: 'delete', key: LEADER_KEY }]);
  await rejected;
});
