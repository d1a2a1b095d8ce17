/**
 * The Pub/Sub subscriptions of this node's clients, and the delivery of messages to them. A topic is anything
 * that a client can subscribe to: a channel, a pattern, a shard channel, or a key prefix (CLIENT TRACKING
 * BCAST).
 *
 * As in Redis, a subscriber receives a message once for its channel and once for each of its patterns that
 * matches.
 */

import { bulk, type Reply } from '../../resp/reply.js';
import { invariant } from '../../util/assert.js';
import { copyIfSmallSlice } from '../../util/bytes.js';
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
}

export class Subscriptions {
  readonly topics = new TopicSet();
  private readonly subscribers = new Map<Topic, Set<Subscriber>>();

  /** Adds a subscription. Returns true if it is this node's first one for the topic. */
  add(topic: Topic, subscriber: Subscriber): boolean {
    const existing = this.subscribers.get(topic);
    existing?.add(subscriber);
    if (existing !== undefined) return false;
    this.subscribers.set(topic, new Set([subscriber]));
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
  deliver(topic: Topic, payload: Buffer, sender?: Subscriber): number {
    return topic === SWITCH_MASTER_TOPIC ? 0 : this.announce(topic, payload, sender);
  }

  /** Delivers a message on any topic, including those on which only the node itself may publish. */
  announce(topic: Topic, payload: Buffer, sender?: Subscriber): number {
    const hasSubscribers = this.topics.has(topic);
    const patterns = this.topics.matchingPatterns(topic);
    if (!hasSubscribers && patterns.length === 0) return 0;
    const [name, ownedPayload] = [topicName(topic), copyIfSmallSlice(payload)];
    const messageType = isOfKind(topic, 'shard') ? 'smessage' : 'message';
    let count = hasSubscribers ? this.deliverToTopic(topic, sender, messageType, name, ownedPayload) : 0;
    for (const pattern of patterns)
      count += this.deliverToTopic(pattern, sender, 'pmessage', topicName(pattern), name, ownedPayload);
    return count;
  }

  keysChanged(names: readonly string[] | undefined, writer: string): void {
    for (const topic of this.topics.prefixes) {
      const matching = names && keysWithPrefix(topic, names);
      if (matching?.length === 0) continue;
      for (const subscriber of this.subscribers.get(topic) ?? []) subscriber.invalidate?.(matching, writer);
    }
  }

  private deliverToTopic(
    topic: Topic,
    sender: Subscriber | undefined,
    ...elements: readonly (string | Buffer)[]
  ): number {
    // All subscribers share one reply object, so the message is in memory only once while it waits for slow
    // readers.
    const message: Reply = { kind: 'push', items: elements.map((element) => bulk(element)) };
    let count = 0;
    for (const subscriber of this.subscribers.get(topic) ?? [])
      if (subscriber.onMessage(topic, message, subscriber === sender)) count++;
    return count;
  }
}
