/**
 * Builds the dashboard's Overview page from the metadata of the placement manager (PM) and the nodes'
 * reports: health warnings (called risks), current load, nodes, tables, operations, and charts of the last
 * hour.
 */

import type { Activity, ProcessState, StorageActivity } from '../../cluster/activity.js';
import { userTables } from '../../cluster/manager-table.js';
import { evictionPolicyOf } from '../../cluster/table-limit.js';
import type { NodeInfo, TableInfo } from '../../cluster/topology.js';
import type { AdminNode } from '../../rpc/admin/admin-wire.js';
import { hostPort } from '../../rpc/security/credentials.js';
import { plural } from '../../util/plural.js';
import { HealthView } from '../health/health-view.js';
import { missingReplicas } from '../health/risks.js';
import type { Manager } from '../manager.js';
import type { State } from '../model.js';
import { operationView } from '../operations/views.js';
import { targetReplicaCount } from '../replicas/replica-count.js';
import { nodeViews } from '../services/views.js';
import { type ActivityHistory, stepAt } from './history.js';
import { LatencyHistogram } from './latency-histogram.js';
import { STEP_MS, STEPS } from './time-series.js';
import type { Chart, ClusterLoad, NodeLoad, NodeRow, NodeStorage, Overview, TableRow } from './wire.js';

export interface ClockReading {
  readonly monotonicMs: number;
  readonly wallMs: number;
}

export type NodeReport = Activity & { readonly process: ProcessState };

/** Maximum number of nodes in the chart. The nodes with the lowest IDs are included. */
const CHARTED_NODES_MAX = 100;
const TOP_COMMANDS_MAX = 6;
/** Sorts node-2 before node-10. */
const BY_NAME = new Intl.Collator('en', { numeric: true });

/**
 * Builds the overview. Charts have one value per step, a numbered interval of `STEP_MS`. `since` is the first
 * step that the browser does not have yet.
 */
export function buildOverview(
  manager: Manager,
  history: ActivityHistory,
  now: ClockReading,
  since: number,
): Overview {
  const state = manager.state();
  const reports = recentReports(manager, history, now);
  const health = new HealthView(manager.nodeRegistry);
  return {
    atMs: now.wallMs,
    clusterId: state.cluster.clusterId,
    risks: [...manager.risks(), ...lowDiskRisks(state.nodes, reports), ...clusterErrorRisks(history, now)],
    backup: manager.backupState(),
    now: summarizeReports([...reports.values()]),
    nodes: nodeViews(state, manager.nodeRegistry)
      .map((node) => nodeRow(node, reports.get(node.nodeId)))
      .sort((a, b) => BY_NAME.compare(a.name, b.name) || a.nodeId - b.nodeId),
    tables: userTables(state.tables).map((table) => tableRow(table, health)),
    operations: listOperations(state, manager),
    chart: buildChart(history, state, now, since),
  };
}

/** Returns the recent report of each live node, by node ID. */
export function recentReports(
  manager: Manager,
  history: Pick<ActivityHistory, 'recentReport'>,
  now: Pick<ClockReading, 'monotonicMs'>,
): ReadonlyMap<number, NodeReport> {
  return new Map(
    manager.state().nodes.flatMap(({ nodeId }) => {
      const activity = history.recentReport(nodeId, now.monotonicMs);
      return activity && manager.nodeRegistry.isAlive(nodeId) ? [[nodeId, activity] as const] : [];
    }),
  );
}

function lowDiskRisks(
  nodes: readonly NodeInfo[],
  reports: ReadonlyMap<number, NodeReport>,
): Overview['risks'] {
  return nodes.flatMap(({ nodeId, name }) => {
    const process = reports.get(nodeId)?.process;
    if (process?.diskLow !== true) return [];
    const free = `${Math.round(process.diskFreeBytes / 2 ** 20)} MiB free`;
    const text = `${name} (${nodeId}): disk is nearly full, ${free}; a slot will reject writes once at least half of its nodes are low on space`;
    return [{ kind: 'disk-low', text }];
  });
}

/**
 * Error codes that indicate a problem in the cluster rather than in a client, with the text that follows "N
 * commands" in the warning.
 */
const CLUSTER_ERRORS: Readonly<Record<string, string>> = {
  CLUSTERDOWN: 'rejected because the slot had no leader',
  MISCONF: 'rejected because disks are nearly full',
  UNCERTAIN: 'may or may not have been executed',
};
/**
 * Number of one-minute buckets in which errors are counted. This includes the current minute, which may have
 * only just started.
 */
const ERROR_WINDOW_MINUTES = 2;

function clusterErrorRisks(history: ActivityHistory, { monotonicMs }: ClockReading): Overview['risks'] {
  const { errors } = history.commands.totals(monotonicMs, ERROR_WINDOW_MINUTES);
  return errors.flatMap(([code, count]) => {
    const description = CLUSTER_ERRORS[code];
    return description === undefined
      ? []
      : [
          {
            kind: 'errors',
            text: `${plural(count, 'command')} ${description} (${code}) in the last ${ERROR_WINDOW_MINUTES} minutes`,
          },
        ];
  });
}

export function perSecond(count: number, spanMs: number): number {
  return (count * 1000) / Math.max(1, spanMs);
}

export function commandRate({ commands, spanMs }: Activity, counter: 'calls' | 'failed'): number {
  return perSecond(
    commands.reduce((sum, command) => sum + command[counter], 0),
    spanMs,
  );
}

export function summarizeReports(reports: readonly NodeReport[]): ClusterLoad {
  const latencies = new LatencyHistogram();
  const commands = new Map<string, number>();
  for (const { commands: commandStats, spanMs } of reports)
    for (const command of commandStats) {
      latencies.add(command);
      commands.set(command.name, (commands.get(command.name) ?? 0) + perSecond(command.calls, spanMs));
    }
  const sum = (select: (activity: NodeReport) => number): number =>
    reports.reduce((total, report) => total + select(report), 0);
  return {
    callsPerSecond: sum((activity) => commandRate(activity, 'calls')),
    failedPerSecond: sum((activity) => commandRate(activity, 'failed')),
    p50: latencies.percentile(50),
    p99: latencies.percentile(99),
    clients: sum(({ process }) => process.clients),
    commands: [...commands]
      .map(([name, rate]) => ({ name, perSecond: rate }))
      .sort((a, b) => b.perSecond - a.perSecond)
      .slice(0, TOP_COMMANDS_MAX),
  };
}

function nodeRow(node: AdminNode, report: NodeReport | undefined): NodeRow {
  return {
    nodeId: node.nodeId,
    name: node.name,
    address: hostPort(node.host, node.respPort),
    zone: node.zone,
    machine: node.machine ?? '',
    state: nodeState(node),
    version: node.version ?? '',
    certificateEndsMs: node.certificateEndsMs ?? 0,
    leads: node.leaders,
    copies: node.slots ?? 0,
    ...(report && { now: nodeStats(report) }),
  };
}

function nodeState({ alive, disconnected, draining }: AdminNode): NodeRow['state'] {
  if (!alive) return disconnected ? 'disconnected' : 'down';
  return draining ? 'draining' : 'up';
}

function nodeStats(report: NodeReport): NodeLoad {
  const { memoryBytes, clients, diskFreeBytes, diskBytes, waitsFor, loopBusyMs, cpuMs } = report.process;
  return {
    callsPerSecond: commandRate(report, 'calls'),
    busy: Math.round(perSecond(loopBusyMs, report.spanMs)),
    cpu: Math.round(perSecond(cpuMs, report.spanMs)),
    ...{ memoryBytes, clients, diskFreeBytes, diskBytes, waitsFor },
    jobs: report.process.jobs ?? [],
    accounts: report.process.accounts ?? [],
    ...(report.process.storage && { storage: nodeStorage(report.process.storage, report.spanMs) }),
  };
}

function nodeStorage(storage: StorageActivity, spanMs: number): NodeStorage {
  const { writePressurePerMille, writeDelayMs, writeStalls, keysRead, keysFaulted, ...sizes } = storage;
  return {
    ...sizes,
    writePressure: writePressurePerMille,
    writeDelay: Math.round(perSecond(writeDelayMs, spanMs)),
    writeStallsPerSecond: perSecond(writeStalls, spanMs),
    ...(keysRead > 0 && { hitRate: Math.round(1000 * Math.max(0, 1 - keysFaulted / keysRead)) }),
  };
}

function tableRow(table: TableInfo, health: HealthView): TableRow {
  const leaders = table.groups.map((group) => health.leaderOf(group.groupId));
  const changing = table.groups.filter((group) =>
    missingReplicas(group, health).some(
      ({ missingReason }) => missingReason === 'is still receiving its replica',
    ),
  );
  return {
    name: table.name,
    slots: table.slots,
    replicas: table.replicas,
    replicasWanted: targetReplicaCount(table),
    mode: table.mode,
    passwords: table.passwordHash === undefined ? 0 : table.olderPasswordHash === undefined ? 1 : 2,
    keys: leaders.reduce((sum, leader) => sum + (leader?.report.keys ?? 0), 0),
    leaderless: leaders.filter((leader) => leader === undefined).length,
    changing: changing.length,
    sizeLimitBytes: table.sizeLimitBytes ?? 0,
    evictionPolicy: evictionPolicyOf(table),
  };
}

/** Returns the operations, newest first. */
function listOperations(state: State, { operations }: Manager): Overview['operations'] {
  const views = state.operations.map((operation) =>
    operationView(state, operation, operations.remainingWork(operation)),
  );
  return views.reverse();
}

function buildChart(history: ActivityHistory, { nodes }: State, now: ClockReading, since: number): Chart {
  // Exclude the current step, which is not complete yet.
  const end = stepAt(now.monotonicMs);
  const first = Math.min(end, Math.max(since, end - STEPS + 1, 0));
  history.latency.flush(end);
  const rates = (series: ActivityHistory['calls']): number[] =>
    series.between(first, end).map((count) => roundRate(perSecond(count, STEP_MS)));
  const charted = nodes.slice(0, CHARTED_NODES_MAX).flatMap(({ nodeId }) => {
    const busy = history.utilizationOf(nodeId);
    return busy === undefined ? [] : [[nodeId, busy.between(first, end).map(Math.round)] as const];
  });
  return {
    stepMs: STEP_MS,
    first,
    endMs: now.wallMs - (now.monotonicMs - end * STEP_MS),
    callsPerSecond: rates(history.calls),
    failedPerSecond: rates(history.failed),
    p50: history.latency.p50.between(first, end),
    p99: history.latency.p99.between(first, end),
    busy: Object.fromEntries(charted),
  };
}

/** Rounds a rate to keep the JSON short. */
function roundRate(value: number): number {
  return value < 100 ? Math.round(value * 10) / 10 : Math.round(value);
}
