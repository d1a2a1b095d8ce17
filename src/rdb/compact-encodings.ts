/**
 * Decoders for the compact encodings that Redis uses for small collections: listpack, ziplist, intset and
 * zipmap. In an RDB file, each is stored as a single string.
 *
 * The decoders return the elements as strings, with integers in decimal. Fields that only serve backward
 * traversal are skipped.
 */
import { type Input, MalformedValue, toDecimalBytes } from './input.js';

const END = 0xff;
/** The count stored when the number of elements is unknown or does not fit. */
const UNKNOWN_COUNT = 0xffff;

type ReadElement = (first: number, input: Input) => Buffer;

function readElements(input: Input, count: number, read: ReadElement): Buffer[] {
  const elements: Buffer[] = [];
  for (let first = input.u8(); first !== END; first = input.u8()) elements.push(read(first, input));
  if (count !== UNKNOWN_COUNT && count !== elements.length)
    throw new MalformedValue('the element count does not match the header');
  return elements;
}

function checkSize(input: Input, size: number): void {
  if (input.u32() !== size) throw new MalformedValue('the size does not match the header');
}

function takeElement(input: Input, length: number): Buffer {
  input.charge(length);
  return input.take(length);
}

function takeInteger(input: Input, bytes: number): Buffer {
  input.charge(bytes);
  return input.integer(bytes);
}

function inlineInteger(input: Input, value: number): Buffer {
  input.charge(1);
  return toDecimalBytes(value);
}

/**
 * Reads a listpack: u32le total size, u16le count, the elements, and 0xff. Each element consists of its
 * encoding, its data, and the length of both (the back length).
 */
export function readListpack(input: Input): Buffer[] {
  checkSize(input, input.remaining);
  return readElements(input, input.u16(), (first, from) => {
    const start = from.position - 1;
    const element = readListpackElement(first, from);
    skipBackLength(from, from.position - start);
    return element;
  });
}

const LISTPACK_INTEGERS: Readonly<Record<number, number>> = { 241: 2, 242: 3, 243: 4, 244: 8 };

function readListpackElement(first: number, input: Input): Buffer {
  if (first < 0x80) return inlineInteger(input, first);
  if (first < 0xc0) return takeElement(input, first & 0x3f);
  if (first < 0xe0) {
    const value = ((first & 0x1f) << 8) | input.u8();
    return inlineInteger(input, value < 0x1000 ? value : value - 0x2000);
  }
  if (first < 0xf0) return takeElement(input, ((first & 0x0f) << 8) | input.u8());
  if (first === 0xf0) return takeElement(input, input.u32());
  const bytes = LISTPACK_INTEGERS[first];
  if (bytes === undefined) throw new MalformedValue(`invalid listpack element encoding ${first}`);
  return takeInteger(input, bytes);
}

/**
 * Back lengths whose bits are all ones are padded with a leading zero byte. Redis 8.8.0 to 8.10.3 omit that
 * byte.
 */
const PADDED_LENGTHS: ReadonlySet<number> = new Set([2 ** 14 - 1, 2 ** 21 - 1, 2 ** 28 - 1]);

function skipBackLength(input: Input, length: number): void {
  const bytes = backLengthBytes(length);
  if (input.isLegacy || !PADDED_LENGTHS.has(length)) input.take(bytes);
  else input.take(input.u8() === 0 ? bytes - 1 : bytes - 2);
}

/**
 * Returns the size of a back length, which stores seven bits per byte. Except at the first boundary, Redis
 * already uses an extra byte when all bits are ones.
 */
export function backLengthBytes(length: number): number {
  if (length < 2 ** 7) return 1;
  if (length < 2 ** 14 - 1) return 2;
  if (length < 2 ** 21 - 1) return 3;
  return length < 2 ** 28 - 1 ? 4 : 5;
}

/**
 * Reads a ziplist: u32le total size, u32le offset of the last element, u16le count, the elements, and 0xff.
 * Each element consists of the previous element's length, its encoding and its data.
 */
export function readZiplist(input: Input): Buffer[] {
  checkSize(input, input.remaining);
  input.u32();
  return readElements(input, input.u16(), (first, from) => {
    if (first === 0xfe) from.u32();
    return readZiplistElement(from.u8(), from);
  });
}

const ZIPLIST_INTEGERS: Readonly<Record<number, number>> = { 254: 1, 192: 2, 240: 3, 208: 4, 224: 8 };

function readZiplistElement(first: number, input: Input): Buffer {
  if (first < 0x40) return takeElement(input, first);
  if (first < 0x80) return takeElement(input, ((first & 0x3f) << 8) | input.u8());
  if (first === 0x80) return takeElement(input, input.take(4).readUInt32BE());
  if (first > 0xf0 && first < 0xfe) return inlineInteger(input, first - 0xf1);
  const bytes = ZIPLIST_INTEGERS[first];
  if (bytes === undefined) throw new MalformedValue(`invalid ziplist element encoding ${first}`);
  return takeInteger(input, bytes);
}

/** Reads an intset: u32le size of each integer, u32le count, and the integers in ascending order. */
export function readIntset(input: Input): Buffer[] {
  const bytes = input.u32();
  const count = input.u32();
  if (![2, 4, 8].includes(bytes) || input.remaining !== bytes * count)
    throw new MalformedValue('invalid intset size');
  return Array.from({ length: count }, () => takeInteger(input, bytes));
}

/**
 * Reads a zipmap: u8 count, alternating fields and values, and 0xff. Each consists of its length and its
 * data. A value's length is followed by the number of unused bytes after its data.
 */
export function readZipmap(input: Input): Buffer[] {
  const count = input.u8();
  let isValue = true;
  return readElements(input, count < ZIPMAP_LONG ? 2 * count : UNKNOWN_COUNT, (first, from) => {
    isValue = !isValue;
    const length = first === ZIPMAP_LONG ? from.u32() : first;
    const unused = isValue ? from.u8() : 0;
    const element = takeElement(from, length);
    from.take(unused);
    return element;
  });
}

const ZIPMAP_LONG = 0xfe;
