/** SLOWLOG: lists the slow commands that clients sent to this node. Each node has its own slow log. */
import { array, bulk, error, integer, OK, type Reply } from '../../resp/reply.js';
import { parseInteger } from '../core/arguments.js';
import { flagsAndCategories } from '../core/command-flags.js';
import { type Args, CommandError, type LocalCommand } from '../core/command-spec.js';
import { wrongSubcommandUse } from '../core/errors.js';
import { operatorOnly } from '../core/operator-only.js';
import { helpReply } from '../core/text-replies.js';
import type { SlowCall } from './node-admin.js';
import type { Session } from './session.js';

const ADMIN = { group: 'server', ...flagsAndCategories([], ['admin', 'loading', 'stale']) } as const;
const DEFAULT_COUNT = 10;

const get = {
  name: 'slowlog|get',
  summary: "Returns the entries of this node's slow log.",
  since: '2.2.12',
  complexity: 'O(N) where N is the number of entries returned',
  arity: -2,
  ...ADMIN,
  local: operatorOnly(newestCalls),
} as const satisfies LocalCommand;

function newestCalls(session: Session, args: Args): Reply {
  if (args.length > 3) return error(wrongSubcommandUse('slowlog', args[1]!));
  const count = args[2] === undefined ? DEFAULT_COUNT : Number(parseInteger(args[2]) ?? Number.NaN);
  if (!(count >= -1)) throw new CommandError('ERR count should be greater than or equal to -1');
  const { slowCalls } = session.node;
  return array(slowCalls.newest(count === -1 ? slowCalls.length : count).map(callReply));
}

function callReply({ id, atMs, micros, args, address, clientName }: SlowCall): Reply {
  return array([
    integer(id),
    integer(Math.floor(atMs / 1000)),
    integer(micros),
    array(args.map(bulk)),
    bulk(address),
    bulk(clientName),
  ]);
}

const len = {
  name: 'slowlog|len',
  summary: 'Returns the number of entries in the slow log of this node.',
  since: '2.2.12',
  complexity: 'O(1)',
  arity: 2,
  ...ADMIN,
  local: operatorOnly((session) => integer(session.node.slowCalls.length)),
} as const satisfies LocalCommand;

const reset = {
  name: 'slowlog|reset',
  summary: 'Clears all entries from the slow log of this node.',
  since: '2.2.12',
  complexity: 'O(N) where N is the number of entries in the slowlog',
  arity: 2,
  ...ADMIN,
  local: operatorOnly((session) => {
    session.node.slowCalls.reset();
    return OK;
  }),
} as const satisfies LocalCommand;

const help = {
  name: 'slowlog|help',
  summary: 'Returns helpful text about the different subcommands.',
  since: '6.2.0',
  group: 'server',
  complexity: 'O(1)',
  arity: 2,
  ...flagsAndCategories([], ['loading', 'stale']),
  local: () =>
    helpReply('slowlog', [
      'GET [<count>]',
      '    Return the newest <count> slow log entries of this node (default: 10, -1 for all). Each entry has',
      '    an id, timestamp, duration in microseconds, arguments, client address and client name.',
      'LEN',
      '    Return the number of entries in the slow log.',
      'RESET',
      '    Clear the slow log.',
    ]),
} as const satisfies LocalCommand;

export const slowlogCommand: LocalCommand = {
  name: 'slowlog',
  summary: 'A container for slow log commands.',
  since: '2.2.12',
  group: 'server',
  complexity: 'Depends on subcommand.',
  arity: -2,
  ...flagsAndCategories([], []),
  subcommands: [get, help, len, reset],
  local: (_session, args) => error(wrongSubcommandUse('slowlog', args[1]!)),
};
