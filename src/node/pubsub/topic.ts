/**
 * A topic that clients can listen to: a channel, a pattern of channels, a sharded channel, or changes of keys with a prefix. Each kind is a
 * namespace of its own, the same for all databases.
 *
 * A topic is a string: a letter for the kind, then the name in latin1. So one map holds all kinds, and nodes send topics to each other
 * as they are.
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

export function isOfKind(topic: Topic, kind: ChannelKind): boolean {
  return topic.startsWith(KIND_LETTERS[kind]);
}

/** The topic's kind; undefined if only a later version knows it. */
export function topicKind(topic: Topic): ChannelKind | undefined {
  return KINDS.get(topic[0] ?? '');
}

export function topicName(topic: Topic): Buffer {
  return fromLatin1(topic.slice(1));
}
