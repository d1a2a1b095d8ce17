/**
 * When PM is recovered on another machine, nodes that are configured with its old address are told the new
 * one and reconnect.
 */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { Topology } from '../../src/cluster/topology.js';
import { MissingNodes } from '../../src/pm/nodes/missing-nodes.js';
import { GrpcPlacementClient } from '../../src/rpc/placement/placement-client.js';
import { loadSecurity } from '../../src/rpc/security/credentials.js';
import { startPeerServer } from '../../src/rpc/services/peer-server.js';
import { announcePmAddress } from '../../src/rpc/services/topology-service.js';
import { GrpcTransport } from '../../src/rpc/transport/grpc-transport.js';
import { realEnv } from '../../testkit/real-env.js';
import { eventually } from '../../testkit/wait.js';
import { SimMetadata } from '../sim/sim-metadata-store.js';
import { startTestPm } from './grpc-harness.js';
import { address, PmHarness, registrationKey } from './pm-harness.js';

test('only nodes that stay disconnected are notified, repeatedly, and only by the PM leader', async () => {
  const harness = new PmHarness();
  const pm = await harness.pm();
  for (const name of ['a', 'b']) await harness.node(pm, name, name === 'a' ? 7000 : 7010);
  const notified: string[] = [];
  const isAlive = (nodeId: number): boolean => nodeId === 1;
  const announce = async ({ name }: { readonly name: string }): Promise<void> => void notified.push(name);
  const { env } = harness.clock.env(9);
  const missing = new MissingNodes(env, { isAlive }, announce);
  const pass = async (seconds: number, isLeading = true): Promise<void> => {
    for (let second = 0; second < seconds; second++) {
      missing.tick(isLeading ? pm.manager.state() : undefined);
      await harness.clock.pass(1000);
    }
  };
  await pass(4);
  assert.deepEqual(notified, [], 'the node may still reconnect on its own');
  await pass(8);
  assert.deepEqual(notified, ['b', 'b']);
  await pass(20, false);
  assert.equal(notified.length, 2);
});

test('a node that is told the new PM address connects to it', async (context) => {
  const metadata = new SimMetadata(realEnv, { leaseMs: 600 });
  const first = await startTestPm(context, { bootstrapNodes: 1 }, metadata.connect(realEnv));
  const security = loadSecurity({});
  let topology: Topology | undefined;
  let isUp = false;
  const identity = { clusterId: '', nodeId: 0 };
  const client = new GrpcPlacementClient({
    addresses: [first.address],
    ...{ security, env: realEnv, registrationKey: registrationKey('a'), address: address('a', 7000) },
  });
  client.start({
    onRegistered: async (given) => void Object.assign(identity, given),
    onTopology: (notified) => {
      topology = notified;
    },
    onTransfers: () => {},
    onUp: () => {
      isUp = true;
    },
    onDown: () => {
      isUp = false;
    },
  });
  context.after(() => client.close());
  await eventually('the node is up', () => isUp);
  const transport = new GrpcTransport({ env: realEnv, identity, security });
  const peers = await startPeerServer({
    ...{ host: '127.0.0.1', port: 0, security, transport, topology: () => topology },
    followPm: (pm) => client.follow(pm),
  });
  context.after(() => peers.close());
  await first.close();
  await eventually('PM is gone', () => !isUp);
  const second = await startTestPm(context, { bootstrapNodes: 1 }, metadata.connect(realEnv));
  await eventually('another leads', () => second.leadership.isLeading);
  const { clusterId } = identity;
  const announce = (announcedClusterId: string): Promise<void> => {
    const port = second.address.split(':')[1];
    return announcePmAddress(
      `127.0.0.1:${peers.port}`,
      { address: `0.0.0.0:${port}`, clusterId: announcedClusterId },
      security,
      realEnv,
    );
  };
  await assert.rejects(announce('another'), /belongs to another cluster/);
  await announce(clusterId);
  await eventually('the node is up again', () => isUp);
});
