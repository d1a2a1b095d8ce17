/**
 * The Pub/Sub subscriptions of this node's clients, and the delivery of messages to them. A topic is anything
 * that a client can subscribe to: a channel, a pattern, a shard channel, or a key prefix (CLIENT TRACKING
 * BCAST).
 *
 * As in Redis, a subscriber receives a message once for its channel and once for each of its patterns that
 * matches.
 */

import { bulk, type Reply } from '../../resp/reply.js';
import type { Env } from '../../runtime/env.js';
import { invariant } from '../../util/assert.js';
import { copyIfSmallSlice } from '../../util/bytes.js';
import { databaseOfTopic } from './keyspace-events.js';
import { isOfKind, SWITCH_MASTER_TOPIC, type Topic, topicName } from './topic.js';
import { TopicSet } from './topic-set.js';
import { keysWithPrefix } from './tracking-table.js';

export interface Subscriber {
  /**
   * Delivers a message. `isOwnMessage` is set if the subscriber published it. Returns false if the subscriber
   * does not receive messages on this topic yet.
   */
  onMessage(topic: Topic, message: Reply, isOwnMessage: boolean): boolean;
  /**
   * Notifies a subscriber to a key prefix that these keys may have changed. If `names` is undefined, any key
   * may have changed.
   */
  invalidate?(names: readonly string[] | undefined, writer: string): void;
  /** Returns whether the subscriber may learn which keys change in a database, or in all if it is undefined. */
  mayObserve?(database: number | undefined): boolean;
  /** Called when messages for the subscriber may have been lost. */
  onMessagesLost?(): void;
}

export interface MessageOrigin {
  /** The publishing client, if it is connected to this node. */
  readonly sender?: Subscriber | undefined;
  /** How long the message was held back. Subscriptions that are more recent do not receive it. */
  readonly ageMs?: number;
}

export class Subscriptions {
  readonly topics = new TopicSet();
  /** The subscribers of each topic, with the times at which they subscribed. */
  private readonly subscribers = new Map<Topic, Map<Subscriber, number>>();

  constructor(private readonly env: Pick<Env, 'monotonicMs'>) {}

  /** Adds a subscription. Returns true if it is this node's first one for the topic. */
  add(topic: Topic, subscriber: Subscriber): boolean {
    const existing = this.subscribers.get(topic);
    const sinceMs = existing?.get(subscriber) ?? this.env.monotonicMs();
    existing?.set(subscriber, sinceMs);
    if (existing !== undefined) return false;
    this.subscribers.set(topic, new Map([[subscriber, sinceMs]]));
    this.topics.add(topic);
    return true;
  }

  /** Removes a subscription. Returns true if it was this node's last one for the topic. */
  remove(topic: Topic, subscriber: Subscriber): boolean {
    const remaining = this.subscribers.get(topic);
    if (remaining === undefined || !remaining.delete(subscriber) || remaining.size > 0) return false;
    this.subscribers.delete(topic);
    this.topics.delete(topic);
    const [listed, heard] = [this.topics.size, this.subscribers.size];
    invariant(listed === heard, 'the topics announced to peers do not match the subscribed topics', {
      listed,
      heard,
    });
    return true;
  }

  subscriberCount(topic: Topic): number {
    return this.subscribers.get(topic)?.size ?? 0;
  }

  /**
   * Delivers a client's message and returns the number of clients that received it. Messages on
   * `+switch-master` are dropped, because they would let any client redirect Sentinel clients, along with
   * their passwords, to a server of its choice.
   */
  deliver(topic: Topic, payload: Buffer, origin?: MessageOrigin): number {
    return topic === SWITCH_MASTER_TOPIC ? 0 : this.announce(topic, payload, origin);
  }

  /** Delivers a message on any topic, including those on which only the node itself may publish. */
  announce(topic: Topic, payload: Buffer, { sender, ageMs = 0 }: MessageOrigin = {}): number {
    const hasSubscribers = this.topics.has(topic);
    const patterns = this.topics.matchingPatterns(topic);
    if (!hasSubscribers && patterns.length === 0) return 0;
    const [name, ownedPayload] = [topicName(topic), copyIfSmallSlice(payload)];
    const database = databaseOfTopic(topic);
    const publishedAtMs = ageMs > 0 ? this.env.monotonicMs() - ageMs : Number.POSITIVE_INFINITY;
    let count = 0;
    const deliverTo = (subscribed: Topic, ...header: readonly (string | Buffer)[]): void => {
      // All subscribers share one reply object, so the message is in memory only once while it waits for slow
      // readers.
      const message: Reply = {
        kind: 'push',
        items: [...header, name, ownedPayload].map((item) => bulk(item)),
      };
      for (const [subscriber, sinceMs] of this.subscribers.get(subscribed) ?? []) {
        if (sinceMs > publishedAtMs) continue;
        if (database !== undefined && subscriber.mayObserve?.(database) === false) continue;
        if (subscriber.onMessage(subscribed, message, subscriber === sender)) count++;
      }
    };
    if (hasSubscribers) deliverTo(topic, isOfKind(topic, 'shard') ? 'smessage' : 'message');
    for (const pattern of patterns) deliverTo(pattern, 'pmessage', topicName(pattern));
    return count;
  }

  /**
   * Notifies the subscribers to key prefixes. If the database of the keys is unknown, a subscriber that may not
   * observe all databases is only told that any key may have changed.
   */
  keysChanged(names: readonly string[] | undefined, writer: string, database?: number): void {
    for (const topic of this.topics.prefixes) {
      const matching = names && keysWithPrefix(topic, names);
      if (matching?.length === 0) continue;
      for (const subscriber of this.subscribers.get(topic)?.keys() ?? []) {
        if (subscriber.mayObserve?.(database) !== false) subscriber.invalidate?.(matching, writer);
        else if (database === undefined) subscriber.invalidate?.(undefined, writer);
      }
    }
  }

  /** Notifies the subscribers that could have received a lost message of this age, and returns their number. */
  messagesLost(ageMs: number): number {
    const publishedAtMs = this.env.monotonicMs() - ageMs;
    const affected = new Set<Subscriber>();
    for (const subscribers of this.subscribers.values())
      for (const [subscriber, sinceMs] of subscribers)
        if (sinceMs <= publishedAtMs && subscriber.onMessagesLost !== undefined) affected.add(subscriber);
    for (const subscriber of affected) subscriber.onMessagesLost?.();
    return affected.size;
  }
}
