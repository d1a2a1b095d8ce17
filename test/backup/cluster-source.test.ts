/**
 * Checks the errors for a cluster that a backup cannot read. An older node or a missing token must not be
 * reported as an unreachable node.
 */

import assert from 'node:assert/strict';
import { EventEmitter, once } from 'node:events';
import test from 'node:test';
import { promisify } from 'node:util';
import { Server } from '@grpc/grpc-js';
import { ClusterSource } from '../../src/backup/follow/cluster-source.js';
import { RemoteNode } from '../../src/backup/follow/remote-node.js';
import { loadSecurity } from '../../src/rpc/security/credentials.js';
import { streamingHandler } from '../../src/rpc/services/backup-service.js';
import { logService } from '../../src/rpc/services/log-service.js';
import { topologyHandlers, topologyService } from '../../src/rpc/services/topology-service.js';
import { realEnv } from '../../testkit/real-env.js';

test('a missing token and a node that is too old have specific error messages', async (context) => {
  const guarded = loadSecurity({ clusterToken: 'sesame' });
  const open = loadSecurity({});
  const server = new Server();
  server.addService(
    topologyService(),
    topologyHandlers(guarded, () => undefined),
  );
  const port = await new Promise<number>((resolve, reject) =>
    server.bindAsync('127.0.0.1:0', guarded.serverCredentials, (reason, bound) =>
      reason ? reject(reason) : resolve(bound),
    ),
  );
  context.after(() => server.forceShutdown());
  const address = `127.0.0.1:${port}`;
  await assert.rejects(
    new ClusterSource([address], (at) => new RemoteNode(at, open, realEnv)).topology(),
    /specify it with --cluster-token-file/,
  );
  await assert.rejects(
    new ClusterSource([address], (at) => new RemoteNode(at, guarded, realEnv)).topology(),
    /cannot reach any node at .*: the node has no topology yet/,
  );
  await assert.rejects(
    new ClusterSource([], (at) => new RemoteNode(at, open, realEnv)).topology(),
    /no node in the cluster is up/,
  );
  const slots = new RemoteNode(address, guarded, realEnv);
  context.after(() => slots.close());
  for (const call of [() => slots.describe(), () => slots.listLogs([])])
    await assert.rejects(call, /older than 0\.3\.0: upgrade all processes/);
});

test('a node stops reading a slot when the backup abandons the stream', {
  timeout: 30_000,
}, async (context) => {
  const security = loadSecurity({});
  const reader = new EventEmitter();
  async function* endless() {
    try {
      for (;;) yield { rows: Buffer.alloc(65_536) };
    } finally {
      reader.emit('closed');
    }
  }
  const server = new Server();
  server.addService(logService(), { ReadSnapshot: streamingHandler(security, async () => {}, endless) });
  const port = await promisify(server.bindAsync.bind(server))('127.0.0.1:0', security.serverCredentials);
  context.after(() => server.forceShutdown());
  const slots = new RemoteNode(`127.0.0.1:${port}`, security, realEnv);
  context.after(() => slots.close());
  const closed = once(reader, 'closed');
  for await (const { rows } of slots.readSnapshot({ groupId: 1, transferId: 'a', offset: 0 })) {
    assert.equal(rows?.length, 65_536);
    break;
  }
  await closed;
});
