/**
 * The wire format of the Pub/Sub frames between nodes. A node sends its clients' topics on the request
 * stream, and receives the messages for them on the reply stream of the same connection.
 *
 * Each frame starts with `u8 80 | u8 kind`. The rest depends on the kind, where `[...]` repeats until the end
 * of the frame:
 * - `topics`: `varint number | u8 isFirst | [u8 isAdded | bytes topic]`. Announces subscription changes under
 *   a sequence number. `isFirst` starts a new full list.
 * - `topicsAck`: `varint number`. Acknowledges all `topics` frames up to this sequence number.
 * - `message`: `varint id | bytes topic | bytes payload`. If `id` is 0, no receiver count is requested.
 * - `countRequest`: `varint id | [bytes topic]`. Requests the number of subscribers to each topic.
 * - `counts`: `varint id | [varint count]`. Returns the number of receivers of a message, or of subscribers
 *   to each topic.
 * - `classes`: `varint atMs | text letters`. Carries `notify-keyspace-events` and the time at which it was
 *   set (request stream).
 * - `invalidate`: `varint flags | text writer | [bytes key]`. Invalidates keys that the session `writer`
 *   changed (reply stream). Flag 1 addresses prefix trackers instead of readers of the keys, and flag 2 means
 *   all keys. With flag 4, `varint database` follows the flags.
 * - `entryMessage`: `varint groupId | varint term | varint index | bytes topic | bytes payload`. A message from
 *   a log entry, which more than one node may send. Used from feature level 7.
 * - `resume`: `varint requestId | varint backlogId | varint seq`. Requests the messages after a position in the
 *   peer's backlog (request stream). This kind, the next two and flag 4 are used from feature level 8.
 * - `position`: `varint requestId | varint backlogId | varint seq | [varint lostAgeMs]`. States that the following
 *   messages come after `seq`. If messages had to be skipped, `lostAgeMs` is the age of the newest of them.
 * - `sequenced`: `varint seq | varint ageMs | bytes frame`. Wraps a `message` or an `entryMessage`.
 *
 * The first byte distinguishes these frames from forwarded requests (node/routing/wire.ts). Peers at feature
 * level 1 do not support them, and are sent none.
 */
import { ByteReader, ByteWriter, FormatError } from '../../util/bytes.js';
import type { EntryId } from './duplicate-filter.js';
import type { Topic } from './topic.js';

const TAG = 80;
/** The flags of an `invalidate` frame. */
const FLAGS = { broadcast: 1, allKeys: 2, database: 4 } as const;

export interface TopicChange {
  readonly topic: Topic;
  readonly isAdded: boolean;
}

export interface BacklogPosition {
  /** Identifies a `resume` frame. The `position` frames that answer it repeat its id. */
  readonly requestId: number;
  /** Identifies the publisher's process, because sequence numbers restart with it. */
  readonly backlogId: number;
  readonly seq: number;
}

export type PubSubFrame =
  | ({ readonly kind: 'resume' } & BacklogPosition)
  | ({ readonly kind: 'position'; readonly lostAgeMs?: number | undefined } & BacklogPosition)
  | { readonly kind: 'sequenced'; readonly seq: number; readonly ageMs: number; readonly payload: Buffer }
  | {
      readonly kind: 'topics';
      readonly number: number;
      readonly isFirst: boolean;
      readonly changes: readonly TopicChange[];
    }
  | { readonly kind: 'topicsAck'; readonly number: number }
  | { readonly kind: 'message'; readonly id: number; readonly topic: Topic; readonly payload: Buffer }
  | {
      readonly kind: 'entryMessage';
      readonly entry: EntryId;
      readonly topic: Topic;
      readonly payload: Buffer;
    }
  | { readonly kind: 'countRequest'; readonly id: number; readonly topics: readonly Topic[] }
  | { readonly kind: 'classes'; readonly atMs: number; readonly letters: string }
  | {
      readonly kind: 'invalidate';
      /**
       * Set if the invalidation is for subscribers to a key prefix (BCAST), rather than for connections that
       * read the keys.
       */
      readonly isBroadcast: boolean;
      readonly writer: string;
      /** The number that selects the table of the keys, if it is known. */
      readonly database?: number | undefined;
      /** The changed keys, or undefined if any key may have changed. */
      readonly names: readonly string[] | undefined;
    }
  | { readonly kind: 'counts'; readonly id: number; readonly counts: readonly number[] };

/** The index of each kind is its code on the wire, so only append to this list. */
const KINDS: readonly PubSubFrame['kind'][] = [
  'topics',
  'topicsAck',
  'message',
  'countRequest',
  'counts',
  'classes',
  'invalidate',
  'entryMessage',
  'resume',
  'position',
  'sequenced',
];

export function encodePubSubFrame(frame: PubSubFrame): Buffer {
  const size =
    ('topic' in frame ? frame.topic.length : 0) + ('payload' in frame ? frame.payload.length : 0) + 64;
  const out = new ByteWriter(size).u8(TAG).u8(KINDS.indexOf(frame.kind));
  switch (frame.kind) {
    case 'topics':
      out.varint(frame.number).u8(frame.isFirst ? 1 : 0);
      for (const { topic, isAdded } of frame.changes) writeTopic(out.u8(isAdded ? 1 : 0), topic);
      break;
    case 'topicsAck':
      out.varint(frame.number);
      break;
    case 'message':
      writeTopic(out.varint(frame.id), frame.topic).bytes(frame.payload);
      break;
    case 'entryMessage':
      out.varint(frame.entry.groupId).varint(frame.entry.term).varint(frame.entry.index);
      writeTopic(out, frame.topic).bytes(frame.payload);
      break;
    case 'countRequest':
      out.varint(frame.id);
      for (const topic of frame.topics) writeTopic(out, topic);
      break;
    case 'invalidate':
      out.varint(
        (frame.isBroadcast ? FLAGS.broadcast : 0) |
          (frame.names === undefined ? FLAGS.allKeys : 0) |
          (frame.database === undefined ? 0 : FLAGS.database),
      );
      if (frame.database !== undefined) out.varint(frame.database);
      out.text(frame.writer);
      for (const name of frame.names ?? []) writeTopic(out, name);
      break;
    case 'resume':
    case 'position':
      out.varint(frame.requestId).varint(frame.backlogId).varint(frame.seq);
      if (frame.kind === 'position' && frame.lostAgeMs !== undefined) out.varint(frame.lostAgeMs);
      break;
    case 'sequenced':
      out.varint(frame.seq).varint(frame.ageMs).bytes(frame.payload);
      break;
    case 'classes':
      out.varint(frame.atMs).text(frame.letters);
      break;
    case 'counts':
      out.varint(frame.id);
      for (const count of frame.counts) out.varint(count);
  }
  return out.finish();
}

export function decodePubSubFrame(bytes: Buffer): PubSubFrame {
  const input = new ByteReader(bytes, 1);
  const kind = KINDS[input.u8()];
  const number = input.varint();
  switch (kind) {
    case 'topics': {
      const isFirst = input.u8() === 1;
      const changes = readUntilEnd(input, () => ({ isAdded: input.u8() === 1, topic: input.latin1() }));
      return { kind, number, isFirst, changes };
    }
    case 'topicsAck':
      return { kind, number };
    case 'message':
      return { kind, id: number, topic: input.latin1(), payload: input.bytes() };
    case 'entryMessage': {
      const entry = { groupId: number, term: input.varint(), index: input.varint() };
      return { kind, entry, topic: input.latin1(), payload: input.bytes() };
    }
    case 'countRequest':
      return { kind, id: number, topics: readUntilEnd(input, () => input.latin1()) };
    case 'invalidate': {
      const database = number & FLAGS.database ? input.varint() : undefined;
      const writer = input.text();
      const names = number & FLAGS.allKeys ? undefined : readUntilEnd(input, () => input.latin1());
      return { kind, isBroadcast: (number & FLAGS.broadcast) !== 0, database, writer, names };
    }
    case 'resume':
      return { kind, requestId: number, backlogId: input.varint(), seq: input.varint() };
    case 'position': {
      const position = { requestId: number, backlogId: input.varint(), seq: input.varint() };
      return { kind, ...position, lostAgeMs: input.remaining > 0 ? input.varint() : undefined };
    }
    case 'sequenced':
      return { kind, seq: number, ageMs: input.varint(), payload: input.bytes() };
    case 'classes':
      return { kind, atMs: number, letters: input.text() };
    case 'counts':
      return { kind, id: number, counts: readUntilEnd(input, () => input.varint()) };
    default:
      throw new FormatError('unknown Pub/Sub frame kind');
  }
}

function writeTopic(out: ByteWriter, topic: Topic): ByteWriter {
  return out.varint(topic.length).rawLatin1(topic);
}

function readUntilEnd<T>(input: ByteReader, readItem: () => T): T[] {
  const items: T[] = [];
  while (input.remaining > 0) items.push(readItem());
  return items;
}
