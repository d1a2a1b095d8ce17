/**
 * Reads and writes the RDB encoding of Redis module values. Every element is tagged with its type, so a
 * reader can find the end of a value without knowing the module.
 *
 * - A value consists of the module ID, the elements, and a terminating 0.
 * - The module ID is a u64: the module's name as nine 6-bit characters, most significant first, then a 10-bit
 *   encoding version.
 * - An element is a tag followed by its data: 1 for a signed integer, 2 for an unsigned integer, 3 for an
 *   f32, 4 for an f64, or 5 for a string.
 */
import type { ByteWriter } from '../util/bytes.js';
import { isModuleKind, type ModuleKind } from '../util/data-types.js';
import { type Input, MalformedValue, ShortInput } from './input.js';
import { readLength, readLong, readString, writeLength, writeLong, writeString } from './strings.js';
import type { ModuleElement, ValuePart } from './value.js';

export const MODULE_TYPE = 7;

const CODES = { signed: 1, unsigned: 2, float: 3, double: 4, string: 5 } as const;
const END = 0;
const NUMBER_BYTES = 8;
/** Limits on the size of one part. A large string ends the part that contains it. */
const PART_ELEMENTS_MAX = 1024;
const PART_BYTES_MAX = 65_536;

/** Reads the next element. Returns undefined at the end of the value. */
function readElement(input: Input): ModuleElement | undefined {
  const code = readLength(input);
  switch (code) {
    case END:
      return undefined;
    case CODES.signed:
      return { kind: 'signed', value: BigInt.asIntN(64, readNumberCharged(input, readLong)) };
    case CODES.unsigned:
      return { kind: 'unsigned', value: readNumberCharged(input, readLong) };
    case CODES.float:
      return { kind: 'float', value: readNumberCharged(input, (from) => from.take(4).readFloatLE()) };
    case CODES.double:
      return { kind: 'double', value: readNumberCharged(input, (from) => from.take(8).readDoubleLE()) };
    case CODES.string:
      return { kind: 'string', bytes: readString(input) };
    default:
      throw new MalformedValue(`unknown module element type ${code}`);
  }
}

function readNumberCharged<Result>(input: Input, read: (input: Input) => Result): Result {
  input.charge(NUMBER_BYTES);
  return read(input);
}

/** Skips one element. Returns false at the end of the value. */
export function skipElement(input: Input): boolean {
  return input.atomically(() => readElement(input)) !== undefined;
}

export interface ModuleId {
  readonly module: string;
  readonly version: number;
}

const NAME_ALPHABET = 'ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789-_';
const NAME_LENGTH = 9;
const VERSION_BITS = 10n;

export function readModuleId(input: Input): ModuleId {
  const id = readLong(input);
  const name = id >> VERSION_BITS;
  const module = Array.from({ length: NAME_LENGTH }, (_, at) => {
    const bits = (name >> BigInt(6 * (NAME_LENGTH - 1 - at))) & 63n;
    return NAME_ALPHABET[Number(bits)]!;
  }).join('');
  return { module, version: Number(BigInt.asUintN(Number(VERSION_BITS), id)) };
}

export function writeModuleId(out: ByteWriter, { module, version }: ModuleId): void {
  let id = 0n;
  for (const character of module) id = (id << 6n) | BigInt(NAME_ALPHABET.indexOf(character));
  writeLong(out, (id << VERSION_BITS) | BigInt(version));
}

/**
 * Returns a function that reads the value's next part. The module ID must already have been read. Every value
 * has at least one part.
 */
export function modulePartReader(
  input: Input,
  module: ModuleKind,
  version: number,
): () => (ValuePart & { kind: 'module' }) | undefined {
  let isDone = false;
  return () => {
    if (isDone) return undefined;
    const elements: ModuleElement[] = [];
    isDone = readAvailableElements(input, elements);
    return { kind: 'module', module, version, elements };
  };
}

/**
 * Reads the elements that are available, or throws `ShortInput` if there are none. Returns true if it reached
 * the end of the value.
 */
function readAvailableElements(input: Input, into: ModuleElement[]): boolean {
  const from = input.position;
  try {
    while (into.length < PART_ELEMENTS_MAX && input.position - from < PART_BYTES_MAX) {
      const element = input.atomically(() => readElement(input));
      if (element === undefined) return true;
      into.push(element);
    }
  } catch (thrown) {
    if (!(thrown instanceof ShortInput) || into.length === 0) throw thrown;
  }
  return false;
}

export function readModuleValue(input: Input): ReturnType<typeof modulePartReader> {
  const { module, version } = readModuleId(input);
  if (!isModuleKind(module)) throw new MalformedValue(`unsupported module type ${module}`);
  return modulePartReader(input, module, version);
}

export function* moduleElementWriters(
  elements: Iterable<ModuleElement>,
): Generator<(out: ByteWriter) => void> {
  for (const element of elements) yield (out) => writeElement(out, element);
  yield (out) => writeLength(out, END);
}

function writeElement(out: ByteWriter, element: ModuleElement): void {
  writeLength(out, CODES[element.kind]);
  switch (element.kind) {
    case 'signed':
    case 'unsigned':
      return writeLong(out, BigInt.asUintN(64, element.value));
    case 'string':
      return writeString(out, element.bytes);
    default: {
      const bytes = Buffer.alloc(element.kind === 'float' ? 4 : 8);
      if (element.kind === 'float') bytes.writeFloatLE(element.value);
      else bytes.writeDoubleLE(element.value);
      out.raw(bytes);
    }
  }
}
