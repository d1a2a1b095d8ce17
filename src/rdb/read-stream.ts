/**
 * Reads streams as Redis wrote them from version 5 on.
 *
 *   nodes       length | each: string, the first id of it | string, a listpack
 *   listpack    entries | deleted entries | n | n names of fields | 0 | entries
 *   entry       flags | ms and sequence beyond the node's | values, or n, fields and values by turns | count of its elements
 *   rest        entries | last id | [first id | highest deleted id | entries ever added] | groups | [producers]
 *   group       name | last id | [entries read] | pending: id, time, deliveries | consumers: name, seen, [active], ids | [given back: ids]
 *   producers   seconds, entries | each: name, what it sent: name, id | entries added, and sent twice
 *
 * What stands in brackets came with later versions. An id is two numbers; of pending entries 16 bytes.
 *
 * Entries that consumers released with XNACK are assigned to a placeholder consumer (`isReleasePlaceholder`).
 */
import { readListpack } from './compact-encodings.js';
import { type Input, MalformedValue } from './input.js';
import { readLength, readLong, readString } from './strings.js';
import type {
  Part,
  StreamConsumer,
  StreamEntry,
  StreamGroup,
  StreamPending,
  StreamProducers,
  StreamRest,
} from './value.js';

/** Flags of an entry. */
const DELETED = 1;
const SAME_FIELDS = 2;
const ID_BYTES = 16;

/** Which of the bracketed parts the layout has. */
export interface StreamLayout {
  readonly hasCounters: boolean;
  readonly hasActive: boolean;
  readonly hasProducers?: boolean;
  readonly hasGivenBack?: boolean;
}

export function readStream(input: Input, layout: StreamLayout): () => Part | undefined {
  let left: number | undefined = readLength(input);
  let count = 0;
  return () => {
    if (left === undefined) return undefined;
    if (left === 0) {
      const rest = input.whole(() => readRest(input, layout));
      left = undefined;
      // Some versions counted wrongly, and Redis itself loads that.
      return { kind: 'stream', entries: [], rest: input.asBefore ? rest : { ...rest, count } };
    }
    const entries = input.whole(() => readNode(input));
    count += entries.length;
    left--;
    return { kind: 'stream', entries };
  };
}

function readNode(input: Input): readonly StreamEntry[] {
  const firstId = rawId(readString(input));
  const elements = new Elements(input.inside(readString(input), readListpack));
  elements.skip(2);
  const fields = elements.take(elements.count());
  elements.skip(1);
  const entries: StreamEntry[] = [];
  while (elements.left > 0) {
    const flags = elements.count();
    const id = idBeyond(firstId, elements.number(), elements.number());
    const words =
      (flags & SAME_FIELDS) === 0 ? elements.take(2 * elements.count()) : elements.valuesOf(fields);
    elements.skip(1);
    if ((flags & DELETED) === 0) entries.push({ id, words });
  }
  return entries;
}

class Elements {
  private at = 0;

  constructor(private readonly all: readonly Buffer[]) {}

  get left(): number {
    return this.all.length - this.at;
  }

  take(count: number): readonly Buffer[] {
    if (count > this.left) throw new MalformedValue('an entry that ends too early');
    this.at += count;
    return this.all.slice(this.at - count, this.at);
  }

  skip(count: number): void {
    this.take(count);
  }

  valuesOf(fields: readonly Buffer[]): readonly Buffer[] {
    const values = this.take(fields.length);
    return fields.flatMap((field, i) => [field, values[i]!]);
  }

  number(): bigint {
    const text = this.take(1)[0]!.toString('latin1');
    if (!/^-?\d{1,20}$/.test(text)) throw new MalformedValue('no number where one must be');
    return BigInt(text);
  }

  count(): number {
    const count = this.number();
    if (count < 0n || count > 0xffffffffn) throw new MalformedValue(`a count of ${count}`);
    return Number(count);
  }
}

const HALF = 64n;

/** Milliseconds and sequence wrap separately, each at 64 bits. */
function idBeyond(id: bigint, ms: bigint, sequence: bigint): bigint {
  return idOf(BigInt.asUintN(64, (id >> HALF) + ms), BigInt.asUintN(64, id + sequence));
}

function idOf(ms: bigint, sequence: bigint): bigint {
  return (ms << HALF) | sequence;
}

function rawId(bytes: Buffer): bigint {
  if (bytes.length !== ID_BYTES) throw new MalformedValue(`an id of ${bytes.length} bytes`);
  return idOf(bytes.readBigUInt64BE(0), bytes.readBigUInt64BE(8));
}

function readRawId(input: Input): bigint {
  return rawId(input.take(ID_BYTES));
}

function readId(input: Input): bigint {
  return idOf(readLong(input), readLong(input));
}

function readRest(input: Input, layout: StreamLayout): StreamRest {
  const count = readLength(input);
  const lastId = readId(input);
  const counters = layout.hasCounters
    ? { firstId: readId(input), maxDeletedId: readId(input), entriesAdded: readLong(input) }
    : undefined;
  const groups = readMany(input, (from) => readGroup(from, layout));
  return { count, lastId, counters, groups, ...(layout.hasProducers && { producers: readProducers(input) }) };
}

function readProducers(input: Input): StreamProducers {
  const seconds = readLength(input);
  const messagesMax = readLength(input);
  const messages = readMany(input, () => {
    const producer = readString(input);
    return readMany(input, () => ({ producer, name: readString(input), id: readId(input) }));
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
    pending: readMany(input, readPending),
    consumers: readMany(input, (from) => readConsumer(from, layout)),
  };
  const givenBack = layout.hasGivenBack ? readMany(input, readRawId) : [];
  return givenBack.length === 0 ? group : withGivenBack(group, givenBack);
}

function withGivenBack(group: StreamGroup, ids: readonly bigint[]): StreamGroup {
  const free = new Set(ids);
  const [own] = group.consumers.filter(({ name }) => name.length === 0);
  const nameless = { name: NO_NAME, seenMs: 0, activeMs: undefined, ids: [...(own?.ids ?? []), ...ids] };
  return {
    ...group,
    pending: group.pending.map((one) => (free.has(one.id) ? { ...one, deliveredMs: 0 } : one)),
    consumers: [...group.consumers.filter((one) => one !== own), nameless],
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
  return { name, seenMs, activeMs, ids: readMany(input, readRawId) };
}

/** A time; undefined for -1, which stands for never. */
function readTime(input: Input): number | undefined {
  const timeMs = Number(input.take(8).readBigInt64LE());
  if (!Number.isSafeInteger(timeMs) || timeMs < -1) throw new MalformedValue(`a time of ${timeMs}`);
  return timeMs === -1 ? undefined : timeMs;
}

function readMany<Result>(input: Input, read: (input: Input) => Result): Result[] {
  const all: Result[] = [];
  for (let left = readLength(input); left > 0; left--) {
    input.charge(0);
    all.push(read(input));
  }
  return all;
}
