/**
 * Cluster-wide Pub/Sub on one node. Tracks the subscriptions of local clients and the topics that clients of
 * other nodes are subscribed to, and routes messages, keyspace events and client tracking invalidations
 * between nodes. A topic is a channel, a pattern, a shard channel, or a key prefix that a client tracks
 * (CLIENT TRACKING BCAST).
 *
 * The node on which a message is published sends it directly to each node that has subscribers, over one
 * connection per node. Messages published on the same node therefore arrive everywhere in order, and the
 * publisher learns how many clients received them.
 *
 * All frames between two nodes use the connection that the subscribing node opened. Its topic list and
 * receiver counts flow on that connection's `request` stream, and messages flow back on its `reply` stream.
 * The topic list is valid for as long as the connection lasts, and is resent after a reconnect.
 *
 * Nothing is buffered for an unreachable node. As in Redis, a message that cannot be sent is lost.
 */
import { MESSAGE_TAKEOVER_LEVEL, PUBSUB_LEVEL } from '../../cluster/features.js';
import type { ChannelKind } from '../../commands/server/session.js';
import type { NodeId, PeerTransport, StreamKind } from '../../rpc/transport/transport.js';
import type { Env } from '../../runtime/env.js';
import type { Notice } from '../../slot/model/txn.js';
import type { NoticeSource } from '../../slot/slot-deps.js';
import type { Invalidation } from '../../slot/state/client-tracking.js';
import type { TopologyView } from '../topology/topology-view.js';
import { CountAggregator } from './count-aggregator.js';
import { DuplicateFilter } from './duplicate-filter.js';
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

/** Delay before retrying when the send buffer of the connection to a node was full. */
const INVALIDATION_RETRY_MS = 100;
type InvalidationFrame = Omit<PubSubFrame & { kind: 'invalidate' }, 'kind'>;

const FIRST_ID_MAX = 2 ** 50;
/** Id of messages whose receivers need not be counted. */
const UNCOUNTED = 0;

export class PubSub {
  /** Subscriptions of this node's clients. */
  readonly localSubscriptions = new Subscriptions();
  /** Client tracking: the keys that this node's clients have cached. */
  readonly trackingTable: TrackingTable;
  /**
   * Whether key changes must be recorded, because keyspace events are enabled or a client of some node tracks
   * a key prefix. Read for every log entry.
   */
  needsKeyEvents: boolean;
  /**
   * Nodes to which an invalidation could not be sent. They later receive an invalidation of all keys (see
   * `sendInvalidation`).
   */
  private readonly pendingFullInvalidation = new Set<NodeId>();
  /** The topics that clients of other nodes are subscribed to, by node. */
  private readonly peerTopics = new Map<NodeId, TopicSet>();
  private readonly peers = new Set<NodeId>();
  private readonly duplicates = new DuplicateFilter();
  private readonly announcer: TopicAnnouncer;
  private readonly countAggregator: CountAggregator;
  private readonly events: KeyspaceEventConfig;
  /** Whether the cluster's feature level allows Pub/Sub frames. */
  private isEnabled = false;
  /**
   * Wall-clock time of the last CONFIG SET of `notify-keyspace-events` on any node, or 0 if there was none.
   */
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

  // --- Called by clients -----------------------------------------------------------------------------------

  /**
   * Subscribes to topics. `onSubscribed` is called, possibly synchronously, once the subscriber can no longer
   * miss a message.
   */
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

  /**
   * Publishes a message and returns the number of clients that received it. The result is synchronous if all
   * of them are on this node. The last parameter is the publishing client, which may be a subscriber itself.
   */
  publish(topic: Topic, payload: Buffer, publisher?: Subscriber): number | Promise<number> {
    const localCount = this.localSubscriptions.deliver(topic, payload, publisher);
    const peers = this.peersMatching((topics) => topics.matches(topic));
    if (peers.length === 0) return localCount;
    const counts = this.countAggregator.count([localCount], peers, (id) =>
      this.frameSender({ kind: 'message', id, topic, payload }),
    );
    return counts instanceof Promise ? counts.then(([count]) => count!) : localCount;
  }

  /** Must be called after every change to the keyspace event classes or to any node's topics. */
  private updateNeedsKeyEvents(): void {
    const all = [this.localSubscriptions.topics, ...this.peerTopics.values()];
    this.needsKeyEvents = this.events.isOn || all.some(({ prefixes }) => prefixes.size > 0);
  }

  /** Notifies the nodes whose clients have cached keys that have now changed in a replica on this node. */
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

  /**
   * Sends an invalidation. If the connection's send buffer is full, an invalidation of all keys is sent later
   * instead. A node whose connection breaks invalidates all keys on its own.
   */
  private sendInvalidation(to: NodeId, frame: InvalidationFrame): void {
    if (this.pendingFullInvalidation.has(to) || this.sendFrame(to, 'reply', { kind: 'invalidate', ...frame }))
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

  /**
   * Publishes the notices that a Raft group produced. A notice is a Pub/Sub message or a key event. Their
   * receivers are not counted. `source` is the log entry that produced them, if every replica knows them.
   */
  publishNotices(notices: readonly Notice[], groupId: number, source?: NoticeSource): void {
    const topology = this.node.topology();
    const filtersDuplicates = topology.featureLevel >= MESSAGE_TAKEOVER_LEVEL;
    if (source?.isInherited === true && !filtersDuplicates) return;
    const entry =
      source && filtersDuplicates ? { groupId, term: source.term, index: source.index } : undefined;
    this.notifyPrefixTrackers(notices);
    const table = topology.locate(groupId)?.table;
    const messages = notices.flatMap((notice) => this.events.messagesFor(notice, table));
    const isNewHere = entry === undefined || this.duplicates.admit(this.node.nodeId, entry);
    for (const { channel, payload, isSharded } of messages) {
      const topic = toTopic(isSharded ? 'shard' : 'channel', channel);
      if (isNewHere) this.localSubscriptions.deliver(topic, payload);
      const peers = this.peersMatching((topics) => topics.matches(topic));
      const send = this.frameSender(
        entry
          ? { kind: 'entryMessage', entry, topic, payload }
          : { kind: 'message', id: UNCOUNTED, topic, payload },
      );
      for (const peer of peers) send(peer);
    }
  }

  /** Returns the number of subscribers to each topic in the cluster, excluding pattern subscribers. */
  count(topics: readonly Topic[]): readonly number[] | Promise<readonly number[]> {
    const localCounts = topics.map((topic) => this.localSubscriptions.subscriberCount(topic));
    const peers = this.peersMatching((known) => topics.some((topic) => known.has(topic)));
    return this.countAggregator.count(localCounts, peers, (id) =>
      this.frameSender({ kind: 'countRequest', id, topics }),
    );
  }

  /** Returns all topics of the given kind that any client in the cluster is subscribed to. */
  topics(kind: ChannelKind): ReadonlySet<Topic> {
    const found = new Set<Topic>();
    for (const topics of [this.localSubscriptions.topics, ...this.peerTopics.values()])
      for (const topic of topics) if (isOfKind(topic, kind)) found.add(topic);
    return found;
  }

  // --- Called by the node ----------------------------------------------------------------------------------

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

  /** Called when the topology changes. `nodes` lists all current nodes of the cluster. */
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

  /** Handles a message from another node. Returns false if it is not a Pub/Sub frame. */
  received(from: NodeId, stream: StreamKind, message: Buffer): boolean {
    if ((stream !== 'request' && stream !== 'reply') || !isPubSubFrame(message)) return false;
    this.handleFrame(from, decodePubSubFrame(message));
    return true;
  }

  private handleFrame(from: NodeId, frame: PubSubFrame): void {
    switch (frame.kind) {
      case 'topics':
        this.updatePeerTopics(from, frame.isFirst, frame.changes);
        this.sendFrame(from, 'reply', { kind: 'topicsAck', number: frame.number });
        break;
      case 'topicsAck':
        this.announcer.handleAck(from, frame.number);
        break;
      case 'message': {
        const count = this.localSubscriptions.deliver(frame.topic, frame.payload);
        if (frame.id !== UNCOUNTED)
          this.sendFrame(from, 'request', { kind: 'counts', id: frame.id, counts: [count] });
        break;
      }
      case 'entryMessage':
        if (this.duplicates.admit(from, frame.entry))
          this.localSubscriptions.deliver(frame.topic, frame.payload);
        break;
      case 'countRequest': {
        const counts = frame.topics.map((topic) => this.localSubscriptions.subscriberCount(topic));
        this.sendFrame(from, 'request', { kind: 'counts', id: frame.id, counts });
        break;
      }
      case 'invalidate':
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

  private updatePeerTopics(from: NodeId, isFirst: boolean, changes: readonly TopicChange[]): void {
    let topics = isFirst ? undefined : this.peerTopics.get(from);
    if (topics === undefined) {
      topics = new TopicSet();
      this.peerTopics.set(from, topics);
    }
    for (const { topic, isAdded } of changes) {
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
