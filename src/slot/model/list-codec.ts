/** Length-prefixed lists, and commands as lists of their arguments, in all of the project's binary formats. */
import type { ByteReader, ByteWriter } from '../../util/bytes.js';

export function encodeArgv(out: ByteWriter, argv: readonly Buffer[]): void {
  out.varint(argv.length);
  for (const argument of argv) out.bytes(argument);
}

/** The arguments alias the input. */
export function decodeArgv(input: ByteReader): Buffer[] {
  return decodeList(input, decodeBytes);
}

/** A long list grows as its items are read, so that a huge count from a damaged or hostile source allocates nothing. */
export function decodeList<T>(input: ByteReader, decodeItem: (input: ByteReader) => T): T[] {
  const count = input.varint();
  const items = new Array<T>(Math.min(count, SHORT_LIST_LENGTH));
  for (let at = 0; at < count; at++) items[at] = decodeItem(input);
  return items;
}

/** Lists up to this length are allocated at their exact size: V8 gives an array that grows item by item room for 17 at its first one. */
const SHORT_LIST_LENGTH = 64;

const decodeBytes = (input: ByteReader): Buffer => input.bytes();
