/**
 * The configuration schema of a node: every setting with its valid range, default and description. The
 * descriptions appear in `--help` and in docs/reference/settings.md. This file also converts the configuration into the
 * internal `NodeSettings`.
 */

import { availableParallelism } from 'node:os';
import { z } from 'zod';
import { DATABASES_MAX } from '../../cluster/databases.js';
import { managerSettings } from '../../cluster/manager-settings.js';
import { DEFAULT_CONNECTION_LIMITS, DEFAULT_PARSER_LIMITS } from '../../resp/limits.js';
import { boundedDefaults } from '../../runtime/config.js';
import { ADDRESS_PATTERN, HOST_PATTERN } from '../../runtime/config-parsing.js';
import { memoryLimits } from '../../runtime/memory-limit.js';
import type { CheckpointSettings } from '../../slot/checkpoint/checkpointer.js';
import { CHECKPOINT_DUE_FILL } from '../../slot/checkpoint/write-pressure.js';
import { SNAPSHOT_CHUNK_BYTES_MAX } from '../../slot/snapshot/codec.js';
import { inlineReadMicrosFor } from '../../slot/state/pool/inline-reads.js';
import { valueLogSettingsFor } from '../../storage/values/options.js';
import { memoryDefaults } from './memory-defaults.js';
import { sentinelSettings } from './sentinel-settings.js';
import type { NodeSettings } from './settings.js';

/** A host name, which may start with a wildcard label, or an IP address. */
export const TLS_NAME_PATTERN = /^((\*\.)?[\w-]+(\.[\w-]+)*|([\da-fA-F]*:){2,}[\da-fA-F.]*)$/;

const port = z.int().min(0).max(65535);
/** With more nodes on one machine, their default ports would overlap. */
export const LOCAL_NODES_MAX = 64;
export const MIB = 1 << 20;
const bytes = (min: number, defaultValue: number) =>
  z.int().min(min).default(defaultValue).meta({ unit: 'bytes' });
const ms = (min: number, defaultValue: number) =>
  z.int().min(min).max(3_600_000).default(defaultValue).meta({ unit: 'milliseconds' });

export const nodeConfigSchema = z.object({
  name: z
    .string()
    .min(1)
    .max(64)
    .default('node-1')
    .describe('Name of this node, as shown in status output and logs and used in admin commands.'),
  dataDir: z
    .string()
    .min(1)
    .default('./data/node-1')
    .describe(
      "Directory for this node's data: the binlog (Raft log), the storage engine, the log files and the pid file.",
    ),
  host: z
    .string()
    .regex(HOST_PATTERN, 'a hostname or IP address without a port')
    .default('127.0.0.1')
    .describe('Hostname or IP address to listen on.'),
  advertiseHost: z
    .string()
    .regex(HOST_PATTERN, 'a hostname or IP address without a port')
    .optional()
    .describe(
      'Hostname or IP address that clients and other nodes use to reach this node. Defaults to the value of host.',
    ),
  port: port
    .default(9221)
    .describe(
      'Port for standalone Redis clients. The node accepts commands for any key on this port and forwards them as needed.',
    ),
  clusterPort: port
    .optional()
    .describe(
      'Port for Redis Cluster clients, which are redirected to the right node with MOVED. Defaults to port + 100.',
    ),
  ...sentinelSettings,
  peerPort: port.optional().describe('Port for gRPC traffic between nodes. Defaults to port + 200.'),
  advertisePeerPort: port
    .optional()
    .describe(
      'Port that other nodes use to reach this node, if a proxy or port mapping is in front of it. Defaults to peer-port.',
    ),
  httpPort: port.optional().describe('HTTP port for /metrics, /healthz and /readyz. Defaults to port + 400.'),
  zone: z
    .string()
    .max(64)
    .default('')
    .describe(
      'Failure domain of this node, such as an availability zone or a rack. The replicas of a slot are spread across zones.',
    ),
  machine: z
    .string()
    .max(64)
    .default('')
    .describe(
      'Name of the physical host, if several nodes share it. New replicas of a slot go to different machines, and talus rebalance separates existing ones.',
    ),
  localNodes: z
    .int()
    .min(1)
    .max(LOCAL_NODES_MAX)
    .default(1)
    .describe(
      'Number of nodes to run on this machine, as set by --nodes of talus init and talus join. The nodes share port and memory-percent. Lowering the number drains and removes the surplus nodes.',
    ),
  pm: z
    .array(z.string().regex(ADDRESS_PATTERN, 'host:port'))
    .min(1)
    .default(['127.0.0.1:9300'])
    .describe(
      'Addresses (host:port) of the placement manager (PM). List every PM process or, with the built-in PM, the manager port of some of the nodes.',
    ),
  manager: z
    .boolean()
    .default(false)
    .describe(
      'Run the built-in placement manager (PM). Its metadata is stored in a replicated slot, and the node that leads that slot is the active PM. Must be the same on all nodes of a cluster.',
    ),
  bootstrap: z
    .boolean()
    .default(false)
    .describe(
      'Initialize a new cluster automatically from the nodes listed in pm, unless one of them already belongs to a cluster. These nodes run the built-in PM. They must all have the same pm list, in the same order, with each node given as advertise-host:manager-port.',
    ),
  managerPort: port
    .default(9300)
    .describe('gRPC port of the built-in PM, for admin commands and for connections from nodes.'),
  managerHttpPort: port
    .optional()
    .describe(
      'HTTP port of the built-in PM, for the dashboard and for its /metrics, /healthz and /readyz. Defaults to manager-port + 1.',
    ),
  ...managerSettings({ replaceAfterSeconds: 600 }),
  clusterToken: z
    .string()
    .min(1)
    .optional()
    .describe(
      'File that contains the cluster token, a shared secret that all processes in the cluster use to authenticate to each other.',
    )
    .meta({ secret: true }),
  clusterTokenFile: z.string().optional(),
  tlsCertFile: z
    .string()
    .optional()
    .describe(
      'PEM certificate that this process presents on gRPC connections. Set it together with tls-key-file and tls-ca-file to enable mutual TLS.',
    ),
  tlsKeyFile: z.string().optional().describe('PEM private key for tls-cert-file.'),
  tlsCaFile: z
    .string()
    .optional()
    .describe("PEM certificate of the cluster's certificate authority (CA), used to verify other processes."),
  tlsCaKeyFile: z
    .string()
    .optional()
    .describe(
      "PEM private key of the cluster's CA. It allows this process to renew its own certificate and to admit new nodes.",
    ),
  respTlsCertFile: z
    .string()
    .optional()
    .describe('PEM certificate presented to Redis clients. Setting it enables TLS on all client ports.'),
  respTlsKeyFile: z.string().optional().describe('PEM private key for resp-tls-cert-file.'),
  respTlsAuto: z
    .boolean()
    .default(false)
    .describe(
      "Enables TLS on all client ports, with a certificate that the node issues from the cluster's CA and renews. Requires tls-ca-key-file, and is ignored if resp-tls-cert-file is set.",
    ),
  respTlsNames: z
    .array(z.string().regex(TLS_NAME_PATTERN, 'a host name or an IP address'))
    .optional()
    .describe(
      "Additional host names or IP addresses for the certificate of resp-tls-auto, such as those of a load balancer. The machine's own are always included.",
    ),
  protectedMode: z
    .boolean()
    .default(true)
    .describe(
      'Reject clients that connect from a non-loopback address as long as the default table has no password. Can be changed with CONFIG SET.',
    ),
  databases: z
    .int()
    .min(1)
    .max(DATABASES_MAX)
    .default(DATABASES_MAX)
    .describe(
      'Number of databases that clients can SELECT by number, starting at 0. Each database is created when a client first selects it.',
    ),
  maxClients: z
    .int()
    .min(1)
    .max(100_000)
    .default(10_000)
    .describe(
      'Maximum number of concurrent client connections, on all client ports combined. Connections are also rejected when the process is close to its file descriptor limit. Can be changed with CONFIG SET.',
    ),
  electionTimeoutMs: ms(100, 1000).describe(
    'Raft election timeout. A follower starts an election if it does not hear from the leader within a randomized timeout of one to two times this value. It does so sooner after a restart, or if it detects that the leader is down.',
  ),
  heartbeatMs: ms(10, 100).describe(
    'Interval between the Raft heartbeats that a leader sends. While all followers respond, each heartbeat may go to only half of them, in turn.',
  ),
  leaseMs: ms(10, 300).describe(
    'Duration of the leader lease. After acknowledging a heartbeat, a follower does not vote for another candidate for this long, except in a leadership transfer.',
  ),
  reads: z
    .enum(['lease', 'index'])
    .default('lease')
    .describe(
      'How the leader makes reads linearizable. With lease, it serves reads locally while its lease is valid. With index, it confirms its leadership with a quorum before it serves a read (Raft ReadIndex).',
    ),
  asyncSendMs: ms(0, 20).describe(
    'How long the leader batches log entries of async tables before it sends them to followers. Entries that a WAIT command is waiting for are sent immediately.',
  ),
  spareSendMs: ms(0, 0).describe(
    'How long the leader may delay log entries to followers that are not needed for a quorum. 0 disables the delay. Async tables use async-send-ms instead, unless that is 0.',
  ),
  quiesceAfterMs: ms(1000, 10_000).describe(
    'Quiesce a slot that has been idle for this long. A quiesced slot sends no Raft heartbeats until it is used again.',
  ),
  peerSilenceMs: ms(200, 1500).describe(
    'Consider a connected node down if it has sent nothing for this long.',
  ),
  requestTimeoutMs: ms(10, 5000).describe(
    "How long a command waits for a reply from its slot's leader. After that, the client gets TRYAGAIN if the command was not executed, or UNCERTAIN if it may have been. The wait is extended by up to a minute while the slot makes progress, and restarts for a forwarded write when its leader is found to be down. A read then waits up to no-leader-timeout-ms more for a new leader.",
  ),
  noLeaderTimeoutMs: ms(0, 5000).describe(
    'How long a command waits for its slot to have a leader before it fails with CLUSTERDOWN. The wait is capped at request-timeout-ms.',
  ),
  retainedReplyBytes: bytes(64 * 1024, 32 * MIB).describe(
    'Memory for the replies to recently forwarded writes, which let other nodes hide a failover from their clients. A reply that is larger than an eighth of this is not retained.',
  ),
  drainNoticeMs: ms(0, 1000).describe(
    'How long to keep accepting new connections during shutdown, so that load balancers have time to detect that the node is not ready.',
  ),
  drainTimeoutMs: ms(0, 5000).describe(
    'Maximum time to wait for clients to disconnect during shutdown. The node then finishes their commands in flight and closes their connections.',
  ),
  proposalBytesMax: bytes(1024, 72 * MIB).describe(
    'Maximum size of a Raft log entry. A command or transaction that needs a larger entry is rejected.',
  ),
  entryBytesTarget: bytes(1024, 256 * 1024).describe(
    'Target size of a Raft log entry. The leader stops adding commands to an entry once it reaches this size.',
  ),
  uncommittedBytesMax: bytes(1024, 128 * MIB).describe(
    'Maximum total size of the log entries of one slot that are waiting to be committed by a quorum. A single entry may exceed it.',
  ),
  inflightBytesMax: bytes(1024, 4 * MIB).describe(
    'The leader of a slot stops sending log entries to a follower while this many bytes are unacknowledged.',
  ),
  logMemoryBytesMax: bytes(1024, 16 * MIB).describe(
    'Maximum size of the applied log entries that a leader caches in memory for lagging followers, divided equally among the slots on the node. It is capped at 1/64 of pool-bytes or 4 MiB, whichever is larger.',
  ),
  logTailBytes: bytes(1024, 512 * MIB).describe(
    'Size of the applied log entries that are retained on disk for lagging followers, divided equally among the slots on the node. A slot can retain more during a snapshot, split or merge. Entries are deleted sooner if no follower or backup needs them.',
  ),
  backupLogDays: z
    .int()
    .min(1)
    .default(8)
    .meta({ unit: 'days' })
    .describe(
      'Number of days after a backup during which the node retains its log for the next incremental backup, unless disk space is low. Beyond binlog-bytes-max, each slot retains only its share of log-tail-bytes.',
    ),
  snapshotLogBytesMax: bytes(0, 128 * MIB).describe(
    'Maximum size of the log entries that one slot may retain in addition to its share of log-tail-bytes while it is sending a snapshot or being split. Unless disk space is low, the size of the snapshot is added to this limit.',
  ),
  snapshotBytesPerSecond: bytes(MIB, 64 * MIB).describe(
    'Rate limit for all Raft snapshots that this node sends, combined. The same limit applies separately to the snapshots that backups read. Can be changed with CONFIG SET.',
  ),
  snapshotTransfersMax: z
    .int()
    .min(1)
    .max(64)
    .default(2)
    .describe(
      'Maximum number of snapshots that this node sends concurrently. The same limit applies separately to the snapshots that it receives.',
    ),
  verifyBytesPerSecond: bytes(0, 256 * MIB).describe(
    'Rate limit for the background consistency check, which compares the replicas of the slots that this node leads. Within this limit, the check uses the time that clients leave. The check pauses while disk space is low. 0 disables the background check. Can be changed with CONFIG SET.',
  ),
  verifyIntervalSeconds: z
    .int()
    .min(1)
    .default(3600)
    .meta({ unit: 'seconds' })
    .describe(
      'Minimum interval between background consistency checks of a slot. It is 24 times as long if the last check passed and there were no writes since.',
    ),
  binlogBytesMax: bytes(MIB, 1024 * MIB).describe(
    'Binlog size above which the node forces checkpoints and rewrites retained entries to delete old segments. Below this size, needed entries are rewritten only if disk space is low or a segment is corrupt. This is a threshold, not a hard limit.',
  ),
  segmentBytes: bytes(64 * 1024, 64 * MIB).describe('Size at which the binlog starts a new segment file.'),
  freeBytesMin: bytes(0, 256 * MIB).describe(
    'Minimum free disk space. A slot rejects writes that may need more space unless a majority of its nodes have this much. It rejects all writes unless both the leader and a majority have half this much.',
  ),
  memoryPercent: z
    .number()
    .min(0.1)
    .max(100)
    .default(100)
    .describe(
      "Percentage of the container's or host's memory that this node may use. Below about 4 GiB, the defaults of pool-bytes and the other memory limits are reduced to fit.",
    ),
  poolBytes: bytes(MIB, 1024 * MIB).describe(
    'Size of the buffer pool, which caches records, pages and key names and is shared by all slots on the node. CONFIG SET can lower it, but cannot raise it above its value at startup.',
  ),
  inlineReadMicros: z
    .int()
    .min(0)
    .max(10_000)
    .default(inlineReadMicrosFor(1))
    .meta({ unit: 'microseconds' })
    .describe(
      'Latency threshold for inline reads. Reads that miss the buffer pool run on the event loop while their average latency is below this value. With more than two cores, the default is proportionally lower, but at least 60. Set it to 0 to always use the thread pool.',
    ),
  dirtyBytesTarget: bytes(MIB, 64 * MIB).describe(
    'Start a checkpoint when the node has this much dirty data (changes not yet written to the storage engine). It is capped at a quarter of pool-bytes, and at about a quarter of the effective dirty-bytes-max.',
  ),
  dirtyBytesMax: bytes(MIB, 256 * MIB).describe(
    'Maximum amount of dirty data on the node. Writes are slowed down near this limit. At the limit, they stall until a checkpoint completes. The value is capped at half of pool-bytes.',
  ),
  checkpointIntervalMs: ms(10, 5000).describe(
    'Interval between checkpoints while the amount of dirty data is below dirty-bytes-target. An idle node with many slots skips some.',
  ),
  checkpointBytesMax: bytes(64 * 1024, 32 * MIB).describe(
    'Maximum size of one checkpoint write batch. A slot is checkpointed once its changed keys reach half this size. If values are large, a batch for a single slot may exceed this limit and grow to twice dirty-bytes-target.',
  ),
  outstandingRequestsMax: z
    .int()
    .min(1)
    .default(20_000)
    .describe('Maximum number of pending requests in one slot. Further requests are rejected with TRYAGAIN.'),
  protoMaxBulkLen: bytes(1024, DEFAULT_PARSER_LIMITS.bulkBytesMax).describe(
    'Maximum size of a single command argument, such as a key or a value.',
  ),
  clientOutputBufferMax: bytes(64 * 1024, DEFAULT_CONNECTION_LIMITS.replyBytesMax).describe(
    'Disconnect a client whose unread replies exceed this size. This is also the maximum size of a single reply.',
  ),
  subscriberOutputBufferMax: bytes(64 * 1024, DEFAULT_CONNECTION_LIMITS.pushBytesMax).describe(
    'Disconnect a Pub/Sub subscriber whose unread messages exceed this size. Can be changed with CONFIG SET.',
  ),
  notifyKeyspaceEvents: z
    .string()
    .regex(/^[Ag$lshzxetdnKEm]*$/, 'a combination of the characters Ag$lshzxeKEtmdn')
    .default('')
    .describe(
      'Classes of keyspace events to publish, using these flag characters of Redis: Ag$lshzxeKEtmdn. The flag m (key misses) has no effect. An empty value disables notifications. CONFIG SET changes it for the whole cluster.',
    ),
  trackingTableMaxKeys: z
    .int()
    .min(1)
    .default(1_000_000)
    .describe(
      'Maximum number of keys that this node tracks for client-side caching (CLIENT TRACKING). Can be changed with CONFIG SET.',
    ),
  clusterSlotStatsEnabled: z
    .boolean()
    .default(false)
    .describe(
      'Collect usage statistics for each hash slot, for CLUSTER SLOT-STATS. Can be changed with CONFIG SET.',
    ),
  timeout: z
    .int()
    .min(0)
    .default(0)
    .meta({ unit: 'seconds' })
    .describe(
      'Disconnect a client that has been idle for this many seconds, unless it is blocked, subscribed or running MONITOR. 0 disables the timeout. Can be changed with CONFIG SET.',
    ),
  enableDebugCommand: z
    .enum(['no', 'local', 'yes'])
    .default('no')
    .describe(
      'Which clients may run the DEBUG command: none (no), only loopback clients (local), or all (yes).',
    ),
  busyReplyThreshold: z
    .int()
    .min(0)
    .default(5000)
    .meta({ unit: 'milliseconds' })
    .describe(
      'Once a script has run on this node for this many milliseconds, the commands that have to wait for it fail with BUSY. 0 lets them time out instead. Can be changed with CONFIG SET.',
    ),
  slowlogLogSlowerThan: z
    .int()
    .min(-1)
    .default(10_000)
    .meta({ unit: 'microseconds' })
    .describe(
      'Record a non-blocking command in the slow log if it takes at least this many microseconds. -1 disables the slow log. Can be changed with CONFIG SET.',
    ),
  slowlogMaxLen: z
    .int()
    .min(0)
    .default(128)
    .describe('Maximum number of entries in the slow log. Can be changed with CONFIG SET.'),
  acllogMaxLen: z
    .int()
    .min(0)
    .default(128)
    .describe('Maximum number of entries in the ACL LOG. Can be changed with CONFIG SET.'),
  latencyMonitorThreshold: ms(0, 0).describe(
    'Record a latency spike for the LATENCY command if a non-blocking command takes at least this many milliseconds. 0 disables the latency monitor. Can be changed with CONFIG SET.',
  ),
  traceEndpoint: z
    .url({ protocol: /^https?$/ })
    .optional()
    .describe(
      'OTLP/HTTP endpoint of an OpenTelemetry collector, such as http://host:4318/v1/traces. Tracing is disabled if this is not set.',
    ),
  tracePerThousand: z
    .number()
    .min(0)
    .max(1000)
    .default(1)
    .describe(
      'Trace sampling rate: the number of requests out of every thousand that are traced. May be a fraction.',
    ),
  logTo: z
    .enum(['file', 'stderr'])
    .default('file')
    .describe('Where to write the log: to <data-dir>/log (file) or to standard error (stderr).'),
  logLevel: z
    .enum(['debug', 'info', 'warn', 'error'])
    .default('info')
    .describe('Minimum severity of the messages to log. Can be changed with CONFIG SET.'),
});

boundedDefaults.add(nodeConfigSchema, {
  upperBounds: ({ memoryPercent }) => ({
    ...memoryDefaults(memoryLimits(), memoryPercent as number | undefined),
    inlineReadMicros: inlineReadMicrosFor(availableParallelism()),
  }),
});

export type NodeConfig = z.output<typeof nodeConfigSchema>;

/** The fraction by which the leader shortens its lease to allow for clock drift. */
const LEASE_MARGIN_FRACTION = 0.2;
const TICK_MS = 20;
const NODE_HEARTBEAT_MS = 300;
const VERIFY_STEP_BYTES = 128 * 1024;
/** An election takes a few round trips and two disk syncs, which is tens of milliseconds on a loaded host. */
const CAMPAIGN_STAGGER_MS = 150;

/**
 * Returns the effective limit on dirty data. Dirty data uses memory in addition to the buffer pool, so a
 * small pool lowers the limit.
 */
export function dirtyBytesLimit(config: Pick<NodeConfig, 'dirtyBytesMax' | 'poolBytes'>): number {
  return Math.min(config.dirtyBytesMax, config.poolBytes / 2);
}

/**
 * Returns the effective limit on log entries cached in memory. A small buffer pool lowers it, because
 * followers can also be served from the binlog.
 */
export function logMemoryBytesLimit(config: Pick<NodeConfig, 'logMemoryBytesMax' | 'poolBytes'>): number {
  return Math.min(config.logMemoryBytesMax, Math.max(4 * MIB, config.poolBytes / 64));
}

function toCheckpointSettings(config: NodeConfig): CheckpointSettings {
  const { checkpointIntervalMs, checkpointBytesMax } = config;
  const dirtyBytesTarget = Math.min(config.dirtyBytesTarget, config.poolBytes / 4);
  return {
    ...{ checkpointIntervalMs, checkpointBytesMax, dirtyBytesTarget },
    slotDirtyBytesMax: Math.max(checkpointBytesMax, dirtyBytesTarget / CHECKPOINT_DUE_FILL),
    dirtyBytesMax: dirtyBytesLimit(config),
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
      retainedReplyBytes: config.retainedReplyBytes,
      logTailBytes: config.logTailBytes,
      poolBytes: config.poolBytes,
      inlineReadMicros: config.inlineReadMicros,
      readBytesMax: config.clientOutputBufferMax,
      campaignStaggerMs: CAMPAIGN_STAGGER_MS,
    },
    snapshot: {
      chunkBytes: SNAPSHOT_CHUNK_BYTES_MAX,
      windowChunks: 32,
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
      idleStepBytes: 32 * VERIFY_STEP_BYTES,
    },
    checkpoint: toCheckpointSettings(config),
    valueLog: valueLogSettingsFor(config.freeBytesMin),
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
    // Use the heartbeat interval, because heartbeats carry the commit index at no extra cost.
    commitNoticeMs: config.heartbeatMs,
    sendEveryMs: config.asyncSendMs,
    spareSendMs: config.spareSendMs,
    quiesceAfterMs: config.quiesceAfterMs,
  };
}
