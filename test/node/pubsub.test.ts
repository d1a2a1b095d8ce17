/** Tests Pub/Sub across several nodes, over connections that the test opens and breaks. */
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
import { table } from './session-harness.js';

const topic = (name: string, kind: 'channel' | 'pattern' | 'shard' = 'channel'): Topic =>
  toTopic(kind, Buffer.from(name));

class RecordingSubscriber implements Subscriber {
  readonly messages: string[] = [];

  onMessagesLost(): void {
    this.messages.push('lost');
  }

  invalidate(names: readonly string[] | undefined): void {
    this.messages.push(`invalidate ${names ?? 'all'}`);
  }

  onMessage(_topic: Topic, message: Reply): boolean {
    const fields = message.kind === 'push' ? message.items : [];
    this.messages.push(
      fields.map((field) => (field.kind === 'bulk' ? field.bytes.toString() : '?')).join(' '),
    );
    return true;
  }
}

/**
 * Nodes 1 to n. `up` holds the open connections as `from>to`. Responses use the connection that the requester
 * dialed.
 */
class Mesh {
  readonly clock = new VirtualClock();
  readonly up = new Set<string>();
  readonly nodes = new Map<number, PubSub>();
  private readonly eventsOf = new Map<number, KeyspaceEventConfig>();
  /** Frames that were sent but not yet delivered, in order. */
  private readonly inFlight: (() => void)[] = [];
  frames = 0;
  private processes = 0;

  constructor(count: number) {
    for (let nodeId = 1; nodeId <= count; nodeId++) this.start(nodeId);
    for (let from = 1; from <= count; from++)
      for (let to = 1; to <= count; to++) if (from !== to) this.connect(from, to);
  }

  start(nodeId: number): void {
    const send = (to: number, stream: StreamKind, bytes: Buffer): boolean => {
      const link = isResponseStream(stream) ? `${to}>${nodeId}` : `${nodeId}>${to}`;
      if (!this.up.has(link)) return false;
      this.frames++;
      this.inFlight.push(() => {
        if (this.up.has(link)) this.nodes.get(to)!.onMessage(nodeId, bytes);
      });
      return true;
    };
    const events = new KeyspaceEventConfig();
    this.eventsOf.set(nodeId, events);
    const pubsub = new PubSub(
      this.clock.env(++this.processes).env,
      { send },
      { nodeId, topology: () => this.topology() },
      { keyEvents: events, trackingTableMaxKeys: 1000 },
    );
    this.nodes.set(nodeId, pubsub);
    pubsub.topologyChanged({ topology: { nodes: [1, 2, 3].map((id) => ({ nodeId: id })) } });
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

  /** Delivers all frames in flight. */
  async settle(passMs = 0): Promise<void> {
    do {
      for (let arrive = this.inFlight.shift(); arrive !== undefined; arrive = this.inFlight.shift()) arrive();
      await this.clock.pass(passMs);
    } while (this.inFlight.length > 0);
  }

  async subscribe(
    nodeId: number,
    subscriber: RecordingSubscriber,
    ...topics: readonly Topic[]
  ): Promise<void> {
    let isConfirmed = false;
    this.nodes.get(nodeId)!.subscribe(topics, subscriber, () => {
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

test('a message reaches each matching subscription on any node once, and the publisher gets the count', async () => {
  const mesh = new Mesh(3);
  const [one, two, three] = [new RecordingSubscriber(), new RecordingSubscriber(), new RecordingSubscriber()];
  await mesh.subscribe(1, one, topic('news'));
  await mesh.subscribe(2, two, topic('news'), topic('n*', 'pattern'));
  await mesh.subscribe(3, three, topic('news', 'shard'));
  assert.equal(await mesh.publish(3, topic('news'), 'a'), 3);
  assert.equal(await mesh.publish(1, topic('nobody'), 'b'), 1);
  assert.equal(await mesh.publish(1, topic('news', 'shard'), 'c'), 1);
  assert.equal(await mesh.publish(1, topic('else'), 'd'), 0);
  assert.deepEqual(one.messages, ['message news a']);
  assert.deepEqual(two.messages, ['message news a', 'pmessage n* news a', 'pmessage n* nobody b']);
  assert.deepEqual(three.messages, ['smessage news c']);
});

test('messages are not sent to nodes without subscribers', async () => {
  const mesh = new Mesh(3);
  await mesh.subscribe(1, new RecordingSubscriber(), topic('a'));
  const before = mesh.frames;
  await mesh.publish(2, topic('b'), 'x');
  assert.equal(mesh.frames, before);
  await mesh.publish(2, topic('a'), 'x');
  assert.equal(mesh.frames, before + 2);
});

test('messages from one node arrive everywhere in publish order', async () => {
  const mesh = new Mesh(3);
  const subscribers = [new RecordingSubscriber(), new RecordingSubscriber(), new RecordingSubscriber()];
  for (const [at, subscriber] of subscribers.entries())
    await mesh.subscribe(at + 1, subscriber, topic('a'), topic('b'));
  const counts = Array.from({ length: 100 }, (_, at) =>
    mesh.nodes.get(1)!.publish(topic(at % 2 === 0 ? 'a' : 'b'), Buffer.from(`${at}`)),
  );
  await mesh.settle();
  assert.deepEqual(new Set(await Promise.all(counts)), new Set([3]));
  const expected = counts.map((_, at) => `message ${at % 2 === 0 ? 'a' : 'b'} ${at}`);
  for (const { messages } of subscribers) assert.deepEqual(messages, expected);
});

test('a subscription is confirmed once all connected peers acknowledge it or go down', async () => {
  const mesh = new Mesh(3);
  await mesh.settle();
  let confirmed = 0;
  const subscribe = (name: string): void =>
    mesh.nodes.get(1)!.subscribe([topic(name)], new RecordingSubscriber(), () => {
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

test('a subscription is confirmed after a timeout if a peer does not acknowledge it', async () => {
  const mesh = new Mesh(2);
  await mesh.settle();
  mesh.up.delete('1>2');
  let isConfirmed = false;
  mesh.nodes.get(1)!.subscribe([topic('a')], new RecordingSubscriber(), () => {
    isConfirmed = true;
  });
  await mesh.clock.pass(1000);
  assert.ok(!isConfirmed);
  await mesh.clock.pass(2000);
  assert.ok(isConfirmed);
});

test('a node resends all of its subscriptions after a reconnect', async () => {
  const mesh = new Mesh(2);
  const subscriber = new RecordingSubscriber();
  const many = Array.from({ length: 2500 }, (_, at) => topic(`t${at}`));
  await mesh.subscribe(1, subscriber, topic('gone'), topic('kept'), ...many);
  mesh.disconnect(1, 2);
  mesh.nodes.get(1)!.unsubscribe([topic('gone')], subscriber);
  await mesh.subscribe(1, subscriber, topic('new'));
  mesh.connect(1, 2);
  await mesh.settle(10);
  const counts = await Promise.all(
    ['gone', 'kept', 'new', 't0', 't2499'].map((name) => mesh.publish(2, topic(name), 'x')),
  );
  assert.deepEqual(counts, [0, 1, 1, 1, 1]);
  assert.equal(mesh.nodes.get(2)!.topics('channel').size, 2502);
});

test("a restarted node's old subscriptions are dropped", async () => {
  const mesh = new Mesh(2);
  await mesh.subscribe(1, new RecordingSubscriber(), topic('a'));
  mesh.disconnect(1, 2);
  mesh.disconnect(2, 1);
  mesh.start(1);
  mesh.connect(1, 2);
  mesh.connect(2, 1);
  await mesh.settle();
  assert.equal(mesh.nodes.get(2)!.topics('channel').size, 0);
  assert.equal(await mesh.publish(2, topic('a'), 'x'), 0);
});

test('the publisher gets a count even if a node fails before it reports its own', async () => {
  const mesh = new Mesh(3);
  await mesh.subscribe(1, new RecordingSubscriber(), topic('a'));
  await mesh.subscribe(2, new RecordingSubscriber(), topic('a'));
  await mesh.subscribe(3, new RecordingSubscriber(), topic('a'));
  const count = mesh.nodes.get(3)!.publish(topic('a'), Buffer.from('x'));
  mesh.disconnect(1, 3);
  mesh.disconnect(3, 1);
  await mesh.settle();
  assert.equal(await count, 2);
  mesh.up.delete('2>3');
  assert.equal(await mesh.publish(3, topic('a'), 'y'), 1);
});

test('all subscriptions are resent if a change could not be sent', async () => {
  const mesh = new Mesh(2);
  await mesh.settle();
  mesh.up.delete('1>2');
  mesh.nodes.get(1)!.subscribe([topic('a')], new RecordingSubscriber(), () => {});
  await mesh.settle();
  mesh.up.add('1>2');
  await mesh.settle(200);
  assert.equal(await mesh.publish(2, topic('a'), 'x'), 1);
});

test('subscribers are counted across the cluster', async () => {
  const mesh = new Mesh(3);
  for (const nodeId of [1, 2, 3])
    await mesh.subscribe(nodeId, new RecordingSubscriber(), topic('a'), topic('*', 'pattern'));
  await mesh.subscribe(3, new RecordingSubscriber(), topic('b'));
  const counts = mesh.nodes.get(1)!.count([topic('a'), topic('b'), topic('c')]);
  await mesh.settle();
  assert.deepEqual(await counts, [3, 1, 0]);
});

test('the keyspace event setting spreads to all nodes, and events carry their database number', async () => {
  const mesh = new Mesh(2);
  const [one, two] = [mesh.events(1), mesh.events(2)];
  await mesh.settle();
  const subscriber = new RecordingSubscriber();
  await mesh.subscribe(1, subscriber, topic('*', 'pattern'));
  const publishEvent = (groupId: number, eventClass: string, event: string): void =>
    mesh.nodes.get(2)!.publishNotices([{ key: Buffer.from('k'), eventClass, event }], groupId);
  assert.equal(mesh.nodes.get(2)!.needsKeyEvents, false);
  publishEvent(1, '$', 'set');
  one.setClusterWide('K$');
  await mesh.settle();
  assert.equal(two.text, '$K');
  publishEvent(1, '$', 'set');
  publishEvent(1, 'g', 'del');
  two.setClusterWide('AE');
  publishEvent(700_001, 'g', 'del');
  await mesh.settle();
  assert.deepEqual(subscriber.messages, [
    'pmessage * __keyspace@0__:k set',
    'pmessage * __keyevent@7__:del k',
  ]);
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

test('frames round-trip', () => {
  const payload = Buffer.from([0, 255, 13, 10]);
  const name = toTopic('channel', Buffer.from([200, 0, 13]));
  for (const frame of [
    { kind: 'topics', number: 300, isFirst: true, changes: [{ topic: name, isAdded: false }] },
    { kind: 'topicsAck', number: 300 },
    { kind: 'resume', requestId: 2 ** 50, backlogId: 5, seq: 300 },
    { kind: 'position', requestId: 1, backlogId: 5, seq: 300, lostAgeMs: 0 },
    { kind: 'position', requestId: 1, backlogId: 5, seq: 300 },
    { kind: 'sequenced', seq: 300, ageMs: 20, payload },
    { kind: 'invalidate', isBroadcast: true, writer: 'w', database: 0, names: ['k'] },
    { kind: 'message', id: 2 ** 50, topic: name, payload },
    { kind: 'countRequest', id: 7, topics: [name, 'pa*'] },
    { kind: 'counts', id: 7, counts: [0, 1000] },
    { kind: 'classes', atMs: 1_700_000_000_000, letters: 'KEA' },
  ] as const) {
    assert.deepEqual(decodePubSubFrame(encodePubSubFrame(frame)), frame);
  }
});

test('no message arrives twice when a new leader inherits entries', async () => {
  const mesh = new Mesh(3);
  const subscribers = [new RecordingSubscriber(), new RecordingSubscriber(), new RecordingSubscriber()];
  for (const [at, subscriber] of subscribers.entries()) await mesh.subscribe(at + 1, subscriber, topic('c'));
  const publish = async (nodeId: number, text: string, term: number, index: number) => {
    const notice = { channel: Buffer.from('c'), payload: Buffer.from(text), isSharded: false };
    mesh.nodes.get(nodeId)!.publishNotices([notice], 1, { term, index });
    await mesh.settle();
  };
  await publish(1, '1', 1, 1);
  await publish(1, '2', 1, 2);
  await publish(2, '2', 1, 2);
  await publish(2, '3', 1, 3);
  await publish(2, '4', 2, 4);
  // After a rollback, an index is reused in a later term.
  await publish(3, 'again', 3, 4);
  for (const { messages } of subscribers)
    assert.deepEqual(
      messages,
      ['1', '2', '3', '4', 'again'].map((text) => `message c ${text}`),
    );
});

/** Returns two nodes, and a subscriber to channel `c` on node 1. */
async function subscribedPair(): Promise<[Mesh, RecordingSubscriber]> {
  const [mesh, subscriber] = [new Mesh(2), new RecordingSubscriber()];
  await mesh.subscribe(1, subscriber, topic('c'));
  return [mesh, subscriber];
}

/** Publishes more than node 2 can retain, on a channel without subscribers. */
async function overflowBacklog(mesh: Mesh): Promise<void> {
  for (let count = 0; count < 40; count++) await mesh.publish(2, topic('other'), 'x'.repeat(500_000));
}

test('messages and keyspace events are resent once and in order after a connection breaks', async () => {
  const [mesh, subscriber] = await subscribedPair();
  mesh.events(2).setClusterWide('E$');
  await mesh.subscribe(1, subscriber, topic('__keyevent@0__:set'));
  await overflowBacklog(mesh);
  void mesh.nodes.get(2)!.publish(topic('c'), Buffer.from('in flight'));
  mesh.disconnect(1, 2);
  await mesh.publish(2, topic('c'), 'while down');
  const event = { key: Buffer.from('k'), eventClass: '$', event: 'set' };
  mesh.nodes.get(2)!.publishNotices([event], 1, { term: 1, index: 1 });
  await mesh.settle(5000);
  mesh.connect(1, 2);
  await mesh.publish(2, topic('c'), 'while resuming');
  mesh.disconnect(1, 2);
  mesh.connect(1, 2);
  await mesh.settle(200);
  assert.deepEqual(subscriber.messages, [
    'message c in flight',
    'message c while down',
    'message __keyevent@0__:set k',
    'message c while resuming',
  ]);
});

test('a message that did not fit in the send buffer is sent later, before newer messages', async () => {
  const [mesh, subscriber] = await subscribedPair();
  mesh.up.delete('1>2');
  await mesh.publish(2, topic('c'), '1');
  mesh.up.add('1>2');
  await mesh.publish(2, topic('c'), '2');
  await mesh.settle(200);
  assert.deepEqual(subscriber.messages, ['message c 1', 'message c 2']);
});

test('a client that subscribes while a peer is silent receives exactly the later messages', async () => {
  const [mesh, early] = await subscribedPair();
  const late = new RecordingSubscriber();
  mesh.nodes.get(1)!.peerDown(2);
  await mesh.publish(2, topic('new'), 'before');
  await mesh.settle(100);
  await mesh.subscribe(1, late, topic('new'));
  await mesh.publish(2, topic('new'), 'after');
  await mesh.publish(2, topic('c'), 'last');
  await mesh.settle(100);
  mesh.nodes.get(1)!.peerUp(2);
  await mesh.settle();
  assert.deepEqual([early.messages, late.messages], [['message c last'], ['message new after']]);
});

test('subscribers and prefix trackers miss nothing from a restarted node that does not know them yet', async () => {
  const [mesh, subscriber] = await subscribedPair();
  await mesh.subscribe(1, subscriber, toTopic('prefix', Buffer.from('k')));
  await mesh.publish(2, topic('c'), '1');
  mesh.disconnect(1, 2);
  mesh.start(2);
  await mesh.publish(2, topic('c'), '2');
  mesh.connect(1, 2);
  await mesh.settle();
  assert.deepEqual(subscriber.messages, ['message c 1', 'invalidate all', 'message c 2']);
});

test('if messages cannot be resent, only the subscribers that could have received them are told', async () => {
  const [mesh, early] = await subscribedPair();
  const late = new RecordingSubscriber();
  mesh.disconnect(1, 2);
  await mesh.publish(2, topic('c'), 'evicted');
  await overflowBacklog(mesh);
  await mesh.settle(100);
  await mesh.subscribe(1, late, topic('c'));
  mesh.connect(1, 2);
  await mesh.settle();
  assert.deepEqual([early.messages, late.messages], [['lost'], []]);
});

test('matching a long backlog against many patterns does not block the event loop', async () => {
  const [mesh, subscriber] = await subscribedPair();
  const publisher = mesh.nodes.get(2)!;
  mesh.disconnect(1, 2);
  for (let count = 0; count < 1000; count++) void publisher.publish(topic('other'), Buffer.alloc(0));
  await mesh.publish(2, topic('c'), 'missed');
  await mesh.subscribe(1, subscriber, ...Array.from({ length: 900 }, (_, at) => topic(`${at}*`, 'pattern')));
  mesh.clock.env(0).env.defer(() => {
    subscriber.messages.push('other work');
    void publisher.publish(topic('c'), Buffer.from('newer'));
  });
  mesh.connect(1, 2);
  await mesh.settle(1);
  assert.deepEqual(subscriber.messages, ['other work', 'message c missed', 'message c newer']);
});
