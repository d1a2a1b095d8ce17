/** Tests which peers the handshake rejects, and with which status. */

import assert from 'node:assert/strict';
import { test } from 'node:test';
import { Client, Metadata, type ServiceError, status } from '@grpc/grpc-js';
import { loadSecurity } from '../../src/rpc/security/credentials.js';
import { peerMethods } from '../../src/rpc/transport/frames.js';
import { PEER_PROTOCOL_VERSION, validateHelloReply, writeHello } from '../../src/rpc/transport/handshake.js';
import { KnownBoots } from '../../src/rpc/transport/known-boots.js';
import { TcpProxy } from '../../testkit/tcp-proxy.js';
import { until } from '../../testkit/wait.js';
import { downs, startNode, type TestNode, textsOf, ups } from './loopback.js';

const limit = { timeout: 20_000 };
const token = { clusterToken: 'secret' };

/** Opens a Control call with `metadata`, and returns the error that ends it. */
async function outcomeOf(node: TestNode, metadata: Metadata): Promise<ServiceError> {
  const client = new Client(`127.0.0.1:${node.address.port}`, loadSecurity({}).channelCredentials);
  const { path, requestSerialize, responseDeserialize } = peerMethods.Control;
  const call = client.makeBidiStreamRequest(path, requestSerialize, responseDeserialize, metadata);
  call.on('data', () => {});
  const error = await new Promise<ServiceError>((resolve) => call.on('error', resolve));
  client.close();
  return error;
}

function helloOf(security: { clusterToken?: string }, clusterId: string, nodeId: number): Metadata {
  const metadata = loadSecurity(security).callMetadata();
  return writeHello(metadata, { clusterId, nodeId }, { boot: 'abc', sequence: 1 });
}

test(
  'the handshake rejects a wrong token, cluster, node ID, protocol version or format',
  limit,
  async (t) => {
    const node = await startNode(1, { security: token });
    t.after(() => node.close());
    const rejection = async (metadata: Metadata) => {
      const { code, details } = await outcomeOf(node, metadata);
      return [code, details];
    };
    assert.deepEqual(await rejection(helloOf({}, 'test', 2)), [
      status.UNAUTHENTICATED,
      'wrong or missing cluster token',
    ]);
    assert.equal((await rejection(helloOf({ clusterToken: 'other' }, 'test', 2)))[0], status.UNAUTHENTICATED);
    assert.deepEqual(await rejection(helloOf(token, 'elsewhere', 2)), [
      status.FAILED_PRECONDITION,
      'cluster ID mismatch: got elsewhere, expected test',
    ]);
    assert.deepEqual(await rejection(helloOf(token, 'test', 1)), [
      status.FAILED_PRECONDITION,
      'the connecting node has the same ID as this node (1)',
    ]);
    const newer = helloOf(token, 'test', 2);
    newer.set('talus-protocol', String(PEER_PROTOCOL_VERSION + 1));
    assert.deepEqual(await rejection(newer), [
      status.FAILED_PRECONDITION,
      `peer protocol version mismatch: got ${PEER_PROTOCOL_VERSION + 1}, expected ${PEER_PROTOCOL_VERSION}`,
    ]);
    const garbled = helloOf(token, 'test', 2);
    garbled.set('talus-connection', 'nonsense');
    assert.deepEqual(await rejection(garbled), [status.FAILED_PRECONDITION, 'malformed hello']);
  },
);

test(
  'a peer that states no feature level is accepted only if all nodes have reached level 8',
  limit,
  async (t) => {
    const [one, two] = [await startNode(1), await startNode(2)];
    t.after(() => Promise.all([one.close(), two.close()]));
    const { set } = Metadata.prototype;
    t.mock.method(Metadata.prototype, 'set', function (this: Metadata, key: string, value: string) {
      if (key !== 'talus-feature-level') set.call(this, key, value);
    });
    for (const publishedLevel of [undefined, 7]) {
      two.transport.setPeers([], [], [], publishedLevel);
      const { code, details } = await outcomeOf(two, helloOf({}, 'test', 1));
      assert.equal(code, status.FAILED_PRECONDITION);
      assert.match(
        details,
        /^node 1 or another node runs a version of Talus older than 0\.3\.0: upgrade all/,
      );
    }
    const reply = validateHelloReply(
      helloOf({}, 'test', 2),
      { clusterId: 'test', nodeId: 1 },
      2,
      new KnownBoots(() => undefined),
      7,
    );
    assert.match(String(reply), /^node 2 or another node runs a version of Talus older than 0\.3\.0/);
    two.transport.setPeers([], [], [], 8);
    one.transport.setPeers([two.address], [], [], 8);
    await until(() => ups(one) === 1);
  },
);

test('a caller with a wrong token learns nothing else', limit, async (t) => {
  const node = await startNode(1, { security: token });
  t.after(() => node.close());
  const { details } = await outcomeOf(node, helloOf({}, 'elsewhere', 1));
  assert.equal(details, 'wrong or missing cluster token');
});

test('nodes with different tokens or cluster IDs never connect', limit, async (t) => {
  const node = await startNode(1, { security: token });
  const wrongToken = await startNode(2, { security: { clusterToken: 'other' } });
  const wrongCluster = await startNode(3, { security: token, clusterId: 'elsewhere' });
  const member = await startNode(4, { security: token });
  t.after(() => Promise.all([node, wrongToken, wrongCluster, member].map((each) => each.close())));
  for (const each of [wrongToken, wrongCluster, member]) each.transport.setPeers([node.address]);
  await until(() => ups(member) === 1);
  member.transport.send(1, 'sync', Buffer.from('let in'));
  await until(() => node.received.length > 0);
  assert.equal(ups(wrongToken) + ups(wrongCluster), 0);
  assert.equal(wrongToken.transport.send(1, 'sync', Buffer.from('x')), false);
});

test('a node that reuses an address is not mistaken for its previous owner', limit, async (t) => {
  const [one, three] = [await startNode(1), await startNode(3)];
  t.after(() => Promise.all([one.close(), three.close()]));
  one.transport.setPeers([{ ...three.address, nodeId: 2 }, three.address]);
  await until(() => ups(one) === 1);
  assert.deepEqual(one.events, ['up 3']);
});

test(
  'an older connection of the same process is rejected without affecting the newer one',
  limit,
  async (t) => {
    const [one, two] = [await startNode(1), await startNode(2)];
    const proxy = await TcpProxy.to(one.address.port);
    t.after(() => Promise.all([one.close(), two.close(), proxy.close()]));
    const hello = (sequence: number) =>
      writeHello(
        loadSecurity({}).callMetadata(),
        { clusterId: 'test', nodeId: 9 },
        { boot: 'abc', sequence },
      );
    const client = new Client(`127.0.0.1:${one.address.port}`, loadSecurity({}).channelCredentials);
    const { path, requestSerialize, responseDeserialize } = peerMethods.Control;
    const current = client.makeBidiStreamRequest(path, requestSerialize, responseDeserialize, hello(5));
    current.on('error', () => {}).on('data', () => {});
    await new Promise((resolve) => current.on('metadata', resolve));
    assert.equal((await outcomeOf(one, hello(4))).code, status.ABORTED);
    assert.equal((await outcomeOf(one, hello(5))).code, status.ABORTED, 'the same stream twice');
    current.write([Buffer.from('still heard')]);
    await until(() => textsOf(one, 'control').includes('still heard'));
    client.close();
  },
);

test('a stream that arrives after its connection has ended does not revive it', limit, async (t) => {
  const [one, two] = [await startNode(1), await startNode(2)];
  t.after(() => Promise.all([one.close(), two.close()]));
  const hello = () =>
    writeHello(
      loadSecurity({}).callMetadata(),
      { clusterId: 'test', nodeId: 9 },
      { boot: 'abc', sequence: 1 },
    );
  const client = new Client(`127.0.0.1:${one.address.port}`, loadSecurity({}).channelCredentials);
  const { path, requestSerialize, responseDeserialize } = peerMethods.BinlogSync;
  const first = client.makeBidiStreamRequest(path, requestSerialize, responseDeserialize, hello());
  first.on('error', () => {}).on('data', () => {});
  await new Promise((resolve) => first.on('metadata', resolve));
  first.cancel();
  await until(() => !one.transport.send(9, 'ack', Buffer.from('x')));
  const late = await outcomeOf(one, hello());
  assert.deepEqual([late.code, late.details], [status.ABORTED, 'this connection has ended']);
  client.close();
});

test('one broken stream closes the entire connection', limit, async (t) => {
  const [one, two] = [await startNode(1), await startNode(2)];
  const proxy = await TcpProxy.to(two.address.port);
  t.after(() => Promise.all([one.close(), two.close(), proxy.close()]));
  one.transport.setPeers([{ ...two.address, port: proxy.port }]);
  await until(() => ups(one) === 1);
  proxy.cutOne();
  await until(() => downs(one) === 1 && ups(one) === 2);
  assert.deepEqual(one.events, ['up 2', 'down 2', 'up 2']);
  await until(() => proxy.connections === 2);
});

test('a peer that runs on an older or different copy of its data directory is rejected', limit, async (t) => {
  const node = await startNode(1, {});
  t.after(() => node.close());
  const helloOfBoot = (number: number, id: string): Metadata =>
    writeHello(
      loadSecurity({}).callMetadata(),
      { clusterId: 'test', nodeId: 2, boot: { number, id } },
      { boot: 'abc', sequence: 1 },
    );
  // The topology gives the peer's latest boot.
  node.transport.setPeers([{ nodeId: 2, host: '127.0.0.1', port: 1, boot: { number: 7, id: 'aa' } }]);
  for (const [number, id, details] of [
    [
      6,
      'bb',
      'node 2 is running on an older copy of its data directory: its boot counter is 6, but boot 7 has already been recorded for this node',
    ],
    [
      7,
      'bb',
      'node 2 is running on a different copy of its data directory: its boot counter is 7, but boot 7 has already been recorded for this node',
    ],
  ] as const) {
    const error = await outcomeOf(node, helloOfBoot(number, id));
    assert.deepEqual([error.code, error.details], [status.DATA_LOSS, details]);
  }
});

test('a node is notified if a peer knows a later boot of it', limit, async (t) => {
  const outdated: string[] = [];
  const one = await startNode(1, { boot: { number: 4, id: 'aa' } });
  const two = await startNode(2, {
    boot: { number: 3, id: 'bb' },
    outdated: (reason) => void outdated.push(reason),
  });
  t.after(() => Promise.all([one.close(), two.close()]));
  one.transport.setPeers([{ ...two.address, boot: { number: 9, id: 'cc' } }]);
  two.transport.setPeers([one.address]);
  await until(() => outdated.length > 0);
  assert.match(outdated[0]!, /node 2 is running on an older copy/);
  assert.deepEqual([ups(one), ups(two)], [0, 0]);
});
