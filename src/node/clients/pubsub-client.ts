/**
 * The Pub/Sub state of one client connection. Implements subscribing, unsubscribing and publishing.
 *
 * SUBSCRIBE returns one confirmation per channel. The first is sent as the reply and the others directly
 * after it. Messages on those channels follow, so a client never receives a message before the confirmation.
 *
 * PUBLISH is sent only after the connection's earlier requests have completed, so a subscriber that receives
 * the message can read what was written before it. Of the later requests, only scripts wait for PUBLISH.
 */
import { CommandError } from '../../commands/core/command-spec.js';
import type { Request } from '../../commands/core/command-table.js';
import type { ChannelKind, PubSubView } from '../../commands/server/session.js';
import type { Connection } from '../../resp/connection.js';
import { bulk, error, integer, NULL, type Reply } from '../../resp/reply.js';
import { valueOrPromise } from '../../util/value-or-promise.js';
import type { PubSub } from '../pubsub/pubsub.js';
import type { Subscriber } from '../pubsub/subscriptions.js';
import { isOfKind, SWITCH_MASTER_TOPIC, type Topic, topicName, toTopic } from '../pubsub/topic.js';
import { TopicSet } from '../pubsub/topic-set.js';
import { LOADING, STARTING } from '../routing/error-replies.js';
import type { Subscription } from '../stats/client-info.js';
import type { SessionDeps } from './session-deps.js';
import { ClientTracking, type TrackedQueue, type TrackingContext, type TrackingDeps } from './tracking.js';

const NO_TOPICS: ReadonlySet<Topic> = new Set();
const ZERO_COUNTS = { channel: 0, pattern: 0, shard: 0, prefix: 0 } as const;
const PREFIXES: Readonly<Record<ChannelKind, string>> = { channel: '', pattern: 'p', shard: 's', prefix: '' };
export class PubSubClient implements PubSubView, Subscriber {
  /** Created on demand, because most connections never subscribe. */
  private subscribedTopics: TopicSet | undefined;
  readonly tracking: ClientTracking;
  /** Topics whose subscription is not confirmed yet. Their messages are not delivered. */
  private unconfirmed = NO_TOPICS;
  /** The connection's request count at its last SUBSCRIBE. */
  private lastSubscribeRequest = -1;
  /** Whether a SUBSCRIBE is waiting for the node to load its data. */
  private isSubscribeDelayed = false;

  constructor(
    private readonly deps: Pick<SessionDeps, 'pubsub' | 'topology' | 'loading'> & TrackingDeps,
    private readonly connection: Pick<
      Connection,
      'protocol' | 'push' | 'requests' | 'requestsInFlight' | 'closeAfterReplies'
    >,
    private readonly queue: () => TrackedQueue,
    private readonly context: TrackingContext,
  ) {
    const pubsub = (): PubSub => this.requirePubSub();
    this.tracking = new ClientTracking(deps, connection, queue, pubsub, context);
  }

  get isSubscribed(): boolean {
    return this.subscribedTopics !== undefined && this.subscribedTopics.size > 0;
  }

  /** Number of subscribed topics of each kind. */
  get counts(): Readonly<Record<ChannelKind, number>> {
    return this.subscribedTopics?.counts ?? ZERO_COUNTS;
  }

  get subscriptions(): readonly Subscription[] {
    return [...this.topics].map((topic) => ({
      name: topicName(topic),
      isPattern: isOfKind(topic, 'pattern'),
    }));
  }

  private get topics(): TopicSet {
    this.subscribedTopics ??= new TopicSet();
    return this.subscribedTopics;
  }

  /**
   * Returns the error for a command that is not allowed while subscribed. In RESP2, a client cannot
   * distinguish other replies from messages.
   */
  rejectIfSubscribed({ spec: { name } }: Request): Reply | undefined {
    if (!this.isSubscribed || this.connection.protocol === 3) return undefined;
    const allowed = '(P|S)SUBSCRIBE / (P|S)UNSUBSCRIBE / PING / QUIT / RESET';
    return error(`ERR Can't execute '${name}': only ${allowed} are allowed in this context`);
  }

  onMessage(topic: Topic, message: Reply, isOwn: boolean): boolean {
    if (this.unconfirmed.has(topic)) return false;
    // If SUBSCRIBE is the newest request, its reply may still be pending, and the message must not overtake
    // it.
    this.connection.push(message, isOwn || this.connection.requests === this.lastSubscribeRequest);
    return true;
  }

  mayObserve(database: number | undefined): boolean {
    return this.context.mayObserve(database);
  }

  /** As in Redis, a closed connection is how a subscriber learns that it has missed messages. */
  onMessagesLost(): void {
    this.connection.closeAfterReplies();
  }

  subscribe(kind: ChannelKind, names: readonly Buffer[]): Reply | Promise<Reply> {
    const { loading } = this.deps;
    if (loading !== undefined && names.some((name) => toTopic(kind, name) === SWITCH_MASTER_TOPIC))
      return this.subscribeAfter(loading, kind, names);
    const pubsub = this.requirePubSub();
    const newTopics: Topic[] = [];
    const confirmations = names.map((name) => {
      const topic = toTopic(kind, name);
      if (!this.topics.has(topic)) newTopics.push(topic);
      this.topics.add(topic);
      return this.confirmation('subscribe', kind, bulk(name));
    });
    this.lastSubscribeRequest = this.connection.requests;
    this.unconfirmed = new Set(newTopics);
    return valueOrPromise((done) =>
      pubsub.subscribe(newTopics, this, () => {
        this.unconfirmed = NO_TOPICS;
        done(this.sendConfirmations(confirmations));
      }),
    );
  }

  /**
   * Delays a subscription until the node has loaded its data. Redis Sentinel never returns LOADING, so
   * ioredis does not handle that error when it resubscribes to a sentinel that has restarted.
   */
  private async subscribeAfter(
    loading: Promise<void>,
    kind: ChannelKind,
    names: readonly Buffer[],
  ): Promise<Reply> {
    this.isSubscribeDelayed = true;
    await loading;
    if (!this.isSubscribeDelayed) return LOADING;
    this.isSubscribeDelayed = false;
    return this.subscribe(kind, names);
  }

  unsubscribe(kind: ChannelKind, names: readonly Buffer[]): Reply {
    const topics =
      names.length === 0
        ? [...this.topics].filter((topic) => isOfKind(topic, kind))
        : names.map((name) => toTopic(kind, name));
    if (topics.length === 0) return this.confirmation('unsubscribe', kind, NULL);
    const removed = new Set(topics.filter((topic) => this.topics.has(topic)));
    const confirmations = topics.map((topic) => {
      this.topics.delete(topic);
      return this.confirmation('unsubscribe', kind, bulk(topicName(topic)));
    });
    if (removed.size > 0) this.deps.pubsub.unsubscribe([...removed], this);
    return this.sendConfirmations(confirmations);
  }

  /**
   * Ends tracking and all subscriptions without sending confirmations. Called when the connection is closed
   * or reset.
   */
  close(): void {
    this.isSubscribeDelayed = false;
    this.tracking.disable();
    if (!this.isSubscribed) return;
    const topics = [...this.topics];
    for (const topic of topics) this.topics.delete(topic);
    this.deps.pubsub.unsubscribe(topics, this);
  }

  publish(kind: ChannelKind, name: Buffer, payload: Buffer): Reply | Promise<Reply> {
    const pubsub = this.requirePubSub();
    const count = valueOrPromise<number | Promise<number>>((done) =>
      this.queue().whenCompleted(() => done(pubsub.publish(toTopic(kind, name), payload, this))),
    );
    return count instanceof Promise ? count.then(integer) : integer(count);
  }

  activeChannels(kind: ChannelKind): readonly Buffer[] {
    return [...this.requirePubSub().topics(kind)].map(topicName);
  }

  subscriberCounts(
    kind: ChannelKind,
    names: readonly Buffer[],
  ): readonly number[] | Promise<readonly number[]> {
    return this.requirePubSub().count(names.map((name) => toTopic(kind, name)));
  }

  private requirePubSub(): PubSub {
    if (this.deps.topology().isUnknown) throw new CommandError(STARTING.text);
    return this.deps.pubsub;
  }

  private confirmation(action: string, kind: ChannelKind, name: Reply): Reply {
    const { channel, pattern, shard } = this.counts;
    const count = integer(kind === 'shard' ? shard : channel + pattern);
    return { kind: 'push', items: [bulk(PREFIXES[kind] + action), name, count] };
  }

  private sendConfirmations([first, ...others]: readonly Reply[]): Reply {
    for (const reply of others) this.connection.push(reply, true);
    return first!;
  }
}
