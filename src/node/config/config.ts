/**
 * A node's settings, each with its bounds, default and a line for --help; and how they fill NodeSettings.
 */
import { z } from 'zod';
import { DATABASES_MAX } from '../../cluster/databases.js';
import { managerSettings } from '../../cluster/manager-settings.js';
import { DEFAULT_CONNECTION_LIMITS, DEFAULT_PARSER_LIMITS } from '../../resp/limits.js';
import { boundedDefaults } from '../../runtime/config.js';
import { ADDRESS_PATTERN, HOST_PATTERN } from '../../runtime/config-parsing.js';
import { memoryLimits } from '../../runtime/memory-limit.js';
import { type CheckpointSettings, GC_STEPS_MAX } from '../../slot/checkpoint/checkpointer.js';
import { SNAPSHOT_CHUNK_BYTES_MAX } from '../../slot/snapshot/codec.js';
import { memoryDefaults } from './memory-defaults.js';
import type { NodeSettings } from './settings.js';

const port = z.int().min(0).max(65535);
export const MIB = 1 << 20;
const bytes = (min: number, defaultValue: number) =>
  z.int().min(min).default(defaultValue).meta({ unit: 'bytes' });
const ms = (min: number, defaultValue: number) => z.int().min(min).max(3_600_000).default(defaultValue);

export const nodeConfigSchema = z.object({
  name: z.string().min(1).max(64).default('node-1').describe('what operators call this node'),
  dataDir: z
    .string()
    .min(1)
    .default('./data/node-1')
    .describe('folder for the binlog, the engine, the log and the pid file'),
  host: z
    .string()
    .regex(HOST_PATTERN, 'a name or an address, without a port')
    .default('127.0.0.1')
    .describe('address to listen on'),
  advertiseHost: z
    .string()
    .regex(HOST_PATTERN, 'a name or an address, without a port')
    .optional()
    .describe('host where clients and peers reach this node (default host)'),
  port: port.default(9221).describe('RESP port: any node takes any key'),
  clusterPort: port.optional().describe('RESP port for Redis Cluster clients: MOVED (default port + 100)'),
  peerPort: port.optional().describe('gRPC port between nodes (default port + 200)'),
  advertisePeerPort: port
    .optional()
    .describe('port where peers reach this node, if something stands before it (default peer-port)'),
  httpPort: port.optional().describe('port for /metrics, /healthz and /readyz (default port + 400)'),
  zone: z.string().max(64).default('').describe('failure domain: replicas are spread over zones'),
  machine: z
    .string()
    .max(64)
    .default('')
    .describe('the machine it runs on, if others do too: two replicas of a slot never share one'),
  pm: z
    .array(z.string().regex(ADDRESS_PATTERN, 'host:port'))
    .min(1)
    .default(['127.0.0.1:9300'])
    .describe('host:port of each placement manager; where nodes carry it, of some of them'),
  manager: z
    .boolean()
    .default(false)
    .describe(
      'carry the placement manager: its metadata is a slot of the nodes, and the node that leads it manages. All nodes of a cluster do, or none',
    ),
  bootstrap: z
    .boolean()
    .default(false)
    .describe(
      'the nodes that pm names found a cluster together, unless one of them belongs to one. They carry the manager, and pm names each by its advertise-host and manager-port, in the same order on all',
    ),
  managerPort: port
    .default(9300)
    .describe('gRPC port for admin and placement calls of a node that carries the manager'),
  managerHttpPort: port
    .optional()
    .describe(
      "port for the board and the manager's /metrics, /healthz and /readyz (default manager-port + 1)",
    ),
  ...managerSettings({ replaceAfterSeconds: 600 }),
  clusterToken: z
    .string()
    .min(1)
    .optional()
    .describe('the secret shared by all processes of the cluster')
    .meta({ secret: true }),
  clusterTokenFile: z.string().optional(),
  tlsCertFile: z
    .string()
    .optional()
    .describe('PEM certificate of this process for gRPC; mutual TLS with the two below'),
  tlsKeyFile: z.string().optional().describe('PEM key of this process'),
  tlsCaFile: z.string().optional().describe("PEM certificate of the cluster's own authority"),
  tlsCaKeyFile: z
    .string()
    .optional()
    .describe(
      'PEM key of that authority: with it this process renews its certificate, and lets new machines join',
    ),
  respTlsCertFile: z.string().optional().describe('PEM certificate for clients: both RESP ports speak TLS'),
  respTlsKeyFile: z.string().optional().describe('PEM key for clients'),
  protectedMode: z
    .boolean()
    .default(true)
    .describe(
      'refuse clients from beyond loopback while table default has no password. CONFIG SET changes it',
    ),
  databases: z
    .int()
    .min(1)
    .max(DATABASES_MAX)
    .default(DATABASES_MAX)
    .describe('numbered databases, from 0: each is made when a client first selects it'),
  maxClients: z
    .int()
    .min(1)
    .max(100_000)
    .default(10_000)
    .describe('client connections at once, both RESP ports together. CONFIG SET changes it'),
  electionTimeoutMs: ms(100, 1000).describe(
    'silence of a leader after which followers campaign, times 1 to 2',
  ),
  heartbeatMs: ms(10, 100).describe('between two heartbeats of a leader'),
  leaseMs: ms(10, 300).describe('how long a heartbeat ack promises no vote to others'),
  reads: z
    .enum(['lease', 'index'])
    .default('lease')
    .describe('lease: the leader answers alone while its lease holds; index: each read asks a majority'),
  asyncSendMs: ms(0, 20).describe(
    'how long entries of async tables wait to go to the followers together; nothing that WAIT waits for does',
  ),
  spareSendMs: ms(0, 0).describe(
    'how long entries wait to go to followers without whom there is a majority; 0: at once',
  ),
  quiesceAfterMs: ms(1000, 10_000).describe('a slot that nobody used for so long goes to sleep'),
  peerSilenceMs: ms(200, 1500).describe('a peer that is connected and silent for so long is taken for gone'),
  requestTimeoutMs: ms(10, 5000).describe(
    'without an answer from its leader for so long a command is answered as not done or as uncertain',
  ),
  noLeaderTimeoutMs: ms(0, 5000).describe('a slot without leader for so long answers CLUSTERDOWN'),
  drainNoticeMs: ms(0, 1000).describe(
    'how long a stopping node takes new clients while balancers notice that it is not ready',
  ),
  drainTimeoutMs: ms(0, 5000).describe('how long a stopping node serves clients that have not left'),
  proposalBytesMax: bytes(1024, 72 * MIB).describe('largest log entry'),
  entryBytesTarget: bytes(1024, 256 * 1024).describe('a log entry takes no further command beyond this'),
  uncommittedBytesMax: bytes(1024, 128 * MIB).describe('entries of one slot that wait for a majority'),
  inflightBytesMax: bytes(1024, 4 * MIB).describe(
    'entries of one slot sent to one follower and not acknowledged',
  ),
  logMemoryBytesMax: bytes(1024, 16 * MIB).describe(
    'applied entries kept in memory for followers, no more than a 64th of the pool or 4 MiB; the slots of the node share it. Small ones take twice what they count',
  ),
  logTailBytes: bytes(1024, 512 * MIB).describe(
    'applied entries kept on disk for followers that lag; the slots of the node share it',
  ),
  snapshotLogBytesMax: bytes(0, 128 * MIB).describe(
    'log of one slot kept beyond that while a snapshot of it is under way, or it is being split',
  ),
  snapshotBytesPerSecond: bytes(MIB, 64 * MIB).describe(
    'pace of all snapshots that this node sends. CONFIG SET changes it',
  ),
  snapshotTransfersMax: z.int().min(1).max(64).default(2).describe('snapshots under way at once, each way'),
  verifyBytesPerSecond: bytes(0, MIB / 8).describe(
    'pace of the background check that compares the replicas of the slots that this node leads; 0 disables it. CONFIG SET changes it',
  ),
  verifyIntervalSeconds: z
    .int()
    .min(1)
    .default(3600)
    .describe('time between two background checks of a slot; 24 times as long for a slot without writes'),
  binlogBytesMax: bytes(MIB, 1024 * MIB).describe(
    'the binlog is freed of what is no longer needed beyond this',
  ),
  segmentBytes: bytes(64 * 1024, 64 * MIB).describe('size of a binlog segment file'),
  freeBytesMin: bytes(0, 256 * MIB).describe(
    'with less free disk than this a node is low on disk: a slot refuses writes that may need room when most of its nodes are low, and all writes when its leader has less than half of this',
  ),
  memoryPercent: z
    .number()
    .min(0.1)
    .max(100)
    .default(100)
    .describe(
      "this node's share of the memory of its container or machine; with less than about 4 GiB, the defaults of pool-bytes and the other memory budgets shrink to fit",
    ),
  poolBytes: bytes(MIB, 1024 * MIB).describe(
    'records, pages and names of keys in memory; the slots of the node share it. CONFIG SET lowers it, and sets it back',
  ),
  dirtyBytesTarget: bytes(MIB, 64 * MIB).describe(
    'a checkpoint starts when the node has this much unwritten, or a quarter of the pool',
  ),
  dirtyBytesMax: bytes(MIB, 256 * MIB).describe(
    'applying waits for the checkpoint beyond this, or half of the pool',
  ),
  checkpointIntervalMs: ms(10, 5000).describe('between two checkpoints when little is dirty'),
  checkpointBytesMax: bytes(64 * 1024, 16 * MIB).describe(
    'size of a checkpoint batch; one that holds a single slot may be as large as dirty-bytes-target',
  ),
  outstandingRequestsMax: z
    .int()
    .min(1)
    .default(20_000)
    .describe('requests of one slot taken and not answered'),
  protoMaxBulkLen: bytes(1024, DEFAULT_PARSER_LIMITS.bulkBytesMax).describe('largest argument of a command'),
  clientOutputBufferMax: bytes(64 * 1024, DEFAULT_CONNECTION_LIMITS.replyBytesMax).describe(
    'replies a client may leave unread before it is cut off',
  ),
  subscriberOutputBufferMax: bytes(64 * 1024, DEFAULT_CONNECTION_LIMITS.pushBytesMax).describe(
    'messages of channels a client may leave unread before it is cut off. CONFIG SET changes it',
  ),
  notifyKeyspaceEvents: z
    .string()
    .regex(/^[Ag$lshzxetdnKEm]*$/, 'letters of Ag$lshzxeKEtmdn')
    .default('')
    .describe("events of keys that subscribers hear, by Redis' letters; none: off"),
  trackingTableMaxKeys: z
    .int()
    .min(1)
    .default(1_000_000)
    .describe('keys of which clients of this node keep copies (CLIENT TRACKING). CONFIG SET changes it'),
  clusterSlotStatsEnabled: z
    .boolean()
    .default(false)
    .describe('count what each hash slot costs, for CLUSTER SLOT-STATS. CONFIG SET changes it'),
  timeout: z
    .int()
    .min(0)
    .default(0)
    .describe('seconds after which an idle client is disconnected; 0: never. CONFIG SET changes it'),
  enableDebugCommand: z
    .enum(['no', 'local', 'yes'])
    .default('no')
    .describe('who may use DEBUG: nobody, clients on this machine, or everybody'),
  slowlogLogSlowerThan: z
    .int()
    .min(-1)
    .default(10_000)
    .describe('microseconds after which a command is in the slow log; -1: none is. CONFIG SET changes it'),
  slowlogMaxLen: z.int().min(0).default(128).describe('entries of the slow log. CONFIG SET changes it'),
  acllogMaxLen: z.int().min(0).default(128).describe('entries of ACL LOG. CONFIG SET changes it'),
  latencyMonitorThreshold: ms(0, 0).describe(
    'milliseconds after which LATENCY tells of a command; 0: of none. CONFIG SET changes it',
  ),
  traceEndpoint: z
    .url({ protocol: /^https?$/ })
    .optional()
    .describe(
      'OTLP/HTTP address of an OpenTelemetry collector, as http://host:4318/v1/traces; none: no traces',
    ),
  tracePerThousand: z
    .number()
    .min(0)
    .max(1000)
    .default(1)
    .describe('of a thousand requests, how many are traced'),
  logTo: z.enum(['file', 'stderr']).default('file').describe('<data-dir>/log, or standard error'),
  logLevel: z
    .enum(['debug', 'info', 'warn', 'error'])
    .default('info')
    .describe('least level that is logged. CONFIG SET changes it'),
});

boundedDefaults.add(nodeConfigSchema, {
  upperBounds: ({ memoryPercent }) => memoryDefaults(memoryLimits(), memoryPercent as number | undefined),
});

export type NodeConfig = z.output<typeof nodeConfigSchema>;

/** Share taken off the lease because clocks run at different speeds. */
const LEASE_MARGIN_FRACTION = 0.2;
const TICK_MS = 20;
const NODE_HEARTBEAT_MS = 300;
const VERIFY_STEP_BYTES = 128 * 1024;
/** An election takes a few round trips and two syncs; on a loaded machine that is tens of milliseconds. */
const CAMPAIGN_STAGGER_MS = 150;

/** The limit on dirty data. It takes memory in addition to the pool, so a small pool lowers it. */
export function dirtyBytesLimit(config: Pick<NodeConfig, 'dirtyBytesMax' | 'poolBytes'>): number {
  return Math.min(config.dirtyBytesMax, config.poolBytes / 2);
}

/** The limit on log entries in memory. A small pool lowers it: followers can also be served from the binlog. */
export function logMemoryBytesLimit(config: Pick<NodeConfig, 'logMemoryBytesMax' | 'poolBytes'>): number {
  return Math.min(config.logMemoryBytesMax, Math.max(4 * MIB, config.poolBytes / 64));
}

function toCheckpointSettings(config: NodeConfig): CheckpointSettings {
  const { checkpointIntervalMs, checkpointBytesMax } = config;
  const dirtyBytesTarget = Math.min(config.dirtyBytesTarget, config.poolBytes / 4);
  return {
    ...{ checkpointIntervalMs, checkpointBytesMax, dirtyBytesTarget },
    slotDirtyBytesMax: Math.max(checkpointBytesMax, dirtyBytesTarget),
    dirtyBytesMax: dirtyBytesLimit(config),
    gcPauseMs: checkpointIntervalMs / GC_STEPS_MAX / 2,
  };
}

export function toNodeSettings(config: NodeConfig): NodeSettings {
  return {
    tickMs: TICK_MS,
    nodeHeartbeat: { heartbeatMs: NODE_HEARTBEAT_MS, peerSilenceMs: config.peerSilenceMs },
    reportIntervalMs: 1000,
    ...{ databases: config.databases, drainTimeoutMs: config.drainTimeoutMs },
    router: { requestTimeoutMs: config.requestTimeoutMs, noLeaderTimeoutMs: config.noLeaderTimeoutMs },
    slot: {
      raft: toRaftSettings(config),
      entryBytesTarget: config.entryBytesTarget,
      outstandingRequestsMax: config.outstandingRequestsMax,
      requestTimeoutMs: config.requestTimeoutMs,
      readRoundsMax: 2,
      logTailBytes: config.logTailBytes,
      poolBytes: config.poolBytes,
      readBytesMax: config.clientOutputBufferMax,
      campaignStaggerMs: CAMPAIGN_STAGGER_MS,
    },
    snapshot: {
      chunkBytes: SNAPSHOT_CHUNK_BYTES_MAX,
      windowChunks: 8,
      bytesPerSecond: config.snapshotBytesPerSecond,
      silenceMs: 10_000,
      retryMs: 1000,
      logBytesMax: config.snapshotLogBytesMax,
      outgoingMax: config.snapshotTransfersMax,
      incomingMax: config.snapshotTransfersMax,
    },
    verify: {
      bytesPerSecond: config.verifyBytesPerSecond,
      intervalMs: config.verifyIntervalSeconds * 1000,
      stepBytes: VERIFY_STEP_BYTES,
    },
    checkpoint: toCheckpointSettings(config),
    binlog: {
      segmentBytes: config.segmentBytes,
      binlogBytesMax: config.binlogBytesMax,
      freeBytesMin: config.freeBytesMin,
    },
    connection: {
      ...DEFAULT_CONNECTION_LIMITS,
      ...{ replyBytesMax: config.clientOutputBufferMax, pushBytesMax: config.subscriberOutputBufferMax },
      parser: { ...DEFAULT_PARSER_LIMITS, bulkBytesMax: config.protoMaxBulkLen },
    },
  };
}

function toRaftSettings(config: NodeConfig): NodeSettings['slot']['raft'] {
  return {
    electionTimeoutMs: config.electionTimeoutMs,
    heartbeatMs: config.heartbeatMs,
    leaseMs: config.leaseMs,
    leaseMarginMs: config.leaseMs * LEASE_MARGIN_FRACTION,
    appendBytesMax: 256 * 1024,
    inflightBytesMax: config.inflightBytesMax,
    proposalBytesMax: config.proposalBytesMax,
    uncommittedBytesMax: config.uncommittedBytesMax,
    memoryBytesMax: logMemoryBytesLimit(config),
    reads: config.reads,
    // The heartbeat interval, since heartbeats carry the commit index at no extra cost.
    commitNoticeMs: config.heartbeatMs,
    sendEveryMs: config.asyncSendMs,
    spareSendMs: config.spareSendMs,
    quiesceAfterMs: config.quiesceAfterMs,
  };
}
