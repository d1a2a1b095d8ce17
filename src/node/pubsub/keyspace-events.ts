/**
 * Keyspace notifications: holds the `notify-keyspace-events` setting, in Redis' letters, and turns key events
 * into Pub/Sub messages.
 *
 * A key's events are published by the node that leads its slot, so all nodes must have the same setting.
 * CONFIG SET on one node is therefore sent to the others (node/pubsub/pubsub.ts), and the most recent value
 * wins. It stays in effect until all nodes have been stopped.
 */
import { databaseNumber } from '../../cluster/databases.js';
import type { TableInfo } from '../../cluster/topology.js';
import type { ChannelMessage, KeyEvent, Notice } from '../../slot/model/txn.js';
import { type Topic, toTopic } from './topic.js';

/** The classes that the alias `A` expands to. */
const ALL_CLASSES = 'g$lshzxetd';
/**
 * The remaining letters, in Redis' order. They select the channels that events are published on, and the
 * classes that `A` does not include.
 */
const OTHER_FLAGS = 'nKEm';
const EVENT_TOPIC_PREFIX = toTopic('channel', Buffer.from('__key'));

export class KeyspaceEventConfig {
  /** Called after `setClusterWide`. `PubSub` sets it in order to notify the other nodes. */
  onSet: () => void = () => {};
  private letters: string;

  constructor(configured = '') {
    this.letters = parseEventClasses(configured) ?? '';
  }

  get text(): string {
    const others = [...OTHER_FLAGS].filter((letter) => this.letters.includes(letter)).join('');
    const isAll = [...ALL_CLASSES].every((letter) => this.letters.includes(letter));
    return (
      (isAll ? 'A' : [...ALL_CLASSES].filter((letter) => this.letters.includes(letter)).join('')) + others
    );
  }

  /** Whether any events are published. Disabled events have no cost. */
  get isOn(): boolean {
    return this.letters !== '';
  }

  /** Sets the event classes for the entire cluster. `text` must be valid. */
  setClusterWide(text: string): void {
    this.setLocal(text);
    this.onSet();
  }

  setLocal(text: string): void {
    this.letters = parseEventClasses(text) ?? '';
  }

  /**
   * Returns the messages to publish for a notice, which is either a ready Pub/Sub message or a key event.
   * `table` is the table (Redis database) in which the event occurred.
   */
  messagesFor(notice: Notice, table: TableInfo | undefined): readonly ChannelMessage[] {
    if (!('event' in notice)) return [notice];
    if (!this.letters.includes(notice.eventClass) || table === undefined) return [];
    const database = databaseNumber(table) ?? table.tableId;
    return [
      ...(this.letters.includes('K') ? [keyspaceMessage(notice, database)] : []),
      ...(this.letters.includes('E') ? [keyeventMessage(notice, database)] : []),
    ];
  }
}

/** Returns the database whose events are published on a topic, or undefined for any other topic. */
export function databaseOfTopic(topic: Topic): number | undefined {
  if (!topic.startsWith(EVENT_TOPIC_PREFIX)) return undefined;
  const number = /^(?:space|event)@(\d+)__:/.exec(topic.slice(EVENT_TOPIC_PREFIX.length))?.[1];
  return number === undefined ? undefined : Number(number);
}

function keyspaceMessage({ key, event }: KeyEvent, database: number): ChannelMessage {
  const channel = Buffer.concat([Buffer.from(`__keyspace@${database}__:`), key]);
  return { channel, payload: Buffer.from(event), isSharded: false };
}

function keyeventMessage({ key, event }: KeyEvent, database: number): ChannelMessage {
  return { channel: Buffer.from(`__keyevent@${database}__:${event}`), payload: key, isSharded: false };
}

/** Returns the letters of a setting with `A` expanded, or undefined if a letter is unknown. */
export function parseEventClasses(text: string): string | undefined {
  const letters = text.replaceAll('A', ALL_CLASSES);
  return [...letters].every((letter) => (ALL_CLASSES + OTHER_FLAGS).includes(letter)) ? letters : undefined;
}
