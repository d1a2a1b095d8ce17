/**
 * BITFIELD and BITFIELD_RO, which access integers of arbitrary width at arbitrary bit offsets in a string.
 *
 * A field spans at most nine bytes, and only those bytes are read and written, regardless of the string's
 * length. Values are computed with BigInt, so 64-bit fields are exact.
 */

import { array, integer, NULL, type Reply } from '../../resp/reply.js';
import type { EditableText, Text, View } from '../../slot/model/txn.js';
import { maxOf } from '../../util/lists.js';
import { integerArgument, isKeyword, narrowInt64, parseInteger } from '../core/arguments.js';
import { flagsAndCategories } from '../core/command-flags.js';
import { type Args, CommandError, type ReadCommand, type WriteCommand } from '../core/command-spec.js';
import { syntaxError } from '../core/errors.js';
import { type KeyFlags, keyByOption, READ_KEY } from '../core/key-specs.js';
import { parseBitOffset } from './bitmap.js';
import { editString, openString } from './value.js';

const OVERFLOWS = ['wrap', 'sat', 'fail'] as const;
type Overflow = (typeof OVERFLOWS)[number];

interface Field {
  readonly isSigned: boolean;
  readonly bits: number;
  /** Offset of the first bit. */
  readonly offset: number;
}

type BitfieldOp =
  | { readonly kind: 'get'; readonly field: Field }
  | {
      readonly kind: 'set' | 'incrby';
      readonly field: Field;
      readonly value: bigint;
      readonly overflow: Overflow;
    };

const BAD_TYPE =
  'ERR Invalid bitfield type. Use something like i16 u8. Note that u64 is not supported but i64 is.';

function parseOps(args: Args): BitfieldOp[] {
  const ops: BitfieldOp[] = [];
  let overflow: Overflow = 'wrap';
  for (let at = 2; at < args.length;) {
    const remaining = args.length - at - 1;
    const keyword = args[at]!;
    if (isKeyword(keyword, 'get') && remaining >= 2) {
      ops.push({ kind: 'get', field: parseField(args[at + 1]!, args[at + 2]!) });
      at += 3;
    } else if ((isKeyword(keyword, 'set') || isKeyword(keyword, 'incrby')) && remaining >= 3) {
      const field = parseField(args[at + 1]!, args[at + 2]!);
      const value = BigInt(integerArgument(args[at + 3]!));
      ops.push({ kind: isKeyword(keyword, 'set') ? 'set' : 'incrby', field, value, overflow });
      at += 4;
    } else if (isKeyword(keyword, 'overflow') && remaining >= 1) {
      overflow = parseOverflow(args[at + 1]!);
      at += 2;
    } else {
      throw syntaxError();
    }
  }
  return ops;
}

function parseOverflow(keyword: Buffer): Overflow {
  const named = OVERFLOWS.find((name) => isKeyword(keyword, name));
  if (named === undefined) throw new CommandError('ERR Invalid OVERFLOW type specified');
  return named;
}

/**
 * Parses a type such as `i5` or `u8`, and an offset. The offset is in bits, or in multiples of the field's
 * width if it starts with `#`.
 */
function parseField(type: Buffer, offsetArg: Buffer): Field {
  const isSigned = type[0] === 105;
  const bits = type[0] === 105 || type[0] === 117 ? parseInteger(type.subarray(1)) : undefined;
  if (typeof bits !== 'number' || bits < 1 || bits > (isSigned ? 64 : 63)) throw new CommandError(BAD_TYPE);
  const offset =
    offsetArg[0] === 35
      ? parseBitOffset(offsetArg.subarray(1), bits, bits)
      : parseBitOffset(offsetArg, 1, bits);
  return { isSigned, bits, offset };
}

/** The bytes that a field spans, read as one number. */
interface Window {
  readonly firstByte: number;
  readonly bytes: number;
  readonly value: bigint;
  /** The number of bits in the window after the field. */
  readonly shift: bigint;
}

function readWindow(text: Text | undefined, { offset, bits }: Field): Window {
  const firstByte = Math.floor(offset / 8);
  const bytes = Math.floor((offset + bits - 1) / 8) + 1 - firstByte;
  const windowBytes = Buffer.alloc(bytes);
  if (text !== undefined && firstByte < text.length) {
    windowBytes.set(text.slice(firstByte, Math.min(text.length, firstByte + bytes)));
  }
  const shift = BigInt((firstByte + bytes) * 8 - offset - bits);
  return { firstByte, bytes, value: BigInt(`0x${windowBytes.toString('hex')}`), shift };
}

function fieldValue({ value, shift }: Window, field: Field): bigint {
  return wrapToField(value >> shift, field);
}

/** Interprets the low bits of `value` as the field's type. */
function wrapToField(value: bigint, { isSigned, bits }: Field): bigint {
  return isSigned ? BigInt.asIntN(bits, value) : BigInt.asUintN(bits, value);
}

/** Returns the value to store under an OVERFLOW mode, or undefined if it overflows and the mode is FAIL. */
function applyOverflow(newValue: bigint, field: Field, overflow: Overflow): bigint | undefined {
  const wrapped = wrapToField(newValue, field);
  if (wrapped === newValue || overflow === 'wrap') return wrapped;
  if (overflow === 'fail') return undefined;
  const max = (1n << BigInt(field.isSigned ? field.bits - 1 : field.bits)) - 1n;
  return newValue > 0n ? max : field.isSigned ? -max - 1n : 0n;
}

function writeField(
  text: EditableText,
  { firstByte, bytes, value, shift }: Window,
  { bits }: Field,
  newValue: bigint,
): void {
  const mask = ((1n << BigInt(bits)) - 1n) << shift;
  const changed = (value & ~mask) | ((newValue << shift) & mask);
  if (changed !== value) {
    text.write(firstByte, Buffer.from(changed.toString(16).padStart(bytes * 2, '0'), 'hex'));
  }
}

function int64Reply(value: bigint): Reply {
  return integer(narrowInt64(value)!);
}

function runOp(text: EditableText, op: BitfieldOp): Reply {
  const { field } = op;
  const window = readWindow(text, field);
  const old = fieldValue(window, field);
  if (op.kind === 'get') return int64Reply(old);
  // For an unsigned field, a negative value is reinterpreted as an unsigned 64-bit integer.
  const given = field.isSigned ? op.value : BigInt.asUintN(64, op.value);
  const next = applyOverflow(op.kind === 'set' ? given : old + op.value, field, op.overflow);
  if (next === undefined) return NULL;
  writeField(text, window, field, next);
  return int64Reply(op.kind === 'set' ? old : next);
}

function runReadOps(view: View, args: Args, ops: readonly BitfieldOp[]): Reply {
  const text = openString(view, args[1]!);
  return array(ops.map(({ field }) => int64Reply(fieldValue(readWindow(text, field), field))));
}

const isGet = ({ kind }: BitfieldOp): boolean => kind === 'get';

/** Returns the key's flags. A call without SET or INCRBY only reads. */
function keyFlags(args: Args): KeyFlags {
  const writes = args.some((keyword) => isKeyword(keyword, 'set') || isKeyword(keyword, 'incrby'));
  return writes ? ['RW', 'access', 'update'] : ['RO', 'access'];
}

const COMPLEXITY = 'O(1) for each subcommand specified';

const bitfield = {
  name: 'bitfield',
  summary: 'Performs arbitrary bitfield integer operations on strings.',
  since: '3.2.0',
  level: 2,
  group: 'bitmap',
  complexity: COMPLEXITY,
  arity: -2,
  ...flagsAndCategories('bitmap', ['write', 'denyoom']),
  keys: keyByOption(1, keyFlags),
  validate: (args: Args) => void parseOps(args),
  mayOnlyRead: (args: Args) => parseOps(args).every(isGet),
  write(txn, args) {
    const ops = parseOps(args);
    if (ops.every(isGet)) return runReadOps(txn, args, ops);
    const text = editString(txn, args[1]!);
    // Extend the string to cover the furthest field to be written, even if that write then fails with an
    // overflow.
    const ends = ops.filter((op) => !isGet(op)).map(({ field }) => field.offset + field.bits);
    const lengthBytes = Math.ceil(maxOf(ends) / 8);
    if (text.length < lengthBytes) text.write(lengthBytes - 1, Buffer.alloc(1));
    return array(ops.map((op) => runOp(text, op)));
  },
} as const satisfies WriteCommand;

const bitfieldRo = {
  name: 'bitfield_ro',
  summary: 'Performs arbitrary read-only bitfield integer operations on strings.',
  since: '6.0.0',
  level: 2,
  group: 'bitmap',
  complexity: COMPLEXITY,
  arity: -2,
  ...flagsAndCategories('bitmap', ['readonly', 'fast']),
  keys: READ_KEY,
  validate(args: Args) {
    if (!parseOps(args).every(isGet)) {
      throw new CommandError('ERR BITFIELD_RO only supports the GET subcommand');
    }
  },
  read: (view, args) => runReadOps(view, args, parseOps(args)),
} as const satisfies ReadCommand;

export const bitfieldCommands = [bitfield, bitfieldRo] as const;
