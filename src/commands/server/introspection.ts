/**
 * COMMAND and its subcommands, which describe the command registry to clients in Redis' format.
 *
 * The specs are created by functions that take the registry lazily, because the registry also contains these
 * specs.
 */
import { array, bulk, integer, map, NULL, type Reply, simple } from '../../resp/reply.js';
import { isKeyword } from '../core/arguments.js';
import { flagsAndCategories } from '../core/command-flags.js';
import type { CommandRegistry } from '../core/command-registry.js';
import {
  type Args,
  type CommandBase,
  CommandError,
  type CommandSpec,
  type LocalCommand,
} from '../core/command-spec.js';
import { syntaxError } from '../core/errors.js';
import { type KeyPosition, type KeySpec, positionsFromSpecs } from '../core/key-specs.js';
import { helpReply } from '../core/text-replies.js';
import { argumentsReply, commandArguments } from '../syntax/arguments-reply.js';
import { globMatches } from '../util/glob.js';

const SHARED = { group: 'server', ...flagsAndCategories('connection', ['loading', 'stale']) } as const;
const PER_COMMAND = 'O(N) where N is the number of commands to look up';

export function introspectionCommand(registry: () => CommandRegistry): LocalCommand {
  return {
    name: 'command',
    summary: 'Returns detailed information about all commands.',
    since: '2.8.13',
    complexity: 'O(N) where N is the total number of commands',
    arity: -1,
    ...SHARED,
    subcommands: [
      countCommand(registry),
      docsCommand(registry),
      getkeysCommand(registry),
      getkeysandflagsCommand(registry),
      helpCommand,
      infoCommand(registry),
      listCommand(registry),
    ],
    local: () => array(registry().specs.map(infoReply)),
  };
}

function countCommand(registry: () => CommandRegistry): LocalCommand {
  return {
    name: 'command|count',
    summary: 'Returns a count of commands.',
    since: '2.8.13',
    complexity: 'O(1)',
    arity: 2,
    ...SHARED,
    local: () => integer(registry().specs.length),
  };
}

function infoCommand(registry: () => CommandRegistry): LocalCommand {
  return {
    name: 'command|info',
    summary: 'Returns information about one, multiple or all commands.',
    since: '2.8.13',
    complexity: PER_COMMAND,
    arity: -2,
    ...SHARED,
    local(_session, args) {
      if (args.length === 2) return array(registry().specs.map(infoReply));
      return array(args.slice(2).map((name) => infoReply(registry().findByName(name.toString()))));
    },
  };
}

const EMPTY_SET: Reply = { kind: 'set', items: [] };

function infoReply(spec: CommandSpec | undefined): Reply {
  if (spec === undefined) return NULL;
  const { first, last, step } = spec.keys?.range ?? { first: 0, last: 0, step: 0 };
  return array([
    bulk(spec.name),
    integer(spec.arity),
    simpleSet(spec.keys?.movable === true ? [...spec.flags, 'movablekeys'] : spec.flags),
    integer(first),
    integer(last),
    integer(step),
    simpleSet(spec.categories.map((category) => `@${category}`)),
    { kind: 'set', items: tips(spec).map((tip) => bulk(tip)) },
    { kind: 'set', items: keySpecs(spec) },
    // Redis replies with an empty set, rather than an array, if there are no subcommands.
    spec.subcommands === undefined ? EMPTY_SET : array(spec.subcommands.map(infoReply)),
  ]);
}

function simpleSet(names: readonly string[]): Reply {
  return { kind: 'set', items: names.map(simple) };
}

/** Returns the command tips. The response policy `concat` is Redis' implicit default, and is omitted. */
function tips({ policy }: CommandBase): string[] {
  if (policy === undefined) return [];
  const response = policy.response === 'concat' ? [] : [`response_policy:${policy.response}`];
  return [`request_policy:${policy.request}`, ...response];
}

function keySpecs({ keys }: CommandSpec): Reply[] {
  return (keys?.specs ?? []).map(({ flags, begin, find }) =>
    map([
      [bulk('flags'), simpleSet(flags)],
      [bulk('begin_search'), keySpecPartReply(begin)],
      [bulk('find_keys'), keySpecPartReply(find)],
    ]),
  );
}

/** Formats one part of a key spec as its type and a nested map of the remaining fields. */
function keySpecPartReply({ type, ...fields }: KeySpec['begin'] | KeySpec['find']): Reply {
  const entries = Object.entries(fields).map(([name, value]) => {
    return [bulk(name), typeof value === 'number' ? integer(value) : bulk(String(value))] as const;
  });
  return map([
    [bulk('type'), bulk(type)],
    [bulk('spec'), map(entries)],
  ]);
}

function docsCommand(registry: () => CommandRegistry): LocalCommand {
  return {
    name: 'command|docs',
    summary: 'Returns documentary information about one, multiple or all commands.',
    since: '7.0.0',
    complexity: PER_COMMAND,
    arity: -2,
    ...SHARED,
    local(_session, args) {
      const named = args.slice(2).map((name) => registry().findByName(name.toString()));
      const specs = args.length === 2 ? registry().specs : named.filter((spec) => spec !== undefined);
      return docsReply(specs);
    },
  };
}

function docsReply(specs: readonly CommandSpec[]): Reply {
  return map(specs.map((spec) => [bulk(spec.name), docReply(spec)] as const));
}

function docReply(spec: CommandSpec): Reply {
  const fields: (readonly [Reply, Reply])[] = [
    [bulk('summary'), bulk(spec.summary)],
    [bulk('since'), bulk(spec.since)],
    [bulk('group'), bulk(spec.group)],
    [bulk('complexity'), bulk(spec.complexity)],
  ];
  const args = commandArguments(spec);
  if (args !== undefined) fields.push([bulk('arguments'), argumentsReply(args)]);
  if (spec.subcommands !== undefined) fields.push([bulk('subcommands'), docsReply(spec.subcommands)]);
  return map(fields);
}

function listCommand(registry: () => CommandRegistry): LocalCommand {
  return {
    name: 'command|list',
    summary: 'Returns a list of command names.',
    since: '7.0.0',
    complexity: 'O(N) where N is the total number of commands',
    arity: -2,
    ...SHARED,
    local(_session, args) {
      const matches = parseListFilter(args);
      const specs = registry().specs.flatMap((spec) => [spec, ...(spec.subcommands ?? [])]);
      return array(specs.filter(matches).map((spec) => bulk(spec.name)));
    },
  };
}

/** Parses the filter of COMMAND LIST. FILTERBY MODULE matches nothing, because all commands are built in. */
function parseListFilter(args: Args): (spec: CommandSpec) => boolean {
  if (args.length === 2) return () => true;
  if (args.length !== 5 || !isKeyword(args[2]!, 'filterby')) throw syntaxError();
  const value = args[4]!;
  if (isKeyword(args[3]!, 'module')) return () => false;
  if (isKeyword(args[3]!, 'aclcat')) return (spec) => spec.categories.some((name) => isKeyword(value, name));
  if (!isKeyword(args[3]!, 'pattern')) throw syntaxError();
  return (spec) => globMatches(value, Buffer.from(spec.name), { ignoreCase: true });
}

function getkeysCommand(registry: () => CommandRegistry): LocalCommand {
  return {
    name: 'command|getkeys',
    summary: 'Extracts the key names from an arbitrary command.',
    since: '2.8.13',
    complexity: 'O(N) where N is the number of arguments to the command',
    arity: -3,
    ...SHARED,
    local(_session, args) {
      const argv = args.slice(2);
      return array(findKeyPositions(registry(), argv).map(({ at }) => bulk(argv[at]!)));
    },
  };
}

function getkeysandflagsCommand(registry: () => CommandRegistry): LocalCommand {
  return {
    name: 'command|getkeysandflags',
    summary: 'Extracts the key names and access flags for an arbitrary command.',
    since: '7.0.0',
    complexity: 'O(N) where N is the number of arguments to the command',
    arity: -3,
    ...SHARED,
    local(_session, args) {
      const argv = args.slice(2);
      return array(
        findKeyPositions(registry(), argv).map(({ at, flags }) => array([bulk(argv[at]!), simpleSet(flags)])),
      );
    },
  };
}

function findKeyPositions(registry: CommandRegistry, argv: Args): readonly KeyPosition[] {
  const spec = registry.find(argv);
  if (spec === undefined) throw new CommandError('ERR Invalid command specified');
  if (spec.keys === undefined) throw new CommandError('ERR The command has no key arguments');
  if (spec.arity >= 0 ? argv.length !== spec.arity : argv.length < -spec.arity) {
    throw new CommandError('ERR Invalid number of arguments specified for command');
  }
  // An invalid key count invalidates the entire call, even if it has other keys.
  const hasInvalidKeyCount = spec.keys.specs.some(
    (keySpec) => keySpec.find.type === 'keynum' && positionsFromSpecs([keySpec], argv).length === 0,
  );
  const positions = hasInvalidKeyCount ? [] : spec.keys.positions(argv);
  if (positions.length > 0 || spec.flags.includes('no_mandatory_keys')) return positions;
  throw new CommandError('ERR Invalid arguments specified for command');
}

const helpCommand: LocalCommand = {
  name: 'command|help',
  summary: 'Returns helpful text about the different subcommands.',
  since: '5.0.0',
  complexity: 'O(1)',
  arity: 2,
  ...SHARED,
  local: () =>
    helpReply('command', [
      '(no subcommand)',
      '    Return details about all commands.',
      'COUNT',
      '    Return the total number of commands in this server.',
      'LIST',
      '    Return a list of all commands in this server.',
      'INFO [<command-name> ...]',
      '    Return details about multiple commands.',
      '    If no command names are given, details for all commands are returned.',
      'DOCS [<command-name> ...]',
      '    Return documentation details about multiple commands.',
      '    If no command names are given, documentation details for all',
      '    commands are returned.',
      'GETKEYS <full-command>',
      '    Return the keys from a full command.',
      'GETKEYSANDFLAGS <full-command>',
      '    Return the keys and the access flags from a full command.',
    ]),
};
