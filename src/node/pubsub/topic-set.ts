/**
 * The set of Pub/Sub topics that a connection or a node is subscribed to. It matches a message's channel
 * against the set, both by name and by pattern.
 */

import type { ChannelKind } from '../../commands/server/session.js';
import { globMatches } from '../../commands/util/glob.js';
import { unpooledCopy } from '../../util/bytes.js';
import { sumOf } from '../../util/lists.js';
import { isOfKind, type Topic, toCountTopic, topicKind, topicName } from './topic.js';

export class TopicSet {
  /** Number of topics of each kind. */
  readonly counts: Readonly<Record<ChannelKind, number>>;
  private readonly sizes = { channel: 0, pattern: 0, shard: 0, prefix: 0 };
  private readonly all = new Set<Topic>();
  private readonly patterns = new Map<Topic, Buffer>();
  /** The topics that have several subscribers, with their number. */
  private readonly shared = new Map<Topic, number>();
  /** The topics that are key prefixes. */
  readonly prefixes = new Set<Topic>();

  constructor() {
    this.counts = this.sizes;
  }

  get size(): number {
    return this.all.size;
  }

  add(topic: Topic): void {
    const kind = topicKind(topic);
    if (kind === undefined || this.all.has(topic)) return;
    this.all.add(topic);
    this.sizes[kind]++;
    if (kind === 'pattern') this.patterns.set(topic, unpooledCopy(topicName(topic)));
    if (kind === 'prefix') this.prefixes.add(topic);
  }

  delete(topic: Topic): void {
    if (!this.all.delete(topic)) return;
    this.sizes[topicKind(topic)!]--;
    this.patterns.delete(topic);
    this.prefixes.delete(topic);
    this.shared.delete(topic);
  }

  setSubscriberCount(topic: Topic, count: number): void {
    if (count > 1 && this.all.has(topic)) this.shared.set(topic, count);
    else this.shared.delete(topic);
  }

  /** Returns how many times a message would be delivered. */
  countReceivers(topic: Topic): number {
    const countOf = (subscribed: Topic): number => this.shared.get(subscribed) ?? 1;
    return (this.all.has(topic) ? countOf(topic) : 0) + sumOf(this.matchingPatterns(topic), countOf);
  }

  /** Like the iterator, but includes the numbers of subscribers. */
  *announcements(): Iterator<Topic> {
    for (const topic of this.all) {
      yield topic;
      const count = this.shared.get(topic);
      if (count !== undefined) yield toCountTopic(topic, count);
    }
  }

  has(topic: Topic): boolean {
    return this.all.has(topic);
  }

  /** Includes topics that are added during the iteration. */
  [Symbol.iterator](): IterableIterator<Topic> {
    return this.all.values();
  }

  /** Returns the patterns that match the topic of a message. Patterns never match a shard channel. */
  matchingPatterns(topic: Topic): readonly Topic[] {
    if (this.patterns.size === 0 || !isOfKind(topic, 'channel')) return NONE;
    const name = topicName(topic);
    const matched: Topic[] = [];
    for (const [pattern, glob] of this.patterns) if (globMatches(glob, name)) matched.push(pattern);
    return matched;
  }

  matches(topic: Topic): boolean {
    return this.all.has(topic) || this.matchingPatterns(topic).length > 0;
  }
}

const NONE: readonly Topic[] = [];
