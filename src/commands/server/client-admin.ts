/**
 * CLIENT LIST, KILL, PAUSE and UNPAUSE, and MONITOR: the commands that inspect or control other connections
 * to this node. The owner of a single table sees only the connections of its own user.
 */
import { error, integer, OK, type Reply } from '../../resp/reply.js';
import { integerArgument, isKeyword, parseInteger, timeoutArgument } from '../core/arguments.js';
import { CONNECTION_FLAGS, flagsAndCategories } from '../core/command-flags.js';
import { type Args, CommandError, type LocalCommand } from '../core/command-spec.js';
import { quoteArg, SYNTAX_ERROR, wrongSubcommandUse } from '../core/errors.js';
import { operatorOnly } from '../core/operator-only.js';
import { textReply } from '../core/text-replies.js';
import type { ClientView } from './node-admin.js';
import type { Session } from './session.js';

const ADMIN = {
  group: 'connection',
  ...flagsAndCategories('connection', ['admin', ...CONNECTION_FLAGS]),
} as const;

const list = {
  name: 'client|list',
  summary: 'Lists open connections.',
  since: '2.4.0',
  complexity: 'O(N) where N is the number of client connections',
  arity: -2,
  ...ADMIN,
  local(session, args) {
    const filter = isKeyword(args[2] ?? EMPTY, 'id') ? parseIdFilter(args) : parseFilter(session, args);
    const clients = matchingClients(session, filter, false);
    return textReply(
      clients
        .map((client) => `${client.id === session.id ? session.describe(args) : client.describe()}\n`)
        .join(''),
    );
  },
} as const satisfies LocalCommand;

const EMPTY = Buffer.alloc(0);

interface Filter {
  readonly predicates: readonly ((client: ClientView) => boolean)[];
  /** The SKIPME option; undefined if the command's default applies. */
  readonly skipsCaller: boolean | undefined;
}

/** Parses `CLIENT LIST ID`, which takes several ids. */
function parseIdFilter(args: Args): Filter {
  if (args.length === 3) throw new CommandError(SYNTAX_ERROR);
  const ids = args.slice(3).map((id) => Number(integerArgument(id, 'ERR Invalid client ID')));
  return { predicates: [({ id }) => ids.includes(id)], skipsCaller: undefined };
}

/** Parses pairs of an option and a value. A client must match all of them. */
function parseFilter(session: Session, args: Args): Filter {
  if (args.length % 2 === 1) throw new CommandError(SYNTAX_ERROR);
  let skipsCaller: boolean | undefined;
  const predicates: ((client: ClientView) => boolean)[] = [];
  for (let at = 2; at < args.length; at += 2) {
    const [option, value] = [args[at]!, args[at + 1]!];
    if (isKeyword(option, 'skipme')) skipsCaller = parseYesNo(value);
    else predicates.push(parsePredicate(session, option, value));
  }
  return { predicates, skipsCaller };
}

function parseYesNo(value: Buffer): boolean {
  if (isKeyword(value, 'yes')) return true;
  if (isKeyword(value, 'no')) return false;
  throw new CommandError(SYNTAX_ERROR);
}

function parsePredicate(session: Session, option: Buffer, value: Buffer): (client: ClientView) => boolean {
  const text = value.toString();
  if (isKeyword(option, 'id')) {
    const wanted = parsePositive(value, 'client-id');
    return ({ id }) => id === wanted;
  }
  if (isKeyword(option, 'maxage')) {
    integerArgument(value, 'ERR maxage is not an integer or out of range');
    const minAge = parsePositive(value, 'maxage');
    return ({ ageSeconds }) => ageSeconds >= minAge;
  }
  if (isKeyword(option, 'addr')) return ({ address }) => address === text;
  if (isKeyword(option, 'laddr')) return ({ localAddress }) => localAddress === text;
  if (isKeyword(option, 'user')) {
    if (!session.context.userExists(text)) throw new CommandError(`ERR No such user '${quoteArg(value)}'`);
    return ({ user }) => user === text;
  }
  if (isKeyword(option, 'type')) return parseTypePredicate(value);
  throw new CommandError(SYNTAX_ERROR);
}

function parsePositive(value: Buffer, optionName: string): number {
  const number = Number(parseInteger(value) ?? 0);
  if (number < 1) throw new CommandError(`ERR ${optionName} should be greater than 0`);
  return number;
}

/** Client types that never match, because Talus nodes do not connect to each other as Redis replicas do. */
const REPLICATION_CLIENT_TYPES = ['master', 'replica', 'slave'];

function parseTypePredicate(value: Buffer): (client: ClientView) => boolean {
  const known = (['normal', 'pubsub'] as const).find((name) => isKeyword(value, name));
  if (known !== undefined) return ({ type }) => type === known;
  if (REPLICATION_CLIENT_TYPES.some((name) => isKeyword(value, name))) return () => false;
  throw new CommandError(`ERR Unknown client type '${quoteArg(value)}'`);
}

function matchingClients(
  session: Session,
  { predicates, skipsCaller }: Filter,
  skipsByDefault: boolean,
): ClientView[] {
  const skips = skipsCaller ?? skipsByDefault;
  return session.node.clients
    .visibleTo(session)
    .filter(
      (client) => !(skips && client.id === session.id) && predicates.every((matches) => matches(client)),
    );
}

const kill = {
  name: 'client|kill',
  summary: 'Terminates open connections.',
  since: '2.4.0',
  complexity: 'O(N) where N is the number of client connections',
  arity: -3,
  ...ADMIN,
  local: killClients,
} as const satisfies LocalCommand;

function killClients(session: Session, args: Args): Reply {
  if (args.length === 3) {
    const address = args[2]!.toString();
    const [client] = matchingClients(
      session,
      { predicates: [(client) => client.address === address], skipsCaller: false },
      false,
    );
    if (client === undefined) return error('ERR No such client');
    client.kill();
    return OK;
  }
  const clients = matchingClients(session, parseFilter(session, args), true);
  for (const client of clients) client.kill();
  return integer(clients.length);
}

const pause = {
  name: 'client|pause',
  summary: 'Suspends commands processing.',
  since: '3.0.0',
  complexity: 'O(1)',
  arity: -3,
  ...ADMIN,
  local: operatorOnly((session, args) => {
    if (args.length > 4) return error(wrongSubcommandUse('client', args[1]!));
    const mode =
      args.length === 3 ? 'all' : (['all', 'write'] as const).find((name) => isKeyword(args[3]!, name));
    if (mode === undefined) return error('ERR CLIENT PAUSE mode must be WRITE or ALL');
    const durationMs = timeoutArgument(args[2]!);
    session.node.clients.pauseFor(durationMs === Number.POSITIVE_INFINITY ? 0 : durationMs, mode);
    return OK;
  }),
} as const satisfies LocalCommand;

const unpause = {
  name: 'client|unpause',
  summary: 'Resumes processing commands from paused clients.',
  since: '6.2.0',
  complexity: 'O(N) Where N is the number of paused clients',
  arity: 2,
  ...ADMIN,
  local: operatorOnly((session) => {
    session.node.clients.unpause();
    return OK;
  }),
} as const satisfies LocalCommand;

/** MONITOR, which is a top-level command rather than a subcommand of CLIENT. */
export const monitorCommand: LocalCommand = {
  name: 'monitor',
  summary: 'Listens for all requests that clients send to this node, in real time.',
  since: '1.0.0',
  group: 'server',
  complexity: 'Depends on the commands that clients send.',
  arity: 1,
  ...flagsAndCategories([], ['admin', ...CONNECTION_FLAGS]),
  local: operatorOnly((session) => {
    session.node.clients.monitor(session, true);
    return OK;
  }),
};

export const clientAdminCommands: readonly LocalCommand[] = [kill, list, pause, unpause];
