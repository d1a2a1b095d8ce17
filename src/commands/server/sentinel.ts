/**
 * SENTINEL: the discovery part of the Redis Sentinel protocol. Every node acts as a sentinel, and every table
 * is a master that is named after the table. node/clients/sentinel/master-locator.ts chooses the node that is
 * reported as the master.
 *
 * The subcommands run on the data ports and on the Sentinel port (node/clients/sentinel/sentinel-session.ts).
 *
 * Some clients, such as Predis, read the fields of a reply by position, so the order of the fields matches
 * Redis.
 */
import { array, bulk, EMPTY_ARRAY, error, map, NULL_ARRAY, type Reply, simple } from '../../resp/reply.js';
import { flagsAndCategories } from '../core/command-flags.js';
import { type Args, CommandError, type CommandSpec, type LocalCommand } from '../core/command-spec.js';
import { helpReply } from '../core/text-replies.js';
import type { MasterView, SentinelNodeView, SentinelView, Session } from './session.js';

/** The connection on which a subcommand runs. */
export interface SentinelClient {
  readonly sentinel: SentinelView;
  /** The id of this node. */
  readonly runId: string;
  /** Returns the names that SENTINEL MASTERS lists. */
  listedNames(): readonly string[];
  /** Returns the addresses at which clients of this master can read from replicas. Absent if there are none. */
  replicasOf?(master: SentinelNodeView): readonly SentinelNodeView[];
  quit(): void;
}

type Handler = (client: SentinelClient, args: Args) => Reply | Promise<Reply>;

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

const handlers = new Map<string, Handler>();

/** Returns the implementation of a SENTINEL subcommand, or undefined for any other command. */
export function sentinelHandler(spec: CommandSpec): Handler | undefined {
  return handlers.get(spec.name);
}

function subcommand(name: string, arity: number, summary: string, handler: Handler): LocalCommand {
  const local: LocalCommand['local'] = (session, args) => handler(dataPortClient(session), args);
  const spec = { ...SHARED, name: `sentinel|${name}`, arity, summary, local };
  handlers.set(spec.name, handler);
  return spec;
}

/** The data ports list no replicas, because clients that are configured for them expect no stale reads. */
function dataPortClient(session: Session): SentinelClient {
  const { sentinel, context } = session;
  return {
    sentinel,
    get runId() {
      return session.node.clusterNodeName;
    },
    listedNames: () => {
      // Redis Insight refuses to browse a server that answers SENTINEL MASTERS. redis-py finds its master with
      // the same command, so only the name of the connection tells them apart.
      if (session.name.startsWith('redisinsight'))
        throw new CommandError('ERR this is a data port; to add Talus as a sentinel, use its sentinel-port');
      return sentinel.masterNames().filter((name) => context.isOperator || context.mayGrant(name));
    },
    quit: () => session.quit(),
  };
}

/**
 * Only a closed connection makes all clients ask the next node. Predis gives up after a null reply, and
 * redis-rb after an error.
 */
function sendToNextNode(client: SentinelClient): Reply {
  client.quit();
  return NO_BYTES;
}

/** Returns the master name in `args`, and throws if there is no such table. */
function requireMasterName({ sentinel }: SentinelClient, args: Args): string {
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

function masterReply(client: SentinelClient, name: string, { node, epoch, quorum }: MasterView): Reply {
  return fieldsReply({
    ...instanceFields(name, node, 'master'),
    'role-reported': 'master',
    'config-epoch': epoch,
    'num-slaves': client.replicasOf?.(node).length ?? 0,
    'num-other-sentinels': client.sentinel.otherNodes().length,
    quorum,
  });
}

function replicaReply(replica: SentinelNodeView, master: SentinelNodeView): Reply {
  return fieldsReply({
    ...instanceFields(`${replica.host}:${replica.port}`, replica, 'slave'),
    'role-reported': 'slave',
    'master-link-status': 'ok',
    'master-host': master.host,
    'master-port': master.port,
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
    if (master === undefined) return sendToNextNode(session);
    return array([bulk(master.node.host), bulk(String(master.node.port))]);
  },
);

const master = subcommand('master', 3, "Returns the state of a table's master.", async (session, args) => {
  const name = requireMasterName(session, args);
  const found = await session.sentinel.findMaster(name);
  return found === undefined ? NO_MASTER_KNOWN : masterReply(session, name, found);
});

const masters = subcommand(
  'masters',
  2,
  'Returns the master of each table that this node can reach.',
  async (session) => {
    const names = session.listedNames();
    const found = await Promise.all(names.map((name) => session.sentinel.findMaster(name)));
    return array(found.flatMap((one, at) => (one ? [masterReply(session, names[at]!, one)] : [])));
  },
);

const replicas = ['replicas', 'slaves'].map((name) =>
  subcommand(
    name,
    3,
    'Returns the replica ports of the nodes. Empty on a data port.',
    async (session, args) => {
      const masterName = requireMasterName(session, args);
      if (session.replicasOf === undefined) return EMPTY_ARRAY;
      const found = await session.sentinel.findMaster(masterName);
      if (found === undefined) return sendToNextNode(session);
      return array(session.replicasOf(found.node).map((replica) => replicaReply(replica, found.node)));
    },
  ),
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

const myId = subcommand('myid', 2, "Returns this node's ID.", ({ runId }) => bulk(runId));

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
