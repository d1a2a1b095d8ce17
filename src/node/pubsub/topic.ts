/**
 * A topic that clients can listen to: a channel, a pattern of channels, a sharded channel, or changes of keys with a prefix. Each kind is a
 * namespace of its own, the same for all databases.
 *
 * A topic is a string: a letter for the kind, then the name in latin1. So one map holds all kinds, and nodes send topics to each other
 * as they are.
 */

import type { ChannelKind } from '../../commands/server/session.js';
import { unpacked } from '../../util/bytes.js';

export type Topic = string;

const LETTERS: Readonly<Record<ChannelKind, string>> = {
  channel: 'c',
  pattern: 'p',
  shard: 's',
  prefix: 'k',
};
const KINDS: ReadonlyMap<string, ChannelKind> = new Map(
  Object.entries(LETTERS).map(([kind, letter]) => [letter, kind as ChannelKind]),
);

export function topicOf(kind: ChannelKind, name: Buffer): Topic {
  return LETTERS[kind] + name.toString('latin1');
}

export function isOfKind(topic: Topic, kind: ChannelKind): boolean {
  return topic.startsWith(LETTERS[kind]);
}

/** The topic's kind; undefined if only a later version knows it. */
export function kindOf(topic: Topic): ChannelKind | undefined {
  return KINDS.get(topic[0] ?? '');
}

export function nameOf(topic: Topic): Buffer {
  return unpacked(topic.slice(1));
}
