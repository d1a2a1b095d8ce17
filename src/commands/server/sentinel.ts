/**
 * SENTINEL: the discovery part of the Redis Sentinel protocol. Every node acts as a sentinel, and every table
 * is a master that is named after the table. node/clients/sentinel/master-locator.ts chooses the node that is
 * reported as the master.
 *
 * No replicas are listed. Every node accepts writes and reports the role `master`, and clients reject a listed
 * replica that reports this role. Without replicas, they read from the master.
 *
 * Some clients, such as Predis, read the fields of a reply by position, so the order of the fields matches
 * Redis.
 */
import { array, bulk, EMPTY_ARRAY, error, map, NULL_ARRAY, type Reply, simple } from '../../resp/reply.js';
import { flagsAndCategories } from '../core/command-flags.js';
import { type Args, CommandError, type LocalCommand } from '../core/command-spec.js';
import { helpReply } from '../core/text-replies.js';
import type { MasterView, SentinelNodeView, Session } from './session.js';

const SHARED = {
  group: 'sentinel',
  since: '2.8.4',
  complexity: 'O(N) where N is the number of nodes and slots',
  ...flagsAndCategories([], ['admin', 'noscript', 'loading', 'stale']),
} as const;

const NO_SUCH_MASTER = 'ERR No such master with that name';
const NO_MASTER_KNOWN = error(
  'IDONTKNOW this node is starting or cannot reach a quorum of the table; ask another node',
);
const NO_BYTES: Reply = { kind: 'raw', bytes: Buffer.alloc(0) };

function subcommand(
  name: string,
  arity: number,
  summary: string,
  local: LocalCommand['local'],
): LocalCommand {
  return { ...SHARED, name: `sentinel|${name}`, arity, summary, local };
}

/** Returns the master name in `args`, and throws if there is no such table. */
function requireMasterName({ sentinel }: Session, args: Args): string {
  const name = args[2]!.toString();
  if (!sentinel.isLoading && !sentinel.masterNames().includes(name)) throw new CommandError(NO_SUCH_MASTER);
  return name;
}

function fieldsReply(fields: Readonly<Record<string, string | number>>): Reply {
  return map(Object.entries(fields).map(([field, value]) => [bulk(field), bulk(String(value))]));
}

function instanceFields(
  name: string,
  node: SentinelNodeView,
  flags: string,
): Record<string, string | number> {
  return { name, ip: node.host, port: node.port, runid: node.runId, flags };
}

function masterReply(name: string, { node, epoch, quorum }: MasterView, otherNodes: number): Reply {
  return fieldsReply({
    ...instanceFields(name, node, 'master'),
    'role-reported': 'master',
    'config-epoch': epoch,
    'num-slaves': 0,
    'num-other-sentinels': otherNodes,
    quorum,
  });
}

const getMasterAddress = subcommand(
  'get-master-addr-by-name',
  3,
  'Returns the address of the node that leads most of a table.',
  async (session, args) => {
    const { sentinel } = session;
    const name = args[2]!.toString();
    if (!sentinel.isLoading && !sentinel.masterNames().includes(name)) return NULL_ARRAY;
    const master = await sentinel.findMaster(name);
    if (master !== undefined) return array([bulk(master.node.host), bulk(String(master.node.port))]);
    // Only a closed connection makes all clients ask the next node. Predis gives up after a null reply, and
    // redis-rb after an error.
    session.quit();
    return NO_BYTES;
  },
);

const master = subcommand('master', 3, "Returns the state of a table's master.", async (session, args) => {
  const name = requireMasterName(session, args);
  const found = await session.sentinel.findMaster(name);
  return found === undefined
    ? NO_MASTER_KNOWN
    : masterReply(name, found, session.sentinel.otherNodes().length);
});

const masters = subcommand(
  'masters',
  2,
  'Returns the master of each table that this node can reach.',
  async ({ sentinel, context }) => {
    const names = sentinel.masterNames().filter((name) => context.isOperator || context.mayGrant(name));
    const found = await Promise.all(names.map((name) => sentinel.findMaster(name)));
    const otherNodes = sentinel.otherNodes().length;
    return array(found.flatMap((one, at) => (one ? [masterReply(names[at]!, one, otherNodes)] : [])));
  },
);

const replicas = ['replicas', 'slaves'].map((name) =>
  subcommand(name, 3, 'Returns an empty list, because no node is a read-only replica.', (session, args) => {
    requireMasterName(session, args);
    return EMPTY_ARRAY;
  }),
);

const sentinels = subcommand('sentinels', 3, 'Returns the other nodes of the cluster.', (session, args) => {
  requireMasterName(session, args);
  return array(
    session.sentinel.otherNodes().map((node) => {
      const flags = node.isAvailable ? 'sentinel' : 's_down,sentinel,disconnected';
      return fieldsReply(instanceFields(node.runId, node, flags));
    }),
  );
});

const myId = subcommand('myid', 2, "Returns this node's ID.", ({ node }) => bulk(node.clusterNodeName));

const checkQuorum = subcommand(
  'ckquorum',
  3,
  'Checks whether this node can reach a quorum of every slot of a table.',
  (session, args) => {
    const status = session.sentinel.checkQuorum(requireMasterName(session, args));
    if (status === undefined) return NO_MASTER_KNOWN;
    const usable = `${status.availableNodes} usable Sentinels.`;
    return status.slotsWithoutQuorum === 0
      ? simple(`OK ${usable} Quorum and failover authorization can be reached`)
      : error(`NOQUORUM ${usable} Slots without a reachable quorum: ${status.slotsWithoutQuorum}`);
  },
);

const HELP = [
  ['CKQUORUM <master-name>', checkQuorum],
  ['GET-MASTER-ADDR-BY-NAME <master-name>', getMasterAddress],
  ['MASTER <master-name>', master],
  ['MASTERS', masters],
  ['MYID', myId],
  ['REPLICAS <master-name>', replicas[0]!],
  ['SENTINELS <master-name>', sentinels],
] as const;

const help = subcommand('help', 2, 'Returns helpful text about the different subcommands.', () =>
  helpReply(
    'sentinel',
    HELP.flatMap(([usage, { summary }]) => [usage, `    ${summary}`]),
  ),
);

const AUTOMATIC_FAILOVER = 'failover is automatic, and a node hands over its slots when it is stopped';
const TABLES_ARE_MASTERS = 'every table is a master, so create or drop tables with talus table';
const NO_SENTINEL_STATE = 'Talus has no Sentinel configuration or state';

/** The administrative subcommands, each with the reason that it is not supported. */
const unsupported = Object.entries({
  failover: AUTOMATIC_FAILOVER,
  'is-master-down-by-addr': AUTOMATIC_FAILOVER,
  'simulate-failure': AUTOMATIC_FAILOVER,
  monitor: TABLES_ARE_MASTERS,
  remove: TABLES_ARE_MASTERS,
  config: NO_SENTINEL_STATE,
  debug: NO_SENTINEL_STATE,
  flushconfig: NO_SENTINEL_STATE,
  'info-cache': NO_SENTINEL_STATE,
  'pending-scripts': NO_SENTINEL_STATE,
  reset: NO_SENTINEL_STATE,
  set: NO_SENTINEL_STATE,
}).map(([name, reason]) =>
  subcommand(name, -2, `Not supported: ${reason}.`, () =>
    error(`ERR SENTINEL ${name.toUpperCase()} is not supported: ${reason}`),
  ),
);

export const sentinelCommand: LocalCommand = {
  ...SHARED,
  ...flagsAndCategories([], []),
  name: 'sentinel',
  summary: 'A container for Redis Sentinel commands.',
  complexity: 'Depends on subcommand.',
  arity: -2,
  subcommands: [
    checkQuorum,
    getMasterAddress,
    help,
    master,
    masters,
    myId,
    ...replicas,
    sentinels,
    ...unsupported,
  ],
  local: help.local,
};
