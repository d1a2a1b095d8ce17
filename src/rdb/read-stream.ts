/**
 * Decodes Redis streams from RDB data, in all encodings since Redis 5. Fields in brackets were added in later
 * versions.
 *
 * - Nodes: a count, then for each node its first ID as a string and a listpack.
 * - Listpack: entry count, deleted count, number of fields, field names, 0, entries.
 * - Entry: flags, the ID as a delta from the node's ID, then either only the values or a count and
 *   field-value pairs, then its number of listpack elements.
 * - Metadata: length, last ID, [first ID, highest deleted ID, total entries added], consumer groups,
 *   [producers].
 * - Consumer group: name, last ID, [entries read], pending entries (ID, delivery time, delivery count),
 *   consumers (name, seen time, [active time], IDs), [released IDs].
 * - Producers: duration in seconds, maximum size, each producer's name and messages (name, ID), then the
 *   counts of added and duplicate entries.
 *
 * An ID is encoded as two integers, except in pending lists, where it is 16 raw bytes. Entries that consumers
 * released with XNACK are assigned to a placeholder consumer (`isReleasePlaceholder`).
 */

import { BigIntSet } from '../util/bigint-map.js';
import { plural } from '../util/plural.js';
import { readListpack } from './compact-encodings.js';
import { type Input, MalformedValue } from './input.js';
import { readLength, readLong, readString } from './strings.js';
import type {
  StreamConsumer,
  StreamEntry,
  StreamGroup,
  StreamMetadata,
  StreamPending,
  StreamProducers,
  ValuePart,
} from './value.js';

/** Entry flags. */
const DELETED = 1;
const SAME_FIELDS = 2;
const ID_BYTES = 16;

/** The optional fields that an encoding includes. */
export interface StreamLayout {
  readonly hasCounters: boolean;
  readonly hasActive: boolean;
  readonly hasProducers?: boolean;
  readonly hasReleased?: boolean;
}

export function readStream(input: Input, layout: StreamLayout): () => ValuePart | undefined {
  let remaining: number | undefined = readLength(input);
  let count = 0;
  return () => {
    if (remaining === undefined) return undefined;
    if (remaining === 0) {
      const metadata = input.atomically(() => readMetadata(input, layout));
      remaining = undefined;
      // Use the actual number of entries. Some Redis versions wrote an incorrect count, and Redis itself
      // loads such streams.
      return { kind: 'stream', entries: [], metadata: input.isLegacy ? metadata : { ...metadata, count } };
    }
    const entries = input.atomically(() => readNode(input));
    count += entries.length;
    remaining--;
    return { kind: 'stream', entries };
  };
}

function readNode(input: Input): readonly StreamEntry[] {
  const firstId = decodeRawId(readString(input));
  const elements = new ListpackCursor(input.readNested(readString(input), readListpack));
  elements.skip(2);
  const fields = elements.take(elements.count());
  elements.skip(1);
  const entries: StreamEntry[] = [];
  while (elements.remaining > 0) {
    const flags = elements.count();
    const id = addIdDelta(firstId, elements.number(), elements.number());
    const fieldsAndValues =
      (flags & SAME_FIELDS) === 0 ? elements.take(2 * elements.count()) : elements.takeValuesFor(fields);
    elements.skip(1);
    if ((flags & DELETED) === 0) entries.push({ id, fieldsAndValues });
  }
  return entries;
}

class ListpackCursor {
  private at = 0;

  constructor(private readonly all: readonly Buffer[]) {}

  get remaining(): number {
    return this.all.length - this.at;
  }

  take(count: number): readonly Buffer[] {
    if (count > this.remaining) throw new MalformedValue('a stream entry is truncated');
    this.at += count;
    return this.all.slice(this.at - count, this.at);
  }

  skip(count: number): void {
    this.take(count);
  }

  takeValuesFor(fields: readonly Buffer[]): readonly Buffer[] {
    const values = this.take(fields.length);
    return fields.flatMap((field, i) => [field, values[i]!]);
  }

  number(): bigint {
    const text = this.take(1)[0]!.toString('latin1');
    if (!/^-?\d{1,20}$/.test(text)) throw new MalformedValue('expected an integer in a stream node');
    return BigInt(text);
  }

  count(): number {
    const count = this.number();
    if (count < 0n || count > 0xffffffffn)
      throw new MalformedValue(`invalid count ${count} in a stream node`);
    return Number(count);
  }
}

const SEQUENCE_BITS = 64n;

/** Adds a delta to a stream ID. The milliseconds and the sequence number each wrap around at 64 bits. */
function addIdDelta(id: bigint, ms: bigint, sequence: bigint): bigint {
  return composeId(BigInt.asUintN(64, (id >> SEQUENCE_BITS) + ms), BigInt.asUintN(64, id + sequence));
}

function composeId(ms: bigint, sequence: bigint): bigint {
  return (ms << SEQUENCE_BITS) | sequence;
}

function decodeRawId(bytes: Buffer): bigint {
  if (bytes.length !== ID_BYTES)
    throw new MalformedValue(`invalid stream ID of ${plural(bytes.length, 'byte')}`);
  return composeId(bytes.readBigUInt64BE(0), bytes.readBigUInt64BE(8));
}

function readRawId(input: Input): bigint {
  return decodeRawId(input.take(ID_BYTES));
}

function readId(input: Input): bigint {
  return composeId(readLong(input), readLong(input));
}

function readMetadata(input: Input, layout: StreamLayout): StreamMetadata {
  const count = readLength(input);
  const lastId = readId(input);
  const counters = layout.hasCounters
    ? { firstId: readId(input), maxDeletedId: readId(input), entriesAdded: readLong(input) }
    : undefined;
  const groups = readList(input, (from) => readGroup(from, layout));
  return { count, lastId, counters, groups, ...(layout.hasProducers && { producers: readProducers(input) }) };
}

function readProducers(input: Input): StreamProducers {
  const seconds = readLength(input);
  const messagesMax = readLength(input);
  const messages = readList(input, () => {
    const producer = readString(input);
    return readList(input, () => ({ producer, name: readString(input), id: readId(input) }));
  }).flat();
  readLong(input);
  readLong(input);
  return { seconds, messagesMax, messages };
}

function readGroup(input: Input, layout: StreamLayout): StreamGroup {
  const group: StreamGroup = {
    name: readString(input),
    lastId: readId(input),
    entriesRead: layout.hasCounters ? BigInt.asIntN(64, readLong(input)) : undefined,
    pending: readList(input, readPending),
    consumers: readList(input, (from) => readConsumer(from, layout)),
  };
  const releasedIds = layout.hasReleased ? readList(input, readRawId) : [];
  return releasedIds.length === 0 ? group : withReleasedEntries(group, releasedIds);
}

function withReleasedEntries(group: StreamGroup, ids: readonly bigint[]): StreamGroup {
  const released = new BigIntSet(ids);
  const [existing] = group.consumers.filter(({ name }) => name.length === 0);
  const placeholder = {
    name: NO_NAME,
    seenMs: 0,
    activeMs: undefined,
    ids: [...(existing?.ids ?? []), ...ids],
  };
  return {
    ...group,
    pending: group.pending.map((item) => (released.has(item.id) ? { ...item, deliveredMs: 0 } : item)),
    consumers: [...group.consumers.filter((item) => item !== existing), placeholder],
  };
}

const NO_NAME = Buffer.alloc(0);

function readPending(input: Input): StreamPending {
  const id = readRawId(input);
  const deliveredMs = readTime(input) ?? 0;
  return { id, deliveredMs, deliveries: BigInt.asIntN(64, readLong(input)) };
}

function readConsumer(input: Input, { hasActive }: StreamLayout): StreamConsumer {
  const name = readString(input);
  const seenMs = readTime(input) ?? 0;
  const activeMs = hasActive ? readTime(input) : seenMs;
  return { name, seenMs, activeMs, ids: readList(input, readRawId) };
}

/** Reads a timestamp. Returns undefined for -1, which means never. */
function readTime(input: Input): number | undefined {
  const timeMs = Number(input.take(8).readBigInt64LE());
  if (!Number.isSafeInteger(timeMs) || timeMs < -1) throw new MalformedValue(`invalid timestamp ${timeMs}`);
  return timeMs === -1 ? undefined : timeMs;
}

function readList<Result>(input: Input, read: (input: Input) => Result): Result[] {
  const all: Result[] = [];
  for (let remaining = readLength(input); remaining > 0; remaining--) {
    input.charge(0);
    all.push(read(input));
  }
  return all;
}
