/**
 * The representation of commands in import and export, their RESP encoding, and helpers for inspecting their
 * arguments.
 */
import { ByteWriter } from '../../util/bytes.js';

export type Arg = string | Buffer | number;
export type Argv = readonly Arg[];

/** Arguments larger than this are sent without being copied. */
const COPIED_BYTES_MAX = 65_536;
const STAR = 42;
const DOLLAR = 36;

/**
 * Encodes the commands as RESP. Small arguments are combined into shared buffers, and each large argument is
 * a buffer of its own.
 */
export function encodeCommands(commands: readonly Argv[]): readonly Buffer[] {
  const chunks: Buffer[] = [];
  let out = new ByteWriter(COPIED_BYTES_MAX);
  for (const argv of commands) {
    out.u8(STAR).rawLatin1(`${argv.length}\r\n`);
    for (const arg of argv) {
      const bytes = argToBuffer(arg);
      out.u8(DOLLAR).rawLatin1(`${bytes.length}\r\n`);
      if (bytes.length > COPIED_BYTES_MAX) {
        chunks.push(out.finish(), bytes);
        out = new ByteWriter(COPIED_BYTES_MAX);
      } else out.raw(bytes);
      out.rawLatin1('\r\n');
    }
  }
  return [...chunks, out.finish()];
}

export function argToBuffer(arg: Arg): Buffer {
  return Buffer.isBuffer(arg) ? arg : Buffer.from(String(arg));
}

/** Returns the approximate memory size of a command. */
export function estimateCommandBytes(argv: Argv): number {
  let size = 0;
  for (const arg of argv) size += ARG_OVERHEAD_BYTES + (typeof arg === 'number' ? 8 : arg.length);
  return size;
}

const ARG_OVERHEAD_BYTES = 64;

/** Options of SET and related commands whose operand is arbitrary user data. */
const COMPARISON_OPTIONS: ReadonlySet<string> = new Set(['ifeq', 'ifne', 'ifdeq', 'ifdne']);

/**
 * Returns the index of the first of the `wanted` options (given in lowercase) at or after index `from`, or -1
 * if there is none. Skips user data that may look like an option: the operand of a comparison, and the list
 * after FIELDS, which has `argsPerField` arguments per field.
 */
export function findOption(argv: Argv, from: number, wanted: readonly string[], argsPerField = 1): number {
  for (let at = from; at < argv.length; at++) {
    const arg = String(argv[at]).toLowerCase();
    if (wanted.includes(arg)) return at;
    if (COMPARISON_OPTIONS.has(arg)) at += 1;
    else if (arg === 'fields') at += 1 + argsPerField * Number(String(argv[at + 1]));
  }
  return -1;
}
