/**
 * Lua scripting commands: EVAL, EVALSHA, their read-only variants, and SCRIPT.
 *
 * The text of a script that is called by digest is stored as an internal record in the slot that runs it, so
 * a log entry never refers to a script that a replica might lack. SCRIPT LOAD stores the script in every slot
 * of the table. A node does the same automatically when a client calls a script by digest after sending its
 * text once (`node/clients/script-manager.ts`).
 */
import { array, bulk, error, integer, OK, type Reply } from '../../resp/reply.js';
import type { View } from '../../slot/model/txn.js';
import { integerArgument, isKeyword } from '../core/arguments.js';
import { flagsAndCategories } from '../core/command-flags.js';
import {
  type Args,
  CommandError,
  type LocalCommand,
  type ReadCommand,
  type WriteCommand,
} from '../core/command-spec.js';
import { FUNCTION_BUSY, NO_SCRIPT, SCRIPT_BUSY, SYNTAX_ERROR } from '../core/errors.js';
import { countedKeys, keys } from '../core/key-specs.js';
import { helpReply } from '../core/text-replies.js';
import type { Session } from '../server/session.js';
import type { ScriptFlag, ScriptInput } from './script-engine.js';
import { parseScriptHeader } from './shebang.js';

/** A loaded script's text is stored in an internal record named with this prefix plus its digest. */
const SCRIPT_RECORD_PREFIX = 'script/';
/** The maximum total size of loaded scripts. Every slot keeps them in memory. */
const LOADED_BYTES_MAX = 8_388_608;
const DIGEST_DIGITS = 40;

/**
 * Splits the arguments after the script or function name (`numkeys key ... arg ...`) into keys and arguments.
 */
export function parseScriptInput(args: Args): ScriptInput {
  const first = 3;
  const last = first + Number(integerArgument(args[2]!));
  return { keys: args.slice(first, last), args: args.slice(last) };
}

export function checkKeyCount(args: Args, notIntegerMessage?: string): void {
  const count = Number(integerArgument(args[2]!, notIntegerMessage));
  if (count > args.length - 3)
    throw new CommandError("ERR Number of keys can't be greater than number of args");
  if (count < 0) throw new CommandError("ERR Number of keys can't be negative");
}

export function loadedText(view: View, digest: Buffer): Buffer {
  const isDigest = digest.length === DIGEST_DIGITS;
  const text = isDigest
    ? view.internal(SCRIPT_RECORD_PREFIX + digest.toString('latin1').toLowerCase())
    : undefined;
  if (text === undefined) throw new CommandError(NO_SCRIPT, 'noScript');
  return text;
}

const RUN_SPEC = {
  group: 'scripting',
  complexity: 'Depends on the script that is executed.',
  arity: -3,
  validate: (args: Args) => checkKeyCount(args),
} as const;
/**
 * A script's running time is unpredictable, so it gets enough weight that the clock is checked after each
 * script.
 */
const RUN_WEIGHT = 32;
const RUN_FLAGS = ['noscript', 'stale', 'skip_monitor', 'no_mandatory_keys'] as const;
export const SCRIPT_KEYS = keys(countedKeys(2, ['RW', 'access', 'update']));
export const READ_SCRIPT_KEYS = keys(countedKeys(2, ['RO', 'access']));
export const SCRIPT_WRITE_SPEC = {
  ...flagsAndCategories('scripting', RUN_FLAGS),
  keys: SCRIPT_KEYS,
  weight: (args: Args) => args.length + RUN_WEIGHT,
  mayOnlyRead: () => true,
} as const;
export const SCRIPT_READ_SPEC = {
  ...flagsAndCategories('scripting', ['readonly', ...RUN_FLAGS]),
  keys: READ_SCRIPT_KEYS,
} as const;

/** Returns whether a script declares `flag` in its shebang. Returns false if the shebang is invalid. */
export function declaresFlag(text: Buffer, flag: ScriptFlag): boolean {
  try {
    return parseScriptHeader(text).flags?.has(flag) === true;
  } catch (caught) {
    if (caught instanceof CommandError) return false;
    throw caught;
  }
}

/**
 * Returns whether a script may use more space. This is assumed unless it declares `no-writes` or `allow-oom`.
 */
function scriptMayNeedSpace(text: Buffer): boolean {
  return !declaresFlag(text, 'no-writes') && !declaresFlag(text, 'allow-oom');
}

const evaluate = {
  name: 'eval',
  summary: 'Executes a server-side Lua script.',
  since: '2.6.0',
  level: 2,
  ...RUN_SPEC,
  ...SCRIPT_WRITE_SPEC,
  scripts: { kind: 'call', identifiedBy: 'text', readOnlyCommand: 'EVAL_RO' },
  mayNeedSpace: (args: Args) => scriptMayNeedSpace(args[1]!),
  write: (view, args, context, scripts) =>
    scripts.run({ code: args[1]! }, parseScriptInput(args), { kind: 'write', view, context }),
} as const satisfies WriteCommand;

const evalsha = {
  name: 'evalsha',
  summary: 'Executes a server-side Lua script by SHA1 digest.',
  since: '2.6.0',
  level: 2,
  ...RUN_SPEC,
  ...SCRIPT_WRITE_SPEC,
  scripts: { kind: 'call', identifiedBy: 'digest', readOnlyCommand: 'EVALSHA_RO', textCommand: 'EVAL' },
  mayNeedSpace: () => true,
  write: (view, args, context, scripts) =>
    scripts.run({ code: loadedText(view, args[1]!) }, parseScriptInput(args), {
      kind: 'write',
      view,
      context,
    }),
} as const satisfies WriteCommand;

const evalRo = {
  name: 'eval_ro',
  summary: 'Executes a read-only server-side Lua script.',
  since: '7.0.0',
  level: 2,
  ...RUN_SPEC,
  ...SCRIPT_READ_SPEC,
  scripts: { kind: 'call', identifiedBy: 'text' },
  read: (view, args, context, scripts) =>
    scripts.run({ code: args[1]! }, parseScriptInput(args), { kind: 'read', view, context }),
} as const satisfies ReadCommand;

const evalshaRo = {
  name: 'evalsha_ro',
  summary: 'Executes a read-only server-side Lua script by SHA1 digest.',
  since: '7.0.0',
  level: 2,
  ...RUN_SPEC,
  ...SCRIPT_READ_SPEC,
  scripts: { kind: 'call', identifiedBy: 'digest', textCommand: 'EVAL_RO' },
  read: (view, args, context, scripts) =>
    scripts.run({ code: loadedText(view, args[1]!) }, parseScriptInput(args), {
      kind: 'read',
      view,
      context,
    }),
} as const satisfies ReadCommand;

const COMMON = { group: 'scripting', since: '2.6.0' } as const;
const ALL_SLOTS = { request: 'all_shards', response: 'all_succeeded' } as const;

const load = {
  ...COMMON,
  name: 'script|load',
  summary: 'Loads a server-side Lua script to the script cache.',
  level: 2,
  complexity: 'O(N) with N being the length in bytes of the script body.',
  arity: 3,
  ...flagsAndCategories('scripting', ['noscript', 'stale']),
  policy: ALL_SLOTS,
  scripts: { kind: 'load' },
  write(txn, args, _context, scripts) {
    const text = args[2]!;
    scripts.check(text);
    const digest = scripts.digest(text);
    const name = SCRIPT_RECORD_PREFIX + digest;
    if (txn.internal(name) === undefined) {
      if (txn.internalBytes(SCRIPT_RECORD_PREFIX) + text.length > LOADED_BYTES_MAX)
        throw new CommandError('ERR too many scripts are loaded; use SCRIPT FLUSH to remove them');
      txn.putInternal(name, text);
    }
    return bulk(digest);
  },
} as const satisfies WriteCommand;

const exists = {
  ...COMMON,
  name: 'script|exists',
  summary: 'Determines whether server-side Lua scripts exist in the script cache.',
  level: 2,
  complexity: 'O(N) with N being the number of scripts to check.',
  arity: -3,
  ...flagsAndCategories('scripting', ['noscript']),
  policy: { request: 'all_shards', response: 'agg_logical_and' },
  scripts: { kind: 'exists' },
  // The reply includes the node's cache, which later commands change as soon as they start.
  pausesPipeline: true,
  read(view, args) {
    const names = args
      .slice(2)
      .map((digest) => SCRIPT_RECORD_PREFIX + digest.toString('latin1').toLowerCase());
    return array(names.map((name) => integer(view.internal(name) === undefined ? 0 : 1)));
  },
} as const satisfies ReadCommand;

const flush = {
  ...COMMON,
  name: 'script|flush',
  summary: 'Removes all server-side Lua scripts from the script cache.',
  level: 2,
  complexity: 'O(N) with N being the number of scripts in cache.',
  arity: -2,
  ...flagsAndCategories('scripting', ['noscript']),
  policy: ALL_SLOTS,
  scripts: { kind: 'flush' },
  validate: (args: Args) => checkFlushMode(args, 'ERR SCRIPT FLUSH only support SYNC|ASYNC option'),
  write(txn) {
    for (const name of txn.internalNames(SCRIPT_RECORD_PREFIX)) txn.putInternal(name, undefined);
    return OK;
  },
} as const satisfies WriteCommand;

/** Validates the optional SYNC or ASYNC argument. Both behave the same in Talus. */
export function checkFlushMode(args: Args, message: string): void {
  const [, , mode] = args;
  const isKnown = mode === undefined || isKeyword(mode, 'sync') || isKeyword(mode, 'async');
  if (!isKnown || args.length > 3) throw new CommandError(message);
}

/** Implements SCRIPT KILL and FUNCTION KILL. A killed script's writes are discarded, so none is UNKILLABLE. */
export async function killScripts(session: Session, isFunction: boolean): Promise<Reply> {
  const result = await session.killScripts(isFunction);
  if (result === 'otherKind') return error(isFunction ? SCRIPT_BUSY : FUNCTION_BUSY);
  return result === 'killed' ? OK : error('NOTBUSY No scripts in execution right now.');
}

const kill = {
  ...COMMON,
  name: 'script|kill',
  summary: 'Terminates a server-side Lua script during execution.',
  complexity: 'O(1)',
  arity: 2,
  ...flagsAndCategories('scripting', ['noscript', 'allow_busy']),
  local: (session) => killScripts(session, false),
} as const satisfies LocalCommand;

const debug = {
  ...COMMON,
  since: '3.2.0',
  name: 'script|debug',
  summary: 'Sets the debug mode of server-side Lua scripts. Only NO is supported.',
  complexity: 'O(1)',
  arity: 3,
  ...flagsAndCategories('scripting', ['noscript']),
  local: (_session, args) => (isKeyword(args[2]!, 'no') ? OK : error('ERR SCRIPT DEBUG is not supported')),
} as const satisfies LocalCommand;

const help = {
  ...COMMON,
  since: '5.0.0',
  name: 'script|help',
  summary: 'Returns helpful text about the different subcommands.',
  complexity: 'O(1)',
  arity: 2,
  ...flagsAndCategories('scripting', ['loading', 'stale']),
  local: () =>
    helpReply('script', [
      'DEBUG NO',
      '    Do nothing: the script debugger is not supported.',
      'EXISTS <sha1> [<sha1> ...]',
      '    Return whether each of the scripts is in the script cache.',
      'FLUSH [ASYNC|SYNC]',
      '    Remove all scripts from the script cache.',
      'KILL',
      '    Kill the scripts that are running on any node, and discard their writes.',
      'LOAD <script>',
      '    Load a script into the script cache without executing it.',
    ]),
} as const satisfies LocalCommand;

const script = {
  ...COMMON,
  name: 'script',
  summary: 'A container for Lua scripts management commands.',
  complexity: 'Depends on subcommand.',
  arity: -2,
  ...flagsAndCategories([], []),
  subcommands: [debug, exists, flush, help, kill, load],
  local: () => error(SYNTAX_ERROR),
} as const satisfies LocalCommand;

export const scriptCommands = [evaluate, evalsha, evalRo, evalshaRo, script] as const;
