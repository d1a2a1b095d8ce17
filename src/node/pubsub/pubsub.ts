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
import { CHANNELS_LEVEL } from '../../cluster/features.js';
import type { ChannelKind } from '../../commands/server/session.js';
import type { Lane, NodeId, PeerTransport } from '../../rpc/transport/transport.js';
import type { Env } from '../../runtime/env.js';
import type { Notice } from '../../slot/model/txn.js';
import type { StaleKeys } from '../../slot/state/client-tracking.js';
import type { TopologyView } from '../topology/topology-view.js';
import { Tally } from './count-aggregator.js';
import { EventClasses } from './keyspace-events.js';
import { type Subscriber, Subscriptions } from './subscriptions.js';
import { isOfKind, type Topic, topicOf } from './topic.js';
import { Announcements } from './topic-announcer.js';
import { Topics } from './topic-set.js';
import { Copies, type CopiesSettings, changesIn, namesUnder } from './tracking-table.js';
import {
  type ChannelFrame,
  decodeChannelFrame,
  encodeChannelFrame,
  isChannelFrame,
  type TopicChange,
} from './wire.js';

export interface ChannelsNode {
  readonly nodeId: NodeId;
  topology(): Pick<TopologyView, 'featureLevel' | 'place'>;
}

export interface ChannelsSettings extends CopiesSettings {
  readonly keyEvents: EventClasses;
}

/** Time until the next attempt when the connection to a node had no room. */
const OWED_AFTER_MS = 100;
type StaleFrame = Omit<ChannelFrame & { kind: 'stale' }, 'kind'>;

const FIRST_ID_MAX = 2 ** 50;
/** Id of messages whose receivers need not be counted. */
const UNCOUNTED = 0;

export class Channels {
  /** Subscriptions of this node's clients. */
  readonly here = new Subscriptions();
  /** Client tracking: the keys that this node's clients have cached. */
  readonly copies: Copies;
  /** Whether changes of keys must be recorded: key events are on, or a client of some node tracks a prefix. Read for each entry. */
  keysAreFollowed: boolean;
  /** Nodes to which an invalidation could not be sent. They get one for all keys later (`sayStale`). */
  private readonly owed = new Set<NodeId>();
  /** Topics of other nodes' clients. */
  private readonly elsewhere = new Map<NodeId, Topics>();
  private readonly peers = new Set<NodeId>();
  private readonly announcements: Announcements;
  private readonly tally: Tally;
  private readonly events: EventClasses;
  /** Whether the cluster's feature level allows channel frames. */
  private isTalking = false;
  /** Wall-clock time of the last CONFIG SET of `notify-keyspace-events` on any node; 0: there was none. */
  private chosenAtMs = 0;

  constructor(
    private readonly env: Env,
    private readonly transport: Pick<PeerTransport, 'send'>,
    private readonly node: ChannelsNode,
    settings: ChannelsSettings = { keyEvents: new EventClasses(), trackingTableMaxKeys: 1_000_000 },
  ) {
    this.copies = new Copies(settings);
    this.events = settings.keyEvents;
    this.keysAreFollowed = this.events.isOn;
    this.events.onChosen = () => {
      this.updateFollowed();
      this.chosenAtMs = Math.max(Math.floor(env.wallMs()), this.chosenAtMs + 1);
      for (const peer of this.peers) this.tellClasses(peer);
    };
    this.announcements = new Announcements(env, this.here.topics, (to, frame) =>
      transport.send(to, 'request', frame),
    );
    this.tally = new Tally(env, Math.floor(env.random.float() * FIRST_ID_MAX));
  }

  // --- for clients -----------------------------------------------------------------------------------------

  /** Subscribes to topics. `heard` is called once the subscriber can no longer miss a message, possibly synchronously. */
  subscribe(topics: readonly Topic[], subscriber: Subscriber, heard: () => void): void {
    this.announcements.changed(this.changes(topics, true, (topic) => this.here.add(topic, subscriber)));
    this.announcements.whenHeard(heard);
  }

  unsubscribe(topics: readonly Topic[], subscriber: Subscriber): void {
    this.announcements.changed(this.changes(topics, false, (topic) => this.here.remove(topic, subscriber)));
  }

  /** Publishes a message and returns how many clients got it; not a promise when all of them are on this node. */
  publish(topic: Topic, payload: Buffer, sender?: Subscriber): number | Promise<number> {
    const own = this.here.deliver(topic, payload, sender);
    const peers = this.listening((topics) => topics.isAnyFor(topic));
    if (peers.length === 0) return own;
    const counts = this.tally.count([own], peers, (id) =>
      this.sender({ kind: 'message', id, topic, payload }),
    );
    return counts instanceof Promise ? counts.then(([count]) => count!) : own;
  }

  /** Must be called after each change of the classes of events, and of any node's topics. */
  private updateFollowed(): void {
    const all = [this.here.topics, ...this.elsewhere.values()];
    this.keysAreFollowed = this.events.isOn || all.some(({ prefixes }) => prefixes.size > 0);
  }

  /** Called when keys that clients have read on a replica of this node were changed there. */
  copiesAreOld(news: readonly StaleKeys[]): void {
    for (const { nodeId, names, writer } of news) {
      const isHere = nodeId === this.node.nodeId;
      if (isHere) this.dropCopies({ isFollowed: false, names, writer });
      else this.sayStale(nodeId, { isFollowed: false, names, writer });
    }
  }

  private dropCopies({ isFollowed, names, writer }: StaleFrame): void {
    if (isFollowed) this.here.keysChanged(names, writer);
    else if (names === undefined) this.copies.allChanged();
    else this.copies.changed(names, writer);
  }

  /** Sends an invalidation. If the connection is full, one for all keys follows later; a node whose connection broke invalidates all by itself. */
  private sayStale(to: NodeId, frame: StaleFrame): void {
    if (this.owed.has(to) || this.say(to, 'reply', { kind: 'stale', ...frame })) return;
    this.owed.add(to);
    this.env.after(OWED_AFTER_MS, () => {
      this.owed.delete(to);
      if (!this.peers.has(to)) return;
      for (const isFollowed of [true, false]) this.sayStale(to, { isFollowed, names: undefined, writer: '' });
    });
  }

  /** Sends invalidations to the clients that track key prefixes (BCAST). */
  private tellFollowers(notices: readonly Notice[]): void {
    if (!this.keysAreFollowed) return;
    for (const { names, writer } of changesIn(notices)) {
      const frame = { isFollowed: true, names, writer };
      this.dropCopies(frame);
      const isFor = ({ prefixes }: Topics): boolean =>
        [...prefixes].some((topic) => names === undefined || namesUnder(topic, names).length > 0);
      for (const peer of this.listening(isFor)) this.sayStale(peer, frame);
    }
  }

  /** Publishes the messages and keyspace events that an entry of this group has caused. Their receivers are not counted. */
  tellAll(notices: readonly Notice[], groupId: number): void {
    this.tellFollowers(notices);
    const table = this.node.topology().place(groupId)?.table;
    const messages = notices.flatMap((notice) => this.events.messagesOf(notice, table));
    for (const { channel, payload, isSharded } of messages) {
      const topic = topicOf(isSharded ? 'shard' : 'channel', channel);
      this.here.deliver(topic, payload);
      const peers = this.listening((topics) => topics.isAnyFor(topic));
      const send = this.sender({ kind: 'message', id: UNCOUNTED, topic, payload });
      for (const peer of peers) send(peer);
    }
  }

  /** Number of the cluster's clients that listen to each topic, without patterns. */
  count(topics: readonly Topic[]): readonly number[] | Promise<readonly number[]> {
    const own = topics.map((topic) => this.here.countOf(topic));
    const peers = this.listening((known) => topics.some((topic) => known.has(topic)));
    return this.tally.count(own, peers, (id) => this.sender({ kind: 'question', id, topics }));
  }

  /** Every topic of the kind that some client of the cluster listens to. */
  topics(kind: ChannelKind): ReadonlySet<Topic> {
    const found = new Set<Topic>();
    for (const topics of [this.here.topics, ...this.elsewhere.values()])
      for (const topic of topics) if (isOfKind(topic, kind)) found.add(topic);
    return found;
  }

  // --- for the node ----------------------------------------------------------------------------------------

  peerUp(peer: NodeId): void {
    this.peers.add(peer);
    if (this.isTalking) this.greet(peer);
  }

  peerDown(peer: NodeId): void {
    this.peers.delete(peer);
    this.announcements.peerDown(peer);
    this.tally.peerDown(peer);
    // Messages from the node may have been lost.
    this.copies.allChanged();
  }

  /** `nodes`: all nodes of the cluster now. */
  topologyChanged(nodes: readonly { readonly nodeId: NodeId }[]): void {
    const nodeIds = new Set(nodes.map(({ nodeId }) => nodeId));
    for (const known of this.elsewhere.keys()) if (!nodeIds.has(known)) this.elsewhere.delete(known);
    this.updateFollowed();
    if (this.isTalking || this.node.topology().featureLevel < CHANNELS_LEVEL) return;
    this.isTalking = true;
    for (const peer of this.peers) this.greet(peer);
  }

  private greet(peer: NodeId): void {
    if (this.chosenAtMs > 0) this.tellClasses(peer);
    this.announcements.peerUp(peer);
  }

  private tellClasses(peer: NodeId): void {
    const { chosenAtMs: atMs, events } = this;
    if (this.isTalking) this.say(peer, 'request', { kind: 'classes', atMs, letters: events.text });
  }

  /** Takes a message from another node. False: it isn't about channels. */
  received(from: NodeId, lane: Lane, message: Buffer): boolean {
    if ((lane !== 'request' && lane !== 'reply') || !isChannelFrame(message)) return false;
    this.take(from, decodeChannelFrame(message));
    return true;
  }

  private take(from: NodeId, frame: ChannelFrame): void {
    switch (frame.kind) {
      case 'topics':
        this.learn(from, frame.isFirst, frame.changes);
        this.say(from, 'reply', { kind: 'heard', number: frame.number });
        break;
      case 'heard':
        this.announcements.heard(from, frame.number);
        break;
      case 'message': {
        const count = this.here.deliver(frame.topic, frame.payload);
        if (frame.id !== UNCOUNTED)
          this.say(from, 'request', { kind: 'counts', id: frame.id, counts: [count] });
        break;
      }
      case 'question': {
        const counts = frame.topics.map((topic) => this.here.countOf(topic));
        this.say(from, 'request', { kind: 'counts', id: frame.id, counts });
        break;
      }
      case 'stale':
        this.dropCopies(frame);
        break;
      case 'classes':
        if (frame.atMs <= this.chosenAtMs) break;
        this.chosenAtMs = frame.atMs;
        this.events.adopt(frame.letters);
        this.updateFollowed();
        break;
      case 'counts':
        this.tally.answered(from, frame.id, frame.counts);
    }
  }

  private learn(from: NodeId, isFirst: boolean, changes: readonly TopicChange[]): void {
    let topics = isFirst ? undefined : this.elsewhere.get(from);
    if (topics === undefined) {
      topics = new Topics();
      this.elsewhere.set(from, topics);
    }
    for (const { topic, isAdded } of changes) {
      if (isAdded) topics.add(topic);
      else topics.delete(topic);
    }
    this.updateFollowed();
  }

  private listening(isFor: (topics: Topics) => boolean): readonly NodeId[] {
    const found: NodeId[] = [];
    for (const [peer, topics] of this.elsewhere) if (topics.size > 0 && isFor(topics)) found.push(peer);
    return found;
  }

  private changes(
    topics: readonly Topic[],
    isAdded: boolean,
    isChange: (topic: Topic) => boolean,
  ): TopicChange[] {
    const changed = topics.filter(isChange);
    this.updateFollowed();
    return changed.map((topic) => ({ topic, isAdded }));
  }

  /** Encodes a frame once, and returns a function that sends it to a node. */
  private sender(frame: ChannelFrame): (to: NodeId) => boolean {
    const bytes = encodeChannelFrame(frame);
    return (to) => this.transport.send(to, 'reply', bytes);
  }

  private say(to: NodeId, lane: Lane, frame: ChannelFrame): boolean {
    return this.transport.send(to, lane, encodeChannelFrame(frame));
  }
}
