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
 * After its topic list, a node asks for the messages that it has missed (node/pubsub/backlog.ts). If they are no
 * longer available, it disconnects its subscribers. Invalidations are not resent: tracking clients are told that
 * any key may have changed instead.
 */
import { databaseNumber } from '../../cluster/databases.js';
import type { ChannelKind } from '../../commands/server/session.js';
import type { NodeId, PeerTransport, StreamKind } from '../../rpc/transport/transport.js';
import type { Env } from '../../runtime/env.js';
import type { LogPosition } from '../../slot/apply/applier.js';
import type { Notice } from '../../slot/model/txn.js';
import type { Invalidation } from '../../slot/state/client-tracking.js';
import { FormatError } from '../../util/bytes.js';
import { valueOrPromise } from '../../util/value-or-promise.js';
import type { TopologyView } from '../topology/topology-view.js';
import { Backlog } from './backlog.js';
import { BacklogCursors } from './backlog-cursors.js';
import { CountAggregator } from './count-aggregator.js';
import { DeliveryQueue } from './delivery-queue.js';
import { DuplicateFilter } from './duplicate-filter.js';
import { KeyspaceEventConfig } from './keyspace-events.js';
import { type Subscriber, Subscriptions } from './subscriptions.js';
import {
  isOfKind,
  parseCountTopic,
  SWITCH_MASTER_TOPIC,
  type Topic,
  toCountTopic,
  toTopic,
} from './topic.js';
import { TopicAnnouncer } from './topic-announcer.js';
import { TopicSet } from './topic-set.js';
import {
  changedKeysByWriter,
  keysWithPrefix,
  TrackingTable,
  type TrackingTableSettings,
} from './tracking-table.js';
import { decodePubSubFrame, encodePubSubFrame, type PubSubFrame, type TopicChange } from './wire.js';

export interface PubSubNode {
  readonly nodeId: NodeId;
  topology(): Pick<TopologyView, 'locate'>;
}

export interface PubSubSettings extends TrackingTableSettings {
  readonly keyEvents: KeyspaceEventConfig;
}

/** Delay before retrying when the send buffer of the connection to a node was full. */
const INVALIDATION_RETRY_MS = 100;
type InvalidationFrame = Omit<PubSubFrame & { kind: 'invalidate' }, 'kind'>;
type MessageFrame = Extract<PubSubFrame, { kind: 'message' | 'entryMessage' }>;

const FIRST_ID_MAX = 2 ** 50;
/** Id of messages whose receivers need not be counted. */
const UNCOUNTED = 0;

export class PubSub {
  /** Subscriptions of this node's clients. */
  readonly localSubscriptions: Subscriptions;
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
  private memberIds: ReadonlySet<NodeId> = new Set();
  private readonly duplicates = new DuplicateFilter();
  private readonly deliveries: DeliveryQueue;
  private readonly announcer: TopicAnnouncer;
  private readonly countAggregator: CountAggregator;
  private readonly events: KeyspaceEventConfig;
  private readonly backlog: Backlog;
  private readonly cursors: BacklogCursors;
  /** Whether messages are sent through the backlog. A cluster of one node needs none. */
  private usesBacklog = false;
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
    this.localSubscriptions = new Subscriptions(env);
    this.deliveries = new DeliveryQueue(env, this.localSubscriptions);
    this.trackingTable = new TrackingTable(settings, env.memory.tracking);
    this.events = settings.keyEvents;
    this.needsKeyEvents = this.events.isOn;
    this.events.onSet = () => {
      this.updateNeedsKeyEvents();
      this.eventClassesSetAtMs = Math.max(Math.floor(env.wallMs()), this.eventClassesSetAtMs + 1);
      for (const peer of this.peers) this.sendEventClasses(peer);
    };
    this.announcer = new TopicAnnouncer(
      env,
      this.localSubscriptions.topics,
      (to, frame) => transport.send(to, 'request', frame),
      (to) =>
        !this.usesBacklog || this.sendFrame(to, 'request', { kind: 'resume', ...this.cursors.resume(to) }),
    );
    const processId = Math.floor(env.random.float() * FIRST_ID_MAX);
    this.countAggregator = new CountAggregator(env, processId);
    this.backlog = new Backlog(env, processId, (to, frame) => this.sendFrame(to, 'reply', frame));
    this.cursors = new BacklogCursors(processId);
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
   * of them are on this node and no earlier message is waiting. The last parameter is the publishing client, which
   * may be a subscriber itself.
   */
  publish(topic: Topic, payload: Buffer, publisher?: Subscriber): number | Promise<number> {
    const local = valueOrPromise<number>((done) =>
      this.deliveries.add(topic, payload, { sender: publisher }, done),
    );
    const remote = this.countAggregator.count([0], (id) =>
      this.sendMessage({ kind: 'message', id, topic, payload }),
    );
    if (typeof local === 'number' && !(remote instanceof Promise)) return local;
    return Promise.all([local, remote]).then(([localCount, [remoteCount]]) => localCount + remoteCount!);
  }

  /** Sends a message to the peers that have subscribers. Returns those to which it could be sent immediately. */
  private sendMessage(frame: MessageFrame): readonly NodeId[] {
    const peers = this.peersMatching((topics) => topics.matches(frame.topic));
    if (!this.usesBacklog) return this.sendToEach(peers, frame);
    this.backlog.append(frame.topic, encodePubSubFrame(frame));
    return peers.filter((peer) => this.backlog.isCaughtUp(peer));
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

  private invalidateLocally({ isBroadcast, names, writer, database }: InvalidationFrame): void {
    if (isBroadcast) this.localSubscriptions.keysChanged(names, writer, database);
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
      if (!this.peerTopics.has(to)) return;
      for (const isBroadcast of [true, false])
        this.sendInvalidation(to, { isBroadcast, names: undefined, writer: '' });
    });
  }

  /** Sends invalidations to the clients that track key prefixes (BCAST). */
  private notifyPrefixTrackers(notices: readonly Notice[], database: number | undefined): void {
    if (!this.needsKeyEvents) return;
    for (const { names, writer } of changedKeysByWriter(notices)) {
      const change = { isBroadcast: true, names, writer, database };
      this.invalidateLocally(change);
      const matches = ({ prefixes }: TopicSet): boolean =>
        [...prefixes].some((topic) => names === undefined || keysWithPrefix(topic, names).length > 0);
      for (const peer of this.peersMatching(matches)) this.sendInvalidation(peer, change);
    }
  }

  /**
   * Publishes the notices that a Raft group produced. A notice is a Pub/Sub message or a key event. Their
   * receivers are not counted. `source` is the log entry that produced them, if every replica knows them.
   */
  publishNotices(notices: readonly Notice[], groupId: number, source?: LogPosition): void {
    const entry = source && { groupId, term: source.term, index: source.index };
    const table = this.node.topology().locate(groupId)?.table;
    this.notifyPrefixTrackers(notices, table && (databaseNumber(table) ?? table.tableId));
    const messages = notices.flatMap((notice) => this.events.messagesFor(notice, table));
    const isNewHere = entry === undefined || this.duplicates.admit(this.node.nodeId, entry);
    for (const { channel, payload, isSharded } of messages) {
      const topic = toTopic(isSharded ? 'shard' : 'channel', channel);
      if (isNewHere) this.deliveries.add(topic, payload, {});
      this.sendMessage(
        entry
          ? { kind: 'entryMessage', entry, topic, payload }
          : { kind: 'message', id: UNCOUNTED, topic, payload },
      );
    }
  }

  /** Returns how many clients a message would reach, from the subscriptions that the reachable nodes have announced. */
  countReceivers(topic: Topic): number {
    if (topic === SWITCH_MASTER_TOPIC) return 0;
    let count = this.localSubscriptions.topics.countReceivers(topic);
    for (const peer of this.peers) count += this.peerTopics.get(peer)?.countReceivers(topic) ?? 0;
    return count;
  }

  /** Returns the number of subscribers to each topic in the cluster, excluding pattern subscribers. */
  count(topics: readonly Topic[]): readonly number[] | Promise<readonly number[]> {
    const localCounts = topics.map((topic) => this.localSubscriptions.subscriberCount(topic));
    const peers = this.peersMatching((known) => topics.some((topic) => known.has(topic)));
    return this.countAggregator.count(localCounts, (id) =>
      this.sendToEach(peers, { kind: 'countRequest', id, topics }),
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
    this.sendInitialState(peer);
  }

  peerDown(peer: NodeId): void {
    this.peers.delete(peer);
    this.announcer.peerDown(peer);
    this.cursors.suspend(peer);
    this.countAggregator.peerDown(peer);
    // Messages from the node may have been lost.
    this.trackingTable.invalidateAll();
  }

  topologyChanged(view: { topology: { nodes: readonly { nodeId: NodeId }[] } }): void {
    const { nodes } = view.topology;
    const nodeIds = new Set(nodes.map(({ nodeId }) => nodeId));
    // A new node may send its topics before it appears in this node's topology, so only former members are dropped.
    for (const known of this.memberIds) {
      if (nodeIds.has(known)) continue;
      this.peerTopics.delete(known);
      this.backlog.suspend(known);
      this.cursors.remove(known);
    }
    this.memberIds = nodeIds;
    this.updateNeedsKeyEvents();
    const usedBacklog = this.usesBacklog;
    this.usesBacklog = nodes.length > 1;
    if (this.usesBacklog !== usedBacklog) for (const peer of this.peers) this.sendInitialState(peer);
  }

  close(): void {
    this.backlog.close();
    this.peerTopics.clear();
  }

  private sendInitialState(peer: NodeId): void {
    if (this.eventClassesSetAtMs > 0) this.sendEventClasses(peer);
    this.announcer.peerUp(peer);
  }

  private sendEventClasses(peer: NodeId): void {
    const { eventClassesSetAtMs: atMs, events } = this;
    this.sendFrame(peer, 'request', { kind: 'classes', atMs, letters: events.text });
  }

  onMessage(from: NodeId, message: Buffer): void {
    const frame = decodePubSubFrame(message);
    switch (frame.kind) {
      case 'topics':
        this.updatePeerTopics(from, frame.isFirst, frame.changes);
        this.sendFrame(from, 'reply', { kind: 'topicsAck', number: frame.number });
        break;
      case 'topicsAck':
        this.announcer.handleAck(from, frame.number);
        break;
      case 'message':
      case 'entryMessage':
        this.deliver(from, frame, 0);
        break;
      case 'sequenced':
        this.handleSequenced(from, frame);
        break;
      case 'resume':
        this.backlog.resume(from, this.peerTopics.get(from) ?? new TopicSet(), frame);
        break;
      case 'position':
        this.handlePosition(from, frame);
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

  private handleSequenced(from: NodeId, { seq, ageMs, payload }: PubSubFrame & { kind: 'sequenced' }): void {
    const frame = decodePubSubFrame(payload);
    if (frame.kind !== 'message' && frame.kind !== 'entryMessage')
      throw new FormatError('a sequenced Pub/Sub frame does not contain a message');
    if (this.cursors.advance(from, seq)) this.deliver(from, frame, ageMs);
    else this.reportCount(from, frame, 0);
  }

  private handlePosition(from: NodeId, frame: PubSubFrame & { kind: 'position' }): void {
    const wasFollowing = this.cursors.isFollowing(from);
    if (!this.cursors.moveTo(from, frame)) return;
    // The peer may have changed keys while it did not know which prefixes this node's clients track.
    if (!wasFollowing) this.localSubscriptions.keysChanged(undefined, '');
    if (frame.lostAgeMs === undefined) return;
    const clients = this.localSubscriptions.messagesLost(frame.lostAgeMs);
    if (clients > 0)
      this.env.log.warn('disconnected subscribers because a peer could not resend their messages', {
        from,
        clients,
      });
  }

  /** Delivers a peer's message, and reports the number of receivers. */
  private deliver(from: NodeId, frame: MessageFrame, ageMs: number): void {
    if (frame.kind === 'entryMessage' && !this.duplicates.admit(from, frame.entry)) return;
    this.deliveries.add(frame.topic, frame.payload, { ageMs }, (count) =>
      this.reportCount(from, frame, count),
    );
  }

  private reportCount(to: NodeId, frame: MessageFrame, count: number): void {
    if (frame.kind === 'message' && frame.id !== UNCOUNTED)
      this.sendFrame(to, 'request', { kind: 'counts', id: frame.id, counts: [count] });
  }

  private updatePeerTopics(from: NodeId, isFirst: boolean, changes: readonly TopicChange[]): void {
    let topics = isFirst ? undefined : this.peerTopics.get(from);
    if (topics === undefined) {
      topics = new TopicSet();
      this.peerTopics.set(from, topics);
      this.backlog.suspend(from);
    }
    for (const { topic, isAdded } of changes) {
      const counted = parseCountTopic(topic);
      if (counted !== undefined) topics.setSubscriberCount(counted.topic, counted.count);
      else if (isAdded) topics.add(topic);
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
    const { localSubscriptions } = this;
    const changes = topics.flatMap((topic): TopicChange[] => {
      const before = localSubscriptions.subscriberCount(topic);
      if (apply(topic)) return [{ topic, isAdded }];
      const count = localSubscriptions.subscriberCount(topic);
      if (count === before || isOfKind(topic, 'prefix')) return [];
      localSubscriptions.topics.setSubscriberCount(topic, count);
      return [{ topic: toCountTopic(topic, count), isAdded: true }];
    });
    this.updateNeedsKeyEvents();
    return changes;
  }

  /** Returns the peers to which the frame could be sent. */
  private sendToEach(peers: readonly NodeId[], frame: PubSubFrame): readonly NodeId[] {
    if (peers.length === 0) return peers;
    const bytes = encodePubSubFrame(frame);
    return peers.filter((peer) => this.transport.send(peer, 'reply', bytes));
  }

  private sendFrame(to: NodeId, stream: StreamKind, frame: PubSubFrame): boolean {
    return this.transport.send(to, stream, encodePubSubFrame(frame));
  }
}
