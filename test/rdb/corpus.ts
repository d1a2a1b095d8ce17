/**
 * A sample value of every type that Redis up to 8.10 and Valkey up to 9.1 write, with the commands that
 * create the same value. The bytes are built by hand from the format descriptions. Only lengths and plain
 * strings use the encoder in src/, so that its bugs cannot hide here.
 */

import { writeLength, writeString } from '../../src/rdb/strings.js';
import { ByteWriter } from '../../src/util/bytes.js';
import { encodeLegacyValue } from './old-layouts.js';

export interface Sample {
  readonly name: string;
  /** The encoded value, starting with its type byte. */
  readonly value: Buffer;
  /** The commands that create the same value under the key `k`. */
  readonly same: readonly string[];
  readonly isValkeys?: boolean;
  /** The field names are stored elsewhere in the file, so DUMP cannot contain this type. */
  readonly onlyInFiles?: boolean;
}

type Element = string | number | bigint;

const text = (item: Element): Buffer => Buffer.from(String(item), 'latin1');

/**
 * Concatenates the parts. A Buffer is copied, a number is encoded as a length, and a string gets a length
 * prefix.
 */
export function bytesOf(...parts: readonly (Buffer | number | string)[]): Buffer {
  const out = new ByteWriter();
  for (const part of parts) {
    if (typeof part === 'number') writeLength(out, part);
    else if (typeof part === 'string') writeString(out, text(part));
    else out.raw(part);
  }
  return out.finish();
}

const LONG = 'long_'.repeat(200);
const LIST: readonly Element[] = [
  'first',
  1,
  -100,
  5000,
  -70_000,
  9_000_000,
  -(2n ** 62n),
  'x'.repeat(100),
  'last',
];
const NUMBERS = [-5, 7, 300];
const SCORED: readonly Element[] = ['a', '-1.5', 'b', 2, 'c', '3e300'];
const FIELDS: readonly Element[] = ['name', 'value', 'number', 12_345, 'text', 'y'.repeat(300)];
const LATER_MS = 4_102_444_800_000;

const RPUSH = [`rpush k ${LIST.join(' ')}`];
const SADD_NUMBERS = [`sadd k ${NUMBERS.join(' ')}`];
const SADD = [`sadd k ${LIST.join(' ')}`];
const ZADD = ['zadd k -1.5 a 2 b 3e300 c'];
const HSET = [`hset k ${FIELDS.join(' ')}`];
const HPEXPIREAT = [...HSET, `hpexpireat k ${LATER_MS} fields 1 number`];

/** Encodes a listpack element. Numbers use the shortest of the six integer encodings. */
function listpackElement(item: Element): Buffer {
  if (typeof item === 'string') {
    const bytes = text(item);
    const { length } = bytes;
    if (length < 64) return Buffer.concat([Buffer.of(0x80 | length), bytes]);
    if (length < 4096) return Buffer.concat([Buffer.of(0xe0 | (length >> 8), length & 255), bytes]);
    return Buffer.concat([Buffer.of(0xf0), littleEndian(BigInt(length), 4), bytes]);
  }
  const value = BigInt(item);
  if (value >= 0n && value < 128n) return Buffer.of(Number(value));
  if (BigInt.asIntN(13, value) === value)
    return Buffer.of(0xc0 | Number((value >> 8n) & 31n), Number(value & 255n));
  const [first, bytes] = (
    [
      [0xf1, 2],
      [0xf2, 3],
      [0xf3, 4],
      [0xf4, 8],
    ] as const
  ).find(([, size]) => BigInt.asIntN(8 * size, value) === value)!;
  return Buffer.concat([Buffer.of(first), littleEndian(value, bytes)]);
}

function littleEndian(value: bigint, bytes: number): Buffer {
  const out = Buffer.alloc(8);
  out.writeBigUInt64LE(BigInt.asUintN(64, value));
  return out.subarray(0, bytes);
}

/**
 * Encodes an element's back length in `bytes` bytes of seven bits each. All bytes but the first have the high
 * bit set.
 */
function backLength(length: number, bytes: number): Buffer {
  return Buffer.from(
    Array.from({ length: bytes }, (_, at) => {
      const bits = Math.floor(length / 128 ** (bytes - 1 - at)) % 128;
      return at === 0 ? bits : bits | 128;
    }),
  );
}

/**
 * Encodes a listpack. With `isShort`, back lengths whose bits are all ones are written as Redis 8.8.0 to
 * 8.10.3 write them.
 */
export function listpack(items: readonly Element[], isShort = false): Buffer {
  const elements = items.map((item) => {
    const element = listpackElement(item);
    const { length } = element;
    const twoByteMax = isShort ? 16_383 : 16_382;
    return Buffer.concat([element, backLength(length, length < 128 ? 1 : length <= twoByteMax ? 2 : 3)]);
  });
  const body = Buffer.concat(elements);
  return Buffer.concat([
    littleEndian(BigInt(body.length + 7), 4),
    littleEndian(BigInt(items.length), 2),
    body,
    Buffer.of(255),
  ]);
}

const packed = (items: readonly Element[]): string => listpack(items).toString('latin1');

function double(value: number): Buffer {
  const out = Buffer.alloc(8);
  out.writeDoubleLE(value);
  return out;
}

const time = (timeMs: number): Buffer => littleEndian(BigInt(timeMs), 8);

function id(ms: number, sequence: number): Buffer {
  const out = Buffer.alloc(16);
  out.writeBigUInt64BE(BigInt(ms), 0);
  out.writeBigUInt64BE(BigInt(sequence), 8);
  return out;
}

/**
 * Encodes a stream with three entries, one of them deleted, and a consumer group that has read two and
 * acknowledged one. In type 27, another entry was released with XNACK.
 */
function stream(type: 15 | 19 | 21 | 26 | 27, count = 2): Buffer {
  const entries = listpack([
    2,
    1,
    1,
    'f',
    0,
    2,
    0,
    0,
    'v',
    4,
    1,
    0,
    1,
    1,
    'f',
    'gone',
    6,
    0,
    1,
    5,
    1,
    'g',
    'w',
    6,
  ]);
  const counters = type === 15 ? [] : [5, 1, 5, 2, 3];
  const isNew = type > 21;
  const pending = [id(5, 1), time(1000), 1, ...(type === 27 ? [id(6, 6), time(2000), 3] : [])];
  const active = type < 21 ? [] : [time(1000)];
  const producers = [100, 100, 1, 'producer', 1, 'message', 6, 6, 1, 0];
  return bytesOf(
    Buffer.of(type),
    ...[1, id(5, 1).toString('latin1'), entries.toString('latin1')],
    ...[count, 6, 6, ...counters],
    ...[1, 'group', 6, 6, ...(type === 15 ? [] : [3])],
    ...[type === 27 ? 2 : 1, ...pending, 1, 'reader', time(1000), ...active, 1, id(5, 1)],
    ...(type === 27 ? [1, id(6, 6)] : []),
    ...(isNew ? producers : []),
  );
}

const XADD = [
  'xadd k 5-1 f v',
  'xadd k 5-2 f gone',
  'xadd k 6-6 g w',
  'xdel k 5-2',
  'xgroup create k group 0',
];
const STREAM = [...XADD, 'xreadgroup group group reader streams k >', 'xack k group 5-2 6-6'];

/** The oldest stream format does not count deleted entries. */
const UNCOUNTED = ['xsetid k 6-6 entriesadded 2 maxdeletedid 0-0', 'xgroup setid k group 6-6 entriesread 2'];

function template(
  type: number,
  names: readonly (Buffer | number | string)[],
  values: readonly (number | string)[],
): Buffer {
  return bytesOf(Buffer.of(type), ...names, ...values);
}

const NAMES = FIELDS.filter((_, at) => at % 2 === 0).map(String);
const VALUES = FIELDS.filter((_, at) => at % 2 === 1);
/** The template record that precedes the keys in a file. It defines the field names of template 9. */
export const TEMPLATE = bytesOf(Buffer.of(242), 9, NAMES.length, ...NAMES);

const withTimes = (never: string | number): Element[] =>
  NAMES.flatMap((name, at) => [name, VALUES[at]!, name === 'number' ? LATER_MS : never]);

export const CORPUS: readonly Sample[] = [
  { name: 'a string', value: bytesOf(Buffer.of(0), LONG), same: [`set k ${LONG}`] },
  { name: 'one of 8 bits', value: Buffer.of(0, 0xc0, 0x85), same: ['set k -123'] },
  { name: 'one of 16 bits', value: Buffer.of(0, 0xc1, 0x39, 0x30), same: ['set k 12345'] },
  { name: 'one of 32 bits', value: Buffer.of(0, 0xc2, 0, 0, 0, 0x80), same: ['set k -2147483648'] },
  { name: 'a packed one', value: Buffer.of(0, 0xc3, 5, 10, 0, 97, 0xe0, 0, 0), same: ['set k aaaaaaaaaa'] },
  {
    name: 'one with a long length',
    value: Buffer.of(0, 0x81, 0, 0, 0, 0, 0, 0, 0, 1, 97),
    same: ['set k a'],
  },
  { name: 'a list', value: encodeLegacyValue(1, LIST.map(text)), same: RPUSH },
  { name: 'a set', value: bytesOf(Buffer.of(2), LIST.length, ...LIST.map(String)), same: SADD },
  { name: 'a sorted set as text', value: encodeLegacyValue(3, SCORED.map(text)), same: ZADD },
  { name: 'a hash', value: bytesOf(Buffer.of(4), 3, ...FIELDS.map(String)), same: HSET },
  {
    name: 'a sorted set',
    value: bytesOf(Buffer.of(5), 3, 'a', double(-1.5), 'b', double(2), 'c', double(3e300)),
    same: ZADD,
  },
  { name: 'a zipmap', value: encodeLegacyValue(9, FIELDS.map(text)), same: HSET },
  { name: 'a list as ziplist', value: encodeLegacyValue(10, LIST.map(text)), same: RPUSH },
  {
    name: 'an intset',
    value: bytesOf(Buffer.of(11), Buffer.of(14, 2, 0, 0, 0, 3, 0, 0, 0, 0xfb, 0xff, 7, 0, 0x2c, 1)),
    same: SADD_NUMBERS,
  },
  { name: 'a sorted set as ziplist', value: encodeLegacyValue(12, SCORED.map(text)), same: ZADD },
  { name: 'a hash as ziplist', value: encodeLegacyValue(13, FIELDS.map(text)), same: HSET },
  { name: 'ziplists', value: encodeLegacyValue(14, LIST.map(text)), same: RPUSH },
  { name: 'a stream of Redis 5', value: stream(15), same: [...STREAM, ...UNCOUNTED] },
  { name: 'a hash as listpack', value: bytesOf(Buffer.of(16), packed(FIELDS)), same: HSET },
  { name: 'a sorted set as listpack', value: bytesOf(Buffer.of(17), packed(SCORED)), same: ZADD },
  {
    name: 'listpacks, and a large element',
    value: bytesOf(
      Buffer.of(18),
      3,
      2,
      packed(LIST.slice(0, 4)),
      1,
      String(LIST[4]),
      2,
      packed(LIST.slice(5)),
    ),
    same: RPUSH,
  },
  { name: 'a stream of Redis 7.0', value: stream(19), same: STREAM },
  { name: 'a set as listpack', value: bytesOf(Buffer.of(20), packed(LIST)), same: SADD },
  { name: 'a stream of Redis 7.2', value: stream(21), same: STREAM },
  {
    name: 'fields that expire, of release candidates',
    value: bytesOf(
      Buffer.of(22),
      3,
      ...NAMES.flatMap((name, at) => [name === 'number' ? LATER_MS : 0, name, String(VALUES[at])]),
    ),
    same: HPEXPIREAT,
  },
  {
    name: 'fields that expire, of Valkey 9',
    value: bytesOf(
      Buffer.of(22),
      3,
      ...NAMES.flatMap((name, at) => [
        name,
        String(VALUES[at]),
        name === 'number' ? time(LATER_MS) : Buffer.alloc(8, 255),
      ]),
    ),
    same: HPEXPIREAT,
    isValkeys: true,
  },
  { name: 'the same as listpack', value: bytesOf(Buffer.of(23), packed(withTimes(0))), same: HPEXPIREAT },
  {
    name: 'fields that expire',
    value: bytesOf(
      Buffer.of(24),
      time(LATER_MS - 9),
      3,
      ...NAMES.flatMap((name, at) => [name === 'number' ? 10 : 0, name, String(VALUES[at])]),
    ),
    same: HPEXPIREAT,
  },
  {
    name: 'fields that expire as listpack',
    value: bytesOf(Buffer.of(25), time(LATER_MS), packed(withTimes(0))),
    same: HPEXPIREAT,
  },
  { name: 'a stream of Redis 8.6', value: stream(26), same: STREAM },
  {
    name: 'a stream of Redis 8.8',
    value: stream(27),
    same: [...STREAM, 'xnack k group fail ids 1 6-6 retrycount 3 force'],
  },
  {
    name: 'a hash with names and values apart',
    value: template(29, [0, packed(NAMES)], [packed([0, ...VALUES])]),
    same: HSET,
  },
  {
    name: 'one that names its template',
    value: template(30, [], [packed([9, ...VALUES])]),
    same: HSET,
    onlyInFiles: true,
  },
  {
    name: 'a larger hash with names and values apart',
    value: template(31, [1, 3, ...NAMES], VALUES.map(String)),
    same: HSET,
  },
  {
    name: 'a larger one that names its template',
    value: template(32, [9], VALUES.map(String)),
    same: HSET,
    onlyInFiles: true,
  },
];

/** Values that buggy versions wrote, and that Redis still reads. */
export const ODD: readonly Sample[] = [
  {
    name: 'an element of 16,378 bytes of Redis 8.8',
    value: bytesOf(Buffer.of(18), 1, 2, listpack(['a', 'z'.repeat(16_378), 'b'], true).toString('latin1')),
    same: [`rpush k a ${'z'.repeat(16_378)} b`],
  },
  {
    name: 'the same of all others',
    value: bytesOf(Buffer.of(18), 1, 2, listpack(['a', 'z'.repeat(16_378), 'b']).toString('latin1')),
    same: [`rpush k a ${'z'.repeat(16_378)} b`],
  },
  {
    name: 'an empty node in a list',
    value: bytesOf(Buffer.of(18), 3, 2, packed([]), 2, packed(LIST), 2, packed([])),
    same: RPUSH,
  },
  { name: 'a stream with a wrong count', value: stream(21, 7), same: STREAM },
];

/** An empty collection of each type that can be empty. */
export const EMPTY: readonly Buffer[] = [
  ...[1, 2, 3, 4, 5].map((type) => Buffer.of(type, 0)),
  ...[16, 17, 20].map((type) => bytesOf(Buffer.of(type), packed([]))),
  bytesOf(Buffer.of(18), 0),
  bytesOf(Buffer.of(18), 1, 2, packed([])),
];

/** A module value, and an array of Redis 8.8. */
export const MODULE_VALUE = Buffer.concat([
  Buffer.of(7, 0x81, ...new Array(8).fill(0)),
  bytesOf(5, 'its data', 0),
]);
export const ARRAY_VALUE = bytesOf(
  Buffer.of(28),
  4,
  1,
  7,
  0,
  1,
  time(5),
  1,
  2,
  double(0.5),
  2,
  0,
  'long text',
  9,
  3,
  'text',
);
