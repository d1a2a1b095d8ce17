/**
 * Bitmap commands on strings: GETBIT, SETBIT, BITCOUNT, BITPOS and BITOP. Bit 0 is the most significant bit
 * of the first byte.
 *
 * Only the accessed pages of a long string are loaded, so one bit costs one page. BITPOS reads increasingly
 * large chunks, so it finds a nearby bit without loading the rest. Strings are counted and combined in 32-bit
 * words.
 */

import { integer, type Reply } from '../../resp/reply.js';
import type { ReadContext, Text, Txn, View } from '../../slot/model/txn.js';
import { maxOf } from '../../util/lists.js';
import { mapIterable } from '../collections/collection.js';
import { indexArgument, integerArgument, isKeyword, parseInteger } from '../core/arguments.js';
import { flagsAndCategories } from '../core/command-flags.js';
import { type Args, CommandError, type ReadCommand, type WriteCommand } from '../core/command-spec.js';
import { syntaxError } from '../core/errors.js';
import { usesRedis74Behavior } from '../core/feature-levels.js';
import { keyAt, keys, keysFrom, READ_KEY, READ_UPDATE_KEY } from '../core/key-specs.js';
import { plainString } from './string.js';
import { editString, getStringRecord, openString, stringRecordBytes, valueBytesMax } from './value.js';

const READ_SPEC = { group: 'bitmap', ...flagsAndCategories('bitmap', ['readonly']), keys: READ_KEY } as const;
const BAD_OFFSET = 'ERR bit offset is not an integer or out of range';
const BAD_BIT = 'ERR bit is not an integer or out of range';

/**
 * Parses a bit offset and multiplies it by `scale`. Throws unless `bits` bits at that offset fit within the
 * maximum string length.
 */
export function parseBitOffset(bytes: Buffer, scale = 1, bits = 1): number {
  const offset = Number(integerArgument(bytes, BAD_OFFSET)) * scale;
  if (offset < 0 || offset + bits > valueBytesMax * 8) throw new CommandError(BAD_OFFSET);
  return offset;
}

const getbit = {
  name: 'getbit',
  summary: 'Returns a bit value by offset.',
  since: '2.2.0',
  level: 2,
  complexity: 'O(1)',
  arity: 3,
  ...READ_SPEC,
  ...flagsAndCategories('bitmap', ['readonly', 'fast']),
  validate: (args: Args) => void parseBitOffset(args[2]!),
  read(view, args) {
    const offset = parseBitOffset(args[2]!);
    const text = openString(view, args[1]!);
    return integer(text === undefined ? 0 : bitAt(byteAt(text, Math.floor(offset / 8)), offset));
  },
} as const satisfies ReadCommand;

function byteAt(text: Text, at: number): number {
  return at < text.length ? text.slice(at, at + 1)[0]! : 0;
}

function bitAt(byte: number, offset: number): number {
  return (byte >> (7 - (offset % 8))) & 1;
}

const setbit = {
  name: 'setbit',
  summary: "Sets or clears the bit at an offset of a string value. Creates the key if it doesn't exist.",
  since: '2.2.0',
  level: 2,
  group: 'bitmap',
  complexity: 'O(1), plus the number of bytes by which the string is extended.',
  arity: 4,
  ...flagsAndCategories('bitmap', ['write', 'denyoom']),
  keys: READ_UPDATE_KEY,
  validate(args: Args) {
    parseBitOffset(args[2]!);
    bitArgument(args[3]!);
  },
  write(txn, args) {
    const offset = parseBitOffset(args[2]!);
    const bit = bitArgument(args[3]!);
    const text = editString(txn, args[1]!);
    const at = Math.floor(offset / 8);
    const byte = byteAt(text, at);
    const old = bitAt(byte, offset);
    if (at >= text.length || old !== bit)
      text.write(at, Buffer.of(byte ^ ((old ^ bit) << (7 - (offset % 8)))));
    return integer(old);
  },
} as const satisfies WriteCommand;

function bitArgument(bytes: Buffer): number {
  const bit = parseInteger(bytes);
  if (bit !== 0 && bit !== 1) throw new CommandError(BAD_BIT);
  return bit;
}

/** An inclusive range of bit offsets. It is empty if `to` is less than `from`. */
interface BitRange {
  readonly from: number;
  readonly to: number;
}

/**
 * Converts `start` and `end` to a range of bits. They are in bytes unless `unit` is BIT, and negative values
 * count from the end.
 */
function bitRange(lengthBytes: number, start: number, end: number, unit: Buffer | undefined): BitRange {
  const isBits = unit !== undefined && isKeyword(unit, 'bit');
  if (!isBits && unit !== undefined && !isKeyword(unit, 'byte')) throw syntaxError();
  const total = isBits ? lengthBytes * 8 : lengthBytes;
  const first = Math.max(0, start < 0 ? start + total : start);
  const last = Math.min(total - 1, Math.max(0, end < 0 ? end + total : end));
  return isBits ? { from: first, to: last } : { from: first * 8, to: last * 8 + 7 };
}

const bitcount = {
  name: 'bitcount',
  summary: 'Counts the number of set bits (population counting) in a string.',
  since: '2.6.0',
  level: 2,
  complexity: 'O(N) where N is the length of the range.',
  arity: -2,
  ...READ_SPEC,
  read: runBitcount,
} as const satisfies ReadCommand;

/** Runs BITCOUNT. Log entries below `REDIS_74_LEVEL` check the arguments only if the key exists. */
function runBitcount(view: View, args: Args, ctx: ReadContext): Reply {
  if (args.length > 2 && usesRedis74Behavior(ctx)) {
    if (args.length < 4 || args.length > 5) throw syntaxError();
    bitRange(0, indexArgument(args[2]!), indexArgument(args[3]!), args[4]);
  }
  const text = openString(view, args[1]!);
  if (text === undefined) return integer(0);
  if (args.length === 2) return integer(countBits(text.slice(0, text.length)));
  if (args.length < 4 || args.length > 5) throw syntaxError();
  const [start, end] = [indexArgument(args[2]!), indexArgument(args[3]!)];
  if (start < 0 && end < 0 && start > end) return integer(0);
  const { from, to } = bitRange(text.length, start, end, args[4]);
  return integer(from > to ? 0 : countBits(maskedBytes(text, { from, to }, 0)));
}

/** Returns the bytes that a non-empty bit range spans, with the bits outside the range set to `filler`. */
function maskedBytes(text: Text, { from, to }: BitRange, filler: 0 | 1): Buffer {
  const bytes = Buffer.from(text.slice(Math.floor(from / 8), Math.floor(to / 8) + 1));
  const before = (0xff00 >> (from % 8)) & 0xff;
  const after = 0x7f >> (to % 8);
  const last = bytes.length - 1;
  if (filler === 1) {
    bytes[0]! |= before;
    bytes[last]! |= after;
  } else {
    bytes[0]! &= ~before;
    bytes[last]! &= ~after;
  }
  return bytes;
}

/** Copies bytes into an array of 32-bit words, padded with zeros. */
function toInt32Array(bytes: Buffer, lengthBytes = bytes.length): Int32Array {
  const words = new Int32Array(Math.ceil(lengthBytes / 4));
  Buffer.from(words.buffer).set(bytes);
  return words;
}

function countBits(bytes: Buffer): number {
  let count = 0;
  for (const word of toInt32Array(bytes)) {
    // Parallel popcount: sum groups of two, four and eight bits, then add all bytes with one multiplication.
    let sums = word - ((word >>> 1) & 0x55555555);
    sums = (sums & 0x33333333) + ((sums >>> 2) & 0x33333333);
    sums = (sums + (sums >>> 4)) & 0x0f0f0f0f;
    count += Math.imul(sums, 0x01010101) >>> 24;
  }
  return count;
}

const bitpos = {
  name: 'bitpos',
  summary: 'Finds the first set (1) or clear (0) bit in a string.',
  since: '2.8.7',
  level: 2,
  complexity: 'O(N) where N is the number of bytes before the bit.',
  arity: -3,
  ...READ_SPEC,
  validate: (args: Args) => void parseSearchBit(args[2]!),
  read: runBitpos,
} as const satisfies ReadCommand;

function parseSearchBit(bytes: Buffer): 0 | 1 {
  const bit = integerArgument(bytes);
  if (bit !== 0 && bit !== 1) throw new CommandError('ERR The bit argument must be 1 or 0.');
  return bit;
}

/** Runs BITPOS. Unless an explicit end is given, the string is treated as if it were followed by zeros. */
function runBitpos(view: View, args: Args, ctx: ReadContext): Reply {
  const bit = parseSearchBit(args[2]!);
  if (args.length > 3 && usesRedis74Behavior(ctx)) {
    if (args.length > 6) throw syntaxError();
    bitRange(0, indexArgument(args[3]!), 0, args[5]);
    if (args[4] !== undefined) indexArgument(args[4]);
  }
  const text = openString(view, args[1]!);
  if (text === undefined) return integer(bit === 1 ? -1 : 0);
  if (args.length > 6) throw syntaxError();
  const start = args[3] === undefined ? 0 : indexArgument(args[3]);
  // The unit is checked before the end.
  bitRange(0, 0, 0, args[5]);
  const end = args[4] === undefined ? -1 : indexArgument(args[4]);
  const { from, to } = bitRange(text.length, start, end, args[5]);
  if (from > to) return integer(-1);
  const found = findBit(text, { from, to }, bit);
  return integer(found ?? (bit === 0 && args[4] === undefined ? text.length * 8 : -1));
}

const INITIAL_SEARCH_BITS = 8 * 4096;

function findBit(text: Text, { from, to }: BitRange, bit: 0 | 1): number | undefined {
  const skipped = bit === 1 ? 0 : 0xff;
  let start = from;
  for (let bits = INITIAL_SEARCH_BITS; start <= to; bits *= 4) {
    const firstByte = Math.floor(start / 8);
    const end = Math.min(to, firstByte * 8 + bits - 1);
    const bytes = maskedBytes(text, { from: start, to: end }, bit === 1 ? 0 : 1);
    const at = bytes.findIndex((byte) => byte !== skipped);
    if (at >= 0) return (firstByte + at) * 8 + Math.clz32(bytes[at]! ^ skipped) - 24;
    start = end + 1;
  }
  return undefined;
}

/** Combines two 32-bit words. */
type Combine = (left: number, right: number) => number;

interface Operation {
  readonly level: number;
  readonly sourcesMin: 1 | 2;
  combine(first: Int32Array, others: Iterable<Int32Array>): void;
}

/** Returns an operation that folds each source into the first. */
function foldOperation(fold: Combine): Operation {
  return { level: 2, sourcesMin: 1, combine: (first, others) => foldInto(first, others, fold) };
}

/** Returns an operation that combines the first source with the union of the others. */
function unionOperation(finish: Combine): Operation {
  return {
    level: 7,
    sourcesMin: 2,
    combine(first, others) {
      const union = new Int32Array(first.length);
      foldInto(union, others, (left, right) => left | right);
      foldInto(first, [union], finish);
    },
  };
}

function foldInto(result: Int32Array, sources: Iterable<Int32Array>, fold: Combine): void {
  for (const words of sources)
    for (let at = 0; at < result.length; at++) result[at] = fold(result[at]!, words[at]!);
}

/** Keeps the bits that are set in exactly one source. */
function keepUnique(result: Int32Array, others: Iterable<Int32Array>): void {
  const seen = result.slice();
  for (const words of others) {
    for (let at = 0; at < result.length; at++) {
      result[at] = (result[at]! & ~words[at]!) | (words[at]! & ~seen[at]!);
      seen[at]! |= words[at]!;
    }
  }
}

const OPERATIONS: Readonly<Record<string, Operation>> = {
  and: foldOperation((left, right) => left & right),
  or: foldOperation((left, right) => left | right),
  xor: foldOperation((left, right) => left ^ right),
  not: { level: 2, sourcesMin: 1, combine: (first) => foldInto(first, [first], (word) => ~word) },
  diff: unionOperation((first, union) => first & ~union),
  diff1: unionOperation((first, union) => ~first & union),
  andor: unionOperation((first, union) => first & union),
  one: { level: 7, sourcesMin: 1, combine: keepUnique },
};

const bitop = {
  name: 'bitop',
  summary: 'Performs bitwise operations on multiple strings, and stores the result.',
  since: '2.6.0',
  level: 2,
  group: 'bitmap',
  complexity: 'O(N) where N is the length of all strings.',
  arity: -4,
  ...flagsAndCategories('bitmap', ['write', 'denyoom']),
  keys: keys(keyAt(2, 'OW', 'update'), keysFrom(3, 'RO', 'access')),
  validate: (args: Args) => void parseOperation(args),
  optionsLevel: (args: Args) => parseOperation(args).level,
  write: runBitop,
} as const satisfies WriteCommand;

function parseOperation(args: Args): Operation {
  const named = Object.entries(OPERATIONS).find(([name]) => isKeyword(args[1]!, name));
  if (named === undefined) throw syntaxError();
  const [name, operation] = named;
  const sources = args.length - 3;
  if (name === 'not' && sources !== 1)
    throw new CommandError('ERR BITOP NOT must be called with a single source key.');
  if (sources < operation.sourcesMin)
    throw new CommandError(`ERR BITOP ${name.toUpperCase()} must be called with at least two source keys.`);
  return operation;
}

function runBitop(txn: Txn, args: Args): Reply {
  const operation = parseOperation(args);
  const sources = args.slice(3);
  txn.prefetch(args.slice(2));
  const records = sources.map((key) => getStringRecord(txn, key));
  txn.prefetchTexts(sources);
  const texts = records.map((record, at) =>
    record === undefined ? Buffer.alloc(0) : stringRecordBytes(txn, sources[at]!, record),
  );
  const lengthBytes = maxOf(texts.map((text) => text.length));
  if (lengthBytes === 0) txn.delete(args[2]!);
  else txn.put(args[2]!, plainString(combineStrings(texts, lengthBytes, operation)));
  return integer(lengthBytes);
}

function combineStrings(texts: readonly Buffer[], lengthBytes: number, operation: Operation): Buffer {
  const result = toInt32Array(texts[0]!, lengthBytes);
  operation.combine(
    result,
    mapIterable(texts.slice(1), (text) => toInt32Array(text, lengthBytes)),
  );
  return Buffer.from(result.buffer, 0, lengthBytes);
}

export const bitmapCommands = [getbit, setbit, bitcount, bitpos, bitop] as const;
