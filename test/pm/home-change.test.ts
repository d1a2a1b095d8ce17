/** Nodes and commands over real gRPC, when the manager that they know has moved, has older metadata, or has gone silent. */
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
import { type RunningPm, startTestNodes, startTestPm, type TestNode } from './cluster.js';

const SETTINGS = { bootstrapNodes: 1, defaultTableSlots: 1 };

async function withNode(context: TestContext, pm: RunningPm, clusterToken?: string): Promise<TestNode> {
  const [node] = startTestNodes(context, ['node-1'], {
    pms: [pm.address],
    ...(clusterToken && { clusterToken }),
  });
  await eventually('table default', () => node!.topology?.tables.length === 1);
  return node!;
}

/** Another PM of the same cluster on a store of its own, so many epochs ahead. */
async function twinOf(context: TestContext, pm: RunningPm, epochs: number): Promise<RunningPm> {
  const store = new SimMetadata(realEnv).connect(realEnv);
  const state = pm.manager.state();
  await writeMetadata(store, {
    ...state,
    cluster: { ...state.cluster, epoch: state.cluster.epoch + epochs },
  });
  const twin = await startTestPm(context, SETTINGS, store);
  await eventually('it leads', () => twin.leadership.isLeading);
  return twin;
}

test('the metadata moves into an embedded store, with the token only, and the old PM sends the node there', async (context) => {
  const clusterToken = 'the-token-of-this-cluster';
  const old = await startTestPm(context, { ...SETTINGS, clusterToken, splitOps: 500 });
  const node = await withNode(context, old, clusterToken);
  const config = pmConfigSchema.parse({ dataDir: temporaryDirectory(context), port: await freePort() });
  const reach = { addresses: [old.address], env: realEnv, security: loadSecurity({ clusterToken }) };
  await assert.rejects(
    moveToProcess({ ...reach, security: loadSecurity({}) }, config, false),
    /cluster token/,
  );
  const { kind, differences } = await moveToProcess(reach, config, false);
  assert.deepEqual([kind, differences], ['moved', ['split-ops: 500 on the old PM, 0 on the new PM']]);
  await assert.rejects(old.admin.getCluster(), new RegExp(`has moved .*--pm 127.0.0.1:${config.port}`));
  const store = await EmbeddedStore.open(join(config.dataDir, 'metadata'), realEnv);
  const next = await startTestPm(context, { port: config.port, httpPort: 0, clusterToken }, store);
  await eventually('the node is there', () => next.manager.nodeRegistry.hasReportedInSession(1));
  await next.admin.createTable({ name: 'orders' });
  await eventually('the node has the table', () => node.topology!.tables.length === 2);
});

test('a node leaves its session for a PM with newer metadata, and for no other', async (context) => {
  const first = await startTestPm(context, SETTINGS);
  const node = await withNode(context, first);
  const newer = await twinOf(context, first, 2);
  node.client.follow(newer.address, node.topology!.epoch);
  assert.equal(node.client.sessionAddress, first.address);
  node.client.follow(newer.address, newer.manager.state().cluster.epoch);
  await eventually('the node has gone over', () => node.client.sessionAddress === newer.address);
});

test("a node ends its session when the manager's own node goes silent, and no other session", async (context) => {
  const pm = await startTestPm(context, SETTINGS);
  const node = await withNode(context, pm);
  node.client.onPmNodeLivenessChanged('127.0.0.1:1', true);
  assert.deepEqual(node.events, ['up']);
  node.client.onPmNodeLivenessChanged(pm.address, true);
  assert.deepEqual(node.events, ['up', 'down']);
  await eventually('the only address is asked all the same', () => node.events.length === 3);
});

test('a call that was passed on to a silent PM ends when that one leads no more', async (context) => {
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
  const rejected = assert.rejects(pm.admin.createTable({ name: 'orders' }), /outcome unknown.*leads no more/);
  await eventually('the call is passed on', () => sockets.length > 0);
  metadata.run([], [{ kind: 'delete', key: LEADER_KEY }]);
  await rejected;
});
