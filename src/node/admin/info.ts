/**
 * Builds the sections of the INFO reply from the state of this node. Most sections mirror those of Redis.
 * Talus adds three: Pool (the buffer pool, which caches data from disk), Async (tables whose leaders
 * acknowledge writes without waiting for a quorum) and Tables (key counts of named tables).
 */

import { redisVersion } from '../../commands/server/connection.js';
import { MODULES } from '../../commands/server/module.js';
import { packageVersion } from '../../rpc/grpc/package-root.js';
import type { ClientRegistry } from '../clients/client-registry.js';
import { clusterNodeName } from '../clients/redis-cluster/cluster-view.js';
import type { Port } from '../clients/session.js';
import type { Saves } from '../disk/saves.js';
import type { Node } from '../node.js';
import type { CommandStats } from '../stats/command-stats.js';
import type { LiveSettings } from '../stats/live-settings.js';
import type { ProcessStats } from '../stats/process-stats.js';
import { engineStats, keysRead, poolHitRate } from '../stats/storage-stats.js';
import type { InfoClient, KeyspaceSection } from './keyspace-section.js';
import { memorySection, poolBytes } from './memory-section.js';
import type { StatsSection } from './stats-section.js';

type Section = readonly (readonly [string, string])[];

export interface InfoDeps {
  readonly node: Node | undefined;
  readonly processStats: ProcessStats;
  readonly settings: LiveSettings;
  readonly clients: ClientRegistry;
  readonly commandStats: CommandStats;
  readonly keyspace: KeyspaceSection;
  readonly statsSection: StatsSection;
  readonly saves: Saves;
}

/** Returns the sections in Redis' order. */
export async function infoSections(
  deps: InfoDeps,
  client: InfoClient,
): Promise<readonly (readonly [title: string, Section])[]> {
  const sections = await buildSections(deps, client);
  return sections.map(([title, fields]) => [title, [...fields, ...zeroFields(title)]] as const);
}

async function buildSections(
  { node, processStats, settings, clients, commandStats, keyspace, statsSection, saves }: InfoDeps,
  client: InfoClient,
): Promise<readonly (readonly [title: string, Section])[]> {
  const ifLoaded = (title: string, section: (node: Node) => Section): (readonly [string, Section])[] =>
    node === undefined ? [] : [[title, section(node)]];
  const { port } = client;
  const { databases, tables } =
    node === undefined ? { databases: [], tables: [] } : await keyspace.sections(node, client);
  const blocked = commandStats.waitCommandCount + clients.blockedCount;
  return [
    ['Server', serverSection(node, processStats, port)],
    ['Clients', clientsSection(node, settings.maxClients, processStats, blocked, clients)],
    ['Memory', memorySection(node, processStats, clients, client.tableLimit)],
    ...ifLoaded('Pool', poolSection),
    ['Persistence', persistenceSection(node, saves)],
    ['Stats', [...statsSection.section(node?.replicas.stats), ...pubSubFields(node)]],
    ['Replication', replicationSection(node, client)],
    ...ifLoaded('Async', asyncSection),
    ['CPU', cpuSection(processStats)],
    ['Modules', modulesSection()],
    ['Commandstats', commandStats.commandSection()],
    ['Errorstats', commandStats.errorSection()],
    [
      'Latencystats',
      settings.latencyTracking ? commandStats.latencySection(settings.latencyPercentiles) : [],
    ],
    ['Cluster', [['cluster_enabled', port === 'cluster' ? '1' : '0']]],
    ['Tables', tables],
    ['Keyspace', databases],
  ];
}

function serverSection(node: Node | undefined, processStats: ProcessStats, port: Port): Section {
  const seconds = Math.floor(processStats.uptimeSeconds());
  return [
    ['redis_version', redisVersion],
    ['talus_version', packageVersion()],
    ['redis_mode', port === 'cluster' ? 'cluster' : 'standalone'],
    ['os', processStats.system],
    ['arch_bits', '64'],
    ['multiplexing_api', 'libuv'],
    ['process_supervised', 'no'],
    ['process_id', String(processStats.pid)],
    ['tcp_port', String(processStats.ports[port])],
    ['server_time_usec', String(Math.floor(processStats.wallMs() * 1000))],
    ['uptime_in_seconds', String(seconds)],
    ['uptime_in_days', String(Math.floor(seconds / 86_400))],
    ['executable', process.execPath],
    ['io_threads_active', '0'],
    ...(node === undefined ? [] : identityFields(node)),
  ];
}

function modulesSection(): Section {
  return MODULES.map(({ name, version }) => [
    'module',
    `name=${name},ver=${version},api=1,filters=0,usedby=[],using=[],options=[]`,
  ]);
}

function identityFields(node: Node): Section {
  return [
    ['run_id', clusterNodeName(node.incarnation, node.nodeId)],
    ['node_id', String(node.nodeId)],
    ['cluster_id', node.clusterId],
  ];
}

/** Returns the Pub/Sub and client tracking counts for this node's clients. */
function pubSubFields(node: Node | undefined): Section {
  const { channel, pattern, shard } = node?.pubsub.localSubscriptions.topics.counts ?? {
    channel: 0,
    pattern: 0,
    shard: 0,
  };
  return [
    ['pubsub_channels', String(channel)],
    ['pubsub_patterns', String(pattern)],
    ['pubsubshard_channels', String(shard)],
    ['tracking_total_keys', String(node?.pubsub.trackingTable.keyCount ?? 0)],
    ['tracking_total_items', String(node?.pubsub.trackingTable.itemCount ?? 0)],
    ['tracking_total_prefixes', String(node?.pubsub.localSubscriptions.topics.counts.prefix ?? 0)],
  ];
}

function clientsSection(
  node: Node | undefined,
  maxClients: number,
  processStats: ProcessStats,
  blocked: number,
  { largestBuffers, blockingKeyCounts, subscriberCount, watchCounts }: ClientRegistry,
): Section {
  return [
    ['connected_clients', String(processStats.connections())],
    ['cluster_connections', '0'],
    ['maxclients', String(maxClients)],
    ['client_recent_max_input_buffer', String(largestBuffers.input)],
    ['client_recent_max_output_buffer', String(largestBuffers.output)],
    ['blocked_clients', String(blocked)],
    ['tracking_clients', String(node?.pubsub.trackingTable.clientCount ?? 0)],
    ['pubsub_clients', String(subscriberCount)],
    ['watching_clients', String(watchCounts.clients)],
    ['total_watched_keys', String(watchCounts.keys)],
    ['total_blocking_keys', String(blockingKeyCounts.all)],
    ['total_blocking_keys_on_nokey', String(blockingKeyCounts.unblocksOnDelete)],
  ];
}

function persistenceSection(node: Node | undefined, saves: Saves): Section {
  return [
    // Report 1 until the node knows the tables. Clients that wait for this field would otherwise send a
    // SELECT that fails.
    ['loading', node === undefined || node.topology().isUnknown ? '1' : '0'],
    ['async_loading', '0'],
    // Every write is in the log before it is acknowledged, or within a second afterwards in an async table.
    ['rdb_changes_since_last_save', '0'],
    ...saves.infoFields(),
    ['aof_current_rewrite_time_sec', '-1'],
    ['aof_enabled', '1'],
    ['aof_rewrite_in_progress', '0'],
    ['aof_last_bgrewrite_status', 'ok'],
    ['aof_last_write_status', 'ok'],
    ...(node === undefined ? [] : diskFields(node)),
  ];
}

function diskFields(node: Node): Section {
  const engine = engineStats(node);
  const { writeDelays, writeDelayMs } = node.replicas.stats;
  return [
    ['aof_current_size', String(node.binlog.sizeBytes)],
    ['binlog_bytes', String(node.binlog.sizeBytes)],
    ['dirty_bytes', String(node.checkpointer.dirtyBytes)],
    ['disk_low', node.replicas.diskLow ? '1' : '0'],
    ['engine_table_bytes', String(engine.tableBytes)],
    ['engine_level0_files', String(engine.level0Files)],
    ['engine_compaction_debt_bytes', String(engine.compactionDebtBytes)],
    ['engine_full_compaction_in_progress', engine.isFullCompactionRunning ? '1' : '0'],
    ['value_log_bytes', String(engine.valueLogBytes)],
    ['value_log_garbage_bytes', engine.garbageBytes.toFixed(0)],
    ['value_log_collected_bytes', String(engine.collectedBytes)],
    ['write_pressure', node.checkpointer.highestWritePressure.toFixed(3)],
    ['write_delays', String(writeDelays)],
    ['write_delay_ms', writeDelayMs.toFixed(0)],
    ['write_stalls', String(node.checkpointer.writeStalls)],
  ];
}

/**
 * Returns the buffer pool's statistics. A fault is an access to data that must first be loaded from disk,
 * after which the command is rerun. `pool_reruns_most` is the largest number of reruns of one command.
 */
function poolSection(node: Node): Section {
  const { replicas, checkpointer, settings } = node;
  const { stats: poolStats } = replicas;
  return [
    ['pool_bytes', String(poolBytes(node))],
    ['pool_bytes_max', String(settings.slot.poolBytes)],
    ['pool_dirty_bytes', String(checkpointer.dirtyBytes)],
    ['pool_faults', String(poolStats.faults)],
    ['pool_key_reads', String(keysRead(poolStats))],
    ['pool_key_misses', String(poolStats.keysFaulted)],
    ['pool_hit_rate', poolHitRate(poolStats).toFixed(4)],
    ['pool_reruns_most', String(poolStats.maxRetries)],
    ['pool_records_loaded', String(poolStats.recordsLoaded)],
    ['pool_pages_loaded', String(poolStats.pagesLoaded)],
    ['pool_records_evicted', String(poolStats.recordsEvicted)],
    ['pool_pages_evicted', String(poolStats.pagesEvicted)],
    ['reads_refused', String(poolStats.readsRejected)],
  ];
}

/** Returns CPU times in seconds, under Redis' field names. There are no child processes. */
function cpuSection(processStats: ProcessStats): Section {
  const { user, system } = processStats.cpu();
  const seconds = (micros: number): string => (micros / 1e6).toFixed(6);
  return [
    ['used_cpu_sys', seconds(system)],
    ['used_cpu_user', seconds(user)],
    ['used_cpu_sys_children', seconds(0)],
    ['used_cpu_user_children', seconds(0)],
  ];
}

const MASTER_ROLE: Section = [['role', 'master']];
const REPLICA_ROLE: Section = [
  ['role', 'slave'],
  ['master_link_status', 'up'],
  ['master_sync_in_progress', '0'],
  ['slave_read_only', '0'],
];

function replicationSection(node: Node | undefined, { isReplicaPort }: InfoClient): Section {
  return [
    ...(isReplicaPort ? REPLICA_ROLE : MASTER_ROLE),
    // Replicas are not exposed to clients, which therefore need not look for any.
    ['connected_slaves', '0'],
    ['master_failover_state', 'no-failover'],
    ['master_replid', clusterNodeName(node?.clusterId ?? '', node?.nodeId ?? 0)],
    ['master_replid2', '0'.repeat(40)],
    ['second_repl_offset', '-1'],
    ...(node === undefined ? [] : replicaFields(node)),
  ];
}

function replicaFields(node: Node): Section {
  const slots = [...node.replicas.all];
  return [
    ['replicas', String(slots.length)],
    ['replicas_damaged', String(node.replicas.corrupt.size + node.replicas.degraded.members.length)],
    ['slots_led', String(slots.filter((slot) => slot.isLeader).length)],
    ['snapshots_sent', String(node.snapshots.stats.sent)],
    ['snapshots_received', String(node.snapshots.stats.received)],
    ['snapshots_failed', String(node.snapshots.stats.failed)],
    ['placement_manager', node.placementUp && !node.placement?.isLeaderless ? 'up' : 'down'],
  ];
}

/**
 * Returns the section on async tables, including the writes lost since startup in slots that this node led.
 * In the field names, `cut` means lost in a failover, and `ahead` means that a replica has uncommitted
 * entries.
 */
function asyncSection(node: Node): Section {
  const { lostWriteStats, all } = node.replicas;
  const slots = [...all].filter(({ descriptor }) => descriptor.isAsync);
  const tables = node.topology().topology.tables.filter(({ mode }) => mode === 'async');
  return [
    ['async_tables', tables.map(({ name }) => name).join(',')],
    ['async_replicas', String(slots.length)],
    ['async_replicas_ahead', String(slots.filter(({ applier }) => applier.hasUncommitted).length)],
    ['async_rollbacks', String(lostWriteStats.rollbacks)],
    ['async_writes_cut', String(lostWriteStats.writes)],
    ['async_keys_cut', String(lostWriteStats.keys)],
    ['async_writes_in_doubt', String(lostWriteStats.doubtfulWrites)],
  ];
}

// INFO fields for Redis features that Talus does not have: RDB snapshot files, forked child processes,
// eviction, defragmentation, and replicas that are visible to clients. They are reported as 0, because
// monitoring tools read these fields by name and some fail if one is missing.

const ZERO_FIELDS: Readonly<Record<string, string>> = {
  Server: 'redis_git_sha1 redis_git_dirty redis_build_id',
  Memory: `
    rss_overhead_bytes mem_fragmentation_bytes mem_not_counted_for_evict mem_replication_backlog
    mem_total_replication_buffers mem_clients_slaves mem_cluster_links mem_aof_buffer active_defrag_running lazyfree_pending_objects
    lazyfreed_objects`,
  Persistence: `
    current_cow_peak current_cow_size current_cow_size_age current_fork_perc current_save_keys_processed current_save_keys_total
    rdb_last_cow_size rdb_last_load_keys_expired rdb_last_load_keys_loaded aof_rewrite_scheduled
    aof_last_rewrite_time_sec aof_rewrites aof_rewrites_consecutive_failures aof_last_cow_size aof_pending_rewrite aof_buffer_length
    aof_pending_bio_fsync aof_delayed_fsync module_fork_in_progress module_fork_last_cow_size`,
  Stats: `
    evicted_clients total_eviction_exceeded_time current_eviction_exceeded_time expired_time_cap_reached_count
    total_net_repl_input_bytes instantaneous_input_repl_kbps instantaneous_output_repl_kbps latest_fork_usec
    total_forks sync_full sync_partial_ok sync_partial_err migrate_cached_sockets slave_expires_tracked_keys active_defrag_hits
    active_defrag_misses active_defrag_key_hits active_defrag_key_misses total_active_defrag_time current_active_defrag_time
    unexpected_error_replies dump_payload_sanitizations io_threaded_reads_processed io_threaded_writes_processed`,
  Replication: `
    master_repl_offset repl_backlog_active repl_backlog_size repl_backlog_first_byte_offset repl_backlog_histlen`,
};

function zeroFields(title: string): readonly (readonly [string, string])[] {
  const names = ZERO_FIELDS[title]?.trim().split(/\s+/) ?? [];
  return names.map((name) => [name, '0'] as const);
}
