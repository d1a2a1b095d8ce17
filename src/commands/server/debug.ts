/**
 * DEBUG: subcommands that let tests and operators manipulate a node and inspect its data. Unless the node is
 * started with `enable-debug-command`, DEBUG is rejected with the same error as in Redis.
 *
 * As in Redis, SLEEP blocks the entire process, which tests how clients, leases and elections cope with a
 * leader whose event loop has stalled. The subcommands for Redis' internals, replication and crash testing
 * are reported as unknown.
 */
import { array, bulk, error, integer, map, NULL, OK, type Reply } from '../../resp/reply.js';
import { parseInteger } from '../core/arguments.js';
import { CONNECTION_FLAGS, flagsAndCategories } from '../core/command-flags.js';
import { type Args, CommandError, type LocalCommand } from '../core/command-spec.js';
import { NOT_A_FLOAT, wrongSubcommandUse } from '../core/errors.js';
import { helpReply } from '../core/text-replies.js';
import { globMatches } from '../util/glob.js';
import { debugDataCommands } from './debug-data.js';
import type { DebugCommand, Session } from './session.js';

const SLEEP_SECONDS_MAX = 3600;

const DOUBLE_EXAMPLE = 3141 / 1000;

const NOT_ALLOWED =
  'ERR DEBUG command not allowed. If the enable-debug-command option is set to "local", you can run it from a local ' +
  'connection, otherwise you need to set this option in the configuration file, and then restart the server.';

export const debugCommandSpec = {
  name: 'debug',
  summary: 'A container for debugging commands.',
  ordering: () => ({ observes: 'writes' }),
  since: '1.0.0',
  group: 'server',
  complexity: 'Depends on subcommand.',
  arity: -2,
  ...flagsAndCategories([], ['admin', ...CONNECTION_FLAGS]),
  local: runDebug,
} as const satisfies LocalCommand;

function runDebug(session: Session, args: Args): Reply | Promise<Reply> {
  const { debugCommand } = session.node;
  const isAllowed = debugCommand === 'yes' || (debugCommand === 'local' && session.fromLoopback);
  if (!isAllowed) return error(NOT_ALLOWED);
  const name = args[1]!.toString('latin1').toLowerCase();
  if (name === 'help' && args.length === 2)
    return helpReply(
      'debug',
      Object.values(COMMANDS).flatMap(({ help }) => help),
    );
  const command = Object.hasOwn(COMMANDS, name) ? COMMANDS[name]! : undefined;
  const hasValidArity =
    command !== undefined &&
    (command.arity < 0 ? args.length >= -command.arity : args.length === command.arity);
  return hasValidArity ? command.run(session, args) : error(wrongSubcommandUse('debug', args[1]!));
}

const COMMANDS: Readonly<Record<string, DebugCommand>> = {
  ...debugDataCommands,
  error: {
    arity: 3,
    help: ['ERROR <string>', '    Return an error with this text. Useful for testing clients.'],
    run: (_session, args) => error(args[2]!.toString()),
  },
  log: {
    arity: 3,
    help: ['LOG <message>', "    Write <message> to the node's log."],
    run({ node }, args) {
      node.debug.log(args[2]!.toString());
      return OK;
    },
  },
  protocol: {
    arity: 3,
    help: [
      'PROTOCOL <type>',
      '    Return an example value of a type: string, integer, double, null, array, set, map, verbatim, true, false.',
    ],
    run: (_session, args) => exampleReply(args[2]!.toString('latin1').toLowerCase()),
  },
  reload: {
    arity: -2,
    help: [
      'RELOAD',
      '    Checkpoint all changes on this node and evict the data from memory, so that subsequent',
      '    commands read it from disk.',
    ],
    run: reload,
  },
  loadaof: { arity: 2, help: ['LOADAOF', '    Same as RELOAD.'], run: reload },
  'set-active-expire': {
    arity: 3,
    help: [
      'SET-ACTIVE-EXPIRE <0|1>',
      '    Setting it to 0 disables background expiry. Expired keys are then removed only by other writes',
      '    to their slot, or when they are accessed.',
    ],
    run({ node }, args) {
      node.debug.setActiveExpiry(parseInteger(args[2]!) !== 0);
      return OK;
    },
  },
  sleep: {
    arity: 3,
    help: ['SLEEP <seconds>', '    Stop the server for <seconds>. Decimals allowed.'],
    run({ node }, args) {
      node.block(parseSleepSeconds(args[2]!) * 1000);
      return OK;
    },
  },
  'stringmatch-len': {
    arity: 4,
    help: [
      'STRINGMATCH-LEN <pattern> <string>',
      '    Return 1 if the glob-like <pattern> matches <string>, and 0 otherwise.',
    ],
    run: (_session, args) => integer(globMatches(args[2]!, args[3]!) ? 1 : 0),
  },
};

async function reload({ node: { debug } }: Session, args: Args): Promise<Reply> {
  if (args.length > 2)
    return error(
      'ERR DEBUG RELOAD options are not supported, because Talus does not reload from an RDB file',
    );
  await debug.reload();
  return OK;
}

/**
 * Parses the duration of SLEEP. Redis treats an invalid number as 0, but Talus rejects it, so that a typo in
 * a test is noticed.
 */
function parseSleepSeconds(bytes: Buffer): number {
  const text = bytes.toString('latin1');
  const seconds = /^\d+(\.\d+)?$/.test(text) ? Number(text) : Number.NaN;
  if (Number.isNaN(seconds)) throw new CommandError(NOT_A_FLOAT);
  return Math.min(seconds, SLEEP_SECONDS_MAX);
}

/** Returns the same example values as Redis. Types that no Talus command returns are omitted. */
function exampleReply(type: string): Reply {
  const numbers = [0, 1, 2].map(integer);
  switch (type) {
    case 'string':
      return bulk('Hello World');
    case 'integer':
      return integer(12345);
    case 'double':
      return { kind: 'double', value: DOUBLE_EXAMPLE };
    case 'null':
      return NULL;
    case 'array':
      return array(numbers);
    case 'set':
      return { kind: 'set', items: numbers };
    case 'map':
      return map(numbers.map((number, at) => [number, { kind: 'boolean', value: at === 1 }] as const));
    case 'verbatim':
      return { kind: 'verbatim', format: 'txt', bytes: Buffer.from('This is a verbatim\nstring') };
    case 'true':
    case 'false':
      return { kind: 'boolean', value: type === 'true' };
    default:
      return error(
        'ERR Wrong protocol type name. Please use one of the following: string|integer|double|null|array|set|map|verbatim|true|false',
      );
  }
}
