/**
 * CLIENT LIST, KILL, PAUSE and UNPAUSE: what a connection sees and does of the node's other ones. The owner of a single table sees those
 * of its own user only.
 */
import { error, integer, OK, type Reply } from '../../resp/reply.js';
import { integerArgument, isWord, parseInteger, timeoutArgument } from '../core/arguments.js';
import { CONNECTION_FLAGS, traits } from '../core/command-flags.js';
import { type Args, CommandError, type LocalRow } from '../core/command-spec.js';
import { quoted, SYNTAX_ERROR, wrongSubcommandUse } from '../core/errors.js';
import { forOperators } from '../core/operator-only.js';
import { textReply } from '../core/text-replies.js';
import type { ClientView } from './node-admin.js';
import type { Session } from './session.js';

const ADMIN = { group: 'connection', ...traits('connection', ['admin', ...CONNECTION_FLAGS]) } as const;

const list = {
  name: 'client|list',
  summary: 'Lists open connections.',
  since: '2.4.0',
  complexity: 'O(N) where N is the number of client connections',
  arity: -2,
  ...ADMIN,
  local(session, args) {
    const filter = isWord(args[2] ?? EMPTY, 'id') ? idsFilter(args) : filterOf(session, args);
    const shown = chosen(session, filter, false);
    return textReply(
      shown.map((one) => `${one.id === session.id ? session.describe(args) : one.describe()}\n`).join(''),
    );
  },
} as const satisfies LocalRow;

const EMPTY = Buffer.alloc(0);

interface Filter {
  readonly tests: readonly ((client: ClientView) => boolean)[];
  /** Undefined: the command's own default. */
  readonly skipsAsker: boolean | undefined;
}

/** LIST takes several ids after one word. */
function idsFilter(args: Args): Filter {
  if (args.length === 3) throw new CommandError(SYNTAX_ERROR);
  const ids = args.slice(3).map((id) => Number(integerArgument(id, 'ERR Invalid client ID')));
  return { tests: [({ id }) => ids.includes(id)], skipsAsker: undefined };
}

/** Options and values by turns; a client has to fit all of them. */
function filterOf(session: Session, args: Args): Filter {
  if (args.length % 2 === 1) throw new CommandError(SYNTAX_ERROR);
  let skipsAsker: boolean | undefined;
  const tests: ((client: ClientView) => boolean)[] = [];
  for (let at = 2; at < args.length; at += 2) {
    const [option, value] = [args[at]!, args[at + 1]!];
    if (isWord(option, 'skipme')) skipsAsker = yesOrNo(value);
    else tests.push(testOf(session, option, value));
  }
  return { tests, skipsAsker };
}

function yesOrNo(value: Buffer): boolean {
  if (isWord(value, 'yes')) return true;
  if (isWord(value, 'no')) return false;
  throw new CommandError(SYNTAX_ERROR);
}

function testOf(session: Session, option: Buffer, value: Buffer): (client: ClientView) => boolean {
  const text = value.toString();
  if (isWord(option, 'id')) {
    const wanted = positive(value, 'client-id');
    return ({ id }) => id === wanted;
  }
  if (isWord(option, 'maxage')) {
    integerArgument(value, 'ERR maxage is not an integer or out of range');
    const least = positive(value, 'maxage');
    return ({ ageSeconds }) => ageSeconds >= least;
  }
  if (isWord(option, 'addr')) return ({ address }) => address === text;
  if (isWord(option, 'laddr')) return ({ localAddress }) => localAddress === text;
  if (isWord(option, 'user')) {
    if (!session.current.knowsUser(text)) throw new CommandError(`ERR No such user '${quoted(value)}'`);
    return ({ user }) => user === text;
  }
  if (isWord(option, 'type')) return ofType(value);
  throw new CommandError(SYNTAX_ERROR);
}

function positive(value: Buffer, what: string): number {
  const number = Number(parseInteger(value) ?? 0);
  if (number < 1) throw new CommandError(`ERR ${what} should be greater than 0`);
  return number;
}

/** Types that no client ever has: nodes don't reach each other as Redis' replicas do. */
const NEVER_SEEN = ['master', 'replica', 'slave'];

function ofType(value: Buffer): (client: ClientView) => boolean {
  const known = (['normal', 'pubsub'] as const).find((name) => isWord(value, name));
  if (known !== undefined) return ({ type }) => type === known;
  if (NEVER_SEEN.some((name) => isWord(value, name))) return () => false;
  throw new CommandError(`ERR Unknown client type '${quoted(value)}'`);
}

function chosen(session: Session, { tests, skipsAsker }: Filter, skipsByDefault: boolean): ClientView[] {
  const skips = skipsAsker ?? skipsByDefault;
  return session.node.clients
    .seenBy(session)
    .filter((client) => !(skips && client.id === session.id) && tests.every((fits) => fits(client)));
}

const kill = {
  name: 'client|kill',
  summary: 'Terminates open connections.',
  since: '2.4.0',
  complexity: 'O(N) where N is the number of client connections',
  arity: -3,
  ...ADMIN,
  local: killClients,
} as const satisfies LocalRow;

function killClients(session: Session, args: Args): Reply {
  if (args.length === 3) {
    const address = args[2]!.toString();
    const [client] = chosen(session, { tests: [(one) => one.address === address], skipsAsker: false }, false);
    if (client === undefined) return error('ERR No such client');
    client.kill();
    return OK;
  }
  const clients = chosen(session, filterOf(session, args), true);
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
  local: forOperators((session, args) => {
    if (args.length > 4) return error(wrongSubcommandUse('client', args[1]!));
    const which =
      args.length === 3 ? 'all' : (['all', 'write'] as const).find((word) => isWord(args[3]!, word));
    if (which === undefined) return error('ERR CLIENT PAUSE mode must be WRITE or ALL');
    const forMs = timeoutArgument(args[2]!);
    session.node.clients.pauseFor(forMs === Number.POSITIVE_INFINITY ? 0 : forMs, which);
    return OK;
  }),
} as const satisfies LocalRow;

const unpause = {
  name: 'client|unpause',
  summary: 'Resumes processing commands from paused clients.',
  since: '6.2.0',
  complexity: 'O(N) Where N is the number of paused clients',
  arity: 2,
  ...ADMIN,
  local: forOperators((session) => {
    session.node.clients.unpause();
    return OK;
  }),
} as const satisfies LocalRow;

/** A command of its own, and no part of CLIENT. */
export const monitorRow: LocalRow = {
  name: 'monitor',
  summary: 'Listens for all requests that clients send to this node, in real time.',
  since: '1.0.0',
  group: 'server',
  complexity: 'Depends on what clients ask for.',
  arity: 1,
  ...traits([], ['admin', ...CONNECTION_FLAGS]),
  local: forOperators((session) => {
    session.node.clients.monitor(session, true);
    return OK;
  }),
};

export const othersRows: readonly LocalRow[] = [kill, list, pause, unpause];
