/**
 * CLIENT and its subcommands for the current connection. The subcommands that act on other connections are in
 * commands/server/client-admin.ts.
 */
import { bulk, error, integer, NULL, OK, type Reply } from '../../resp/reply.js';
import { isKeyword } from '../core/arguments.js';
import { CONNECTION_FLAGS, flagsAndCategories } from '../core/command-flags.js';
import { type Args, CommandError, type LocalCommand } from '../core/command-spec.js';
import { quoteArg, SYNTAX_ERROR } from '../core/errors.js';
import { helpReply, textReply } from '../core/text-replies.js';
import { clientAdminCommands } from './client-admin.js';
import { trackingCommands } from './client-tracking.js';
import { unblock } from './client-unblock.js';
import type { Session } from './session.js';

const PLAIN = flagsAndCategories('connection', CONNECTION_FLAGS);
const ADMIN = flagsAndCategories('connection', ['admin', ...CONNECTION_FLAGS]);

const id = {
  name: 'client|id',
  summary: 'Returns the unique client ID of the connection.',
  since: '5.0.0',
  group: 'connection',
  complexity: 'O(1)',
  arity: 2,
  ...PLAIN,
  local: (session) => integer(session.id),
} as const satisfies LocalCommand;

const getname = {
  name: 'client|getname',
  summary: 'Returns the name of the connection.',
  since: '2.6.9',
  group: 'connection',
  complexity: 'O(1)',
  arity: 2,
  ...PLAIN,
  local: (session) => (session.name === '' ? NULL : bulk(session.name)),
} as const satisfies LocalCommand;

const setname = {
  name: 'client|setname',
  summary: 'Sets the connection name.',
  since: '2.6.9',
  group: 'connection',
  complexity: 'O(1)',
  arity: 3,
  ...PLAIN,
  local(session, args) {
    session.name = parseClientName(args[2]!);
    return OK;
  },
} as const satisfies LocalCommand;

/** Validates a client name. It must not contain spaces, because CLIENT LIST uses them to separate fields. */
export function parseClientName(bytes: Buffer): string {
  if (!isPrintable(bytes)) {
    throw new CommandError('ERR Client names cannot contain spaces, newlines or special characters.');
  }
  return bytes.toString('latin1');
}

function isPrintable(bytes: Buffer): boolean {
  return bytes.every((byte) => byte >= 33 && byte <= 126);
}

const setinfo = {
  name: 'client|setinfo',
  summary: 'Sets information specific to the client or connection.',
  since: '7.2.0',
  group: 'connection',
  complexity: 'O(1)',
  arity: 4,
  ...PLAIN,
  local: setInfo,
} as const satisfies LocalCommand;

function setInfo(session: Session, args: Args): Reply {
  const attribute = args[2]!;
  const isName = isKeyword(attribute, 'lib-name');
  if (!isName && !isKeyword(attribute, 'lib-ver')) {
    return error(`ERR Unrecognized option '${quoteArg(attribute)}'`);
  }
  if (!isPrintable(args[3]!)) {
    return error(`ERR ${quoteArg(attribute)} cannot contain spaces, newlines or special characters.`);
  }
  session[isName ? 'libName' : 'libVersion'] = args[3]!.toString('latin1');
  return OK;
}

const info = {
  name: 'client|info',
  summary: 'Returns information about the connection.',
  since: '6.2.0',
  group: 'connection',
  complexity: 'O(1)',
  arity: 2,
  ...PLAIN,
  local: (session, args) => textReply(`${session.describe(args)}\n`),
} as const satisfies LocalCommand;

function acceptOnOrOff(_session: Session, args: Args): Reply {
  return isKeyword(args[2]!, 'on') || isKeyword(args[2]!, 'off') ? OK : error(SYNTAX_ERROR);
}

const noEvict = {
  name: 'client|no-evict',
  summary:
    'Sets the client eviction mode of the connection. Has no effect, because Talus does not evict clients.',
  since: '7.0.0',
  group: 'connection',
  complexity: 'O(1)',
  arity: 3,
  ...ADMIN,
  local: acceptOnOrOff,
} as const satisfies LocalCommand;

const noTouch = {
  name: 'client|no-touch',
  summary: 'Controls whether commands update key access times.',
  since: '7.2.0',
  group: 'connection',
  complexity: 'O(1)',
  arity: 3,
  ...PLAIN,
  changesSending: true,
  local(session, args) {
    const reply = acceptOnOrOff(session, args);
    if (reply === OK) session.noTouch = isKeyword(args[2]!, 'on');
    return reply;
  },
} as const satisfies LocalCommand;

const reply = {
  name: 'client|reply',
  summary: 'Instructs the server whether to reply to commands.',
  since: '3.2.0',
  group: 'connection',
  complexity: 'O(1)',
  arity: 3,
  ...PLAIN,
  setsReplyMode: true,
  local(session, args) {
    const mode = (['on', 'off', 'skip'] as const).find((name) => isKeyword(args[2]!, name));
    if (mode === undefined) return error(SYNTAX_ERROR);
    session.replies.setMode(mode);
    return OK;
  },
} as const satisfies LocalCommand;

const help = {
  name: 'client|help',
  summary: 'Returns helpful text about the different subcommands.',
  since: '5.0.0',
  group: 'connection',
  complexity: 'O(1)',
  arity: 2,
  ...flagsAndCategories('connection', ['loading', 'stale']),
  local: () =>
    helpReply('client', [
      'GETNAME',
      '    Return the name of the current connection.',
      'ID',
      '    Return the ID of the current connection.',
      'INFO',
      '    Return information about the current client connection.',
      'KILL <ip:port>',
      '    Close the connection from this address.',
      'KILL <option> <value> [<option> <value> ...]',
      '    Close the connections that match all options: ID, ADDR, LADDR, USER, TYPE, MAXAGE.',
      '    With SKIPME no, the current connection can be closed too.',
      'LIST [<option> <value> ...]',
      "    Return information about this node's connections, optionally filtered by the options.",
      'NO-EVICT (ON|OFF)',
      '    Accepted for compatibility. Clients are never evicted.',
      'NO-TOUCH (ON|OFF)',
      '    Control whether commands other than TOUCH count as uses of their keys.',
      'PAUSE <timeout> [WRITE|ALL]',
      '    Suspend all, or only write, commands on this node for <timeout> milliseconds.',
      'REPLY (ON|OFF|SKIP)',
      '    Turn replies on or off for this connection, or skip the next reply.',
      'SETINFO <option> <value>',
      '    Set client meta attr. Options are LIB-NAME and LIB-VER.',
      'SETNAME <name>',
      '    Assign the name <name> to the current connection.',
      'UNBLOCK <clientid> [TIMEOUT|ERROR]',
      '    Unblock a client that is blocked by a blocking command.',
      'UNPAUSE',
      '    End the current client pause.',
    ]),
} as const satisfies LocalCommand;

export const clientCommand: LocalCommand = {
  name: 'client',
  summary: 'A container for client connection commands.',
  since: '2.4.0',
  group: 'connection',
  complexity: 'Depends on subcommand.',
  arity: -2,
  ...flagsAndCategories([], []),
  subcommands: [
    ...clientAdminCommands,
    ...trackingCommands,
    getname,
    help,
    id,
    info,
    noEvict,
    noTouch,
    reply,
    setinfo,
    setname,
    unblock,
  ].map((spec) => ({ ...spec, keepsCachingFlag: true })),
  local: () => error(SYNTAX_ERROR),
};
