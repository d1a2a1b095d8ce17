/**
 * From a command's name to its row, on the hot path of every request.
 *
 * Names are kept in lower and in upper case, as nearly all clients send them; only other spellings are folded first. Those of up to four
 * bytes, which most requests begin with, are found by their bytes as one number: making a string of them costs more than all the rest.
 * A name longer than any that is known is refused before a string is made of it.
 */
import type { Args, CommandRow } from './command-spec.js';

export interface Catalogue {
  readonly rows: readonly CommandRow[];
  /**
   * The row that argv names: of the subcommand where the command is a container and one is given. Undefined for unknown names,
   * also for a known container with an unknown subcommand.
   */
  find(argv: Args): CommandRow | undefined;
  /** Looks a full name up, in any case: `get`, `config|get`. */
  named(name: string): CommandRow | undefined;
  /** The row of argv[0] alone. */
  container(argv: Args): CommandRow | undefined;
}

interface Names {
  readonly all: ReadonlyMap<string, CommandRow>;
  /** Rows by the length of their name, then by `codeOf`. */
  readonly short: readonly ReadonlyMap<number, CommandRow>[];
}

export function makeCatalogue(rows: readonly CommandRow[]): Catalogue {
  const names = nameMap(rows, (row) => row.name);
  const within = new Map<CommandRow, Names>();
  const full = new Map<string, CommandRow>();
  for (const row of rows) {
    full.set(row.name, row);
    if (row.subcommands === undefined) continue;
    within.set(row, nameMap(row.subcommands, subcommandName));
    for (const inner of row.subcommands) full.set(inner.name, inner);
  }
  return {
    rows,
    find(argv) {
      const row = lookUp(names, argv[0]);
      if (row?.subcommands === undefined || argv.length === 1) return row;
      return lookUp(within.get(row)!, argv[1]);
    },
    named: (name) => full.get(name.toLowerCase()),
    container: (argv) => lookUp(names, argv[0]),
  };
}

/** `get` of `config|get`. */
export function subcommandName(row: CommandRow): string {
  return row.name.slice(row.name.indexOf('|') + 1);
}

function nameMap(rows: readonly CommandRow[], nameOf: (row: CommandRow) => string): Names {
  const all = new Map<string, CommandRow>();
  const short = Array.from({ length: SHORT_BYTES_MAX + 1 }, () => new Map<number, CommandRow>());
  for (const row of rows) {
    for (const name of [nameOf(row), nameOf(row).toUpperCase()]) {
      all.set(name, row);
      short[name.length]?.set(codeOf(Buffer.from(name)), row);
    }
  }
  return { all, short };
}

const NAME_BYTES_MAX = 32;
/** What a small integer holds. */
const SHORT_BYTES_MAX = 4;

function codeOf(word: Buffer): number {
  let code = 0;
  for (let at = 0; at < word.length; at++) code = (code << 8) | word[at]!;
  return code;
}

function lookUp(names: Names, word: Buffer | undefined): CommandRow | undefined {
  if (word === undefined || word.length > NAME_BYTES_MAX) return undefined;
  const known = names.short[word.length]?.get(codeOf(word));
  if (known !== undefined) return known;
  const name = word.toString('latin1');
  return names.all.get(name) ?? names.all.get(asciiLower(name));
}

/** Not toLowerCase: that folds letters beyond ASCII, too. */
function asciiLower(name: string): string {
  return name.replace(/[A-Z]/g, (letter) => letter.toLowerCase());
}
