/**
 * BITFIELD and BITFIELD_RO: integers of any width at any bit of a string.
 *
 * A field lies in at most nine bytes; these are read and written, whatever the length of the string. Values are computed as big integers,
 * which hold 64 bits exactly.
 */

import { array, integer, NULL, type Reply } from '../../resp/reply.js';
import type { EditableText, Text, View } from '../../slot/model/txn.js';
import { maxOf } from '../../util/lists.js';
import { inInt64, integerArgument, isWord, parseInteger } from '../core/arguments.js';
import { traits } from '../core/command-flags.js';
import { type Args, CommandError, type ReadRow, type WriteRow } from '../core/command-spec.js';
import { syntaxError } from '../core/errors.js';
import { type KeyFlags, keyByOption, READ_KEY } from '../core/key-specs.js';
import { bitOffset } from './bitmap.js';
import { editTextAt, textAt } from './value.js';

const OVERFLOWS = ['wrap', 'sat', 'fail'] as const;
type Overflow = (typeof OVERFLOWS)[number];

interface Field {
  readonly isSigned: boolean;
  readonly bits: number;
  /** Offset of the first bit. */
  readonly offset: number;
}

type Step =
  | { readonly kind: 'get'; readonly field: Field }
  | {
      readonly kind: 'set' | 'incrby';
      readonly field: Field;
      readonly value: bigint;
      readonly overflow: Overflow;
    };

const BAD_TYPE =
  'ERR Invalid bitfield type. Use something like i16 u8. Note that u64 is not supported but i64 is.';

function stepsOf(args: Args): Step[] {
  const steps: Step[] = [];
  let overflow: Overflow = 'wrap';
  for (let at = 2; at < args.length; ) {
    const left = args.length - at - 1;
    const word = args[at]!;
    if (isWord(word, 'get') && left >= 2) {
      steps.push({ kind: 'get', field: fieldOf(args[at + 1]!, args[at + 2]!) });
      at += 3;
    } else if ((isWord(word, 'set') || isWord(word, 'incrby')) && left >= 3) {
      const field = fieldOf(args[at + 1]!, args[at + 2]!);
      const value = BigInt(integerArgument(args[at + 3]!));
      steps.push({ kind: isWord(word, 'set') ? 'set' : 'incrby', field, value, overflow });
      at += 4;
    } else if (isWord(word, 'overflow') && left >= 1) {
      overflow = overflowNamed(args[at + 1]!);
      at += 2;
    } else {
      throw syntaxError();
    }
  }
  return steps;
}

function overflowNamed(word: Buffer): Overflow {
  const named = OVERFLOWS.find((name) => isWord(word, name));
  if (named === undefined) throw new CommandError('ERR Invalid OVERFLOW type specified');
  return named;
}

/** `i5` or `u8`, then a bit, or `#3`: the third field of this width. */
function fieldOf(type: Buffer, where: Buffer): Field {
  const isSigned = type[0] === 105;
  const bits = type[0] === 105 || type[0] === 117 ? parseInteger(type.subarray(1)) : undefined;
  if (typeof bits !== 'number' || bits < 1 || bits > (isSigned ? 64 : 63)) throw new CommandError(BAD_TYPE);
  const offset = where[0] === 35 ? bitOffset(where.subarray(1), bits, bits) : bitOffset(where, 1, bits);
  return { isSigned, bits, offset };
}

/** The bytes that a field touches, as one number. */
interface Window {
  readonly firstByte: number;
  readonly bytes: number;
  readonly value: bigint;
  /** Bits behind the field. */
  readonly shift: bigint;
}

function windowOf(text: Text | undefined, { offset, bits }: Field): Window {
  const firstByte = Math.floor(offset / 8);
  const bytes = Math.floor((offset + bits - 1) / 8) + 1 - firstByte;
  const there = Buffer.alloc(bytes);
  if (text !== undefined && firstByte < text.length) {
    there.set(text.slice(firstByte, Math.min(text.length, firstByte + bytes)));
  }
  const shift = BigInt((firstByte + bytes) * 8 - offset - bits);
  return { firstByte, bytes, value: BigInt(`0x${there.toString('hex')}`), shift };
}

function valueIn({ value, shift }: Window, field: Field): bigint {
  return fitted(value >> shift, field);
}

/** The lowest bits of a number, as the field's type reads them. */
function fitted(value: bigint, { isSigned, bits }: Field): bigint {
  return isSigned ? BigInt.asIntN(bits, value) : BigInt.asUintN(bits, value);
}

/** undefined where the field can't hold it and must not change. */
function stored(wanted: bigint, field: Field, overflow: Overflow): bigint | undefined {
  const wrapped = fitted(wanted, field);
  if (wrapped === wanted || overflow === 'wrap') return wrapped;
  if (overflow === 'fail') return undefined;
  const most = (1n << BigInt(field.isSigned ? field.bits - 1 : field.bits)) - 1n;
  return wanted > 0n ? most : field.isSigned ? -most - 1n : 0n;
}

function put(
  text: EditableText,
  { firstByte, bytes, value, shift }: Window,
  { bits }: Field,
  wanted: bigint,
): void {
  const mask = ((1n << BigInt(bits)) - 1n) << shift;
  const changed = (value & ~mask) | ((wanted << shift) & mask);
  if (changed !== value) {
    text.write(firstByte, Buffer.from(changed.toString(16).padStart(bytes * 2, '0'), 'hex'));
  }
}

function show(value: bigint): Reply {
  return integer(inInt64(value)!);
}

function change(text: EditableText, step: Step): Reply {
  const { field } = step;
  const window = windowOf(text, field);
  const old = valueIn(window, field);
  if (step.kind === 'get') return show(old);
  // An unsigned field takes a negative value for what its 64 bits say.
  const given = field.isSigned ? step.value : BigInt.asUintN(64, step.value);
  const next = stored(step.kind === 'set' ? given : old + step.value, field, step.overflow);
  if (next === undefined) return NULL;
  put(text, window, field, next);
  return show(step.kind === 'set' ? old : next);
}

function readSteps(view: View, args: Args, steps: readonly Step[]): Reply {
  const text = textAt(view, args[1]!);
  return array(steps.map(({ field }) => show(valueIn(windowOf(text, field), field))));
}

const isGet = ({ kind }: Step): boolean => kind === 'get';

/** GET alone only reads. */
function flagsOf(args: Args): KeyFlags {
  const writes = args.some((word) => isWord(word, 'set') || isWord(word, 'incrby'));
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
  ...traits('bitmap', ['write', 'denyoom']),
  keys: keyByOption(1, flagsOf),
  validate: (args: Args) => void stepsOf(args),
  mayOnlyRead: (args: Args) => stepsOf(args).every(isGet),
  write(txn, args) {
    const steps = stepsOf(args);
    if (steps.every(isGet)) return readSteps(txn, args, steps);
    const text = editTextAt(txn, args[1]!);
    // Room for the furthest that is written, also where it then overflows.
    const ends = steps.filter((step) => !isGet(step)).map(({ field }) => field.offset + field.bits);
    const lengthBytes = Math.ceil(maxOf(ends) / 8);
    if (text.length < lengthBytes) text.write(lengthBytes - 1, Buffer.alloc(1));
    return array(steps.map((step) => change(text, step)));
  },
} as const satisfies WriteRow;

const bitfieldRo = {
  name: 'bitfield_ro',
  summary: 'Performs arbitrary read-only bitfield integer operations on strings.',
  since: '6.0.0',
  level: 2,
  group: 'bitmap',
  complexity: COMPLEXITY,
  arity: -2,
  ...traits('bitmap', ['readonly', 'fast']),
  keys: READ_KEY,
  validate(args: Args) {
    if (!stepsOf(args).every(isGet)) {
      throw new CommandError('ERR BITFIELD_RO only supports the GET subcommand');
    }
  },
  read: (view, args) => readSteps(view, args, stepsOf(args)),
} as const satisfies ReadRow;

export const bitfieldRows = [bitfield, bitfieldRo] as const;
