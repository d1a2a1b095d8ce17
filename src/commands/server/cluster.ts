/**
 * CLUSTER, READONLY and READWRITE. On the cluster port, CLUSTER presents the connection's table as Redis
 * Cluster clients expect.
 *
 * Every node appears as a master of the hash slot ranges that it currently leads. If one node leads the
 * entire table, the nodes that follow it in all ranges appear as its replicas, and clients that use READONLY
 * spread their reads across them. Otherwise followers are not shown, because a node may lead some ranges and
 * follow others, whereas clients treat a node as either a master or a replica. While a range has no leader,
 * one of its members is listed instead and forwards the commands. Epochs are Raft terms.
 *
 * On the standalone port, CLUSTER fails as it does on a Redis with cluster support disabled, because some
 * clients take any other reply as a sign of a cluster. The exception is CLUSTER SLOTS, so that cluster
 * clients can bootstrap from that port.
 *
 * Subcommands that change the cluster are not supported, because PM manages placement. The effect of READONLY
 * is implemented in the session.
 */

import { array, bulk, error, integer, map, OK, type Reply } from '../../resp/reply.js';
import { HASH_SLOTS, hash14 } from '../../slot/model/hash-slot.js';
import { pushAll } from '../../util/lists.js';
import { integerArgument } from '../core/arguments.js';
import { flagsAndCategories } from '../core/command-flags.js';
import { type CommandBase, CommandError, type LocalCommand } from '../core/command-spec.js';
import { SYNTAX_ERROR } from '../core/errors.js';
import { helpReply, textReply } from '../core/text-replies.js';
import type { ClusterNodeView, ClusterRangeView, TableView } from './session.js';
import { slotStats } from './slot-stats.js';

const SHARED = { group: 'cluster', complexity: 'O(N) where N is the number of nodes and ranges' } as const;

const DISABLED = 'ERR This instance has cluster support disabled';

function subcommand(
  fields: Pick<CommandBase, 'name' | 'summary' | 'since'> & Pick<LocalCommand, 'local' | 'ordering'>,
  arity = 2,
  flags: readonly string[] = ['loading', 'stale'],
): LocalCommand {
  const spec = { ...SHARED, arity, ...flagsAndCategories([], flags), ...fields };
  if (spec.name === 'cluster|slots') return spec;
  return {
    ...spec,
    local: (session, args) => (session.port === 'plain' ? error(DISABLED) : fields.local(session, args)),
  };
}

/** A contiguous range of hash slots, and the node that clients are directed to for it. */
interface ServedRange {
  readonly first: number;
  readonly last: number;
  readonly nodeId: number;
}

/** Assigns a node to each range, and merges adjacent ranges of the same node. */
function servedRanges(ranges: readonly ClusterRangeView[], nodes: readonly ClusterNodeView[]): ServedRange[] {
  const reachable = new Set(nodes.filter((node) => node.reachable).map((node) => node.nodeId));
  const served: ServedRange[] = [];
  for (const { first, last, leaderNodeId, followerNodeIds } of ranges) {
    const nodeId = leaderNodeId ?? followerNodeIds.find((id) => reachable.has(id)) ?? followerNodeIds[0];
    const before = served.at(-1);
    if (nodeId === undefined) continue;
    if (before?.nodeId === nodeId && before.last + 1 === first)
      served[served.length - 1] = { ...before, last };
    else served.push({ first, last, nodeId });
  }
  return served;
}

interface Master {
  readonly node: ClusterNodeView;
  readonly served: readonly ServedRange[];
  readonly replicas: readonly ClusterNodeView[];
}

/**
 * Lists every node exactly once, as a master or as a master's replica. This includes nodes that serve no hash
 * slots.
 */
function listMasters(table: TableView, ranges: readonly ClusterRangeView[]): Master[] {
  const nodes = table.nodes();
  const served = servedRanges(ranges, nodes);
  const masterIds = new Set(served.map(({ nodeId }) => nodeId));
  const replicas = masterIds.size === 1 ? fullReplicas(nodes, ranges, masterIds) : [];
  return nodes
    .filter((node) => !replicas.includes(node))
    .map((node) => ({
      node,
      served: served.filter(({ nodeId }) => nodeId === node.nodeId),
      replicas: masterIds.has(node.nodeId) ? replicas : [],
    }));
}

/** Returns the nodes that have a replica of every range of the only master. */
function fullReplicas(
  nodes: readonly ClusterNodeView[],
  ranges: readonly ClusterRangeView[],
  masterIds: ReadonlySet<number>,
): readonly ClusterNodeView[] {
  return nodes.filter(
    ({ nodeId }) =>
      !masterIds.has(nodeId) && ranges.every(({ followerNodeIds }) => followerNodeIds.includes(nodeId)),
  );
}

const slots = subcommand({
  name: 'cluster|slots',
  summary: 'Returns the mapping of cluster slots to nodes.',
  since: '3.0.0',
  async local({ table }) {
    const masters = listMasters(table, await table.ranges());
    const entries = masters.flatMap(({ node, served, replicas }) => {
      // As in Redis, list only reachable replicas, because clients will read from them.
      const endpoints = [node, ...replicas.filter(({ reachable }) => reachable)].map(endpointReply);
      return served.map(({ first, last }) => ({ first, last, endpoints }));
    });
    return array(
      entries
        .sort((a, b) => a.first - b.first)
        .map(({ first, last, endpoints }) => array([integer(first), integer(last), ...endpoints])),
    );
  },
});

function endpointReply({ host, clusterPort, clusterNodeName }: ClusterNodeView): Reply {
  return array([bulk(host), integer(clusterPort), bulk(clusterNodeName), map([])]);
}

const shards = subcommand({
  name: 'cluster|shards',
  summary: 'Returns the mapping of cluster slots to shards.',
  since: '7.0.0',
  local: async ({ table }) => array(listMasters(table, await table.ranges()).map(shardEntry)),
});

function shardEntry({ node, served, replicas }: Master): Reply {
  return map([
    [bulk('slots'), array(served.flatMap(({ first, last }) => [integer(first), integer(last)]))],
    [
      bulk('nodes'),
      array([shardNode(node, 'master'), ...replicas.map((replica) => shardNode(replica, 'replica'))]),
    ],
  ]);
}

function shardNode(node: ClusterNodeView, role: 'master' | 'replica'): Reply {
  return map([
    [bulk('id'), bulk(node.clusterNodeName)],
    [bulk('port'), integer(node.clusterPort)],
    [bulk('ip'), bulk(node.host)],
    [bulk('endpoint'), bulk(node.host)],
    [bulk('role'), bulk(role)],
    [bulk('replication-offset'), integer(0)],
    [bulk('health'), bulk(node.reachable ? 'online' : 'fail')],
  ]);
}

const nodes = subcommand(
  {
    name: 'cluster|nodes',
    summary: 'Returns the cluster configuration for a node.',
    since: '3.0.0',
    async local({ table }) {
      const ranges = await table.ranges();
      return textReply(
        listMasters(table, ranges)
          .flatMap((master) => nodeLines(master, ranges))
          .join(''),
      );
    },
  },
  2,
  ['stale'],
);

function nodeLines(
  { node, served, replicas }: Master,
  ranges: readonly ClusterRangeView[],
): readonly string[] {
  const epoch = highestTerm(ranges.filter(({ leaderNodeId }) => leaderNodeId === node.nodeId));
  const slotRanges = served.map(({ first, last }) => (first === last ? `${first}` : `${first}-${last}`));
  return [
    nodeLine(node, 'master', ['-', 0, 0, epoch], slotRanges),
    ...replicas.map((replica) => nodeLine(replica, 'slave', [node.clusterNodeName, 0, 0, epoch], [])),
  ];
}

/**
 * Formats one line of CLUSTER NODES. `state` holds the node's master, the times of the last ping and pong,
 * and its epoch.
 */
function nodeLine(
  node: ClusterNodeView,
  role: 'master' | 'slave',
  state: readonly (string | number)[],
  slotRanges: readonly string[],
): string {
  const flags = [...(node.self ? ['myself'] : []), role, ...(node.reachable ? [] : ['fail?'])].join(',');
  const link = node.reachable ? 'connected' : 'disconnected';
  const address = `${node.host}:${node.clusterPort}@0`;
  return `${[node.clusterNodeName, address, flags, ...state, link, ...slotRanges].join(' ')}\n`;
}

function highestTerm(ranges: readonly ClusterRangeView[]): number {
  return ranges.reduce((highest, { term }) => Math.max(highest, term), 0);
}

const info = subcommand(
  {
    name: 'cluster|info',
    summary: 'Returns information about the state of the table as a cluster.',
    since: '3.0.0',
    local: async ({ table, node }) => textReply(infoText(table, await table.ranges(), node.nodeId)),
  },
  2,
  ['stale'],
);

function infoText(table: TableView, ranges: readonly ClusterRangeView[], selfId: number): string {
  const led = ranges.filter(({ leaderNodeId }) => leaderNodeId !== undefined);
  const assigned = countHashSlots(ranges);
  const served = countHashSlots(led);
  const fields: readonly (readonly [string, string | number])[] = [
    ['cluster_state', served === HASH_SLOTS ? 'ok' : 'fail'],
    ['cluster_slots_assigned', assigned],
    ['cluster_slots_ok', served],
    ['cluster_slots_pfail', assigned - served],
    ['cluster_slots_fail', 0],
    ['cluster_known_nodes', table.nodes().length],
    ['cluster_size', new Set(led.map(({ leaderNodeId }) => leaderNodeId)).size],
    ['cluster_current_epoch', highestTerm(ranges)],
    ['cluster_my_epoch', highestTerm(led.filter(({ leaderNodeId }) => leaderNodeId === selfId))],
    ['cluster_stats_messages_sent', 0],
    ['cluster_stats_messages_received', 0],
    ['total_cluster_links_buffer_limit_exceeded', 0],
  ];
  return fields.map(([field, value]) => `${field}:${value}\r\n`).join('');
}

function countHashSlots(ranges: readonly ClusterRangeView[]): number {
  return ranges.reduce((sum, { first, last }) => sum + last - first + 1, 0);
}

const myid = subcommand(
  {
    name: 'cluster|myid',
    summary: 'Returns the ID of a node.',
    since: '3.0.0',
    local: ({ node }) => bulk(node.clusterNodeName),
  },
  2,
  ['stale'],
);

const keyslot = subcommand(
  {
    name: 'cluster|keyslot',
    summary: 'Returns the hash slot for a key.',
    since: '3.0.0',
    local: (_session, args) => integer(hash14(args[2]!)),
  },
  3,
  ['stale'],
);

const countkeysinslot = subcommand(
  {
    name: 'cluster|countkeysinslot',
    summary: 'Returns the number of keys in a hash slot.',
    ordering: () => ({ conflictsWith: 'writes', isReadOnly: true }),
    since: '3.0.0',
    async local({ table }, args) {
      const hashSlot = hashSlotArgument(args[2]!);
      const [count = 0] = await table.countKeys(hashSlot, hashSlot);
      return integer(count);
    },
  },
  3,
  ['stale'],
);

const getkeysinslot = subcommand(
  {
    name: 'cluster|getkeysinslot',
    summary: 'Returns the key names in a hash slot.',
    ordering: () => ({ conflictsWith: 'writes', isReadOnly: true }),
    since: '3.0.0',
    async local({ table }, args) {
      const hashSlot = hashSlotArgument(args[2]!);
      const count = Number(integerArgument(args[3]!));
      if (count < 0) return error('ERR Invalid number of keys');
      const found: Buffer[] = [];
      for await (const keys of table.keysIn(hashSlot, hashSlot)) {
        pushAll(found, keys.slice(0, count - found.length));
        if (found.length >= count) break;
      }
      return array(found.map(bulk));
    },
  },
  4,
  ['stale'],
);

const slotstats = subcommand(
  {
    name: 'cluster|slot-stats',
    summary: 'Returns key counts and usage statistics for the hash slots that this node leads.',
    ordering: () => ({ observes: 'writes', isReadOnly: true }),
    since: '8.2.0',
    local: slotStats,
  },
  -4,
  ['stale'],
);

function hashSlotArgument(bytes: Buffer): number {
  const slot = integerArgument(bytes);
  if (slot < 0 || slot >= HASH_SLOTS) throw new CommandError('ERR Invalid slot');
  return Number(slot);
}

const help = subcommand({
  name: 'cluster|help',
  summary: 'Returns helpful text about the different subcommands.',
  since: '5.0.0',
  local: () =>
    helpReply('cluster', [
      'COUNTKEYSINSLOT <slot>',
      '    Return the number of keys in <slot>.',
      'GETKEYSINSLOT <slot> <count>',
      '    Return up to <count> key names in <slot>.',
      'INFO',
      '    Return information about the cluster.',
      'KEYSLOT <key>',
      '    Return the hash slot for <key>.',
      'MYID',
      '    Return the node id.',
      'NODES',
      '    Return cluster configuration seen by node. Output format:',
      '    <id> <ip:port> <flags> <master> <pings> <pongs> <epoch> <link> <slot> ...',
      'SHARDS',
      '    Return information about slot range mappings and the nodes associated with them.',
      'SLOT-STATS SLOTSRANGE <start-slot> <end-slot>',
      'SLOT-STATS ORDERBY <metric> [LIMIT <limit>] [ASC|DESC]',
      '    Return the key count of each hash slot that this node leads. With cluster-slot-stats-enabled,',
      '    also return cpu-usec, network-bytes-in and network-bytes-out.',
      'SLOTS',
      '    Return information about slots range mappings. Each range is made of:',
      '    start, end, master and replicas IP addresses, ports and ids',
    ]),
});

const cluster: LocalCommand = {
  name: 'cluster',
  summary: 'A container for Redis Cluster commands.',
  since: '3.0.0',
  group: 'cluster',
  complexity: 'Depends on subcommand.',
  arity: -2,
  ...flagsAndCategories([], []),
  subcommands: [countkeysinslot, getkeysinslot, help, info, keyslot, myid, nodes, shards, slots, slotstats],
  local: () => error(SYNTAX_ERROR),
};

function readModeCommand(name: 'readonly' | 'readwrite', summary: string): LocalCommand {
  return {
    name,
    summary,
    since: '3.0.0',
    group: 'cluster',
    complexity: 'O(1)',
    arity: 1,
    ...flagsAndCategories('connection', ['fast', 'loading', 'stale']),
    changesSending: true,
    local: (session) => {
      session.allowFollowerRead = name === 'readonly';
      return OK;
    },
  };
}

export const clusterCommands = [
  cluster,
  readModeCommand(
    'readonly',
    "Lets this node's replicas serve the connection's reads. Reads remain linearizable.",
  ),
  readModeCommand('readwrite', "Sends the connection's reads to the leader again."),
] as const;
