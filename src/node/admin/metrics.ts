/** The node's Prometheus metrics. */

import { collectDefaultMetrics, Registry } from 'prom-client';
import { addLabeledMetric, addMetric } from '../../runtime/metrics.js';
import type { PoolStats } from '../../slot/state/pool/pool-stats.js';
import { registerLimitMetrics } from '../limits/limit-metrics.js';
import type { Node } from '../node.js';
import { commandMetrics } from '../stats/command-metrics.js';
import { addJobMetrics } from '../stats/job-stats.js';
import type { ProcessStats } from '../stats/process-stats.js';
import { engineStats, keysRead } from '../stats/storage-stats.js';
import { addMaintenanceMetrics, type MaintenanceSources } from './maintenance-metrics.js';

const LOOP_SAMPLE_MS = 20;

type AddMetric = (name: string, help: string, read: () => number) => void;

export function nodeMetrics(node: Node, stats: ProcessStats, maintenance?: MaintenanceSources): Registry {
  const registry = new Registry();
  // Measure event loop lag at a coarse interval, because each measurement wakes an idle process.
  collectDefaultMetrics({ register: registry, eventLoopMonitoringPrecision: LOOP_SAMPLE_MS });
  const metric: AddMetric = (name, help, read) => addMetric(registry, `talus_${name}`, help, read);
  const slots = (): Node['replicas']['all'] => node.replicas.all;
  const sum = (getValue: (slot: ReturnType<Node['replicas']['get']> & object) => number): number =>
    [...slots()].reduce((total, slot) => total + getValue(slot), 0);
  metric('replicas', 'Number of replicas on this node', () => sum(() => 1));
  metric('slots_led', 'Number of slots that this node leads', () => sum((slot) => (slot.isLeader ? 1 : 0)));
  metric('slots_asleep', 'Number of quiesced replicas, which are idle and run no timers', () =>
    sum((slot) => (slot.status.quiesced ? 1 : 0)),
  );
  metric('keys', 'Number of keys in the replicas on this node', () => sum((slot) => slot.state.keys));
  metric('pool_bytes', 'Bytes of data and scan index in the buffer pool', () =>
    sum((slot) => slot.state.poolBytes),
  );
  metric(
    'reclaiming',
    'Number of replicas that may have pages of deleted keys awaiting garbage collection',
    () => sum((slot) => (slot.state.pages.mayHaveGarbage ? 1 : 0)),
  );
  electionMetric(metric, node);
  healthMetrics(metric, node);
  clockMetrics(metric, node);
  poolMetrics(metric, node);
  memoryMetrics(registry, node);
  registerLimitMetrics(registry, node);
  metric(
    'requests_outstanding',
    'Number of requests in progress in local replicas, excluding blocked clients',
    () => sum((slot) => slot.requests.outstanding),
  );
  storageMetrics(metric, node);
  engineMetrics(metric, node);
  backpressureMetrics(metric, node);
  transactionMetrics(metric, node);
  peerMetrics(metric, stats);
  metric('disk_low', '1 if free disk space is low, otherwise 0', () => (node.replicas.diskLow ? 1 : 0));
  addJobMetrics(registry, () => node.runtime.env.jobs);
  addMaintenanceMetrics(registry, maintenance);
  metric('clients', 'Number of client connections', () => stats.connections());
  metric('requests_total', 'Number of client requests received', () => stats.counters().requests);
  snapshotMetrics(metric, node);
  lostWriteMetrics(metric, node);
  verifyMetrics(metric, node);
  commandMetrics(registry, () => node.view.commandStats);
  metric('topology_epoch', 'Epoch of the topology that this node uses', () => node.topology().epoch);
  metric('placement_up', '1 if the placement manager is reachable and has a leader, otherwise 0', () =>
    node.placementUp && !node.placement?.isLeaderless ? 1 : 0,
  );
  return registry;
}

function storageMetrics(metric: AddMetric, node: Node): void {
  metric(
    'dirty_bytes',
    'Bytes of changes not yet checkpointed to the storage engine',
    () => node.checkpointer.dirtyBytes,
  );
  metric('binlog_bytes', 'Size of the binlog in bytes', () => node.binlog.sizeBytes);
  const binlog = (): Node['binlog']['stats'] => node.binlog.stats;
  metric('binlog_batches_total', 'Number of batches written to the binlog', () => binlog().batches);
  metric(
    'binlog_records_total',
    'Number of records of all kinds written to the binlog',
    () => binlog().records,
  );
  metric('binlog_entries_total', 'Number of Raft entries written to the binlog', () => binlog().entries);
  metric('binlog_written_bytes_total', 'Bytes written to the binlog', () => binlog().bytes);
}

function engineMetrics(metric: AddMetric, node: Node): void {
  const stats = (): ReturnType<typeof engineStats> => engineStats(node);
  metric(
    'engine_table_bytes',
    "Size of LevelDB's table files, rounded to MiB for each level",
    () => stats().tableBytes,
  );
  metric('engine_level0_files', "Number of table files in LevelDB's level 0", () => stats().level0Files);
  metric(
    'engine_compaction_debt_bytes',
    "Bytes by which LevelDB's levels exceed their target sizes",
    () => stats().compactionDebtBytes,
  );
  metric(
    'garbage_bytes',
    'Estimated bytes of flushed data, unused pages and dead values that await garbage collection',
    () => node.checkpointer.garbageBytes,
  );
  metric('value_log_bytes', 'Size of the value log in bytes', () => stats().valueLogBytes);
  metric(
    'value_log_garbage_bytes',
    'Estimated bytes of overwritten and deleted values in the value log',
    () => stats().garbageBytes,
  );
  metric(
    'value_log_collected_bytes_total',
    'Total size of the value log files deleted by garbage collection',
    () => stats().collectedBytes,
  );
}

function backpressureMetrics(metric: AddMetric, node: Node): void {
  metric(
    'write_pressure',
    'Highest write pressure of any replica on this node, from 0 (no throttling) to 1 (maximum throttling)',
    () => node.checkpointer.highestWritePressure,
  );
  metric(
    'write_delays_total',
    'Number of times that a leader on this node delayed writes because of write pressure',
    () => node.replicas.stats.writeDelays,
  );
  metric(
    'write_delay_seconds_total',
    'Total time that leaders on this node spent delaying writes, summed over all slots',
    () => node.replicas.stats.writeDelayMs / 1000,
  );
  metric(
    'write_stalls_total',
    'Number of times that a replica stopped applying entries to wait for a checkpoint',
    () => node.checkpointer.writeStalls,
  );
}

function transactionMetrics(metric: AddMetric, node: Node): void {
  metric(
    'cross_slot_transactions_total',
    'Number of cross-slot transactions that this node coordinated',
    () => node.replicas.stats.crossSlotTxns,
  );
  metric(
    'cross_slot_retries_total',
    'Number of times that cross-slot transactions ran again, because keys had changed or needed further locks',
    () => node.replicas.stats.crossSlotRetries,
  );
  metric(
    'lock_waits_total',
    "Number of requests that waited on this node for a cross-slot transaction's locks",
    () => node.replicas.stats.lockWaits,
  );
}

function peerMetrics(metric: AddMetric, stats: ProcessStats): void {
  metric('peer_messages_sent_total', 'Number of gRPC messages sent to peers', () => stats.sent().messages);
  metric('peer_frames_sent_total', 'Number of frames sent to peers', () => stats.sent().frames);
  metric('peer_sent_bytes_total', 'Bytes sent to peers', () => stats.sent().bytes);
}

function snapshotMetrics(metric: AddMetric, node: Node): void {
  const snapshots = (): Node['snapshots']['stats'] => node.snapshots.stats;
  metric(
    'snapshots_active',
    'Number of incoming and outgoing snapshots that are in progress or queued',
    () => node.snapshots.active,
  );
  metric(
    'snapshots_sent_total',
    'Number of snapshots that were sent to a peer and installed',
    () => snapshots().sent,
  );
  metric(
    'snapshots_received_total',
    'Number of snapshots installed on this node',
    () => snapshots().received,
  );
  metric(
    'snapshots_failed_total',
    'Number of incoming and outgoing snapshots that failed',
    () => snapshots().failed,
  );
  metric('snapshot_sent_bytes_total', 'Bytes sent in snapshots that have ended', () => snapshots().sentBytes);
  metric(
    'snapshot_received_bytes_total',
    'Bytes received in snapshots that have ended',
    () => snapshots().receivedBytes,
  );
}

/**
 * Counts only elections that replace a failed leader. A new group's first election and a planned leadership
 * transfer need no attention.
 */
function electionMetric(metric: AddMetric, node: Node): void {
  const help =
    'Number of elections that this node won after a leader failed, restarted or became unreachable';
  metric('elections_total', help, () => node.replicas.stats.elections);
}

function healthMetrics(metric: AddMetric, node: Node): void {
  metric(
    'replicas_damaged',
    'Number of replicas that are quarantined or degraded because of corruption',
    () => node.replicas.corrupt.size + node.replicas.degraded.members.length,
  );
  const largest = (field: 'lagMs' | 'lagEntries'): number =>
    node.health.lags.reduce((max, lag) => Math.max(max, lag[field]), 0);
  metric(
    'peers_unreachable',
    'Number of nodes that this node has been unable to reach for 3 seconds or more',
    () => node.health.unreachableNodeIds.length,
  );
  metric(
    'manager_ports_unreachable',
    'Number of reachable nodes that store the PM metadata, but whose manager port does not accept connections from this node',
    () => node.health.blockedManagerNodeIds.length,
  );
  metric(
    'replication_lag_seconds',
    'Age of the oldest log entry that a voter is missing, across the slots that this node leads',
    () => largest('lagMs') / 1000,
  );
  metric(
    'replication_lag_entries',
    'Largest number of log entries that a voter is missing, across the slots that this node leads',
    () => largest('lagEntries'),
  );
  metric(
    'slots_unavailable',
    'Number of slots, excluding that of the built-in PM, that have no leader or no quorum that this node can reach',
    () => node.readiness.countUnavailableSlots(),
  );
  metric('ready', '1 if /readyz reports that the node is ready, otherwise 0', () =>
    node.readiness.reasons().length === 0 ? 1 : 0,
  );
}

function clockMetrics(metric: AddMetric, node: Node): void {
  const offsetOf = (timeMs: number): number => Math.round(node.clusterClock.offsetOf(timeMs)) / 1000;
  metric(
    'clock_offset_seconds',
    "Offset of this node's clock from the majority of the cluster's clocks; positive if it is ahead",
    () => offsetOf(node.wallMs()),
  );
  metric(
    'slot_time_offset_seconds',
    "Largest offset between a slot's clock and the majority of the cluster's clocks, across the slots that this node leads",
    () =>
      [...node.replicas.all]
        .map((slot) => (slot.isLeader ? offsetOf(slot.clock.nowMs()) : 0))
        .reduce((max, offset) => (Math.abs(offset) > Math.abs(max) ? offset : max), 0),
  );
}

function poolMetrics(metric: AddMetric, node: Node): void {
  const stats = (): PoolStats => node.replicas.stats;
  metric(
    'pool_faults_total',
    'Number of page faults that required a load from the storage engine',
    () => stats().faults,
  );
  metric('pool_key_reads_total', 'Number of keys that read commands accessed', () => keysRead(stats()));
  metric(
    'pool_key_misses_total',
    'Number of keys that read commands had to load from the storage engine',
    () => stats().keysFaulted,
  );
  metric(
    'pool_reruns_most',
    'Largest number of times that one command was rerun after page faults',
    () => stats().maxRetries,
  );
  metric(
    'pool_records_loaded_total',
    'Number of records loaded from the storage engine',
    () => stats().recordsLoaded,
  );
  metric(
    'pool_pages_loaded_total',
    'Number of pages loaded from the storage engine',
    () => stats().pagesLoaded,
  );
  metric(
    'pool_records_evicted_total',
    'Number of records evicted from the buffer pool',
    () => stats().recordsEvicted,
  );
  metric(
    'evicted_keys_total',
    'Number of keys evicted from the slots that this node leads',
    () => stats().keysEvicted,
  );
  metric(
    'pool_pages_evicted_total',
    'Number of pages evicted from the buffer pool',
    () => stats().pagesEvicted,
  );
  metric(
    'reads_refused_total',
    'Number of reads rejected because they would load too much data',
    () => stats().readsRejected,
  );
}

function memoryMetrics(registry: Registry, node: Node): void {
  const metric = (name: string, field: 'usedBytes' | 'limitBytes' | 'rejections', help: string): void =>
    addLabeledMetric(registry, `talus_memory_${name}`, help, ['account', 'parent'], () =>
      node.router.env.memory
        .list()
        .map((status) => [{ account: status.name, parent: status.parent }, status[field]]),
    );
  metric('used_bytes', 'usedBytes', 'Memory in each account, including its children');
  metric('limit_bytes', 'limitBytes', 'Limit of each memory account, or 0 if only its parent limits it');
  metric(
    'rejections_total',
    'rejections',
    'Requests rejected and clients disconnected by each memory account',
  );
}

function verifyMetrics(metric: AddMetric, node: Node): void {
  metric(
    'verify_bytes_total',
    'Bytes that the consistency check hashed on this node',
    () => node.checker.digests.bytes,
  );
  metric(
    'verify_passes_total',
    'Number of slot consistency checks that this node completed as leader',
    () => node.checker.stats.passes,
  );
  metric(
    'verify_mismatches_total',
    'Number of mismatches between replicas that this node found as leader',
    () => node.checker.stats.mismatches,
  );
  metric(
    'verify_unresolved',
    'Number of replicas on this node that failed a consistency check in which no majority of replicas had matching data',
    () => node.checker.mismatches.filter(({ hasMajority }) => !hasMajority).length,
  );
}

function lostWriteMetrics(metric: AddMetric, node: Node): void {
  const { lostWriteStats } = node.replicas;
  metric(
    'async_rollbacks_total',
    'Number of times that a replica of an async table was rolled back to a checkpoint',
    () => lostWriteStats.rollbacks,
  );
  metric(
    'async_writes_cut_total',
    'Number of writes to async tables that this node accepted as leader and that were then lost',
    () => lostWriteStats.writes,
  );
  metric(
    'async_keys_cut_total',
    'Number of keys affected by lost writes to async tables',
    () => lostWriteStats.keys,
  );
  metric(
    'async_writes_in_doubt_total',
    'Number of writes to async tables whose outcome is unknown',
    () => lostWriteStats.doubtfulWrites,
  );
}
