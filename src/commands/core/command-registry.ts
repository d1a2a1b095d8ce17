/**
 * The command registry, which finds a command's spec by name. The lookup is on the hot path of every request.
 *
 * Names are indexed in both lower and upper case, which covers nearly all clients; only other spellings need
 * case folding. Most requests use a name of up to four bytes. These names are packed into an integer and
 * looked up directly, because creating a string would cost more than the rest of the lookup. A name that is
 * longer than any known name is rejected without creating a string.
 */
import type { Args, CommandSpec } from './command-spec.js';

export interface CommandRegistry {
  readonly specs: readonly CommandSpec[];
  /**
   * Returns the spec for `argv`, or the subcommand's spec if the command is a container and a subcommand is
   * given. Returns undefined for an unknown command or subcommand.
   */
  find(argv: Args): CommandSpec | undefined;
  /** Returns the spec for a full name such as `get` or `config|get`, ignoring case. */
  findByName(name: string): CommandSpec | undefined;
  /** Returns the spec for `argv[0]`, ignoring any subcommand. */
  findContainer(argv: Args): CommandSpec | undefined;
}

interface NameIndex {
  readonly all: ReadonlyMap<string, CommandSpec>;
  /** Specs with short names, indexed by name length and then by `packShortName`. */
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

/** Returns the subcommand part of a full name: `get` for `config|get`. */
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
/** Names of up to this length fit in a 32-bit integer. */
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

/** Converts only ASCII letters to lower case. `toLowerCase` would also convert other letters. */
function asciiLower(name: string): string {
  return name.replace(/[A-Z]/g, (letter) => letter.toLowerCase());
}
