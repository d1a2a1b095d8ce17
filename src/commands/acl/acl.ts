/**
 * The ACL command and its subcommands CAT, GENPASS, LOG and WHOAMI. The subcommands that manage users are in
 * commands/acl/users.ts.
 *
 * ACL users exist in addition to table owners. Users are cluster-wide, whereas each node has its own ACL LOG.
 */
import { array, bulk, error, integer, map, OK, type Reply } from '../../resp/reply.js';
import { integerArgument, isKeyword } from '../core/arguments.js';
import { CONNECTION_FLAGS, flagsAndCategories } from '../core/command-flags.js';
import type { CommandRegistry } from '../core/command-registry.js';
import { type Args, CommandError, type LocalCommand } from '../core/command-spec.js';
import { quoteArg, wrongSubcommandUse } from '../core/errors.js';
import { operatorOnly } from '../core/operator-only.js';
import { helpReply } from '../core/text-replies.js';
import type { Session } from '../server/session.js';
import { CATEGORIES } from './selector.js';
import { userCommands } from './users.js';

const PLAIN = { group: 'server', ...flagsAndCategories([], CONNECTION_FLAGS) } as const;
const ADMIN = { group: 'server', ...flagsAndCategories([], ['admin', ...CONNECTION_FLAGS]) } as const;
const DEFAULT_LOG_COUNT = 10;
const PASSWORD_BITS = 256;
const PASSWORD_BITS_MAX = 4096;

export function aclCommand(registry: () => CommandRegistry): LocalCommand {
  return {
    name: 'acl',
    summary: 'A container for Access List Control commands.',
    since: '6.0.0',
    group: 'server',
    complexity: 'Depends on subcommand.',
    arity: -2,
    ...flagsAndCategories([], []),
    subcommands: [...userCommands(registry), catCommand(registry), genpass, help, load, log, save, whoami],
    local: (_session, args) => error(wrongSubcommandUse('acl', args[1]!)),
  };
}

function catCommand(registry: () => CommandRegistry): LocalCommand {
  return {
    name: 'acl|cat',
    summary: 'Lists the ACL categories, or the commands inside a category.',
    since: '6.0.0',
    complexity: 'O(1) since the categories and commands are a fixed set.',
    arity: -2,
    ...PLAIN,
    local(_session, args) {
      if (args.length > 3) return error(wrongSubcommandUse('acl', args[1]!));
      const [, , categoryArg] = args;
      if (categoryArg === undefined) return array(CATEGORIES.map(bulk));
      const category = CATEGORIES.find((name) => isKeyword(categoryArg, name));
      if (category === undefined) return error(`ERR Unknown category '${quoteArg(categoryArg)}'`);
      const specs = registry().specs.flatMap((spec) => [spec, ...(spec.subcommands ?? [])]);
      return array(
        specs.filter(({ categories }) => categories.includes(category)).map(({ name }) => bulk(name)),
      );
    },
  };
}

const genpass = {
  name: 'acl|genpass',
  summary: 'Generates a pseudorandom, secure password that can be used to identify ACL users.',
  since: '6.0.0',
  complexity: 'O(1)',
  arity: -2,
  ...PLAIN,
  local(session, args) {
    if (args.length > 3) return error(wrongSubcommandUse('acl', args[1]!));
    const bits = args[2] === undefined ? PASSWORD_BITS : Number(integerArgument(args[2]));
    if (bits > 0 && bits <= PASSWORD_BITS_MAX) return bulk(session.node.randomHex(Math.ceil(bits / 4)));
    const expected = `the number of bits for the output password, a positive number up to ${PASSWORD_BITS_MAX}`;
    return error(`ERR ACL GENPASS argument must be ${expected}`);
  },
} as const satisfies LocalCommand;

const whoami = {
  name: 'acl|whoami',
  summary: 'Returns the authenticated username of the current connection.',
  since: '6.0.0',
  complexity: 'O(1)',
  arity: 2,
  ...PLAIN,
  local: (session) => bulk(session.context.user),
} as const satisfies LocalCommand;

const log = {
  name: 'acl|log',
  summary: 'Lists recent security events of this node.',
  since: '6.0.0',
  complexity: 'O(N) with N being the number of entries shown.',
  arity: -2,
  ...ADMIN,
  local: operatorOnly(showLog),
} as const satisfies LocalCommand;

function showLog({ node }: Session, args: Args): Reply {
  if (args.length > 3) return error(wrongSubcommandUse('acl', args[1]!));
  if (args[2] !== undefined && isKeyword(args[2], 'reset')) {
    node.deniedAccesses.reset();
    return OK;
  }
  const count = args[2] === undefined ? DEFAULT_LOG_COUNT : Math.max(0, Number(integerArgument(args[2])));
  return array(
    node.deniedAccesses.newest(count).map((entry) =>
      map([
        [bulk('count'), integer(entry.count)],
        [bulk('reason'), bulk(entry.reason)],
        [bulk('context'), bulk(entry.context)],
        [bulk('object'), bulk(Buffer.from(entry.object, 'latin1'))],
        [bulk('username'), bulk(entry.user)],
        [bulk('age-seconds'), { kind: 'double', value: (node.wallMs() - entry.lastAtMs) / 1000 }],
        [bulk('client-info'), bulk(entry.client)],
        [bulk('entry-id'), integer(entry.id)],
        [bulk('timestamp-created'), integer(Math.floor(entry.firstAtMs))],
        [bulk('timestamp-last-updated'), integer(Math.floor(entry.lastAtMs))],
      ]),
    ),
  );
}

/**
 * Defines ACL LOAD or ACL SAVE, which always fail. No ACL file is needed, because the placement manager
 * persists each change before it is acknowledged.
 */
function unsupportedFileCommand(name: 'load' | 'save', summary: string): LocalCommand {
  const local = (): never => {
    throw new CommandError(
      'ERR This Redis instance is not configured to use an ACL file. Talus stores users in the cluster automatically',
    );
  };
  return { name: `acl|${name}`, summary, since: '6.0.0', complexity: 'O(1)', arity: 2, ...ADMIN, local };
}

const load = unsupportedFileCommand('load', 'Not supported: Talus does not use an ACL file.');
const save = unsupportedFileCommand('save', 'Not supported: users are stored in the cluster automatically.');

const help = {
  name: 'acl|help',
  summary: 'Returns helpful text about the different subcommands.',
  since: '6.0.0',
  group: 'server',
  complexity: 'O(1)',
  arity: 2,
  ...flagsAndCategories([], ['loading', 'stale']),
  local: () =>
    helpReply('acl', [
      'CAT [<category>]',
      '    List all command categories, or the commands in <category>.',
      'DELUSER <username> [<username> ...]',
      '    Delete users and close their connections.',
      'DRYRUN <username> <command> [<arg> ...]',
      '    Check whether the user may run the command, without running it.',
      'GENPASS [<bits>]',
      '    Generate a random password.',
      'GETUSER <username>',
      "    Return the user's flags, password hashes and permissions.",
      'LIST',
      '    List all users with their rules.',
      'LOG [<count> | RESET]',
      '    List the failed logins and denied commands on this node, or clear the list.',
      'SETUSER <username> [<rule> ...]',
      '    Create or modify a user on all nodes.',
      'USERS',
      '    List the names of all users.',
      'WHOAMI',
      '    Return the user name of the current connection.',
    ]),
} as const satisfies LocalCommand;
