/** Channels of several nodes, over connections that the test makes and breaks. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { KeyspaceEventConfig } from '../../src/node/pubsub/keyspace-events.js';
import { PubSub } from '../../src/node/pubsub/pubsub.js';
import type { Subscriber } from '../../src/node/pubsub/subscriptions.js';
import { type Topic, toTopic } from '../../src/node/pubsub/topic.js';
import { decodePubSubFrame, encodePubSubFrame } from '../../src/node/pubsub/wire.js';
import { TopologyView } from '../../src/node/topology/topology-view.js';
import type { Reply } from '../../src/resp/reply.js';
import { isResponseStream, type StreamKind } from '../../src/rpc/transport/transport.js';
import { VirtualClock } from '../pm/virtual-env.js';
import { table } from './session-world.js';

const topic = (name: string, kind: 'channel' | 'pattern' | 'shard' = 'channel'): Topic =>
  toTopic(kind, Buffer.from(name));

class Ear implements Subscriber {
  readonly heard: string[] = [];

  onMessage(_topic: Topic, message: Reply): boolean {
    const words = message.kind === 'push' ? message.items : [];
    this.heard.push(words.map((word) => (word.kind === 'bulk' ? word.bytes.toString() : '?')).join(' '));
    return true;
  }
}

/** Nodes 1 to n. `up` holds the connections that stand, `from > to`: answers go back on the one that the other dialled. */
class Mesh {
  readonly clock = new VirtualClock();
  readonly up = new Set<string>();
  readonly nodes = new Map<number, PubSub>();
  featureLevel = 2;
  private readonly eventsOf = new Map<number, KeyspaceEventConfig>();
  /** Sent and not yet arrived, in order. */
  private readonly underWay: (() => void)[] = [];
  frames = 0;

  constructor(count: number) {
    for (let nodeId = 1; nodeId <= count; nodeId++) this.start(nodeId);
    for (let from = 1; from <= count; from++)
      for (let to = 1; to <= count; to++) if (from !== to) this.connect(from, to);
  }

  start(nodeId: number): void {
    const send = (to: number, lane: StreamKind, bytes: Buffer): boolean => {
      const way = isResponseStream(lane) ? `${to}>${nodeId}` : `${nodeId}>${to}`;
      if (!this.up.has(way)) return false;
      this.frames++;
      this.underWay.push(() => {
        if (this.up.has(way)) this.nodes.get(to)!.received(nodeId, lane, bytes);
      });
      return true;
    };
    const events = new KeyspaceEventConfig();
    this.eventsOf.set(nodeId, events);
    const channels = new PubSub(
      this.clock.env(nodeId).env,
      { send },
      { nodeId, topology: () => this.topology() },
      { keyEvents: events, trackingTableMaxKeys: 1000 },
    );
    this.nodes.set(nodeId, channels);
    channels.topologyChanged([1, 2, 3].map((id) => ({ nodeId: id })));
  }

  events(nodeId: number): KeyspaceEventConfig {
    return this.eventsOf.get(nodeId)!;
  }

  private topology(): TopologyView {
    return new TopologyView({
      clusterId: 'c',
      epoch: 1,
      nodes: [],
      tables: [table(0, 'default', 1), table(7, 'orders', 1)],
      featureLevel: this.featureLevel,
    });
  }

  connect(from: number, to: number): void {
    this.up.add(`${from}>${to}`);
    this.nodes.get(from)!.peerUp(to);
  }

  disconnect(from: number, to: number): void {
    this.up.delete(`${from}>${to}`);
    this.nodes.get(from)!.peerDown(to);
  }

  /** All that is under way arrives. */
  async settle(passMs = 0): Promise<void> {
    do {
      for (let arrive = this.underWay.shift(); arrive !== undefined; arrive = this.underWay.shift()) arrive();
      await this.clock.pass(passMs);
    } while (this.underWay.length > 0);
  }

  async subscribe(nodeId: number, ear: Ear, ...topics: readonly Topic[]): Promise<void> {
    let isConfirmed = false;
    this.nodes.get(nodeId)!.subscribe(topics, ear, () => {
      isConfirmed = true;
    });
    await this.settle();
    assert.ok(isConfirmed);
  }

  async publish(nodeId: number, to: Topic, text: string): Promise<number> {
    const count = this.nodes.get(nodeId)!.publish(to, Buffer.from(text));
    await this.settle();
    return count;
  }
}

test('a message reaches whoever listens on any node, once for each way of listening, and the publisher hears how many', async () => {
  const mesh = new Mesh(3);
  const [one, two, three] = [new Ear(), new Ear(), new Ear()];
  await mesh.subscribe(1, one, topic('news'));
  await mesh.subscribe(2, two, topic('news'), topic('n*', 'pattern'));
  await mesh.subscribe(3, three, topic('news', 'shard'));
  assert.equal(await mesh.publish(3, topic('news'), 'a'), 3);
  assert.equal(await mesh.publish(1, topic('nobody'), 'b'), 1);
  assert.equal(await mesh.publish(1, topic('news', 'shard'), 'c'), 1);
  assert.equal(await mesh.publish(1, topic('else'), 'd'), 0);
  assert.deepEqual(one.heard, ['message news a']);
  assert.deepEqual(two.heard, ['message news a', 'pmessage n* news a', 'pmessage n* nobody b']);
  assert.deepEqual(three.heard, ['smessage news c']);
});

test('nothing is sent to nodes where nobody listens', async () => {
  const mesh = new Mesh(3);
  await mesh.subscribe(1, new Ear(), topic('a'));
  const before = mesh.frames;
  await mesh.publish(2, topic('b'), 'x');
  assert.equal(mesh.frames, before);
  await mesh.publish(2, topic('a'), 'x');
  assert.equal(mesh.frames, before + 2);
});

test('messages of one node arrive everywhere in the order of publishing', async () => {
  const mesh = new Mesh(3);
  const ears = [new Ear(), new Ear(), new Ear()];
  for (const [at, ear] of ears.entries()) await mesh.subscribe(at + 1, ear, topic('a'), topic('b'));
  const counts = Array.from({ length: 100 }, (_, at) =>
    mesh.nodes.get(1)!.publish(topic(at % 2 === 0 ? 'a' : 'b'), Buffer.from(`${at}`)),
  );
  await mesh.settle();
  assert.deepEqual(new Set(await Promise.all(counts)), new Set([3]));
  const expected = counts.map((_, at) => `message ${at % 2 === 0 ? 'a' : 'b'} ${at}`);
  for (const { heard } of ears) assert.deepEqual(heard, expected);
});

test('who subscribes is told so when all nodes in touch know, and is not held up by one that is gone', async () => {
  const mesh = new Mesh(3);
  await mesh.settle();
  let confirmed = 0;
  const subscribe = (name: string): void =>
    mesh.nodes.get(1)!.subscribe([topic(name)], new Ear(), () => {
      confirmed++;
    });
  subscribe('a');
  assert.equal(confirmed, 0);
  await mesh.settle();
  assert.equal(confirmed, 1);
  mesh.up.delete('1>2');
  subscribe('b');
  await mesh.settle();
  assert.equal(confirmed, 1);
  mesh.nodes.get(1)!.peerDown(2);
  assert.equal(confirmed, 2);
});

test('a peer that acknowledges nothing does not hold a subscriber up for ever', async () => {
  const mesh = new Mesh(2);
  await mesh.settle();
  mesh.up.delete('1>2');
  let isConfirmed = false;
  mesh.nodes.get(1)!.subscribe([topic('a')], new Ear(), () => {
    isConfirmed = true;
  });
  await mesh.clock.pass(1000);
  assert.ok(!isConfirmed);
  await mesh.clock.pass(2000);
  assert.ok(isConfirmed);
});

test('after each break a node hears anew what the other listens to, whatever changed meanwhile', async () => {
  const mesh = new Mesh(2);
  const ear = new Ear();
  const many = Array.from({ length: 2500 }, (_, at) => topic(`t${at}`));
  await mesh.subscribe(1, ear, topic('gone'), topic('kept'), ...many);
  mesh.disconnect(1, 2);
  mesh.nodes.get(1)!.unsubscribe([topic('gone')], ear);
  await mesh.subscribe(1, ear, topic('new'));
  mesh.connect(1, 2);
  await mesh.settle(10);
  const counts = await Promise.all(
    ['gone', 'kept', 'new', 't0', 't2499'].map((name) => mesh.publish(2, topic(name), 'x')),
  );
  assert.deepEqual(counts, [0, 1, 1, 1, 1]);
  assert.equal(mesh.nodes.get(2)!.topics('channel').size, 2502);
});

test('a node that starts anew is not taken for the listener that it was', async () => {
  const mesh = new Mesh(2);
  await mesh.subscribe(1, new Ear(), topic('a'));
  mesh.disconnect(1, 2);
  mesh.disconnect(2, 1);
  mesh.start(1);
  mesh.connect(1, 2);
  mesh.connect(2, 1);
  await mesh.settle();
  assert.equal(mesh.nodes.get(2)!.topics('channel').size, 0);
  assert.equal(await mesh.publish(2, topic('a'), 'x'), 0);
});

test('a node that dies before it has counted costs the publisher no answer', async () => {
  const mesh = new Mesh(3);
  await mesh.subscribe(1, new Ear(), topic('a'));
  await mesh.subscribe(2, new Ear(), topic('a'));
  await mesh.subscribe(3, new Ear(), topic('a'));
  const count = mesh.nodes.get(3)!.publish(topic('a'), Buffer.from('x'));
  mesh.disconnect(1, 3);
  mesh.disconnect(3, 1);
  await mesh.settle();
  assert.equal(await count, 2);
  mesh.up.delete('2>3');
  assert.equal(await mesh.publish(3, topic('a'), 'y'), 1);
});

test('a way that had no room for a change is told everything again', async () => {
  const mesh = new Mesh(2);
  await mesh.settle();
  mesh.up.delete('1>2');
  mesh.nodes.get(1)!.subscribe([topic('a')], new Ear(), () => {});
  await mesh.settle();
  mesh.up.add('1>2');
  await mesh.settle(200);
  assert.equal(await mesh.publish(2, topic('a'), 'x'), 1);
});

test('subscribers are counted over the cluster', async () => {
  const mesh = new Mesh(3);
  for (const nodeId of [1, 2, 3]) await mesh.subscribe(nodeId, new Ear(), topic('a'), topic('*', 'pattern'));
  await mesh.subscribe(3, new Ear(), topic('b'));
  const counts = mesh.nodes.get(1)!.count([topic('a'), topic('b'), topic('c')]);
  await mesh.settle();
  assert.deepEqual(await counts, [3, 1, 0]);
});

test('nodes of a version that knows no channels are told nothing, and everything once they are upgraded', async () => {
  const mesh = new Mesh(0);
  mesh.featureLevel = 1;
  for (const nodeId of [1, 2]) mesh.start(nodeId);
  mesh.connect(1, 2);
  mesh.connect(2, 1);
  await mesh.settle();
  assert.equal(mesh.frames, 0);
  mesh.featureLevel = 2;
  for (const channels of mesh.nodes.values()) channels.topologyChanged([{ nodeId: 1 }, { nodeId: 2 }]);
  await mesh.subscribe(1, new Ear(), topic('a'));
  assert.equal(await mesh.publish(2, topic('a'), 'x'), 1);
});

test('events of keys are told as chosen on any node, to nodes that come later, too, and under the number of their database', async () => {
  const mesh = new Mesh(2);
  const [one, two] = [mesh.events(1), mesh.events(2)];
  await mesh.settle();
  const ear = new Ear();
  await mesh.subscribe(1, ear, topic('*', 'pattern'));
  const tell = (groupId: number, eventClass: string, event: string): void =>
    mesh.nodes.get(2)!.publishNotices([{ key: Buffer.from('k'), eventClass, event }], groupId);
  assert.equal(mesh.nodes.get(2)!.needsKeyEvents, false);
  tell(1, '$', 'set');
  one.setClusterWide('K$');
  await mesh.settle();
  assert.equal(two.text, '$K');
  tell(1, '$', 'set');
  tell(1, 'g', 'del');
  two.setClusterWide('AE');
  tell(700_001, 'g', 'del');
  await mesh.settle();
  assert.deepEqual(ear.heard, ['pmessage * __keyspace@0__:k set', 'pmessage * __keyevent@7__:del k']);
  for (const [from, to] of [
    [1, 2],
    [2, 1],
  ] as const)
    mesh.disconnect(from, to);
  mesh.start(1);
  mesh.connect(2, 1);
  await mesh.settle();
  assert.equal(mesh.events(1).text, 'AE');
});

test('frames are read as they were written', () => {
  const payload = Buffer.from([0, 255, 13, 10]);
  const name = toTopic('channel', Buffer.from([200, 0, 13]));
  for (const frame of [
    { kind: 'topics', number: 300, isFirst: true, changes: [{ topic: name, isAdded: false }] },
    { kind: 'topicsAck', number: 300 },
    { kind: 'message', id: 2 ** 50, topic: name, payload },
    { kind: 'countRequest', id: 7, topics: [name, 'pa*'] },
    { kind: 'counts', id: 7, counts: [0, 1000] },
    { kind: 'classes', atMs: 1_700_000_000_000, letters: 'KEA' },
  ] as const) {
    assert.deepEqual(decodePubSubFrame(encodePubSubFrame(frame)), frame);
  }
});
