/**
 * A Pub/Sub topic is anything that clients can subscribe to: a channel, a channel pattern, a shard channel,
 * or the changes to keys with a given prefix. Each kind is a separate namespace that all databases share.
 *
 * A topic is represented as a string: one letter for the kind, followed by the name in latin1. This lets one
 * map hold all kinds, and lets nodes exchange topics without conversion.
 */

import type { ChannelKind } from '../../commands/server/session.js';
import { fromLatin1 } from '../../util/bytes.js';

export type Topic = string;

const KIND_LETTERS: Readonly<Record<ChannelKind, string>> = {
  channel: 'c',
  pattern: 'p',
  shard: 's',
  prefix: 'k',
};
const KINDS: ReadonlyMap<string, ChannelKind> = new Map(
  Object.entries(KIND_LETTERS).map(([kind, letter]) => [letter, kind as ChannelKind]),
);

export function toTopic(kind: ChannelKind, name: Buffer): Topic {
  return KIND_LETTERS[kind] + name.toString('latin1');
}

/** The channel on which a node tells Sentinel clients to connect to another address. */
export const SWITCH_MASTER_TOPIC = toTopic('channel', Buffer.from('+switch-master'));

export function isOfKind(topic: Topic, kind: ChannelKind): boolean {
  return topic.startsWith(KIND_LETTERS[kind]);
}

/** Returns the topic's kind, or undefined if the kind was introduced by a later version. */
export function topicKind(topic: Topic): ChannelKind | undefined {
  return KINDS.get(topic[0] ?? '');
}

export function topicName(topic: Topic): Buffer {
  return fromLatin1(topic.slice(1));
}

/**
 * Nodes announce how many subscribers a topic has as a further topic, which earlier releases ignore. It replaces the
 * previous number, and a topic without one has a single subscriber.
 */
export function toCountTopic(topic: Topic, count: number): Topic {
  return `#${count} ${topic}`;
}

export function parseCountTopic(
  announced: Topic,
): { readonly topic: Topic; readonly count: number } | undefined {
  const match = /^#(\d+) /.exec(announced);
  return match === null ? undefined : { topic: announced.slice(match[0].length), count: Number(match[1]) };
}
