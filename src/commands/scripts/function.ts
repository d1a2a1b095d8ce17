/** FCALL, and FUNCTION, which keeps the libraries of a table. */
import { array, bulk, error, integer, map, NULL, OK, type Reply } from '../../resp/reply.js';
import type { View } from '../../slot/model/txn.js';
import { isWord } from '../core/arguments.js';
import { traits } from '../core/command-flags.js';
import { type Args, CommandError, type LocalRow, type ReadRow, type WriteRow } from '../core/command-spec.js';
import { FUNCTION_NOT_FOUND, quoted, SYNTAX_ERROR } from '../core/errors.js';
import { helpReply } from '../core/text-replies.js';
import { globMatches } from '../util/glob.js';
import {
  functionNamed,
  joined,
  type KnownLibrary,
  keepLibraries,
  librariesOf,
  payloadOf,
  readLibraries,
  withCode,
} from './function-libraries.js';
import { checkFlushMode, checkKeyCount, nothingToKill, READS, scriptInput, WRITES } from './script.js';
import type { LibraryFunction, ScriptEngine, ScriptPlace } from './script-engine.js';
import { SCRIPT_FLAGS } from './script-engine.js';

const CALL = {
  since: '7.0.0',
  level: 2,
  group: 'scripting',
  complexity: 'Depends on the function that is executed.',
  arity: -3,
  validate: (args: Args) => checkKeyCount(args, 'ERR Bad number of keys provided'),
} as const;

function call(args: Args, place: ScriptPlace, engine: ScriptEngine): Reply {
  const found = functionNamed(librariesOf(place.view, engine), args[1]!.toString('latin1'));
  if (found === undefined) throw new CommandError(FUNCTION_NOT_FOUND, 'noFunction');
  return engine.call(found.library.code, found.name, scriptInput(args), place);
}

const fcall = {
  name: 'fcall',
  summary: 'Invokes a function.',
  ...CALL,
  ...WRITES,
  scripts: { kind: 'call', by: 'function', readingName: 'FCALL_RO' },
  takesRoom: () => true,
  write: (view, args, context, engine) => call(args, { kind: 'write', view, context }, engine),
} as const satisfies WriteRow;

const fcallRo = {
  name: 'fcall_ro',
  summary: 'Invokes a read-only function.',
  ...CALL,
  ...READS,
  scripts: { kind: 'call', by: 'function' },
  read: (view, args, context, engine) => call(args, { kind: 'read', view, context }, engine),
} as const satisfies ReadRow;

const SHARED = { group: 'scripting', since: '7.0.0' } as const;
/** Functions are changed in the table's first slot, from which the others copy them. */
const IN_FIRST = {
  policy: { request: 'special', response: 'special' },
  scripts: { kind: 'libraries' },
  holdsNext: true,
} as const;
const CHANGES = { ...SHARED, ...IN_FIRST, ...traits('scripting', ['write', 'noscript']) } as const;
const ADDS = { ...SHARED, ...IN_FIRST, ...traits('scripting', ['write', 'denyoom', 'noscript']) } as const;
const TELLS = { ...SHARED, ...IN_FIRST, ...traits('scripting', ['noscript']) } as const;

function checkLength(args: Args, most: number): void {
  if (args.length <= most) return;
  const shown = quoted(args[1]!);
  throw new CommandError(
    `ERR unknown subcommand or wrong number of arguments for '${shown}'. Try FUNCTION HELP.`,
  );
}

const load = {
  ...ADDS,
  name: 'function|load',
  summary: 'Creates a library.',
  level: 2,
  complexity: 'O(1) (considering compilation time is redundant)',
  arity: -3,
  validate(args: Args) {
    const unknown = args.slice(2, -1).find((word) => !isWord(word, 'replace'));
    if (unknown !== undefined) throw new CommandError(`ERR Unknown option given: ${quoted(unknown)}`);
  },
  write(txn, args, _context, engine) {
    const added = withCode(args[args.length - 1]!, engine);
    const libraries = librariesOf(txn, engine);
    const others = libraries.filter(({ name }) => name !== added.name);
    if (others.length < libraries.length && args.length === 3)
      throw new CommandError(`ERR Library '${added.name}' already exists`);
    keepLibraries(txn, joined(others, [added]));
    return bulk(added.name);
  },
} as const satisfies WriteRow;

const remove = {
  ...CHANGES,
  name: 'function|delete',
  summary: 'Deletes a library and its functions.',
  level: 2,
  complexity: 'O(1)',
  arity: 3,
  write(txn, args, _context, engine) {
    const libraries = librariesOf(txn, engine);
    const others = libraries.filter(({ name }) => name !== args[2]!.toString('latin1'));
    if (others.length === libraries.length) throw new CommandError('ERR Library not found');
    keepLibraries(txn, others);
    return OK;
  },
} as const satisfies WriteRow;

const flush = {
  ...CHANGES,
  name: 'function|flush',
  summary: 'Deletes all libraries and functions.',
  level: 2,
  complexity: 'O(N) where N is the number of functions deleted',
  arity: -2,
  validate(args: Args) {
    checkLength(args, 3);
    checkFlushMode(args, 'ERR FUNCTION FLUSH only supports SYNC|ASYNC option');
  },
  write(txn) {
    keepLibraries(txn, []);
    return OK;
  },
} as const satisfies WriteRow;

const POLICIES = ['flush', 'append', 'replace'] as const;

function restorePolicy(args: Args): (typeof POLICIES)[number] {
  const word = args[3];
  if (word === undefined) return 'append';
  const policy = POLICIES.find((one) => isWord(word, one));
  if (policy !== undefined) return policy;
  throw new CommandError('ERR Wrong restore policy given, value should be either FLUSH, APPEND or REPLACE.');
}

const restore = {
  ...ADDS,
  name: 'function|restore',
  summary: 'Restores all functions from a payload.',
  level: 2,
  complexity: 'O(N) where N is the number of functions on the payload',
  arity: -3,
  validate(args: Args) {
    checkLength(args, 4);
    restorePolicy(args);
  },
  write(txn, args, _context, engine) {
    const policy = restorePolicy(args);
    const added = joined(
      [],
      readLibraries(args[2]!).map((code) => withCode(code, engine)),
    );
    const names = new Set(added.map(({ name }) => name));
    const libraries = policy === 'flush' ? [] : librariesOf(txn, engine);
    const twice = libraries.find(({ name }) => names.has(name));
    if (twice !== undefined && policy === 'append')
      throw new CommandError(`ERR Library ${twice.name} already exists`);
    keepLibraries(
      txn,
      joined(
        libraries.filter(({ name }) => !names.has(name)),
        added,
      ),
    );
    return OK;
  },
} as const satisfies WriteRow;

const dump = {
  ...TELLS,
  name: 'function|dump',
  summary: 'Dumps all libraries into a serialized binary payload.',
  level: 2,
  complexity: 'O(N) where N is the number of functions',
  arity: 2,
  read: (view, _args, _context, engine) => bulk(payloadOf(librariesOf(view, engine))),
} as const satisfies ReadRow;

const list = {
  ...TELLS,
  name: 'function|list',
  summary: 'Returns information about all libraries.',
  level: 2,
  complexity: 'O(N) where N is the number of functions',
  arity: -2,
  validate: (args: Args) => void listOptions(args),
  read(view, args, _context, engine) {
    const { pattern, withCode: hasCode } = listOptions(args);
    const shown = librariesOf(view, engine).filter(
      ({ name }) => pattern === undefined || globMatches(pattern, Buffer.from(name), { ignoreCase: true }),
    );
    return array(shown.map((library) => libraryReply(library, hasCode)));
  },
} as const satisfies ReadRow;

function listOptions(args: Args): { readonly pattern: Buffer | undefined; readonly withCode: boolean } {
  let pattern: Buffer | undefined;
  let hasCode = false;
  for (let at = 2; at < args.length; at++) {
    const word = args[at]!;
    if (!hasCode && isWord(word, 'withcode')) {
      hasCode = true;
    } else if (pattern === undefined && isWord(word, 'libraryname')) {
      pattern = args[++at];
      if (pattern === undefined) throw new CommandError('ERR library name argument was not given');
    } else {
      throw new CommandError(`ERR Unknown argument ${quoted(word)}`);
    }
  }
  return { pattern, withCode: hasCode };
}

function libraryReply({ name, functions, code }: KnownLibrary, hasCode: boolean): Reply {
  return map([
    [bulk('library_name'), bulk(name)],
    [bulk('engine'), bulk('LUA')],
    [bulk('functions'), array(functions.map(functionReply))],
    ...(hasCode ? [[bulk('library_code'), bulk(code)] as const] : []),
  ]);
}

function functionReply({ name, description, flags }: LibraryFunction): Reply {
  const shown = SCRIPT_FLAGS.filter((flag) => flags.has(flag));
  return map([
    [bulk('name'), bulk(name)],
    [bulk('description'), description === undefined ? NULL : bulk(Buffer.from(description, 'latin1'))],
    [bulk('flags'), { kind: 'set', items: shown.map((text) => ({ kind: 'simple', text })) }],
  ]);
}

const stats = {
  ...TELLS,
  ...traits('scripting', ['noscript', 'allow_busy']),
  name: 'function|stats',
  summary: 'Returns information about a function during execution.',
  level: 2,
  complexity: 'O(1)',
  arity: 2,
  read: (view, _args, _context, engine) => statsReply(view, engine),
} as const satisfies ReadRow;

/** No function can be running when this is asked. */
function statsReply(view: View, engine: ScriptEngine): Reply {
  const libraries = librariesOf(view, engine);
  const functions = libraries.reduce((sum, library) => sum + library.functions.length, 0);
  const counts = map([
    [bulk('libraries_count'), integer(libraries.length)],
    [bulk('functions_count'), integer(functions)],
  ]);
  return map([
    [bulk('running_script'), NULL],
    [bulk('engines'), map([[bulk('LUA'), counts]])],
  ]);
}

const kill = {
  ...SHARED,
  name: 'function|kill',
  summary: 'Terminates a function during execution.',
  complexity: 'O(1)',
  arity: 2,
  ...traits('scripting', ['noscript', 'allow_busy']),
  local: nothingToKill,
} as const satisfies LocalRow;

const help = {
  ...SHARED,
  name: 'function|help',
  summary: 'Returns helpful text about the different subcommands.',
  complexity: 'O(1)',
  arity: 2,
  ...traits('scripting', ['loading', 'stale']),
  local: () =>
    helpReply('function', [
      'LOAD [REPLACE] <FUNCTION CODE>',
      '    Keep a library: its first line names it.',
      'DELETE <LIBRARY NAME>',
      '    Remove a library.',
      'LIST [LIBRARYNAME PATTERN] [WITHCODE]',
      '    Tell what libraries there are, and what is in them.',
      'STATS',
      '    Count libraries and functions.',
      'KILL',
      '    There is never one to kill: functions end by their budget.',
      'FLUSH [ASYNC|SYNC]',
      '    Remove all libraries.',
      'DUMP',
      '    Give all libraries as bytes that RESTORE takes.',
      'RESTORE <PAYLOAD> [FLUSH|APPEND|REPLACE]',
      '    Add libraries; FLUSH removes the others, REPLACE those of the same names.',
    ]),
} as const satisfies LocalRow;

const functions = {
  ...SHARED,
  name: 'function',
  summary: 'A container for function commands.',
  complexity: 'Depends on subcommand.',
  arity: -2,
  ...traits([], []),
  subcommands: [remove, dump, flush, help, kill, list, load, restore, stats],
  local: () => error(SYNTAX_ERROR),
} as const satisfies LocalRow;

export const functionRows = [fcall, fcallRo, functions] as const;
