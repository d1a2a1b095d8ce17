/**
 * Classes of key events that subscribers get: `notify-keyspace-events`, by Redis' letters.
 *
 * The node that leads a key's slot publishes its events, so all nodes must have the same setting: CONFIG SET on one node is sent to the others
 * (pubsub.ts), and the newest choice counts. It lasts until all nodes have been stopped.
 */
import { databaseNumber } from '../../cluster/databases.js';
import type { TableInfo } from '../../cluster/topology.js';
import type { ChannelMessage, KeyEvent, Notice } from '../../slot/model/txn.js';

/** `A` stands for these. */
const ALL_CLASSES = 'g$lshzxetd';
/** The other letters, in Redis' order: the channels that events go to, and classes that `A` leaves out. */
const OTHER_FLAGS = 'nKEm';

export class KeyspaceEventConfig {
  /** Called after `choose`; Channels sets it to inform the other nodes. */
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

  /** Whether any events are published. If not, they cost nothing. */
  get isOn(): boolean {
    return this.letters !== '';
  }

  /** Sets the classes for the whole cluster. `text` is valid. */
  setClusterWide(text: string): void {
    this.setLocal(text);
    this.onSet();
  }

  setLocal(text: string): void {
    this.letters = parseEventClasses(text) ?? '';
  }

  /** Messages to subscribers about an event; `table` is where it happened. */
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

function keyspaceMessage({ key, event }: KeyEvent, database: number): ChannelMessage {
  const channel = Buffer.concat([Buffer.from(`__keyspace@${database}__:`), key]);
  return { channel, payload: Buffer.from(event), isSharded: false };
}

function keyeventMessage({ key, event }: KeyEvent, database: number): ChannelMessage {
  return { channel: Buffer.from(`__keyevent@${database}__:${event}`), payload: key, isSharded: false };
}

/** The letters of a setting, with `A` expanded; undefined if one of them is unknown. */
export function parseEventClasses(text: string): string | undefined {
  const letters = text.replaceAll('A', ALL_CLASSES);
  return [...letters].every((letter) => (ALL_CLASSES + OTHER_FLAGS).includes(letter)) ? letters : undefined;
}
