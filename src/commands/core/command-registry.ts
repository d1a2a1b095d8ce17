/**
 * From a command's name to its row, on the hot path of every request.
 *
 * Names are kept in lower and in upper case, as nearly all clients send them; only other spellings are folded first. Those of up to four
 * bytes, which most requests begin with, are found by their bytes as one number: making a string of them costs more than all the rest.
 * A name longer than any that is known is refused before a string is made of it.
 */
import type { Args, CommandSpec } from './command-spec.js';

export interface CommandRegistry {
  readonly specs: readonly CommandSpec[];
  /**
   * The row that argv names: of the subcommand where the command is a container and one is given. Undefined for unknown names,
   * also for a known container with an unknown subcommand.
   */
  find(argv: Args): CommandSpec | undefined;
  /** Looks a full name up, in any case: `get`, `config|get`. */
  findByName(name: string): CommandSpec | undefined;
  /** The row of argv[0] alone. */
  findContainer(argv: Args): CommandSpec | undefined;
}

interface NameIndex {
  readonly all: ReadonlyMap<string, CommandSpec>;
  /** Rows by the length of their name, then by `packShortName`. */
  readonly short: readonly ReadonlyMap<number, CommandSpec>[];
}

export function createCommandRegistry(specs: readonly CommandSpec[]): CommandRegistry {
  const names = buildNameIndex(specs, (spec) => spec.name);
  const subcommandIndexes = new Map<CommandSpec, NameIndex>();
  const byFullName = new Map<string, CommandSpec>();
  for (const spec of specs) {
    byFullName.set(spec.name, spec);
    if (spec.subcommands === undefined) continue;
    subcommandIndexes.set(spec, buildNameIndex(spec.subcommands, subcommandName));
    for (const subcommand of spec.subcommands) byFullName.set(subcommand.name, subcommand);
  }
  return {
    specs,
    find(argv) {
      const spec = lookup(names, argv[0]);
      if (spec?.subcommands === undefined || argv.length === 1) return spec;
      return lookup(subcommandIndexes.get(spec)!, argv[1]);
    },
    findByName: (name) => byFullName.get(name.toLowerCase()),
    findContainer: (argv) => lookup(names, argv[0]),
  };
}

/** `get` of `config|get`. */
export function subcommandName(spec: CommandSpec): string {
  return spec.name.slice(spec.name.indexOf('|') + 1);
}

function buildNameIndex(specs: readonly CommandSpec[], getName: (spec: CommandSpec) => string): NameIndex {
  const all = new Map<string, CommandSpec>();
  const short = Array.from({ length: SHORT_BYTES_MAX + 1 }, () => new Map<number, CommandSpec>());
  for (const spec of specs) {
    for (const name of [getName(spec), getName(spec).toUpperCase()]) {
      all.set(name, spec);
      short[name.length]?.set(packShortName(Buffer.from(name)), spec);
    }
  }
  return { all, short };
}

const NAME_BYTES_MAX = 32;
/** What a small integer holds. */
const SHORT_BYTES_MAX = 4;

function packShortName(arg: Buffer): number {
  let code = 0;
  for (let at = 0; at < arg.length; at++) code = (code << 8) | arg[at]!;
  return code;
}

function lookup(names: NameIndex, arg: Buffer | undefined): CommandSpec | undefined {
  if (arg === undefined || arg.length > NAME_BYTES_MAX) return undefined;
  const shortMatch = names.short[arg.length]?.get(packShortName(arg));
  if (shortMatch !== undefined) return shortMatch;
  const name = arg.toString('latin1');
  return names.all.get(name) ?? names.all.get(asciiLower(name));
}

/** Not toLowerCase: that folds letters beyond ASCII, too. */
function asciiLower(name: string): string {
  return name.replace(/[A-Z]/g, (letter) => letter.toLowerCase());
}
