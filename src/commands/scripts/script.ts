/**
 * EVAL and its relatives, and SCRIPT.
 *
 * A script that is called by its digest has its text in the state of the slot that it runs in (an internal record), so a log never names
 * what a replica may lack. SCRIPT LOAD puts it into every slot of the table; a node does so by itself with scripts that clients call
 * by a digest after they have sent the text once (node/clients/script-texts.ts).
 */
import { array, bulk, error, integer, OK, type Reply } from '../../resp/reply.js';
import type { View } from '../../slot/model/txn.js';
import { integerArgument, isWord } from '../core/arguments.js';
import { traits } from '../core/command-flags.js';
import { type Args, CommandError, type LocalRow, type ReadRow, type WriteRow } from '../core/command-spec.js';
import { NO_SCRIPT, SYNTAX_ERROR } from '../core/errors.js';
import { countedKeys, keys } from '../core/key-specs.js';
import { helpReply } from '../core/text-replies.js';
import type { ScriptFlag, ScriptInput } from './script-engine.js';
import { scriptHead } from './shebang.js';

/** Internal records of loaded scripts: their text under this and their digest. */
const LOADED = 'script/';
/** Each slot has them in memory. */
const LOADED_BYTES_MAX = 8_388_608;
const DIGEST_DIGITS = 40;

/** What comes behind the name: a count of keys, the keys, and arguments. */
export function scriptInput(args: Args): ScriptInput {
  const first = 3;
  const last = first + Number(integerArgument(args[2]!));
  return { keys: args.slice(first, last), args: args.slice(last) };
}

export function checkKeyCount(args: Args, notInteger?: string): void {
  const count = Number(integerArgument(args[2]!, notInteger));
  if (count > args.length - 3)
    throw new CommandError("ERR Number of keys can't be greater than number of args");
  if (count < 0) throw new CommandError("ERR Number of keys can't be negative");
}

function loadedText(view: View, digest: Buffer): Buffer {
  const isDigest = digest.length === DIGEST_DIGITS;
  const text = isDigest ? view.internal(LOADED + digest.toString('latin1').toLowerCase()) : undefined;
  if (text === undefined) throw new CommandError(NO_SCRIPT, 'noScript');
  return text;
}

const RUN = {
  group: 'scripting',
  complexity: 'Depends on the script that is executed.',
  arity: -3,
  validate: (args: Args) => checkKeyCount(args),
} as const;
/** How long a script takes can't be foreseen, so the clock is checked behind each. */
const RUN_WEIGHT = 32;
const RUN_FLAGS = ['noscript', 'stale', 'skip_monitor', 'no_mandatory_keys'] as const;
export const SCRIPT_KEYS = keys(countedKeys(2, ['RW', 'access', 'update']));
export const READ_SCRIPT_KEYS = keys(countedKeys(2, ['RO', 'access']));
export const WRITES = {
  ...traits('scripting', RUN_FLAGS),
  keys: SCRIPT_KEYS,
  weight: (args: Args) => args.length + RUN_WEIGHT,
  mayOnlyRead: () => true,
} as const;
export const READS = { ...traits('scripting', ['readonly', ...RUN_FLAGS]), keys: READ_SCRIPT_KEYS } as const;

/** Whether the script says so of itself; one that can't be understood says nothing. */
export function saysOfItself(text: Buffer, flag: ScriptFlag): boolean {
  try {
    return scriptHead(text).flags?.has(flag) === true;
  } catch (thrown) {
    if (thrown instanceof CommandError) return false;
    throw thrown;
  }
}

/** A script that doesn't declare otherwise is taken for one that needs memory. */
function takesRoom(text: Buffer): boolean {
  return !saysOfItself(text, 'no-writes') && !saysOfItself(text, 'allow-oom');
}

const evaluate = {
  name: 'eval',
  summary: 'Executes a server-side Lua script.',
  since: '2.6.0',
  level: 2,
  ...RUN,
  ...WRITES,
  scripts: { kind: 'call', by: 'text', readingName: 'EVAL_RO' },
  takesRoom: (args: Args) => takesRoom(args[1]!),
  write: (view, args, context, scripts) =>
    scripts.run(args[1]!, scriptInput(args), { kind: 'write', view, context }),
} as const satisfies WriteRow;

const evalsha = {
  name: 'evalsha',
  summary: 'Executes a server-side Lua script by SHA1 digest.',
  since: '2.6.0',
  level: 2,
  ...RUN,
  ...WRITES,
  scripts: { kind: 'call', by: 'digest', readingName: 'EVALSHA_RO', textName: 'EVAL' },
  takesRoom: () => true,
  write: (view, args, context, scripts) =>
    scripts.run(loadedText(view, args[1]!), scriptInput(args), { kind: 'write', view, context }),
} as const satisfies WriteRow;

const evalRo = {
  name: 'eval_ro',
  summary: 'Executes a read-only server-side Lua script.',
  since: '7.0.0',
  level: 2,
  ...RUN,
  ...READS,
  scripts: { kind: 'call', by: 'text' },
  read: (view, args, context, scripts) =>
    scripts.run(args[1]!, scriptInput(args), { kind: 'read', view, context }),
} as const satisfies ReadRow;

const evalshaRo = {
  name: 'evalsha_ro',
  summary: 'Executes a read-only server-side Lua script by SHA1 digest.',
  since: '7.0.0',
  level: 2,
  ...RUN,
  ...READS,
  scripts: { kind: 'call', by: 'digest', textName: 'EVAL_RO' },
  read: (view, args, context, scripts) =>
    scripts.run(loadedText(view, args[1]!), scriptInput(args), { kind: 'read', view, context }),
} as const satisfies ReadRow;

const SHARED = { group: 'scripting', since: '2.6.0' } as const;
const IN_ALL = { request: 'all_shards', response: 'all_succeeded' } as const;

const load = {
  ...SHARED,
  name: 'script|load',
  summary: 'Loads a server-side Lua script to the script cache.',
  level: 2,
  complexity: 'O(N) with N being the length in bytes of the script body.',
  arity: 3,
  ...traits('scripting', ['noscript', 'stale']),
  policy: IN_ALL,
  scripts: { kind: 'load' },
  write(txn, args, _context, scripts) {
    const text = args[2]!;
    scripts.check(text);
    const digest = scripts.digest(text);
    const name = LOADED + digest;
    if (txn.internal(name) === undefined) {
      if (txn.internalBytes(LOADED) + text.length > LOADED_BYTES_MAX)
        throw new CommandError('ERR too many scripts are loaded: SCRIPT FLUSH removes them');
      txn.putInternal(name, text);
    }
    return bulk(digest);
  },
} as const satisfies WriteRow;

const exists = {
  ...SHARED,
  name: 'script|exists',
  summary: 'Determines whether server-side Lua scripts exist in the script cache.',
  level: 2,
  complexity: 'O(N) with N being the number of scripts to check.',
  arity: -3,
  ...traits('scripting', ['noscript']),
  policy: { request: 'all_shards', response: 'agg_logical_and' },
  scripts: { kind: 'tell' },
  read(view, args) {
    const names = args.slice(2).map((digest) => LOADED + digest.toString('latin1').toLowerCase());
    return array(names.map((name) => integer(view.internal(name) === undefined ? 0 : 1)));
  },
} as const satisfies ReadRow;

const flush = {
  ...SHARED,
  name: 'script|flush',
  summary: 'Removes all server-side Lua scripts from the script cache.',
  level: 2,
  complexity: 'O(N) with N being the number of scripts in cache.',
  arity: -2,
  ...traits('scripting', ['noscript']),
  policy: IN_ALL,
  scripts: { kind: 'forget' },
  validate: (args: Args) => checkFlushMode(args, 'ERR SCRIPT FLUSH only support SYNC|ASYNC option'),
  write(txn) {
    for (const name of txn.internalNames(LOADED)) txn.putInternal(name, undefined);
    return OK;
  },
} as const satisfies WriteRow;

/** SYNC and ASYNC are the same here. */
export function checkFlushMode(args: Args, refusal: string): void {
  const [, , mode] = args;
  const isKnown = mode === undefined || isWord(mode, 'sync') || isWord(mode, 'async');
  if (!isKnown || args.length > 3) throw new CommandError(refusal);
}

/** A script has the event loop to itself until it ends: whoever can ask to have one killed finds none. */
export const nothingToKill = (): Reply => error('NOTBUSY No scripts in execution right now.');

const kill = {
  ...SHARED,
  name: 'script|kill',
  summary: 'Terminates a server-side Lua script during execution.',
  complexity: 'O(1)',
  arity: 2,
  ...traits('scripting', ['noscript', 'allow_busy']),
  local: nothingToKill,
} as const satisfies LocalRow;

const debug = {
  ...SHARED,
  since: '3.2.0',
  name: 'script|debug',
  summary: 'Sets the debug mode of server-side Lua scripts. There is none: NO is accepted.',
  complexity: 'O(1)',
  arity: 3,
  ...traits('scripting', ['noscript']),
  local: (_session, args) =>
    isWord(args[2]!, 'no') ? OK : error('ERR SCRIPT DEBUG is not supported: scripts run on all replicas'),
} as const satisfies LocalRow;

const help = {
  ...SHARED,
  since: '5.0.0',
  name: 'script|help',
  summary: 'Returns helpful text about the different subcommands.',
  complexity: 'O(1)',
  arity: 2,
  ...traits('scripting', ['loading', 'stale']),
  local: () =>
    helpReply('script', [
      'DEBUG NO',
      '    Accepted: there is no debugger.',
      'EXISTS <sha1> [<sha1> ...]',
      '    Tell which of the scripts are loaded.',
      'FLUSH [ASYNC|SYNC]',
      '    Forget all scripts.',
      'KILL',
      '    There is never one to kill: scripts end by their budget.',
      'LOAD <script>',
      '    Keep a script without running it.',
    ]),
} as const satisfies LocalRow;

const script = {
  ...SHARED,
  name: 'script',
  summary: 'A container for Lua scripts management commands.',
  complexity: 'Depends on subcommand.',
  arity: -2,
  ...traits([], []),
  subcommands: [debug, exists, flush, help, kill, load],
  local: () => error(SYNTAX_ERROR),
} as const satisfies LocalRow;

export const scriptRows = [evaluate, evalsha, evalRo, evalshaRo, script] as const;
