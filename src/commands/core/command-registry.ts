/**
 * The command registry, which finds a command's spec by name. The lookup is on the hot path of every request.
 *
 * Names are indexed by a hash that ignores case, because creating a string would cost more than the rest of the lookup.
 */
import { isKeyword } from './arguments.js';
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

/** The commands whose names have the same `hashName`, which are rarely more than one. */
type NameIndex = ReadonlyMap<number, readonly { readonly name: string; readonly spec: CommandSpec }[]>;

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
  const named = specs.map((spec) => ({ name: getName(spec), spec }));
  return Map.groupBy(named, ({ name }) => hashName(Buffer.from(name)));
}

const NAME_BYTES_MAX = 32;
const CASE_BIT = 32;
/** Keeps a hash a small integer, which V8 does not allocate. */
const HASH_MASK = 0xffffff;

function hashName(arg: Buffer): number {
  let hash = 0;
  for (let at = 0; at < arg.length; at++) hash = (hash * 31 + (arg[at]! | CASE_BIT)) & HASH_MASK;
  return hash;
}

function lookup(names: NameIndex, arg: Buffer | undefined): CommandSpec | undefined {
  if (arg === undefined || arg.length > NAME_BYTES_MAX) return undefined;
  const candidates = names.get(hashName(arg));
  if (candidates === undefined) return undefined;
  for (const { name, spec } of candidates) if (isKeyword(arg, name)) return spec;
  return undefined;
}
