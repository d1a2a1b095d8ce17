/** Tests the guarantees of `transport.ts` over real sockets. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { TcpProxy } from '../../testkit/tcp-proxy.js';
import { until } from '../../testkit/wait.js';
import { downs, joinAll, startNode, textsOf, ups } from './loopback.js';

const limit = { timeout: 20_000 };

function numbered(count: number): string[] {
  return Array.from({ length: count }, (_, at) => String(at));
}

test('each stream delivers its messages in order and exactly once, in both directions', limit, async (t) => {
  const [one, two] = [await startNode(1), await startNode(2)];
  t.after(() => Promise.all([one.close(), two.close()]));
  await joinAll(one, two);
  const streams = ['control', 'sync', 'ack', 'request', 'reply', 'snapshot', 'snapshotAck'] as const;
  for (const text of numbered(2000)) {
    for (const stream of streams) {
      assert.ok(one.transport.send(2, stream, Buffer.from(text)));
      assert.ok(two.transport.send(1, stream, Buffer.from(text)));
    }
    if (Number(text) % 100 === 0) await new Promise((resolve) => setImmediate(resolve));
  }
  await until(() => one.received.length >= 14_000 && two.received.length >= 14_000);
  for (const node of [one, two]) {
    for (const stream of streams) assert.deepEqual(textsOf(node, stream), numbered(2000));
  }
});

test('messages of any size arrive intact, from empty to larger than a gRPC batch', limit, async (t) => {
  const [one, two] = [await startNode(1), await startNode(2)];
  t.after(() => Promise.all([one.close(), two.close()]));
  await joinAll(one, two);
  const sizes = [0, 1, 127, 128, 300_000, 65_000, 20_000_000, 5];
  const contents = sizes.map((size, at) => Buffer.alloc(size, at + 1));
  const arrived: Buffer[] = [];
  two.transport.handlers = {
    ...two.transport.handlers,
    onMessage: (_from, _stream, bytes) => arrived.push(bytes),
  };
  for (const bytes of contents) one.transport.send(2, 'sync', bytes);
  await until(() => arrived.length === sizes.length);
  assert.ok(arrived.every((bytes, at) => bytes.equals(contents[at]!)));
});

test('with three nodes, replies return to the node that sent the request', limit, async (t) => {
  const nodes = [await startNode(1), await startNode(2), await startNode(3)];
  t.after(() => Promise.all(nodes.map((node) => node.close())));
  await joinAll(...nodes);
  for (const node of nodes) {
    node.onMessage = ({ from, stream, text }) => {
      if (stream === 'request') node.transport.send(from, 'reply', Buffer.from(`${text} by ${node.nodeId}`));
    };
  }
  for (const sender of nodes) {
    for (const other of nodes) {
      if (other !== sender)
        sender.transport.send(other.nodeId, 'request', Buffer.from(`asked by ${sender.nodeId}`));
    }
  }
  await until(() => nodes.every((node) => textsOf(node, 'reply').length === 2));
  assert.deepEqual(textsOf(nodes[0]!, 'reply').sort(), ['asked by 1 by 2', 'asked by 1 by 3']);
  assert.deepEqual(textsOf(nodes[2]!, 'reply').sort(), ['asked by 3 by 1', 'asked by 3 by 2']);
});

test('without a connection, send returns false on every stream', limit, async (t) => {
  const [one, two] = [await startNode(1), await startNode(2)];
  t.after(() => Promise.all([one.close(), two.close()]));
  for (const stream of ['control', 'sync', 'ack', 'request', 'reply', 'snapshot', 'snapshotAck'] as const) {
    assert.equal(one.transport.send(2, stream, Buffer.from('x')), false);
  }
  one.transport.setPeers([two.address]);
  await until(() => ups(one) === 1);
  assert.ok(one.transport.send(2, 'sync', Buffer.from('x')));
  assert.equal(one.transport.send(2, 'ack', Buffer.from('x')), false, 'node 2 has not dialed node 1');
  assert.ok(two.transport.send(1, 'ack', Buffer.from('x')), 'node 1 has dialed node 2');
});

test('a peer restart causes one onDown and one onUp, and nothing is sent twice', limit, async (t) => {
  const one = await startNode(1);
  let two = await startNode(2);
  t.after(() => Promise.all([one.close(), two.close()]));
  one.transport.setPeers([two.address]);
  await until(() => ups(one) === 1);
  one.transport.send(2, 'request', Buffer.from('before'));
  await until(() => two.received.length === 1);
  const { port } = two.address;
  await two.close();
  await until(() => downs(one) === 1);
  assert.equal(one.transport.send(2, 'request', Buffer.from('between')), false);
  two = await startNode(2, { port });
  await until(() => ups(one) === 2);
  one.transport.send(2, 'request', Buffer.from('after'));
  await until(() => two.received.length === 1);
  assert.deepEqual(one.events, ['up 2', 'down 2', 'up 2']);
  assert.deepEqual(textsOf(two, 'request'), ['after']);
});

test('a restarted dialer replaces its previous connection', limit, async (t) => {
  const one = await startNode(1);
  let two = await startNode(2);
  t.after(() => Promise.all([one.close(), two.close()]));
  for (const incarnation of ['first', 'second', 'third']) {
    two.transport.setPeers([one.address]);
    await until(() => ups(two) === 1);
    two.transport.send(1, 'control', Buffer.from(incarnation));
    await until(() => textsOf(one, 'control').includes(incarnation));
    assert.ok(one.transport.send(2, 'reply', Buffer.from(`to the ${incarnation}`)));
    await until(() => textsOf(two, 'reply').length > 0);
    assert.deepEqual(textsOf(two, 'reply'), [`to the ${incarnation}`]);
    if (incarnation === 'third') return;
    const { port } = two.address;
    await two.close();
    two = await startNode(2, { port });
  }
});

test(
  'repeated resets preserve order, cause no duplicates, and alternate up and down events',
  limit,
  async (t) => {
    const [one, two] = [await startNode(1), await startNode(2)];
    const proxy = await TcpProxy.to(two.address.port);
    t.after(() => Promise.all([one.close(), two.close(), proxy.close()]));
    one.transport.setPeers([{ ...two.address, port: proxy.port }]);
    let sent = 0;
    for (let round = 1; round <= 8; round++) {
      await until(() => ups(one) === round);
      for (let count = 0; count < 500; count++) one.transport.send(2, 'sync', Buffer.from(String(sent++)));
      if (round % 2 === 0) await new Promise((resolve) => setImmediate(resolve));
      proxy.cut();
      await until(() => downs(one) === round);
    }
    await until(() => ups(one) === 9);
    one.transport.send(2, 'sync', Buffer.from('end'));
    await until(() => textsOf(two, 'sync').at(-1) === 'end');
    const arrived = textsOf(two, 'sync').slice(0, -1).map(Number);
    assert.ok(arrived.every((value, at) => at === 0 || value > arrived[at - 1]!));
    assert.deepEqual(one.events, ['up 2', ...Array.from({ length: 8 }, () => ['down 2', 'up 2']).flat()]);
  },
);

test('a reply that is in flight when the connection breaks is never delivered', limit, async (t) => {
  const [one, two] = [await startNode(1), await startNode(2)];
  const proxy = await TcpProxy.to(two.address.port);
  t.after(() => Promise.all([one.close(), two.close(), proxy.close()]));
  one.transport.setPeers([{ ...two.address, port: proxy.port }]);
  await until(() => ups(one) === 1);
  one.transport.send(2, 'request', Buffer.from('question'));
  await until(() => textsOf(two, 'request').length === 1);
  proxy.silence();
  assert.ok(two.transport.send(1, 'reply', Buffer.from('too late')));
  await new Promise((resolve) => setImmediate(resolve));
  proxy.cut();
  await until(() => ups(one) === 2);
  assert.ok(two.transport.send(1, 'reply', Buffer.from('of the new connection')));
  await until(() => textsOf(one, 'reply').length > 0);
  assert.deepEqual(one.events, ['up 2', 'down 2', 'up 2', '2 reply of the new connection']);
});

test(
  'setPeers disconnects removed peers, redials moved peers, and leaves the others connected',
  limit,
  async (t) => {
    const [one, two, three] = [await startNode(1), await startNode(2), await startNode(3)];
    const proxy = await TcpProxy.to(two.address.port);
    t.after(() => Promise.all([one.close(), two.close(), three.close(), proxy.close()]));
    one.transport.setPeers([one.address, two.address, three.address]);
    await until(() => ups(one) === 2);
    one.transport.setPeers([{ ...two.address, port: proxy.port }, three.address]);
    assert.deepEqual(one.events.slice(2), ['down 2']);
    await until(() => ups(one) === 3);
    assert.equal(proxy.connections, 2, 'control and bulk each have a TCP connection');
    one.transport.setPeers([three.address]);
    assert.deepEqual(one.events.slice(2), ['down 2', 'up 2', 'down 2']);
    assert.equal(one.transport.send(2, 'control', Buffer.from('x')), false);
    assert.ok(one.transport.send(3, 'control', Buffer.from('x')));
    await until(() => proxy.connections === 0);
  },
);

test('close reports onDown, and nothing is sent or received afterward', limit, async (t) => {
  const [one, two] = [await startNode(1), await startNode(2)];
  t.after(() => Promise.all([one.close(), two.close()]));
  await joinAll(one, two);
  two.transport.send(1, 'sync', Buffer.from('unheard'));
  await one.transport.close();
  assert.deepEqual(one.events, ['up 2', 'down 2']);
  assert.equal(one.transport.send(2, 'sync', Buffer.from('x')), false);
  assert.equal(one.transport.send(2, 'ack', Buffer.from('x')), false);
  await until(() => downs(two) === 1);
  one.transport.setPeers([two.address]);
  assert.deepEqual(one.events, ['up 2', 'down 2']);
});

test('closing from within a handler drops the rest of the same gRPC message', limit, async (t) => {
  const [one, two, three] = [await startNode(1), await startNode(2), await startNode(3)];
  t.after(() => Promise.all([one.close(), two.close(), three.close()]));
  await joinAll(one, two, three);
  // Node 2 receives on a stream that it dialed, and node 3 on a stream that it accepted.
  for (const node of [two, three]) node.onMessage = () => void node.transport.close();
  for (let count = 0; count < 10; count++) {
    one.transport.send(2, 'ack', Buffer.from(String(count)));
    one.transport.send(3, 'sync', Buffer.from(String(count)));
  }
  await until(() => downs(one) === 2);
  assert.deepEqual([textsOf(two, 'ack'), textsOf(three, 'sync')], [['0'], ['0']]);
});

test('keepalive detects a half-open connection, which is then redialed', limit, async (t) => {
  const limits = { keepaliveMs: 50, keepaliveTimeoutMs: 100 };
  const [one, two] = [await startNode(1, { limits }), await startNode(2, { limits })];
  const proxy = await TcpProxy.to(two.address.port);
  t.after(() => Promise.all([one.close(), two.close(), proxy.close()]));
  one.transport.setPeers([{ ...two.address, port: proxy.port }]);
  await until(() => ups(one) === 1);
  proxy.silence();
  await until(() => downs(one) === 1);
  await until(() => ups(one) === 2);
  one.transport.send(2, 'request', Buffer.from('alive'));
  await until(() => textsOf(two, 'request').includes('alive'));
});

test('the accepting side also drops a half-open connection, and rejects replies for it', limit, async (t) => {
  const limits = { keepaliveMs: 50, keepaliveTimeoutMs: 100 };
  const [one, two] = [await startNode(1), await startNode(2, { limits })];
  const proxy = await TcpProxy.to(two.address.port);
  t.after(() => Promise.all([one.close(), two.close(), proxy.close()]));
  one.transport.setPeers([{ ...two.address, port: proxy.port }]);
  await until(() => ups(one) === 1);
  assert.ok(two.transport.send(1, 'ack', Buffer.from('x')));
  proxy.silence();
  await until(() => !two.transport.send(1, 'ack', Buffer.from('x')));
});

test('a node can stop while a silent peer holds connections to it', limit, async (t) => {
  const [one, two] = [await startNode(1), await startNode(2)];
  const proxy = await TcpProxy.to(two.address.port);
  t.after(() => Promise.all([one.close(), proxy.close()]));
  one.transport.setPeers([{ ...two.address, port: proxy.port }]);
  await until(() => ups(one) === 1);
  proxy.silence();
  await two.close();
});

test(
  'a node that reuses the address of a dead node stays connected while the old entry is dialed',
  limit,
  async (t) => {
    const [one, newcomer] = [await startNode(1), await startNode(4)];
    t.after(() => Promise.all([one.close(), newcomer.close()]));
    one.transport.setPeers([{ ...newcomer.address, nodeId: 2 }, newcomer.address]);
    newcomer.transport.setPeers([one.address]);
    await until(() => ups(one) === 1 && ups(newcomer) === 1);
    for (const text of numbered(50)) {
      assert.ok(one.transport.send(4, 'control', Buffer.from(text)));
      await new Promise((resolve) => setTimeout(resolve, 10));
    }
    await until(() => textsOf(newcomer, 'control').length === 50);
    assert.deepEqual(one.events, ['up 4']);
  },
);
