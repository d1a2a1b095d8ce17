/** Encoding of length-prefixed lists, and of commands as lists of arguments. Shared by the binary formats. */
import type { ByteReader, ByteWriter } from '../../util/bytes.js';

export function encodeArgv(out: ByteWriter, argv: readonly Buffer[]): void {
  out.varint(argv.length);
  for (const argument of argv) out.bytes(argument);
}

/** Decodes a command's arguments. The returned buffers alias the input. */
export function decodeArgv(input: ByteReader): Buffer[] {
  // In `decodeList`, V8 has seen too many kinds of item to optimize the loop.
  const count = input.varint();
  const argv = new Array<Buffer>(Math.min(count, SHORT_LIST_LENGTH));
  for (let at = 0; at < count; at++) argv[at] = input.bytes();
  return argv;
}

/**
 * Decodes a length-prefixed list. A long list grows as its items are read, so a huge count from a corrupt or
 * hostile source cannot cause a huge allocation.
 */
export function decodeList<T>(input: ByteReader, decodeItem: (input: ByteReader) => T): T[] {
  const count = input.varint();
  const items = new Array<T>(Math.min(count, SHORT_LIST_LENGTH));
  for (let at = 0; at < count; at++) items[at] = decodeItem(input);
  return items;
}

/**
 * Lists up to this length are allocated at their exact size. V8 would otherwise reserve space for 17 elements
 * on the first push.
 */
const SHORT_LIST_LENGTH = 256;
