/**
 * Pub/Sub of the whole cluster, as one node sees it: the subscriptions of its own clients, and the topics that other nodes' clients listen to.
 *
 * The node that a message is published through sends it directly to each node with subscribers, over one connection each. So messages that are
 * published through one node arrive everywhere in that order, and the publisher learns how many clients got them.
 *
 * All frames between two nodes use the connection that the subscribers' node opened: its list of topics and its answers go one way, messages the
 * other. While the connection lasts the other node knows the list; after a new connection the list is sent again.
 *
 * Nothing is kept for a node that can't be reached: a message that can't be sent is lost, as in Redis.
 */
import { PUBSUB_LEVEL } from '../../cluster/features.js';
import type { ChannelKind } from '../../commands/server/session.js';
import type { NodeId, PeerTransport, StreamKind } from '../../rpc/transport/transport.js';
import type { Env } from '../../runtime/env.js';
import type { Notice } from '../../slot/model/txn.js';
import type { Invalidation } from '../../slot/state/client-tracking.js';
import type { TopologyView } from '../topology/topology-view.js';
import { CountAggregator } from './count-aggregator.js';
import { KeyspaceEventConfig } from './keyspace-events.js';
import { type Subscriber, Subscriptions } from './subscriptions.js';
import { isOfKind, type Topic, toTopic } from './topic.js';
import { TopicAnnouncer } from './topic-announcer.js';
import { TopicSet } from './topic-set.js';
import {
  changedKeysByWriter,
  keysWithPrefix,
  TrackingTable,
  type TrackingTableSettings,
} from './tracking-table.js';
import {
  decodePubSubFrame,
  encodePubSubFrame,
  isPubSubFrame,
  type PubSubFrame,
  type TopicChange,
} from './wire.js';

export interface PubSubNode {
  readonly nodeId: NodeId;
  topology(): Pick<TopologyView, 'featureLevel' | 'locate'>;
}

export interface PubSubSettings extends TrackingTableSettings {
  readonly keyEvents: KeyspaceEventConfig;
}

/** Time until the next attempt when the connection to a node had no room. */
const INVALIDATION_RETRY_MS = 100;
type InvalidationFrame = Omit<PubSubFrame & { kind: 'stale' }, 'kind'>;

const FIRST_ID_MAX = 2 ** 50;
/** Id of messages whose receivers need not be counted. */
const UNCOUNTED = 0;

export class PubSub {
  /** Subscriptions of this node's clients. */
  readonly localSubscriptions = new Subscriptions();
  /** Client tracking: the keys that this node's clients have cached. */
  readonly trackingTable: TrackingTable;
  /** Whether changes of keys must be recorded: key events are on, or a client of some node tracks a prefix. Read for each entry. */
  needsKeyEvents: boolean;
  /** Nodes to which an invalidation could not be sent. They get one for all keys later (`sendInvalidation`). */
  private readonly pendingFullInvalidation = new Set<NodeId>();
  /** Topics of other nodes' clients. */
  private readonly peerTopics = new Map<NodeId, TopicSet>();
  private readonly peers = new Set<NodeId>();
  private readonly announcer: TopicAnnouncer;
  private readonly countAggregator: CountAggregator;
  private readonly events: KeyspaceEventConfig;
  /** Whether the cluster's feature level allows channel frames. */
  private isEnabled = false;
  /** Wall-clock time of the last CONFIG SET of `notify-keyspace-events` on any node; 0: there was none. */
  private eventClassesSetAtMs = 0;

  constructor(
    private readonly env: Env,
    private readonly transport: Pick<PeerTransport, 'send'>,
    private readonly node: PubSubNode,
    settings: PubSubSettings = { keyEvents: new KeyspaceEventConfig(), trackingTableMaxKeys: 1_000_000 },
  ) {
    this.trackingTable = new TrackingTable(settings);
    this.events = settings.keyEvents;
    this.needsKeyEvents = this.events.isOn;
    this.events.onSet = () => {
      this.updateNeedsKeyEvents();
      this.eventClassesSetAtMs = Math.max(Math.floor(env.wallMs()), this.eventClassesSetAtMs + 1);
      for (const peer of this.peers) this.sendEventClasses(peer);
    };
    this.announcer = new TopicAnnouncer(env, this.localSubscriptions.topics, (to, frame) =>
      transport.send(to, 'request', frame),
    );
    this.countAggregator = new CountAggregator(env, Math.floor(env.random.float() * FIRST_ID_MAX));
  }

  // --- for clients -----------------------------------------------------------------------------------------

  /** Subscribes to topics. `heard` is called once the subscriber can no longer miss a message, possibly synchronously. */
  subscribe(topics: readonly Topic[], subscriber: Subscriber, onSubscribed: () => void): void {
    this.announcer.announce(
      this.applyChanges(topics, true, (topic) => this.localSubscriptions.add(topic, subscriber)),
    );
    this.announcer.whenAcknowledged(onSubscribed);
  }

  unsubscribe(topics: readonly Topic[], subscriber: Subscriber): void {
    this.announcer.announce(
      this.applyChanges(topics, false, (topic) => this.localSubscriptions.remove(topic, subscriber)),
    );
  }

  /** Publishes a message and returns how many clients got it; not a promise when all of them are on this node. */
  publish(topic: Topic, payload: Buffer, frameSender?: Subscriber): number | Promise<number> {
    const localCount = this.localSubscriptions.deliver(topic, payload, frameSender);
    const peers = this.peersMatching((topics) => topics.matches(topic));
    if (peers.length === 0) return localCount;
    const counts = this.countAggregator.count([localCount], peers, (id) =>
      this.frameSender({ kind: 'message', id, topic, payload }),
    );
    return counts instanceof Promise ? counts.then(([count]) => count!) : localCount;
  }

  /** Must be called after each change of the classes of events, and of any node's topics. */
  private updateNeedsKeyEvents(): void {
    const all = [this.localSubscriptions.topics, ...this.peerTopics.values()];
    this.needsKeyEvents = this.events.isOn || all.some(({ prefixes }) => prefixes.size > 0);
  }

  /** Called when keys that clients have read on a replica of this node were changed there. */
  invalidateKeys(staleKeys: readonly Invalidation[]): void {
    for (const { nodeId, names, writer } of staleKeys) {
      const isLocal = nodeId === this.node.nodeId;
      if (isLocal) this.invalidateLocally({ isBroadcast: false, names, writer });
      else this.sendInvalidation(nodeId, { isBroadcast: false, names, writer });
    }
  }

  private invalidateLocally({ isBroadcast, names, writer }: InvalidationFrame): void {
    if (isBroadcast) this.localSubscriptions.keysChanged(names, writer);
    else if (names === undefined) this.trackingTable.invalidateAll();
    else this.trackingTable.invalidateKeys(names, writer);
  }

  /** Sends an invalidation. If the connection is full, one for all keys follows later; a node whose connection broke invalidates all by itself. */
  private sendInvalidation(to: NodeId, frame: InvalidationFrame): void {
    if (this.pendingFullInvalidation.has(to) || this.sendFrame(to, 'reply', { kind: 'stale', ...frame }))
      return;
    this.pendingFullInvalidation.add(to);
    this.env.after(INVALIDATION_RETRY_MS, () => {
      this.pendingFullInvalidation.delete(to);
      if (!this.peers.has(to)) return;
      for (const isBroadcast of [true, false])
        this.sendInvalidation(to, { isBroadcast, names: undefined, writer: '' });
    });
  }

  /** Sends invalidations to the clients that track key prefixes (BCAST). */
  private notifyPrefixTrackers(notices: readonly Notice[]): void {
    if (!this.needsKeyEvents) return;
    for (const { names, writer } of changedKeysByWriter(notices)) {
      const frame = { isBroadcast: true, names, writer };
      this.invalidateLocally(frame);
      const matches = ({ prefixes }: TopicSet): boolean =>
        [...prefixes].some((topic) => names === undefined || keysWithPrefix(topic, names).length > 0);
      for (const peer of this.peersMatching(matches)) this.sendInvalidation(peer, frame);
    }
  }

  /** Publishes the messages and keyspace events that an entry of this group has caused. Their receivers are not counted. */
  publishNotices(notices: readonly Notice[], groupId: number): void {
    this.notifyPrefixTrackers(notices);
    const table = this.node.topology().locate(groupId)?.table;
    const messages = notices.flatMap((notice) => this.events.messagesFor(notice, table));
    for (const { channel, payload, isSharded } of messages) {
      const topic = toTopic(isSharded ? 'shard' : 'channel', channel);
      this.localSubscriptions.deliver(topic, payload);
      const peers = this.peersMatching((topics) => topics.matches(topic));
      const send = this.frameSender({ kind: 'message', id: UNCOUNTED, topic, payload });
      for (const peer of peers) send(peer);
    }
  }

  /** Number of the cluster's clients that listen to each topic, without patterns. */
  count(topics: readonly Topic[]): readonly number[] | Promise<readonly number[]> {
    const localCounts = topics.map((topic) => this.localSubscriptions.subscriberCount(topic));
    const peers = this.peersMatching((known) => topics.some((topic) => known.has(topic)));
    return this.countAggregator.count(localCounts, peers, (id) =>
      this.frameSender({ kind: 'question', id, topics }),
    );
  }

  /** Every topic of the kind that some client of the cluster listens to. */
  topics(kind: ChannelKind): ReadonlySet<Topic> {
    const found = new Set<Topic>();
    for (const topics of [this.localSubscriptions.topics, ...this.peerTopics.values()])
      for (const topic of topics) if (isOfKind(topic, kind)) found.add(topic);
    return found;
  }

  // --- for the node ----------------------------------------------------------------------------------------

  peerUp(peer: NodeId): void {
    this.peers.add(peer);
    if (this.isEnabled) this.sendInitialState(peer);
  }

  peerDown(peer: NodeId): void {
    this.peers.delete(peer);
    this.announcer.peerDown(peer);
    this.countAggregator.peerDown(peer);
    // Messages from the node may have been lost.
    this.trackingTable.invalidateAll();
  }

  /** `nodes`: all nodes of the cluster now. */
  topologyChanged(nodes: readonly { readonly nodeId: NodeId }[]): void {
    const nodeIds = new Set(nodes.map(({ nodeId }) => nodeId));
    for (const known of this.peerTopics.keys()) if (!nodeIds.has(known)) this.peerTopics.delete(known);
    this.updateNeedsKeyEvents();
    if (this.isEnabled || this.node.topology().featureLevel < PUBSUB_LEVEL) return;
    this.isEnabled = true;
    for (const peer of this.peers) this.sendInitialState(peer);
  }

  private sendInitialState(peer: NodeId): void {
    if (this.eventClassesSetAtMs > 0) this.sendEventClasses(peer);
    this.announcer.peerUp(peer);
  }

  private sendEventClasses(peer: NodeId): void {
    const { eventClassesSetAtMs: atMs, events } = this;
    if (this.isEnabled) this.sendFrame(peer, 'request', { kind: 'classes', atMs, letters: events.text });
  }

  /** Takes a message from another node. False: it isn't about channels. */
  received(from: NodeId, stream: StreamKind, message: Buffer): boolean {
    if ((stream !== 'request' && stream !== 'reply') || !isPubSubFrame(message)) return false;
    this.handleFrame(from, decodePubSubFrame(message));
    return true;
  }

  private handleFrame(from: NodeId, frame: PubSubFrame): void {
    switch (frame.kind) {
      case 'topics':
        this.updatePeerTopics(from, frame.isFirst, frame.changes);
        this.sendFrame(from, 'reply', { kind: 'heard', number: frame.number });
        break;
      case 'heard':
        this.announcer.handleAck(from, frame.number);
        break;
      case 'message': {
        const count = this.localSubscriptions.deliver(frame.topic, frame.payload);
        if (frame.id !== UNCOUNTED)
          this.sendFrame(from, 'request', { kind: 'counts', id: frame.id, counts: [count] });
        break;
      }
      case 'question': {
        const counts = frame.topics.map((topic) => this.localSubscriptions.subscriberCount(topic));
        this.sendFrame(from, 'request', { kind: 'counts', id: frame.id, counts });
        break;
      }
      case 'stale':
        this.invalidateLocally(frame);
        break;
      case 'classes':
        if (frame.atMs <= this.eventClassesSetAtMs) break;
        this.eventClassesSetAtMs = frame.atMs;
        this.events.setLocal(frame.letters);
        this.updateNeedsKeyEvents();
        break;
      case 'counts':
        this.countAggregator.handleReply(from, frame.id, frame.counts);
    }
  }

  private updatePeerTopics(from: NodeId, isFirst: boolean, applyChanges: readonly TopicChange[]): void {
    let topics = isFirst ? undefined : this.peerTopics.get(from);
    if (topics === undefined) {
      topics = new TopicSet();
      this.peerTopics.set(from, topics);
    }
    for (const { topic, isAdded } of applyChanges) {
      if (isAdded) topics.add(topic);
      else topics.delete(topic);
    }
    this.updateNeedsKeyEvents();
  }

  private peersMatching(matches: (topics: TopicSet) => boolean): readonly NodeId[] {
    const found: NodeId[] = [];
    for (const [peer, topics] of this.peerTopics) if (topics.size > 0 && matches(topics)) found.push(peer);
    return found;
  }

  private applyChanges(
    topics: readonly Topic[],
    isAdded: boolean,
    apply: (topic: Topic) => boolean,
  ): TopicChange[] {
    const changed = topics.filter(apply);
    this.updateNeedsKeyEvents();
    return changed.map((topic) => ({ topic, isAdded }));
  }

  /** Encodes a frame once, and returns a function that sends it to a node. */
  private frameSender(frame: PubSubFrame): (to: NodeId) => boolean {
    const bytes = encodePubSubFrame(frame);
    return (to) => this.transport.send(to, 'reply', bytes);
  }

  private sendFrame(to: NodeId, stream: StreamKind, frame: PubSubFrame): boolean {
    return this.transport.send(to, stream, encodePubSubFrame(frame));
  }
}
