/**
 * Reads a value in any of the encodings that Redis wrote up to 8.10, and Valkey up to 9.1, part by part.
 *
 * A part is at most what one of Redis' compact layouts holds, or so many elements. So no collection has to be in memory whole, nor must all its
 * bytes have arrived: where they end too early the reader throws ShortInput, and goes on from there when it is called again.
 */

import { parseDouble } from '../resp/number.js';
import { pushAll } from '../util/lists.js';
import { readIntset, readListpack, readZiplist, readZipmap } from './compact-encodings.js';
import type { Payload } from './dump-payload.js';
import { Input, MalformedValue, ShortInput } from './input.js';
import { MODULE_TYPE, readModuleValue } from './module-value.js';
import { TEMPLATE_HASHES, type Templates } from './read-hash-template.js';
import { readStream } from './read-stream.js';
import { readLength, readString } from './strings.js';
import { type Field, LATEST_MS, type Part, type Scored } from './value.js';

/** Most elements of a part, where they are read one by one. */
const PART_ELEMENTS_MAX = 1024;

/** The next part; undefined after the last one. */
export type NextPart = () => Part | undefined;
type Layout = (input: Input) => NextPart;
type Read<Result> = (input: Input) => Result;
type MakePart<Element> = (elements: readonly Element[]) => Part;

const asString: MakePart<Buffer> = ([bytes]) => ({ kind: 'string', bytes: bytes! });
const asList: MakePart<Buffer> = (elements) => ({ kind: 'list', elements });
const asSet: MakePart<Buffer> = (elements) => ({ kind: 'set', elements });
const asHash: MakePart<Field> = (fields) => ({ kind: 'hash', fields });
const asSorted: MakePart<Scored> = (members) => ({ kind: 'zset', members });

/** Layouts by a value's first byte. */
const LAYOUTS: ReadonlyMap<number, Layout> = new Map([
  [0, lone((input) => [readString(input)], asString)],
  [1, counted(readString, asList)],
  [2, counted(readString, asSet)],
  [3, counted((input) => ({ member: readString(input), score: readTextScore(input) }), asSorted)],
  [4, counted((input) => ({ key: readString(input), value: readString(input) }), asHash)],
  [5, counted((input) => ({ member: readString(input), score: readScore(input) }), asSorted)],
  [MODULE_TYPE, readModuleValue],
  [9, lone((input) => fieldsOf(inString(readZipmap)(input)), asHash)],
  [10, lone(inString(readZiplist), asList)],
  [11, lone(inString(readIntset), asSet)],
  [12, lone((input) => scoredOf(inString(readZiplist)(input)), asSorted)],
  [13, lone((input) => fieldsOf(inString(readZiplist)(input)), asHash)],
  [14, nodes(inString(readZiplist))],
  [15, (input) => readStream(input, { hasCounters: false, hasActive: false })],
  [16, lone((input) => fieldsOf(inString(readListpack)(input)), asHash)],
  [17, lone((input) => scoredOf(inString(readListpack)(input)), asSorted)],
  [18, nodes(readNode)],
  [19, (input) => readStream(input, { hasCounters: true, hasActive: false })],
  [20, lone(inString(readListpack), asSet)],
  [21, (input) => readStream(input, { hasCounters: true, hasActive: true })],
  [26, (input) => readStream(input, { hasCounters: true, hasActive: true, hasProducers: true })],
  [
    27,
    (input) =>
      readStream(input, { hasCounters: true, hasActive: true, hasProducers: true, hasGivenBack: true }),
  ],
  // Written by release candidates of Redis 7.4, without the time of the first field.
  [22, (input) => hashWithTimes(input, (time) => time)],
  [23, listpackWithTimes],
  [24, expiringHash],
  [25, expiringListpack],
]);
/** Valkey uses 22 for another layout than Redis. */
const VALKEY_LAYOUTS: ReadonlyMap<number, Layout> = new Map([[22, counted(readValkeyField, asHash)]]);

/** Largest type that nodes below VALUES_LEVEL know (cluster/features.ts). */
const TYPE_MAX_BEFORE = 25;
const NO_TEMPLATES: Templates = new Map();

function isNewer(type: number): boolean {
  return type > TYPE_MAX_BEFORE || type === MODULE_TYPE;
}

/** Throws ShortInput, with nothing read, when not even the beginning has arrived. `isValkeys` follows from the serialization's version. */
export function readValue(input: Input, isValkeys = false): NextPart {
  return input.whole(() => readValueOf(input.u8(), input, isValkeys));
}

/** Like `readValue`, for callers that have read the type: in a file the key stands behind it. A value without any part is an empty collection. */
export function readValueOf(
  type: number,
  input: Input,
  isValkeys: boolean,
  templates = NO_TEMPLATES,
): NextPart {
  const layout = (isValkeys ? VALKEY_LAYOUTS.get(type) : undefined) ?? LAYOUTS.get(type);
  const readHash = TEMPLATE_HASHES.get(type);
  if ((layout === undefined && readHash === undefined) || (input.asBefore && isNewer(type)))
    throw new MalformedValue(`a value of the unknown type ${type}`);
  return layout?.(input) ?? lone((from) => readHash!(from, templates), asHash)(input);
}

/** Types of collections that begin with their count. */
const COUNTED: ReadonlySet<number> = new Set([1, 2, 3, 4, 5, 24]);
const ELEMENT_BYTES_MIN = 2;
/** Typical bytes of an element in packed nodes. */
const ELEMENT_BYTES = 16;

/** Estimates how many elements a value has, without reading them. */
export function countAbout(value: Buffer): number {
  const type = value[0] ?? 0;
  if (type === 0) return 1;
  if (!COUNTED.has(type)) return Math.ceil(value.length / ELEMENT_BYTES);
  const most = value.length / ELEMENT_BYTES_MIN;
  try {
    const input = new Input(value.subarray(type === 24 ? 9 : 1));
    return Math.min(readLength(input), most);
  } catch (thrown) {
    if (thrown instanceof MalformedValue || thrown instanceof ShortInput) return 1;
    throw thrown;
  }
}

/** Types of hashes whose fields may expire. */
const EXPIRING: ReadonlySet<number> = new Set([22, 23, 24, 25]);

/** The fields of such a hash; undefined for any other value, and for one that can't be read. */
export function fieldsThatExpire({ value, isValkeys }: Payload): readonly Field[] | undefined {
  if (!EXPIRING.has(value[0]!)) return undefined;
  const fields: Field[] = [];
  try {
    const next = readValue(new Input(value), isValkeys);
    for (let part = next(); part !== undefined; part = next())
      if (part.kind === 'hash') pushAll(fields, part.fields);
    return fields;
  } catch (thrown) {
    if (thrown instanceof MalformedValue || thrown instanceof ShortInput) return undefined;
    throw thrown;
  }
}

/** A layout that is read as one part. */
function lone<Element>(read: Read<readonly Element[]>, part: MakePart<Element>): Layout {
  return (input) => {
    let isRead = false;
    return () => {
      if (isRead) return undefined;
      const elements = input.whole(() => read(input));
      isRead = true;
      return elements.length === 0 ? undefined : part(elements);
    };
  };
}

/** A layout of a count and as many elements. */
function counted<Element>(read: Read<Element>, part: MakePart<Element>): Layout {
  return (input) => {
    let left = readLength(input);
    return () => {
      if (left === 0) return undefined;
      const elements = readSome(input, Math.min(left, PART_ELEMENTS_MAX), read);
      left -= elements.length;
      return part(elements);
    };
  };
}

/** Reads the elements that have arrived, at least one. */
function readSome<Element>(input: Input, most: number, read: Read<Element>): Element[] {
  const elements: Element[] = [];
  try {
    while (elements.length < most) elements.push(input.whole(() => read(input)));
  } catch (thrown) {
    if (!(thrown instanceof ShortInput) || elements.length === 0) throw thrown;
  }
  return elements;
}

/** A layout of a list's nodes, each read as a part. Old versions left empty nodes behind. */
function nodes(read: Read<readonly Buffer[]>): Layout {
  return (input) => {
    let left = readLength(input);
    return () => {
      for (; left > 0; left--) {
        const elements = input.whole(() => read(input));
        if (elements.length === 0 && input.asBefore) throw new MalformedValue('a node without elements');
        if (elements.length === 0) continue;
        left--;
        return asList(elements);
      }
      return undefined;
    };
  };
}

function inString<Result>(read: Read<Result>): Read<Result> {
  return (input) => input.inside(readString(input), read);
}

const PLAIN_NODE = 1;
const PACKED_NODE = 2;

function readNode(input: Input): readonly Buffer[] {
  const container = readLength(input);
  if (container === PLAIN_NODE) return [readString(input)];
  if (container === PACKED_NODE) return inString(readListpack)(input);
  throw new MalformedValue(`a list's node of the unknown kind ${container}`);
}

/** The time at which the first field expires; then each field with its own time, counted from 1 ms before the first, or 0 for never. */
function expiringHash(input: Input): NextPart {
  const firstMs = readTime(input);
  return hashWithTimes(input, (offset) => firstMs + offset - 1);
}

function hashWithTimes(input: Input, timeOf: (written: number) => number): NextPart {
  const readField = (from: Input): Field => {
    const written = readLength(from);
    const field = { key: readString(from), value: readString(from) };
    return written === 0 ? field : { ...field, expireAtMs: checkedTime(timeOf(written)) };
  };
  return counted(readField, asHash)(input);
}

/** Times stand as text behind each field and its value, 0 for never. */
function expiringListpack(input: Input): NextPart {
  readTime(input);
  return listpackWithTimes(input);
}

function listpackWithTimes(input: Input): NextPart {
  return lone((from) => {
    const elements = inString(readListpack)(from);
    if (elements.length % 3 !== 0) throw new MalformedValue('a part of a field');
    return Array.from({ length: elements.length / 3 }, (_, at): Field => {
      const [key, value, time] = elements.slice(3 * at);
      return mortal({ key: key!, value: value! }, Number(time!.toString('latin1')), 0);
    });
  }, asHash)(input);
}

function readValkeyField(input: Input): Field {
  const field = { key: readString(input), value: readString(input) };
  const timeMs = Number(input.take(8).readBigInt64LE());
  return mortal(field, input.asBefore ? timeMs : Math.min(timeMs, LATEST_MS), -1);
}

function mortal(field: Field, expireAtMs: number, never: number): Field {
  if (expireAtMs === never) return field;
  return { ...field, expireAtMs: checkedTime(expireAtMs) };
}

function readTime(input: Input): number {
  return checkedTime(Number(input.take(8).readBigUInt64LE()));
}

function checkedTime(timeMs: number): number {
  if (!Number.isSafeInteger(timeMs) || timeMs < 0) throw new MalformedValue('a time that is none');
  return timeMs;
}

function fieldsOf(elements: readonly Buffer[]): Field[] {
  return inPairs(elements, (key, value) => ({ key, value }));
}

function scoredOf(elements: readonly Buffer[]): Scored[] {
  return inPairs(elements, (member, score) => ({
    member,
    score: checked(parseDouble(score.toString('latin1'))),
  }));
}

function inPairs<Result>(
  elements: readonly Buffer[],
  make: (one: Buffer, other: Buffer) => Result,
): Result[] {
  if (elements.length % 2 === 1) throw new MalformedValue('half a pair');
  return Array.from({ length: elements.length / 2 }, (_, at) =>
    make(elements[2 * at]!, elements[2 * at + 1]!),
  );
}

/** Lengths that stand for scores without digits. */
const ODD_SCORES: Readonly<Record<number, number>> = { 253: Number.NaN, 254: Infinity, 255: -Infinity };

function readTextScore(input: Input): number {
  const length = input.u8();
  return checked(ODD_SCORES[length] ?? parseDouble(input.take(length).toString('latin1')));
}

function readScore(input: Input): number {
  return checked(input.take(8).readDoubleLE());
}

function checked(score: number | undefined): number {
  if (score === undefined || Number.isNaN(score)) throw new MalformedValue('a score that is no number');
  return score;
}
