/**
 * The node's Prometheus metrics. They are read from the node when scraped, so that nothing is counted twice on the hot path. A name that ends in
 * `_total` is a counter, any other a gauge.
 */
import { Counter, collectDefaultMetrics, Gauge, Registry } from 'prom-client';
import type { PoolStats } from '../../slot/state/pool/pool-stats.js';
import type { Node } from '../node.js';
import { commandMetrics } from '../stats/command-metrics.js';
import type { ProcessStats } from '../stats/process-stats.js';

const LOOP_SAMPLE_MS = 20;

type AddMetric = (name: string, help: string, read: () => number) => void;

export function nodeMetrics(node: Node, stats: ProcessStats): Registry {
  const registry = new Registry();
  // Interval at which the event loop's lag is measured: each measurement wakes an idle process.
  collectDefaultMetrics({ register: registry, eventLoopMonitoringPrecision: LOOP_SAMPLE_MS });
  const metric: AddMetric = (name, help, read) => {
    const options = { name: `talus_${name}`, help, registers: [registry] };
    if (name.endsWith('_total')) new Counter({ ...options, collect: collectCounter });
    else new Gauge({ ...options, collect: collectGauge });
    function collectCounter(this: Counter): void {
      this.reset();
      this.inc(read());
    }
    function collectGauge(this: Gauge): void {
      this.set(read());
    }
  };
  const slots = (): Node['replicas']['all'] => node.replicas.all;
  const sum = (valueOf: (slot: ReturnType<Node['replicas']['get']> & object) => number): number =>
    [...slots()].reduce((total, slot) => total + valueOf(slot), 0);
  metric('replicas', 'Replicas on this node', () => sum(() => 1));
  metric('replicas_damaged', 'Replicas that are damaged and stay shut', () => node.replicas.corrupt.size);
  metric('slots_led', 'Slots that this node leads', () => sum((slot) => (slot.isLeader ? 1 : 0)));
  metric('slots_asleep', 'Replicas of idle slots, for which no timer runs', () =>
    sum((slot) => (slot.status.quiesced ? 1 : 0)),
  );
  metric('keys', 'Keys of the replicas on this node', () => sum((slot) => slot.state.keys));
  metric('pool_bytes', 'Data and names in memory', () => sum((slot) => slot.state.poolBytes));
  metric('reclaiming', 'Replicas that may have pages of keys that are gone left to remove', () =>
    sum((slot) => (slot.state.pages.mayHaveGarbage ? 1 : 0)),
  );
  electionMetric(metric, node);
  healthMetrics(metric, node);
  clockMetrics(metric, node);
  poolMetrics(metric, node);
  metric('requests_outstanding', 'Requests taken and not answered', () =>
    sum((slot) => slot.requests.outstanding),
  );
  metric('dirty_bytes', 'Records not yet in the engine', () => node.checkpointer.dirtyBytes);
  metric('binlog_bytes', 'Size of the binlog', () => node.binlog.sizeBytes);
  const binlog = (): Node['binlog']['stats'] => node.binlog.stats;
  metric('binlog_batches_total', 'Batches, each one write and one sync', () => binlog().batches);
  metric('binlog_records_total', 'Records of all kinds in them', () => binlog().records);
  metric('binlog_entries_total', 'Raft entries in them', () => binlog().entries);
  metric('binlog_written_bytes_total', 'Bytes of them', () => binlog().bytes);
  metric('peer_messages_sent_total', 'gRPC messages sent to peers', () => stats.sent().messages);
  metric('peer_frames_sent_total', 'Frames in them', () => stats.sent().frames);
  metric('peer_sent_bytes_total', 'Bytes of them', () => stats.sent().bytes);
  metric('disk_low', '1 while the disk has little room', () => (node.replicas.diskLow ? 1 : 0));
  metric('clients', 'Client connections', () => stats.connections());
  metric('requests_total', 'Requests since the start', () => stats.counters().requests);
  snapshotMetrics(metric, node);
  lostWriteMetrics(metric, node);
  verifyMetrics(metric, node);
  commandMetrics(registry, () => node.view.commandStats);
  metric('topology_epoch', 'Epoch of the topology in use', () => node.topology().epoch);
  metric('placement_up', '1 while the placement manager is reachable', () => (node.placementUp ? 1 : 0));
  return registry;
}

function snapshotMetrics(metric: AddMetric, node: Node): void {
  const snapshots = (): Node['snapshots']['stats'] => node.snapshots.stats;
  metric('snapshots_active', 'Snapshots under way or waiting, both ways', () => node.snapshots.active);
  metric('snapshots_sent_total', 'Snapshots that a peer installed', () => snapshots().sent);
  metric('snapshots_received_total', 'Snapshots installed here', () => snapshots().received);
  metric('snapshots_failed_total', 'Snapshots that failed, both ways', () => snapshots().failed);
  metric('snapshot_sent_bytes_total', 'Bytes of snapshots sent', () => snapshots().sentBytes);
  metric('snapshot_received_bytes_total', 'Bytes of snapshots received', () => snapshots().receivedBytes);
}

/** Counts only elections that replace a lost leader: a new group's first election and a planned handover need no attention. */
function electionMetric(metric: AddMetric, node: Node): void {
  const help = 'Leaders elected here in place of one that was lost';
  metric('elections_total', help, () => node.replicas.stats.elections);
}

function healthMetrics(metric: AddMetric, node: Node): void {
  const largest = (field: 'lagMs' | 'lagEntries'): number =>
    node.health.lags.reduce((max, lag) => Math.max(max, lag[field]), 0);
  metric(
    'peers_unreachable',
    'Other nodes that this node has been unable to reach for 3 seconds or more',
    () => node.health.unreachableNodeIds.length,
  );
  metric(
    'manager_ports_unreachable',
    'Reachable nodes whose manager port does not accept connections from this node',
    () => node.health.blockedManagerNodeIds.length,
  );
  metric(
    'replication_lag_seconds',
    'Age of the oldest log entry that a voter lacks, in the slots that this node leads',
    () => largest('lagMs') / 1000,
  );
  metric('replication_lag_entries', 'Most log entries that such a voter lacks', () => largest('lagEntries'));
  metric('ready', '1 while /readyz reports that the node is ready', () =>
    node.readiness.reasons().length === 0 ? 1 : 0,
  );
}

function clockMetrics(metric: AddMetric, node: Node): void {
  const offsetOf = (timeMs: number): number => Math.round(node.clusterClock.offsetOf(timeMs)) / 1000;
  metric('clock_offset_seconds', "How far this machine's clock is ahead of most machines' clocks", () =>
    offsetOf(node.wallMs()),
  );
  metric('slot_time_offset_seconds', 'The same for the time of the slot led here that is furthest off', () =>
    [...node.replicas.all]
      .map((slot) => (slot.isLeader ? offsetOf(slot.clock.nowMs()) : 0))
      .reduce((max, offset) => (Math.abs(offset) > Math.abs(max) ? offset : max), 0),
  );
}

function poolMetrics(metric: AddMetric, node: Node): void {
  const stats = (): PoolStats => node.replicas.stats;
  metric(
    'pool_faults_total',
    'Runs that lacked something in memory, each time they did',
    () => stats().faults,
  );
  metric('pool_reruns_most', 'Most times that one run was begun again', () => stats().maxRetries);
  metric('pool_records_loaded_total', 'Records read from the engine', () => stats().recordsLoaded);
  metric('pool_pages_loaded_total', 'Pages read from the engine', () => stats().pagesLoaded);
  metric('pool_records_evicted_total', 'Records dropped from memory', () => stats().recordsEvicted);
  metric('pool_pages_evicted_total', 'Pages dropped from memory', () => stats().pagesEvicted);
  metric('reads_refused_total', 'Reads whose reply would be too large', () => stats().readsRejected);
}

function verifyMetrics(metric: AddMetric, node: Node): void {
  metric(
    'verify_bytes_total',
    'Bytes that the consistency check hashed on this node',
    () => node.checker.digests.bytes,
  );
  metric(
    'verify_passes_total',
    'Slots that this node finished checking as their leader',
    () => node.checker.stats.passes,
  );
  metric(
    'verify_mismatches_total',
    'Mismatches that this node found as a leader',
    () => node.checker.stats.mismatches,
  );
  metric(
    'verify_unresolved',
    'Replicas on this node whose slot has diverged without a majority that agrees',
    () => node.checker.mismatches.filter(({ hasMajority }) => !hasMajority).length,
  );
}

function lostWriteMetrics(metric: AddMetric, node: Node): void {
  const { lostWriteStats } = node.replicas;
  metric(
    'async_rollbacks_total',
    'Replicas of async tables that went back to a checkpoint',
    () => lostWriteStats.rollbacks,
  );
  metric(
    'async_writes_cut_total',
    'Writes of async tables lost with this leader',
    () => lostWriteStats.writes,
  );
  metric('async_keys_cut_total', 'Keys that those writes named', () => lostWriteStats.keys);
  metric(
    'async_writes_in_doubt_total',
    'Writes of async tables of unknown fate',
    () => lostWriteStats.doubtfulWrites,
  );
}
