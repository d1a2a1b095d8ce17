/**
 * Reads a value in any of the encodings that Redis wrote up to 8.10, and Valkey up to 9.1, part by part.
 *
 * A part is at most what one of Redis' compact layouts holds, or so many elements. So no collection has to be in memory whole, nor must all its
 * bytes have arrived: where they end too early the reader throws ShortInput, and goes on from there when it is called again.
 */

import { parseDouble } from '../resp/number.js';
import { pushAll } from '../util/lists.js';
import { readIntset, readListpack, readZiplist, readZipmap } from './compact-encodings.js';
import type { DumpPayload } from './dump-payload.js';
import { Input, MalformedValue, ShortInput } from './input.js';
import { MODULE_TYPE, readModuleValue } from './module-value.js';
import { TEMPLATE_HASHES, type Templates } from './read-hash-template.js';
import { readStream } from './read-stream.js';
import { readLength, readString } from './strings.js';
import { type Field, KEY_EXPIRY_MS_MAX, type ScoredMember, type ValuePart } from './value.js';

/** Most elements of a part, where they are read one by one. */
const PART_ELEMENTS_MAX = 1024;

/** The next part; undefined after the last one. */
export type NextPart = () => ValuePart | undefined;
type Decoder = (input: Input) => NextPart;
type Read<Result> = (input: Input) => Result;
type ToPart<Element> = (elements: readonly Element[]) => ValuePart;

const asString: ToPart<Buffer> = ([bytes]) => ({ kind: 'string', bytes: bytes! });
const asList: ToPart<Buffer> = (elements) => ({ kind: 'list', elements });
const asSet: ToPart<Buffer> = (elements) => ({ kind: 'set', elements });
const asHash: ToPart<Field> = (fields) => ({ kind: 'hash', fields });
const asSortedSet: ToPart<ScoredMember> = (members) => ({ kind: 'zset', members });

/** Layouts by a value's first byte. */
const DECODERS: ReadonlyMap<number, Decoder> = new Map([
  [0, singlePart((input) => [readString(input)], asString)],
  [1, countPrefixed(readString, asList)],
  [2, countPrefixed(readString, asSet)],
  [3, countPrefixed((input) => ({ member: readString(input), score: readTextScore(input) }), asSortedSet)],
  [4, countPrefixed((input) => ({ key: readString(input), value: readString(input) }), asHash)],
  [5, countPrefixed((input) => ({ member: readString(input), score: readScore(input) }), asSortedSet)],
  [MODULE_TYPE, readModuleValue],
  [9, singlePart((input) => toFields(inString(readZipmap)(input)), asHash)],
  [10, singlePart(inString(readZiplist), asList)],
  [11, singlePart(inString(readIntset), asSet)],
  [12, singlePart((input) => toScoredMembers(inString(readZiplist)(input)), asSortedSet)],
  [13, singlePart((input) => toFields(inString(readZiplist)(input)), asHash)],
  [14, quicklist(inString(readZiplist))],
  [15, (input) => readStream(input, { hasCounters: false, hasActive: false })],
  [16, singlePart((input) => toFields(inString(readListpack)(input)), asHash)],
  [17, singlePart((input) => toScoredMembers(inString(readListpack)(input)), asSortedSet)],
  [18, quicklist(readQuicklistNode)],
  [19, (input) => readStream(input, { hasCounters: true, hasActive: false })],
  [20, singlePart(inString(readListpack), asSet)],
  [21, (input) => readStream(input, { hasCounters: true, hasActive: true })],
  [26, (input) => readStream(input, { hasCounters: true, hasActive: true, hasProducers: true })],
  [
    27,
    (input) =>
      readStream(input, { hasCounters: true, hasActive: true, hasProducers: true, hasReleased: true }),
  ],
  // Written by release candidates of Redis 7.4, without the time of the first field.
  [22, (input) => readHashWithExpiries(input, (time) => time)],
  [23, readListpackWithExpiries],
  [24, readExpiringHash],
  [25, readExpiringListpack],
]);
/** Valkey uses 22 for another layout than Redis. */
const VALKEY_DECODERS: ReadonlyMap<number, Decoder> = new Map([[22, countPrefixed(readValkeyField, asHash)]]);

/** Largest type that nodes below VALUES_LEVEL know (cluster/features.ts). */
const LEGACY_TYPE_MAX = 25;
const NO_TEMPLATES: Templates = new Map();

function isUnknownToLegacy(type: number): boolean {
  return type > LEGACY_TYPE_MAX || type === MODULE_TYPE;
}

/** Throws ShortInput, with nothing read, when not even the beginning has arrived. `isValkey` follows from the serialization's version. */
export function readValue(input: Input, isValkey = false): NextPart {
  return input.atomically(() => readValueOfType(input.u8(), input, isValkey));
}

/** Like `readValue`, for callers that have read the type: in a file the key stands behind it. A value without any part is an empty collection. */
export function readValueOfType(
  type: number,
  input: Input,
  isValkey: boolean,
  templates = NO_TEMPLATES,
): NextPart {
  const decoder = (isValkey ? VALKEY_DECODERS.get(type) : undefined) ?? DECODERS.get(type);
  const readHash = TEMPLATE_HASHES.get(type);
  if ((decoder === undefined && readHash === undefined) || (input.isLegacy && isUnknownToLegacy(type)))
    throw new MalformedValue(`unknown value type ${type}`);
  return decoder?.(input) ?? singlePart((from) => readHash!(from, templates), asHash)(input);
}

/** Types of collections that begin with their count. */
const COUNT_PREFIXED_TYPES: ReadonlySet<number> = new Set([1, 2, 3, 4, 5, 24]);
const ELEMENT_BYTES_MIN = 2;
/** Typical bytes of an element in packed nodes. */
const ELEMENT_BYTES = 16;

/** Estimates how many elements a value has, without reading them. */
export function estimateElementCount(value: Buffer): number {
  const type = value[0] ?? 0;
  if (type === 0) return 1;
  if (!COUNT_PREFIXED_TYPES.has(type)) return Math.ceil(value.length / ELEMENT_BYTES);
  const max = value.length / ELEMENT_BYTES_MIN;
  try {
    const input = new Input(value.subarray(type === 24 ? 9 : 1));
    return Math.min(readLength(input), max);
  } catch (thrown) {
    if (thrown instanceof MalformedValue || thrown instanceof ShortInput) return 1;
    throw thrown;
  }
}

/** Types of hashes whose fields may expire. */
const EXPIRING_HASH_TYPES: ReadonlySet<number> = new Set([22, 23, 24, 25]);

/** The fields of such a hash; undefined for any other value, and for one that can't be read. */
export function readExpiringHashFields({ value, isValkey }: DumpPayload): readonly Field[] | undefined {
  if (!EXPIRING_HASH_TYPES.has(value[0]!)) return undefined;
  const fields: Field[] = [];
  try {
    const next = readValue(new Input(value), isValkey);
    for (let part = next(); part !== undefined; part = next())
      if (part.kind === 'hash') pushAll(fields, part.fields);
    return fields;
  } catch (thrown) {
    if (thrown instanceof MalformedValue || thrown instanceof ShortInput) return undefined;
    throw thrown;
  }
}

/** A layout that is read as one part. */
function singlePart<Element>(read: Read<readonly Element[]>, part: ToPart<Element>): Decoder {
  return (input) => {
    let isRead = false;
    return () => {
      if (isRead) return undefined;
      const elements = input.atomically(() => read(input));
      isRead = true;
      return elements.length === 0 ? undefined : part(elements);
    };
  };
}

/** A layout of a count and as many elements. */
function countPrefixed<Element>(read: Read<Element>, part: ToPart<Element>): Decoder {
  return (input) => {
    let remaining = readLength(input);
    return () => {
      if (remaining === 0) return undefined;
      const elements = readAvailable(input, Math.min(remaining, PART_ELEMENTS_MAX), read);
      remaining -= elements.length;
      return part(elements);
    };
  };
}

/** Reads the elements that have arrived, at least one. */
function readAvailable<Element>(input: Input, max: number, read: Read<Element>): Element[] {
  const elements: Element[] = [];
  try {
    while (elements.length < max) elements.push(input.atomically(() => read(input)));
  } catch (thrown) {
    if (!(thrown instanceof ShortInput) || elements.length === 0) throw thrown;
  }
  return elements;
}

/** A layout of a list's nodes, each read as a part. Old versions left empty nodes behind. */
function quicklist(read: Read<readonly Buffer[]>): Decoder {
  return (input) => {
    let remaining = readLength(input);
    return () => {
      for (; remaining > 0; remaining--) {
        const elements = input.atomically(() => read(input));
        if (elements.length === 0 && input.isLegacy) throw new MalformedValue('a list node is empty');
        if (elements.length === 0) continue;
        remaining--;
        return asList(elements);
      }
      return undefined;
    };
  };
}

function inString<Result>(read: Read<Result>): Read<Result> {
  return (input) => input.readNested(readString(input), read);
}

const PLAIN_NODE = 1;
const PACKED_NODE = 2;

function readQuicklistNode(input: Input): readonly Buffer[] {
  const container = readLength(input);
  if (container === PLAIN_NODE) return [readString(input)];
  if (container === PACKED_NODE) return inString(readListpack)(input);
  throw new MalformedValue(`unknown list node container ${container}`);
}

/** The time at which the first field expires; then each field with its own time, counted from 1 ms before the first, or 0 for never. */
function readExpiringHash(input: Input): NextPart {
  const firstMs = readTime(input);
  return readHashWithExpiries(input, (offset) => firstMs + offset - 1);
}

function readHashWithExpiries(input: Input, toExpiryMs: (stored: number) => number): NextPart {
  const readField = (from: Input): Field => {
    const stored = readLength(from);
    const field = { key: readString(from), value: readString(from) };
    return stored === 0 ? field : { ...field, expireAtMs: checkedTime(toExpiryMs(stored)) };
  };
  return countPrefixed(readField, asHash)(input);
}

/** Times stand as text behind each field and its value, 0 for never. */
function readExpiringListpack(input: Input): NextPart {
  readTime(input);
  return readListpackWithExpiries(input);
}

function readListpackWithExpiries(input: Input): NextPart {
  return singlePart((from) => {
    const elements = inString(readListpack)(from);
    if (elements.length % 3 !== 0) throw new MalformedValue('a hash field is incomplete');
    return Array.from({ length: elements.length / 3 }, (_, at): Field => {
      const [key, value, time] = elements.slice(3 * at);
      return withExpiry({ key: key!, value: value! }, Number(time!.toString('latin1')), 0);
    });
  }, asHash)(input);
}

function readValkeyField(input: Input): Field {
  const field = { key: readString(input), value: readString(input) };
  const timeMs = Number(input.take(8).readBigInt64LE());
  return withExpiry(field, input.isLegacy ? timeMs : Math.min(timeMs, KEY_EXPIRY_MS_MAX), -1);
}

function withExpiry(field: Field, expireAtMs: number, noExpiry: number): Field {
  if (expireAtMs === noExpiry) return field;
  return { ...field, expireAtMs: checkedTime(expireAtMs) };
}

function readTime(input: Input): number {
  return checkedTime(Number(input.take(8).readBigUInt64LE()));
}

function checkedTime(timeMs: number): number {
  if (!Number.isSafeInteger(timeMs) || timeMs < 0) throw new MalformedValue('invalid expiry time');
  return timeMs;
}

function toFields(elements: readonly Buffer[]): Field[] {
  return mapPairs(elements, (key, value) => ({ key, value }));
}

function toScoredMembers(elements: readonly Buffer[]): ScoredMember[] {
  return mapPairs(elements, (member, score) => ({
    member,
    score: checkedScore(parseDouble(score.toString('latin1'))),
  }));
}

function mapPairs<Result>(
  elements: readonly Buffer[],
  toPair: (first: Buffer, second: Buffer) => Result,
): Result[] {
  if (elements.length % 2 === 1) throw new MalformedValue('expected an even number of elements');
  return Array.from({ length: elements.length / 2 }, (_, at) =>
    toPair(elements[2 * at]!, elements[2 * at + 1]!),
  );
}

/** Lengths that stand for scores without digits. */
const SPECIAL_SCORES: Readonly<Record<number, number>> = { 253: Number.NaN, 254: Infinity, 255: -Infinity };

function readTextScore(input: Input): number {
  const length = input.u8();
  return checkedScore(SPECIAL_SCORES[length] ?? parseDouble(input.take(length).toString('latin1')));
}

function readScore(input: Input): number {
  return checkedScore(input.take(8).readDoubleLE());
}

function checkedScore(score: number | undefined): number {
  if (score === undefined || Number.isNaN(score))
    throw new MalformedValue('a sorted set score is not a number');
  return score;
}
