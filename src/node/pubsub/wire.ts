/**
 * The wire format of the Pub/Sub frames between nodes. A node sends its clients' topics on the request
 * stream, and receives the messages for them on the reply stream of the same connection.
 */
import { messageCodec } from '../../cluster/peer-messages.js';
import {
  bool,
  bytes,
  type Layout,
  latin1,
  list,
  optional,
  struct,
  text,
  union,
  type ValueOf,
  varint,
} from '../../util/layout.js';

interface Invalidation {
  /** Set if it is for subscribers to a key prefix (BCAST), rather than for connections that read the keys. */
  readonly isBroadcast: boolean;
  /** The session that changed the keys. */
  readonly writer: string;
  /** The number that selects the table of the keys, if it is known. */
  readonly database?: number | undefined;
  /** The changed keys, or undefined if any key may have changed. */
  readonly names: readonly string[] | undefined;
}

const [BROADCAST, ALL_KEYS, HAS_DATABASE] = [1, 2, 4];
const NAMES = list(latin1, 'untilEnd');

const INVALIDATION: Layout<Invalidation> = {
  write(out, { isBroadcast, writer, database, names }) {
    const flags = (isBroadcast ? BROADCAST : 0) | (names === undefined ? ALL_KEYS : 0);
    if (database === undefined) out.varint(flags);
    else out.varint(flags | HAS_DATABASE).varint(database);
    NAMES.write(out.text(writer), names ?? []);
  },
  read(input) {
    const flags = input.varint();
    const database = flags & HAS_DATABASE ? input.varint() : undefined;
    const writer = input.text();
    const names = flags & ALL_KEYS ? undefined : NAMES.read(input);
    return { isBroadcast: (flags & BROADCAST) !== 0, database, writer, names };
  },
};

const TOPIC_CHANGE = struct({ isAdded: bool, topic: latin1 });
const ENTRY_ID = struct({ groupId: varint, term: varint, index: varint });
const POSITION = {
  /** Identifies a `resume` frame. The `position` frames that answer it repeat its id. */
  requestId: varint,
  /** Identifies the publisher's process, because sequence numbers restart with it. */
  backlogId: varint,
  seq: varint,
};

const FRAME = union({
  /** Announces subscription changes under a sequence number. `isFirst` starts a new full list. */
  topics: struct({ number: varint, isFirst: bool, changes: list(TOPIC_CHANGE, 'untilEnd') }),
  /** Acknowledges all `topics` frames up to this sequence number. */
  topicsAck: struct({ number: varint }),
  /** If `id` is 0, no receiver count is requested. */
  message: struct({ id: varint, topic: latin1, payload: bytes }),
  countRequest: struct({ id: varint, topics: NAMES }),
  /** The number of receivers of a message, or of subscribers to each topic of a `countRequest`. */
  counts: struct({ id: varint, counts: list(varint, 'untilEnd') }),
  /** Carries `notify-keyspace-events` and the time at which it was set. */
  classes: struct({ atMs: varint, letters: text }),
  invalidate: INVALIDATION,
  /** A message from a log entry, which more than one node may send. */
  entryMessage: struct({ entry: ENTRY_ID, topic: latin1, payload: bytes }),
  /** Requests the messages after a position in the peer's backlog. */
  resume: struct(POSITION),
  /** The following messages come after `seq`. If some had to be skipped, `lostAgeMs` is the age of the newest. */
  position: struct({ ...POSITION, lostAgeMs: optional(varint, 'trailing') }),
  /** Wraps an encoded `message` or `entryMessage`. */
  sequenced: struct({ seq: varint, ageMs: varint, payload: bytes }),
});

export type TopicChange = ValueOf<typeof TOPIC_CHANGE>;
export type BacklogPosition = Readonly<Record<keyof typeof POSITION, number>>;
export type PubSubFrame = ValueOf<typeof FRAME>;

export const [encodePubSubFrame, decodePubSubFrame] = messageCodec('pubsub', FRAME, {
  isExtensible: true,
  capacity: (frame) =>
    ('topic' in frame ? frame.topic.length : 0) + ('payload' in frame ? frame.payload.length : 0) + 64,
});
