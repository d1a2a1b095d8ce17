/**
 * Which clients of this node listen to which channels, and the delivery of messages to them.
 *
 * A subscriber gets a message once for its channel and once for each of its patterns that matches, as in Redis.
 */

import { bulk, type Reply } from '../../resp/reply.js';
import { invariant } from '../../util/assert.js';
import { ownBytes } from '../../util/bytes.js';
import { isOfKind, nameOf, type Topic } from './topic.js';
import { Topics } from './topic-set.js';
import { namesUnder } from './tracking-table.js';

export interface Subscriber {
  /** Gives the subscriber a message; `isOwn`: it sent the message itself. False: it doesn't get messages of this topic yet. */
  hear(topic: Topic, message: Reply, isOwn: boolean): boolean;
  /** For subscribers to prefixes of keys: these keys may have changed; undefined: all. */
  dropCopies?(names: readonly string[] | undefined, writer: string): void;
}

export class Subscriptions {
  readonly topics = new Topics();
  private readonly subscribers = new Map<Topic, Set<Subscriber>>();

  /** Adds a subscription. True: it is this node's first for the topic. */
  add(topic: Topic, subscriber: Subscriber): boolean {
    const known = this.subscribers.get(topic);
    known?.add(subscriber);
    if (known !== undefined) return false;
    this.subscribers.set(topic, new Set([subscriber]));
    this.topics.add(topic);
    return true;
  }

  /** Removes a subscription. True: it was this node's last for the topic. */
  remove(topic: Topic, subscriber: Subscriber): boolean {
    const left = this.subscribers.get(topic);
    if (left === undefined || !left.delete(subscriber) || left.size > 0) return false;
    this.subscribers.delete(topic);
    this.topics.delete(topic);
    const [listed, heard] = [this.topics.size, this.subscribers.size];
    invariant(listed === heard, 'peers are sent other topics than clients listen to', { listed, heard });
    return true;
  }

  countOf(topic: Topic): number {
    return this.subscribers.get(topic)?.size ?? 0;
  }

  /** Delivers a message and returns how many clients got it. */
  deliver(topic: Topic, payload: Buffer, sender?: Subscriber): number {
    const isHeard = this.topics.has(topic);
    const patterns = this.topics.matching(topic);
    if (!isHeard && patterns.length === 0) return 0;
    const [name, own] = [nameOf(topic), ownBytes(payload)];
    const word = isOfKind(topic, 'shard') ? 'smessage' : 'message';
    let count = isHeard ? this.tell(topic, sender, word, name, own) : 0;
    for (const pattern of patterns)
      count += this.tell(pattern, sender, 'pmessage', nameOf(pattern), name, own);
    return count;
  }

  keysChanged(names: readonly string[] | undefined, writer: string): void {
    for (const topic of this.topics.prefixes) {
      const own = names && namesUnder(topic, names);
      if (own?.length === 0) continue;
      for (const subscriber of this.subscribers.get(topic) ?? []) subscriber.dropCopies?.(own, writer);
    }
  }

  private tell(topic: Topic, sender: Subscriber | undefined, ...words: readonly (string | Buffer)[]): number {
    // All subscribers share one reply, so it takes memory only once while it waits for slow readers.
    const message: Reply = { kind: 'push', items: words.map((word) => bulk(word)) };
    let count = 0;
    for (const subscriber of this.subscribers.get(topic) ?? [])
      if (subscriber.hear(topic, message, subscriber === sender)) count++;
    return count;
  }
}
