/**
 * COMMAND: the table, told to clients in Redis' layout.
 *
 * Rows are made by a function because the table that they tell of holds them, too. Left out: arguments in COMMAND DOCS
 * (rows don't describe their syntax).
 */
import { array, bulk, integer, map, NULL, type Reply, simple } from '../../resp/reply.js';
import { isWord } from '../core/arguments.js';
import { traits } from '../core/command-flags.js';
import type { Catalogue } from '../core/command-registry.js';
import {
  type Args,
  CommandError,
  type CommandRow,
  type LocalRow,
  type RowBase,
} from '../core/command-spec.js';
import { syntaxError } from '../core/errors.js';
import { type KeyPlace, type KeySpec, placesBySpecs } from '../core/key-specs.js';
import { helpReply } from '../core/text-replies.js';
import { globMatches } from '../util/glob.js';

const SHARED = { group: 'server', ...traits('connection', ['loading', 'stale']) } as const;
const PER_COMMAND = 'O(N) where N is the number of commands to look up';

export function commandRow(catalogue: () => Catalogue): LocalRow {
  return {
    name: 'command',
    summary: 'Returns detailed information about all commands.',
    since: '2.8.13',
    complexity: 'O(N) where N is the total number of commands',
    arity: -1,
    ...SHARED,
    subcommands: [
      countRow(catalogue),
      docsRow(catalogue),
      getkeysRow(catalogue),
      getkeysandflagsRow(catalogue),
      helpRow,
      infoRow(catalogue),
      listRow(catalogue),
    ],
    local: () => array(catalogue().rows.map(infoReply)),
  };
}

function countRow(catalogue: () => Catalogue): LocalRow {
  return {
    name: 'command|count',
    summary: 'Returns a count of commands.',
    since: '2.8.13',
    complexity: 'O(1)',
    arity: 2,
    ...SHARED,
    local: () => integer(catalogue().rows.length),
  };
}

function infoRow(catalogue: () => Catalogue): LocalRow {
  return {
    name: 'command|info',
    summary: 'Returns information about one, multiple or all commands.',
    since: '2.8.13',
    complexity: PER_COMMAND,
    arity: -2,
    ...SHARED,
    local(_session, args) {
      if (args.length === 2) return array(catalogue().rows.map(infoReply));
      return array(args.slice(2).map((name) => infoReply(catalogue().named(name.toString()))));
    },
  };
}

const EMPTY_SET: Reply = { kind: 'set', items: [] };

function infoReply(row: CommandRow | undefined): Reply {
  if (row === undefined) return NULL;
  const { first, last, step } = row.keys?.range ?? { first: 0, last: 0, step: 0 };
  return array([
    bulk(row.name),
    integer(row.arity),
    simpleSet(row.keys?.movable === true ? [...row.flags, 'movablekeys'] : row.flags),
    integer(first),
    integer(last),
    integer(step),
    simpleSet(row.categories.map((category) => `@${category}`)),
    { kind: 'set', items: tips(row).map((tip) => bulk(tip)) },
    { kind: 'set', items: keySpecs(row) },
    // Redis' own way: a set where there are none.
    row.subcommands === undefined ? EMPTY_SET : array(row.subcommands.map(infoReply)),
  ]);
}

function simpleSet(words: readonly string[]): Reply {
  return { kind: 'set', items: words.map(simple) };
}

/** `concat` is Redis' unspoken default. */
function tips({ policy }: RowBase): string[] {
  if (policy === undefined) return [];
  const response = policy.response === 'concat' ? [] : [`response_policy:${policy.response}`];
  return [`request_policy:${policy.request}`, ...response];
}

function keySpecs({ keys }: CommandRow): Reply[] {
  return (keys?.specs ?? []).map(({ flags, begin, find }) =>
    map([
      [bulk('flags'), simpleSet(flags)],
      [bulk('begin_search'), typed(begin)],
      [bulk('find_keys'), typed(find)],
    ]),
  );
}

/** What there is to say beside the type stands in a map of its own. */
function typed({ type, ...fields }: KeySpec['begin'] | KeySpec['find']): Reply {
  const entries = Object.entries(fields).map(([name, value]) => {
    return [bulk(name), typeof value === 'number' ? integer(value) : bulk(String(value))] as const;
  });
  return map([
    [bulk('type'), bulk(type)],
    [bulk('spec'), map(entries)],
  ]);
}

function docsRow(catalogue: () => Catalogue): LocalRow {
  return {
    name: 'command|docs',
    summary: 'Returns documentary information about one, multiple or all commands.',
    since: '7.0.0',
    complexity: PER_COMMAND,
    arity: -2,
    ...SHARED,
    local(_session, args) {
      const named = args.slice(2).map((name) => catalogue().named(name.toString()));
      const rows = args.length === 2 ? catalogue().rows : named.filter((row) => row !== undefined);
      return docsReply(rows);
    },
  };
}

function docsReply(rows: readonly CommandRow[]): Reply {
  return map(rows.map((row) => [bulk(row.name), docReply(row)] as const));
}

function docReply(row: CommandRow): Reply {
  const fields: (readonly [Reply, Reply])[] = [
    [bulk('summary'), bulk(row.summary)],
    [bulk('since'), bulk(row.since)],
    [bulk('group'), bulk(row.group)],
    [bulk('complexity'), bulk(row.complexity)],
  ];
  if (row.subcommands !== undefined) fields.push([bulk('subcommands'), docsReply(row.subcommands)]);
  return map(fields);
}

function listRow(catalogue: () => Catalogue): LocalRow {
  return {
    name: 'command|list',
    summary: 'Returns a list of command names.',
    since: '7.0.0',
    complexity: 'O(N) where N is the total number of commands',
    arity: -2,
    ...SHARED,
    local(_session, args) {
      const chosen = listFilter(args);
      const rows = catalogue().rows.flatMap((row) => [row, ...(row.subcommands ?? [])]);
      return array(rows.filter(chosen).map((row) => bulk(row.name)));
    },
  };
}

/** FILTERBY MODULE finds nothing: there are no modules. */
function listFilter(args: Args): (row: CommandRow) => boolean {
  if (args.length === 2) return () => true;
  if (args.length !== 5 || !isWord(args[2]!, 'filterby')) throw syntaxError();
  const value = args[4]!;
  if (isWord(args[3]!, 'module')) return () => false;
  if (isWord(args[3]!, 'aclcat')) return (row) => row.categories.some((name) => isWord(value, name));
  if (!isWord(args[3]!, 'pattern')) throw syntaxError();
  return (row) => globMatches(value, Buffer.from(row.name), { ignoreCase: true });
}

function getkeysRow(catalogue: () => Catalogue): LocalRow {
  return {
    name: 'command|getkeys',
    summary: 'Extracts the key names from an arbitrary command.',
    since: '2.8.13',
    complexity: 'O(N) where N is the number of arguments to the command',
    arity: -3,
    ...SHARED,
    local(_session, args) {
      const argv = args.slice(2);
      return array(placesIn(catalogue(), argv).map(({ at }) => bulk(argv[at]!)));
    },
  };
}

function getkeysandflagsRow(catalogue: () => Catalogue): LocalRow {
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
        placesIn(catalogue(), argv).map(({ at, flags }) => array([bulk(argv[at]!), simpleSet(flags)])),
      );
    },
  };
}

function placesIn(catalogue: Catalogue, argv: Args): readonly KeyPlace[] {
  const row = catalogue.find(argv);
  if (row === undefined) throw new CommandError('ERR Invalid command specified');
  if (row.keys === undefined) throw new CommandError('ERR The command has no key arguments');
  if (row.arity >= 0 ? argv.length !== row.arity : argv.length < -row.arity) {
    throw new CommandError('ERR Invalid number of arguments specified for command');
  }
  // An invalid count of keys invalidates the whole call, even if it has other keys.
  const isMiscounted = row.keys.specs.some(
    (spec) => spec.find.type === 'keynum' && placesBySpecs([spec], argv).length === 0,
  );
  const places = isMiscounted ? [] : row.keys.places(argv);
  if (places.length > 0 || row.flags.includes('no_mandatory_keys')) return places;
  throw new CommandError('ERR Invalid arguments specified for command');
}

const helpRow: LocalRow = {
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
