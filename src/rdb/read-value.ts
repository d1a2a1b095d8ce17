/**
 * Decodes RDB values in any encoding written by Redis up to 8.10 or Valkey up to 9.1.
 *
 * A value is read in parts. Each part is either one compact structure, such as a listpack, or a limited
 * number of elements. A collection therefore never has to fit in memory, and its bytes may arrive
 * incrementally: when the input runs out, the reader throws `ShortInput` and resumes on the next call.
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

/** Maximum number of elements in a part, for encodings that store elements individually. */
const PART_ELEMENTS_MAX = 1024;

/** Returns the next part of a value, or undefined after the last part. */
export type NextPart = () => ValuePart | undefined;
type Decoder = (input: Input) => NextPart;
type Read<Result> = (input: Input) => Result;
type ToPart<Element> = (elements: readonly Element[]) => ValuePart;

const asString: ToPart<Buffer> = ([bytes]) => ({ kind: 'string', bytes: bytes! });
const asList: ToPart<Buffer> = (elements) => ({ kind: 'list', elements });
const asSet: ToPart<Buffer> = (elements) => ({ kind: 'set', elements });
const asHash: ToPart<Field> = (fields) => ({ kind: 'hash', fields });
const asSortedSet: ToPart<ScoredMember> = (members) => ({ kind: 'zset', members });

/** Decoders by RDB type byte. */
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
  // Types 22 and 23 were written by release candidates of Redis 7.4 and lack the minimum expiry time.
  [22, (input) => readHashWithExpiries(input, (time) => time)],
  [23, readListpackWithExpiries],
  [24, readExpiringHash],
  [25, readExpiringListpack],
]);
/** Valkey uses type 22 for a different encoding than Redis does. */
const VALKEY_DECODERS: ReadonlyMap<number, Decoder> = new Map([[22, countPrefixed(readValkeyField, asHash)]]);

/** The highest type that nodes below `NEW_DUMP_FORMATS_LEVEL` support (cluster/features.ts). */
const LEGACY_TYPE_MAX = 25;
const NO_TEMPLATES: Templates = new Map();

function isUnknownToLegacy(type: number): boolean {
  return type > LEGACY_TYPE_MAX || type === MODULE_TYPE;
}

/**
 * Starts reading a value at its type byte. Throws `ShortInput` without consuming anything if the value's
 * header is incomplete. The caller derives `isValkey` from the RDB version.
 */
export function readValue(input: Input, isValkey = false): NextPart {
  return input.atomically(() => readValueOfType(input.u8(), input, isValkey));
}

/**
 * Like `readValue`, for callers that have already read the type byte, which in a file is followed by the key.
 * A value with no parts is an empty collection.
 */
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

/** Collection types whose encoding starts with the element count. */
const COUNT_PREFIXED_TYPES: ReadonlySet<number> = new Set([1, 2, 3, 4, 5, 24]);
const ELEMENT_BYTES_MIN = 2;
/** The typical size of an element in a compact encoding. */
const ELEMENT_BYTES = 16;

/** Estimates the number of elements in an encoded value without decoding them. */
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

/** Hash types whose fields can have expiries. */
const EXPIRING_HASH_TYPES: ReadonlySet<number> = new Set([22, 23, 24, 25]);

/**
 * Returns the fields of a hash that uses an encoding with field expiries. Returns undefined for any other
 * value, or if the payload is invalid.
 */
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

/** Returns a decoder that reads the entire value as one part. */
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

/** Returns a decoder for a count followed by that many elements. */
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

/** Reads up to `max` of the elements that are available, or throws `ShortInput` if there are none. */
function readAvailable<Element>(input: Input, max: number, read: Read<Element>): Element[] {
  const elements: Element[] = [];
  try {
    while (elements.length < max) elements.push(input.atomically(() => read(input)));
  } catch (thrown) {
    if (!(thrown instanceof ShortInput) || elements.length === 0) throw thrown;
  }
  return elements;
}

/**
 * Returns a decoder for a quicklist that reads each node as one part. Skips empty nodes, which old Redis
 * versions could write.
 */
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

/**
 * Reads a hash that starts with its minimum expiry time. Each field's expiry is relative to 1 ms before that
 * time, and 0 means no expiry.
 */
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

/**
 * Reads a listpack in which each field and value is followed by its expiry time as text. 0 means no expiry.
 */
function readExpiringListpack(input: Input): NextPart {
  readTime(input);
  return readListpackWithExpiries(input);
}

function readListpackWithExpiries(input: Input): NextPart {
  return singlePart((from) => {
    const elements = inString(readListpack)(from);
    if (elements.length % 3 !== 0) throw new MalformedValue('a hash field is incomplete');
    return Array.from({ length: elements.length / 3 }, (_, at): Field => {
      const [key, value, time] = elements.slice(3 * at, 3 * at + 3);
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

/** Length bytes that encode special scores and are not followed by digits. */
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
