/**
 * Which clients of this node listen to which channels, and the delivery of messages to them.
 *
 * A subscriber gets a message once for its channel and once for each of its patterns that matches, as in Redis.
 */

import { bulk, type Reply } from '../../resp/reply.js';
import { invariant } from '../../util/assert.js';
import { copyIfSmallSlice } from '../../util/bytes.js';
import { isOfKind, type Topic, topicName } from './topic.js';
import { TopicSet } from './topic-set.js';
import { keysWithPrefix } from './tracking-table.js';

export interface Subscriber {
  /** Gives the subscriber a message; `isOwnMessage`: it sent the message itself. False: it doesn't get messages of this topic yet. */
  onMessage(topic: Topic, message: Reply, isOwnMessage: boolean): boolean;
  /** For subscribers to prefixes of keys: these keys may have changed; undefined: all. */
  invalidate?(names: readonly string[] | undefined, writer: string): void;
}

export class Subscriptions {
  readonly topics = new TopicSet();
  private readonly subscribers = new Map<Topic, Set<Subscriber>>();

  /** Adds a subscription. True: it is this node's first for the topic. */
  add(topic: Topic, subscriber: Subscriber): boolean {
    const existing = this.subscribers.get(topic);
    existing?.add(subscriber);
    if (existing !== undefined) return false;
    this.subscribers.set(topic, new Set([subscriber]));
    this.topics.add(topic);
    return true;
  }

  /** Removes a subscription. True: it was this node's last for the topic. */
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

  /** Delivers a message and returns how many clients got it. */
  deliver(topic: Topic, payload: Buffer, sender?: Subscriber): number {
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
    // All subscribers share one reply, so it takes memory only once while it waits for slow readers.
    const message: Reply = { kind: 'push', items: elements.map((element) => bulk(element)) };
    let count = 0;
    for (const subscriber of this.subscribers.get(topic) ?? [])
      if (subscriber.onMessage(topic, message, subscriber === sender)) count++;
    return count;
  }
}
