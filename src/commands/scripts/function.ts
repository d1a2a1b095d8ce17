/** Redis Functions: FCALL and FCALL_RO call a function, and FUNCTION manages the function libraries. */
import { array, bulk, error, integer, map, NULL, OK, type Reply } from '../../resp/reply.js';
import type { View } from '../../slot/model/txn.js';
import { isKeyword } from '../core/arguments.js';
import { flagsAndCategories } from '../core/command-flags.js';
import {
  type Args,
  CommandError,
  type LocalCommand,
  type ReadCommand,
  type WriteCommand,
} from '../core/command-spec.js';
import { FUNCTION_NOT_FOUND, quoteArg, SYNTAX_ERROR } from '../core/errors.js';
import { helpReply } from '../core/text-replies.js';
import { globMatches } from '../util/glob.js';
import {
  addLibraries,
  compileLibrary,
  decodeLibraries,
  encodeLibraries,
  type LoadedLibrary,
} from './function-libraries.js';
import {
  checkFlushMode,
  checkKeyCount,
  killScripts,
  parseScriptInput,
  SCRIPT_READ_SPEC,
  SCRIPT_WRITE_SPEC,
} from './script.js';
import type { LibraryFunction, Script, ScriptEngine, ScriptEnvironment } from './script-engine.js';
import { SCRIPT_FLAGS } from './script-engine.js';
import { changeLibraries, loadLibraries, lookUpFunction } from './shared-libraries.js';

const CALL_SPEC = {
  since: '7.0.0',
  level: 2,
  group: 'scripting',
  complexity: 'Depends on the function that is executed.',
  arity: -3,
  validate: (args: Args) => checkKeyCount(args, 'ERR Bad number of keys provided'),
} as const;

export function loadedFunction(view: View, name: Buffer, engine: ScriptEngine): Script {
  const found = lookUpFunction(view, name.toString('latin1'), engine);
  if (found === undefined) throw new CommandError(FUNCTION_NOT_FOUND, 'noFunction');
  return found;
}

function callFunction(args: Args, environment: ScriptEnvironment, engine: ScriptEngine): Reply {
  return engine.run(loadedFunction(environment.view, args[1]!, engine), parseScriptInput(args), environment);
}

const fcall = {
  name: 'fcall',
  summary: 'Invokes a function.',
  ...CALL_SPEC,
  ...SCRIPT_WRITE_SPEC,
  scripts: { kind: 'call', identifiedBy: 'function', readOnlyCommand: 'FCALL_RO' },
  mayNeedSpace: () => true,
  write: (view, args, context, engine) => callFunction(args, { kind: 'write', view, context }, engine),
} as const satisfies WriteCommand;

const fcallRo = {
  name: 'fcall_ro',
  summary: 'Invokes a read-only function.',
  ...CALL_SPEC,
  ...SCRIPT_READ_SPEC,
  scripts: { kind: 'call', identifiedBy: 'function' },
  read: (view, args, context, engine) => callFunction(args, { kind: 'read', view, context }, engine),
} as const satisfies ReadCommand;

const COMMON = { group: 'scripting', since: '7.0.0' } as const;
/** These run as transactions. In a mixed cluster, they go to the table's first slot. */
const FIRST_SLOT_ROUTING = {
  policy: { request: 'special', response: 'special' },
  scripts: { kind: 'libraries' },
  pausesPipeline: true,
} as const;
const WRITE_SPEC = {
  ...COMMON,
  ...FIRST_SLOT_ROUTING,
  ...flagsAndCategories('scripting', ['write', 'noscript']),
} as const;
const DENYOOM_WRITE_SPEC = {
  ...COMMON,
  ...FIRST_SLOT_ROUTING,
  ...flagsAndCategories('scripting', ['write', 'denyoom', 'noscript']),
} as const;
const READ_SPEC = {
  ...COMMON,
  ...FIRST_SLOT_ROUTING,
  ...flagsAndCategories('scripting', ['noscript']),
} as const;

function checkLength(args: Args, max: number): void {
  if (args.length <= max) return;
  const subcommand = quoteArg(args[1]!);
  throw new CommandError(
    `ERR unknown subcommand or wrong number of arguments for '${subcommand}'. Try FUNCTION HELP.`,
  );
}

const load = {
  ...DENYOOM_WRITE_SPEC,
  name: 'function|load',
  summary: 'Creates a library.',
  level: 2,
  complexity: 'O(1) (considering compilation time is redundant)',
  arity: -3,
  validate(args: Args) {
    const unknown = args.slice(2, -1).find((arg) => !isKeyword(arg, 'replace'));
    if (unknown !== undefined) throw new CommandError(`ERR Unknown option given: ${quoteArg(unknown)}`);
  },
  write(txn, args, context, engine) {
    const added = compileLibrary(args[args.length - 1]!, engine);
    changeLibraries(txn, context, engine, (current) => {
      const libraries = current();
      const others = libraries.filter(({ name }) => name !== added.name);
      if (others.length < libraries.length && args.length === 3)
        throw new CommandError(`ERR Library '${added.name}' already exists`);
      return { libraries: addLibraries(others, [added]), loaded: [added] };
    });
    return bulk(added.name);
  },
} as const satisfies WriteCommand;

const remove = {
  ...WRITE_SPEC,
  name: 'function|delete',
  summary: 'Deletes a library and its functions.',
  level: 2,
  complexity: 'O(1)',
  arity: 3,
  write(txn, args, context, engine) {
    changeLibraries(txn, context, engine, (current) => {
      const libraries = current();
      const others = libraries.filter(({ name }) => name !== args[2]!.toString('latin1'));
      if (others.length === libraries.length) throw new CommandError('ERR Library not found');
      return { libraries: others };
    });
    return OK;
  },
} as const satisfies WriteCommand;

const flush = {
  ...WRITE_SPEC,
  name: 'function|flush',
  summary: 'Deletes all libraries and functions.',
  level: 2,
  complexity: 'O(N) where N is the number of functions deleted',
  arity: -2,
  validate(args: Args) {
    checkLength(args, 3);
    checkFlushMode(args, 'ERR FUNCTION FLUSH only supports SYNC|ASYNC option');
  },
  write(txn, _args, context, engine) {
    changeLibraries(txn, context, engine, () => ({ libraries: [], flushes: true }));
    return OK;
  },
} as const satisfies WriteCommand;

const POLICIES = ['flush', 'append', 'replace'] as const;

function parseRestorePolicy(args: Args): (typeof POLICIES)[number] {
  const arg = args[3];
  if (arg === undefined) return 'append';
  const policy = POLICIES.find((candidate) => isKeyword(arg, candidate));
  if (policy !== undefined) return policy;
  throw new CommandError('ERR Wrong restore policy given, value should be either FLUSH, APPEND or REPLACE.');
}

const restore = {
  ...DENYOOM_WRITE_SPEC,
  name: 'function|restore',
  summary: 'Restores all functions from a payload.',
  level: 2,
  complexity: 'O(N) where N is the number of functions on the payload',
  arity: -3,
  validate(args: Args) {
    checkLength(args, 4);
    parseRestorePolicy(args);
  },
  write(txn, args, context, engine) {
    const policy = parseRestorePolicy(args);
    const added = addLibraries(
      [],
      decodeLibraries(args[2]!).map((code) => compileLibrary(code, engine)),
    );
    const names = new Set(added.map(({ name }) => name));
    changeLibraries(txn, context, engine, (current) => {
      const libraries = policy === 'flush' ? [] : current();
      const duplicate = libraries.find(({ name }) => names.has(name));
      if (duplicate !== undefined && policy === 'append')
        throw new CommandError(`ERR Library ${duplicate.name} already exists`);
      const others = libraries.filter(({ name }) => !names.has(name));
      return { libraries: addLibraries(others, added), loaded: added, flushes: policy === 'flush' };
    });
    return OK;
  },
} as const satisfies WriteCommand;

const dump = {
  ...READ_SPEC,
  name: 'function|dump',
  summary: 'Dumps all libraries into a serialized binary payload.',
  level: 2,
  complexity: 'O(N) where N is the number of functions',
  arity: 2,
  read: (view, _args, _context, engine) => bulk(encodeLibraries(loadLibraries(view, engine))),
} as const satisfies ReadCommand;

const list = {
  ...READ_SPEC,
  name: 'function|list',
  summary: 'Returns information about all libraries.',
  level: 2,
  complexity: 'O(N) where N is the number of functions',
  arity: -2,
  validate: (args: Args) => void parseListOptions(args),
  read(view, args, _context, engine) {
    const { pattern, withCode: hasCode } = parseListOptions(args);
    const matching = loadLibraries(view, engine).filter(
      ({ name }) => pattern === undefined || globMatches(pattern, Buffer.from(name), { ignoreCase: true }),
    );
    return array(matching.map((library) => libraryReply(library, hasCode)));
  },
} as const satisfies ReadCommand;

function parseListOptions(args: Args): { readonly pattern: Buffer | undefined; readonly withCode: boolean } {
  let pattern: Buffer | undefined;
  let hasCode = false;
  for (let at = 2; at < args.length; at++) {
    const arg = args[at]!;
    if (!hasCode && isKeyword(arg, 'withcode')) {
      hasCode = true;
    } else if (pattern === undefined && isKeyword(arg, 'libraryname')) {
      pattern = args[++at];
      if (pattern === undefined) throw new CommandError('ERR library name argument was not given');
    } else {
      throw new CommandError(`ERR Unknown argument ${quoteArg(arg)}`);
    }
  }
  return { pattern, withCode: hasCode };
}

function libraryReply({ name, functions, code }: LoadedLibrary, hasCode: boolean): Reply {
  return map([
    [bulk('library_name'), bulk(name)],
    [bulk('engine'), bulk('LUA')],
    [bulk('functions'), array(functions.map(functionReply))],
    ...(hasCode ? [[bulk('library_code'), bulk(code)] as const] : []),
  ]);
}

function functionReply({ name, description, flags }: LibraryFunction): Reply {
  const flagNames = SCRIPT_FLAGS.filter((flag) => flags.has(flag));
  return map([
    [bulk('name'), bulk(name)],
    [bulk('description'), description === undefined ? NULL : bulk(Buffer.from(description, 'latin1'))],
    [bulk('flags'), { kind: 'set', items: flagNames.map((text) => ({ kind: 'simple', text })) }],
  ]);
}

const stats = {
  ...READ_SPEC,
  ...flagsAndCategories('scripting', ['noscript', 'allow_busy']),
  name: 'function|stats',
  summary: 'Returns information about a function during execution.',
  level: 2,
  complexity: 'O(1)',
  arity: 2,
  read: (view, _args, _context, engine) => statsReply(view, engine),
} as const satisfies ReadCommand;

/**
 * Builds the reply of FUNCTION STATS. A function blocks the event loop, so none can be running at this point.
 */
function statsReply(view: View, engine: ScriptEngine): Reply {
  const libraries = loadLibraries(view, engine);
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
  ...COMMON,
  name: 'function|kill',
  summary: 'Terminates a function during execution.',
  complexity: 'O(1)',
  arity: 2,
  ...flagsAndCategories('scripting', ['noscript', 'allow_busy']),
  local: (session) => killScripts(session, true),
} as const satisfies LocalCommand;

const help = {
  ...COMMON,
  name: 'function|help',
  summary: 'Returns helpful text about the different subcommands.',
  complexity: 'O(1)',
  arity: 2,
  ...flagsAndCategories('scripting', ['loading', 'stale']),
  local: () =>
    helpReply('function', [
      'LOAD [REPLACE] <FUNCTION CODE>',
      '    Create a library. The first line of the code gives its name.',
      'DELETE <LIBRARY NAME>',
      '    Delete the given library.',
      'LIST [LIBRARYNAME PATTERN] [WITHCODE]',
      '    Return information about the libraries and their functions.',
      'STATS',
      '    Return the number of libraries and functions.',
      'KILL',
      '    Kill the functions that are running on any node, and discard their writes.',
      'FLUSH [ASYNC|SYNC]',
      '    Delete all libraries.',
      'DUMP',
      '    Return all libraries as a serialized payload for FUNCTION RESTORE.',
      'RESTORE <PAYLOAD> [FLUSH|APPEND|REPLACE]',
      '    Restore libraries. FLUSH deletes all existing ones first, REPLACE only those with the same names.',
    ]),
} as const satisfies LocalCommand;

const functions = {
  ...COMMON,
  name: 'function',
  summary: 'A container for function commands.',
  complexity: 'Depends on subcommand.',
  arity: -2,
  ...flagsAndCategories([], []),
  subcommands: [remove, dump, flush, help, kill, list, load, restore, stats],
  local: () => error(SYNTAX_ERROR),
} as const satisfies LocalCommand;

export const functionCommands = [fcall, fcallRo, functions] as const;
