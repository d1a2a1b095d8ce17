/** Nodes and PMs refuse each other if one of them is older than the previous release. */
import assert from 'node:assert/strict';
import { type TestContext, test } from 'node:test';
import { promisify } from 'node:util';
import { Server, type ServerDuplexStream, type sendUnaryData } from '@grpc/grpc-js';
import { FEATURE_LEVEL } from '../../src/cluster/features.js';
import { TopologyView } from '../../src/node/topology/topology-view.js';
import { placementService } from '../../src/rpc/placement/placement-wire.js';
import { checkRegistration } from '../../src/rpc/placement/startup-check.js';
import { encodeTopology } from '../../src/rpc/placement/topology-wire.js';
import { loadSecurity } from '../../src/rpc/security/credentials.js';
import { realEnv } from '../../testkit/real-env.js';
import { until } from '../../testkit/wait.js';
import { startTestPm, TestNode } from './grpc-harness.js';
import { address, registrationKey } from './pm-harness.js';

const TOO_OLD = /runs a version of Talus older than 0\.3\.0: upgrade all processes to 0\.3\.0 first/;
const security = loadSecurity({});

function topologyAt(featureLevel: number) {
  return { clusterId: 'c', epoch: 1, featureLevel, nodes: [], tables: [] };
}

function registrationAt(featureLevel: number) {
  const identity = { registrationKey: registrationKey('a'), nodeId: 0, clusterId: '' };
  return { ...identity, address: address('a', 7000), featureLevel };
}

/** Returns the reason why a node whose stored topology has `storedLevel` may not start. */
function checkStart(pm: string, nodeLevel: number, storedLevel: number): Promise<string | undefined> {
  const options = { addresses: [pm], security, env: realEnv };
  return checkRegistration(options, registrationAt(nodeLevel), topologyAt(storedLevel));
}

/** Starts a PM that states no level of its own, like release 0.3.0 and all before it. */
async function startEarlierPm(context: TestContext, publishedLevel: number): Promise<string> {
  const server = new Server();
  server.addService(placementService(), {
    Register: (_: unknown, reply: sendUnaryData<object>) => reply(null, { clusterId: 'c', nodeId: 1 }),
    Session: (stream: ServerDuplexStream<object, object>) =>
      stream.write({ topology: encodeTopology(topologyAt(publishedLevel)) }),
  });
  const port = await promisify(server.bindAsync.bind(server))('127.0.0.1:0', security.serverCredentials);
  context.after(() => server.forceShutdown());
  return `127.0.0.1:${port}`;
}

test('PM registers a node of the previous release, but no older one', async (context) => {
  const pm = await startTestPm(context);
  await until(() => pm.manager.topology !== undefined);
  for (const level of [0, 7]) assert.match((await checkStart(pm.address, level, 7)) ?? '', TOO_OLD);
  assert.deepEqual(pm.manager.state().nodes, []);
  assert.equal(await checkStart(pm.address, 8, 7), undefined);
});

test('a node neither starts with an older PM, nor takes its topology', async (context) => {
  const pm = await startEarlierPm(context, 7);
  assert.match((await checkStart(pm, FEATURE_LEVEL, 7)) ?? '', TOO_OLD);
  const node = new TestNode(context, { name: 'a', pms: [pm] });
  await until(() => TOO_OLD.test(node.client.sessionError));
  assert.deepEqual([node.topology, node.events], [undefined, []]);
});

test('a node works with a PM of the previous release', async (context) => {
  const pm = await startEarlierPm(context, 8);
  assert.equal(await checkStart(pm, FEATURE_LEVEL, 8), undefined);
  const node = new TestNode(context, { name: 'a', pms: [pm] });
  await until(() => node.topology !== undefined);
});

test('a cluster runs at level 8 while the record of a node that has not returned has a lower one', async (context) => {
  const pm = await startTestPm(context);
  await until(() => pm.manager.topology !== undefined);
  await pm.manager.register(registrationAt(7));
  const node = new TestNode(context, { name: 'b', pms: [pm.address], port: 7010 });
  await until(() => node.topology !== undefined);
  assert.equal(node.topology!.featureLevel, 7);
  assert.equal(new TopologyView(node.topology!).featureLevel, 8);
});
