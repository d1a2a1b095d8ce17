/**
 * The connection commands: HELLO, AUTH, SELECT, PING, ECHO, QUIT and RESET.
 *
 * HELLO sets the protocol for its own reply and all later ones, and RESET switches back to RESP2. The user
 * name in AUTH is an ACL user or a table (`default` is table 0). The session decides which tables a password
 * unlocks.
 */
import { array, bulk, error, integer, map, OK, type Reply, simple } from '../../resp/reply.js';
import { integerArgument, isKeyword } from '../core/arguments.js';
import { CONNECTION_FLAGS, flagsAndCategories } from '../core/command-flags.js';
import { type Args, CommandError, type LocalCommand, type Ordering } from '../core/command-spec.js';
import { quoteArg, SYNTAX_ERROR, wrongArity } from '../core/errors.js';
import { parseClientName } from './client.js';
import { moduleList } from './module.js';
import type { Session } from './session.js';

/** The Redis version whose behavior the commands follow. Clients use it to detect features. */
export const redisVersion = '7.4.1';

const UNAUTHENTICATED = [...CONNECTION_FLAGS, 'fast', 'no_auth', 'allow_busy'] as const;
const FAST = ['loading', 'stale', 'fast'] as const;

const NEEDS_PASSWORD =
  'NOAUTH HELLO must be called with the client already authenticated, otherwise the HELLO <proto> AUTH <user> <pass> ' +
  'option can be used to authenticate the client and select the RESP protocol version at the same time';

const hello = {
  name: 'hello',
  summary: 'Handshakes with the server.',
  changesSending: true,
  ordering: (args, session) => {
    const at = args.findIndex((arg) => isKeyword(arg, 'auth'));
    return at < 0 ? undefined : orderingOfLogin(session, String(args[at + 1]));
  },
  since: '6.0.0',
  group: 'connection',
  complexity: 'O(1)',
  arity: -1,
  ...flagsAndCategories('connection', UNAUTHENTICATED),
  local: runHello,
} as const satisfies LocalCommand;

function orderingOfLogin({ context }: Session, user: string): Ordering | undefined {
  return user === context.user ? undefined : { conflictsWith: 'all', affectsQueuing: true };
}

interface HelloOptions {
  /** Undefined if the protocol stays unchanged. */
  readonly protocol: 2 | 3 | undefined;
  readonly credentials: { readonly table: string; readonly password: Buffer } | undefined;
  readonly name: string | undefined;
}

async function runHello(session: Session, args: Args): Promise<Reply> {
  const { protocol, credentials, name } = parseHelloOptions(args);
  if (credentials !== undefined) {
    const reply = await authenticate(session, args, credentials.table, credentials.password);
    if (reply.kind === 'error') return reply;
  }
  if (!session.authenticated) return error(NEEDS_PASSWORD);
  if (name !== undefined) session.name = name;
  if (protocol !== undefined) session.protocol = protocol;
  return helloReply(session);
}

function protocolArgument(bytes: Buffer): 2 | 3 {
  const version = integerArgument(bytes, 'ERR Protocol version is not an integer or out of range');
  if (version !== 2 && version !== 3) throw new CommandError('NOPROTO unsupported protocol version');
  return version;
}

export function parseHelloOptions(args: Args): HelloOptions {
  const protocol = args[1] && protocolArgument(args[1]);
  let options: HelloOptions = { protocol, credentials: undefined, name: undefined };
  for (let at = 2; at < args.length; at++) {
    const remaining = args.length - 1 - at;
    if (isKeyword(args[at]!, 'auth') && remaining >= 2) {
      options = { ...options, credentials: { table: args[at + 1]!.toString(), password: args[at + 2]! } };
      at += 2;
    } else if (isKeyword(args[at]!, 'setname') && remaining >= 1) {
      options = { ...options, name: parseClientName(args[at + 1]!) };
      at += 1;
    } else {
      throw new CommandError(`ERR Syntax error in HELLO option '${quoteArg(args[at]!)}'`);
    }
  }
  return options;
}

function helloReply(session: Session): Reply {
  return map([
    [bulk('server'), bulk('redis')],
    [bulk('version'), bulk(redisVersion)],
    [bulk('proto'), integer(session.protocol)],
    [bulk('id'), integer(session.id)],
    [bulk('mode'), bulk(session.port === 'cluster' ? 'cluster' : 'standalone')],
    [bulk('role'), bulk(session.isReplicaPort ? 'replica' : 'master')],
    [bulk('modules'), moduleList()],
  ]);
}

/** Authenticates the connection, and records a failed login in ACL LOG. */
async function authenticate(
  session: Session,
  args: Args,
  user: string | undefined,
  password: Buffer,
): Promise<Reply> {
  const reply = await session.context.authenticate(user, password);
  if (reply.kind === 'error' && reply.why === 'wrongPassword') {
    session.node.deniedAccesses.add({
      reason: 'auth',
      context: 'toplevel',
      object: args[0]!.toString('latin1'),
      user: user ?? 'default',
      client: session.describe(args),
    });
  }
  return reply;
}

const auth = {
  name: 'auth',
  summary: 'Authenticates the connection, optionally as a named user or for a named table.',
  changesSending: true,
  ordering: (args, session) => orderingOfLogin(session, args.length === 3 ? String(args[1]) : 'default'),
  since: '1.0.0',
  group: 'connection',
  complexity: 'O(1)',
  arity: -2,
  ...flagsAndCategories('connection', UNAUTHENTICATED),
  local(session, args) {
    if (args.length > 3) return error(SYNTAX_ERROR);
    const table = args.length === 3 ? args[1]!.toString() : undefined;
    return authenticate(session, args, table, args.at(-1)!);
  },
} as const satisfies LocalCommand;

const select = {
  name: 'select',
  summary: 'Changes the selected table, by id or name.',
  since: '1.0.0',
  group: 'connection',
  complexity: 'O(1)',
  arity: 2,
  ...flagsAndCategories('connection', FAST),
  transactionRole: 'select',
  local: (session, args) => session.context.select(args[1]!.toString()),
} as const satisfies LocalCommand;

const ping = {
  name: 'ping',
  summary: "Returns the server's liveliness response.",
  since: '1.0.0',
  group: 'connection',
  complexity: 'O(1)',
  arity: -1,
  ...flagsAndCategories('connection', ['fast']),
  allowedWhileSubscribed: true,
  local(session, args) {
    if (args.length > 2) return error(wrongArity('ping'));
    if (session.protocol === 2 && session.pubsub.isSubscribed)
      return array([bulk('pong'), bulk(args[1] ?? '')]);
    return args.length === 2 ? bulk(args[1]!) : simple('PONG');
  },
} as const satisfies LocalCommand;

const echo = {
  name: 'echo',
  summary: 'Returns the given string.',
  since: '1.0.0',
  group: 'connection',
  complexity: 'O(1)',
  arity: 2,
  ...flagsAndCategories('connection', FAST),
  local: (_session, args) => bulk(args[1]!),
} as const satisfies LocalCommand;

const quit = {
  name: 'quit',
  summary: 'Closes the connection.',
  since: '1.0.0',
  group: 'connection',
  complexity: 'O(1)',
  arity: -1,
  ...flagsAndCategories('connection', UNAUTHENTICATED),
  transactionRole: 'immediate',
  allowedWhileSubscribed: true,
  local(session) {
    session.quit();
    return OK;
  },
} as const satisfies LocalCommand;

const reset = {
  name: 'reset',
  summary: 'Resets the connection.',
  // Earlier scripts must run with the permissions of the user who sent them.
  changesSending: true,
  ordering: (_args, session) => orderingOfLogin(session, 'default'),
  since: '6.2.0',
  group: 'connection',
  complexity: 'O(1)',
  arity: 1,
  ...flagsAndCategories('connection', UNAUTHENTICATED),
  transactionRole: 'immediate',
  allowedWhileSubscribed: true,
  local(session) {
    session.reset();
    session.node.clients.monitor(session, false);
    return simple('RESET');
  },
} as const satisfies LocalCommand;

export const connectionCommands = [hello, auth, select, ping, echo, quit, reset] as const;
