/** Commands for a server, and their encoding. */
import { ByteWriter } from '../../util/bytes.js';

export type Word = string | Buffer | number;
export type Argv = readonly Word[];

/** Larger words are sent without being copied. */
const COPIED_BYTES_MAX = 65_536;
const STAR = 42;
const DOLLAR = 36;

/** Encodes the commands into as few buffers as large words allow. */
export function encodeCommands(commands: readonly Argv[]): readonly Buffer[] {
  const pieces: Buffer[] = [];
  let out = new ByteWriter(COPIED_BYTES_MAX);
  for (const argv of commands) {
    out.u8(STAR).characters(`${argv.length}\r\n`);
    for (const word of argv) {
      const bytes = bytesOf(word);
      out.u8(DOLLAR).characters(`${bytes.length}\r\n`);
      if (bytes.length > COPIED_BYTES_MAX) {
        pieces.push(out.finish(), bytes);
        out = new ByteWriter(COPIED_BYTES_MAX);
      } else out.raw(bytes);
      out.characters('\r\n');
    }
  }
  return [...pieces, out.finish()];
}

export function bytesOf(word: Word): Buffer {
  return Buffer.isBuffer(word) ? word : Buffer.from(String(word));
}

/** Memory that a command takes, about. */
export function sizeOf(argv: Argv): number {
  let size = 0;
  for (const word of argv) size += WORD_OVERHEAD_BYTES + (typeof word === 'number' ? 8 : word.length);
  return size;
}

const WORD_OVERHEAD_BYTES = 64;

/** Options of SET and related commands whose argument may be any word. */
const COMPARISONS: ReadonlySet<string> = new Set(['ifeq', 'ifne', 'ifdeq', 'ifdne']);

/**
 * Finds the first of the `wanted` options, in lower case, from position `from` on. It skips user data that may look like an option: the operand of
 * a comparison, and the list after FIELDS, in which a field takes `wordsPerField` words. Returns -1 if there is none.
 */
export function findOption(argv: Argv, from: number, wanted: readonly string[], wordsPerField = 1): number {
  for (let at = from; at < argv.length; at++) {
    const word = String(argv[at]).toLowerCase();
    if (wanted.includes(word)) return at;
    if (COMPARISONS.has(word)) at += 1;
    else if (word === 'fields') at += 1 + wordsPerField * Number(String(argv[at + 1]));
  }
  return -1;
}
