/**
 * What the board's first page shows: what is at risk, what the cluster does now, its nodes, tables and operations, and the last hour. Pure
 * reads of what PM knows.
 */

import type { Activity, ProcessState } from '../../cluster/activity.js';
import { userTables } from '../../cluster/manager-table.js';
import type { NodeInfo, TableInfo } from '../../cluster/topology.js';
import type { AdminNode } from '../../rpc/admin/admin-wire.js';
import { hostPort } from '../../rpc/security/credentials.js';
import { HealthView } from '../health/health-view.js';
import { missingCopies } from '../health/risks.js';
import type { Manager } from '../manager.js';
import type { State } from '../model.js';
import { operationView } from '../operations/views.js';
import { wantedCopies } from '../replicas/replica-count.js';
import { nodeViews } from '../services/views.js';
import { type History, stepOf } from './history.js';
import { Latencies } from './latency-histogram.js';
import { STEP_MS, STEPS } from './time-series.js';
import type { Chart, NodePresent, NodeRow, Overview, Present, TableRow } from './wire.js';

export interface Moment {
  readonly monotonicMs: number;
  readonly wallMs: number;
}

export type Reported = Activity & { readonly process: ProcessState };

/** The chart shows at most this many nodes, those with the lowest ids. */
const CHARTED_NODES_MAX = 100;
const COMMANDS_SHOWN = 6;
/** Sorts node-2 before node-10. */
const BY_NAME = new Intl.Collator('en', { numeric: true });

/** `since` is the first step that the page doesn't have yet. */
export function overviewOf(manager: Manager, history: History, now: Moment, since: number): Overview {
  const state = manager.state();
  const reported = recentReports(manager, history, now);
  const health = new HealthView(manager.nodeRegistry);
  return {
    atMs: now.wallMs,
    clusterId: state.cluster.clusterId,
    risks: [...manager.risks(), ...fullDisks(state.nodes, reported), ...brokenPromises(history, now)],
    now: presentOf([...reported.values()]),
    nodes: nodeViews(state, manager.nodeRegistry)
      .map((node) => nodeRow(node, reported.get(node.nodeId)))
      .sort((a, b) => BY_NAME.compare(a.name, b.name) || a.nodeId - b.nodeId),
    tables: userTables(state.tables).map((table) => tableRow(table, health)),
    operations: operationsOf(state, manager),
    chart: chartOf(history, state, now, since),
  };
}

/** Recent reports by node, of the nodes that are alive. */
export function recentReports(
  manager: Manager,
  history: Pick<History, 'present'>,
  now: Pick<Moment, 'monotonicMs'>,
): ReadonlyMap<number, Reported> {
  return new Map(
    manager.state().nodes.flatMap(({ nodeId }) => {
      const activity = history.present(nodeId, now.monotonicMs);
      return activity && manager.nodeRegistry.isAlive(nodeId) ? [[nodeId, activity] as const] : [];
    }),
  );
}

function fullDisks(nodes: readonly NodeInfo[], reported: ReadonlyMap<number, Reported>): Overview['risks'] {
  return nodes.flatMap(({ nodeId, name }) => {
    const process = reported.get(nodeId)?.process;
    if (process?.diskLow !== true) return [];
    const free = `${Math.round(process.diskFreeBytes / 2 ** 20)} MiB free`;
    const text = `${name} (${nodeId}): its disk is nearly full, ${free}; writes are refused once a majority's are`;
    return [{ kind: 'disk-low', text }];
  });
}

/** Errors that are the cluster's fault and no client's. */
const BROKEN_PROMISES: Readonly<Record<string, string>> = {
  CLUSTERDOWN: 'commands were refused, because their slot had no leader',
  MISCONF: 'writes were refused, because disks are nearly full',
  UNCERTAIN: 'commands may or may not have been executed',
};
/** Minutes that are counted, with the present one, which may just have begun. */
const BROKEN_MINUTES = 2;

function brokenPromises(history: History, { monotonicMs }: Moment): Overview['risks'] {
  const { errors } = history.commands.totals(monotonicMs, BROKEN_MINUTES);
  return errors.flatMap(([code, count]) => {
    const what = BROKEN_PROMISES[code];
    return what === undefined
      ? []
      : [{ kind: 'errors', text: `in the last minutes ${count} ${what} (${code})` }];
  });
}

export function perSecond(count: number, spanMs: number): number {
  return (count * 1000) / Math.max(1, spanMs);
}

export function callsOf({ commands, spanMs }: Activity, figure: 'calls' | 'failed'): number {
  return perSecond(
    commands.reduce((sum, command) => sum + command[figure], 0),
    spanMs,
  );
}

export function presentOf(reported: readonly Reported[]): Present {
  const latencies = new Latencies();
  const commands = new Map<string, number>();
  for (const { commands: called, spanMs } of reported)
    for (const command of called) {
      latencies.add(command);
      commands.set(command.name, (commands.get(command.name) ?? 0) + perSecond(command.calls, spanMs));
    }
  const sum = (of: (activity: Reported) => number): number =>
    reported.reduce((total, one) => total + of(one), 0);
  return {
    callsPerSecond: sum((activity) => callsOf(activity, 'calls')),
    failedPerSecond: sum((activity) => callsOf(activity, 'failed')),
    p50: latencies.percentile(50),
    p99: latencies.percentile(99),
    clients: sum(({ process }) => process.clients),
    commands: [...commands]
      .map(([name, rate]) => ({ name, perSecond: rate }))
      .sort((a, b) => b.perSecond - a.perSecond)
      .slice(0, COMMANDS_SHOWN),
  };
}

function nodeRow(node: AdminNode, reported: Reported | undefined): NodeRow {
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
    ...(reported && { now: nodePresent(reported) }),
  };
}

function nodeState({ alive, disconnected, draining }: AdminNode): NodeRow['state'] {
  if (!alive) return disconnected ? 'disconnected' : 'down';
  return draining ? 'draining' : 'up';
}

function nodePresent(reported: Reported): NodePresent {
  const { memoryBytes, clients, diskFreeBytes, diskBytes, waitsFor, loopBusyMs, cpuMs } = reported.process;
  return {
    callsPerSecond: callsOf(reported, 'calls'),
    busy: Math.round(perSecond(loopBusyMs, reported.spanMs)),
    cpu: Math.round(perSecond(cpuMs, reported.spanMs)),
    ...{ memoryBytes, clients, diskFreeBytes, diskBytes, waitsFor },
  };
}

function tableRow(table: TableInfo, health: HealthView): TableRow {
  const leaders = table.groups.map((group) => health.leaderOf(group.groupId));
  const changing = table.groups.filter((group) =>
    missingCopies(group, health).some(({ lack }) => lack === 'gets its copy'),
  );
  return {
    name: table.name,
    slots: table.slots,
    replicas: table.replicas,
    replicasWanted: wantedCopies(table),
    mode: table.mode,
    passwords: table.passwordHash === undefined ? 0 : table.olderPasswordHash === undefined ? 1 : 2,
    keys: leaders.reduce((sum, leader) => sum + (leader?.report.keys ?? 0), 0),
    leaderless: leaders.filter((leader) => leader === undefined).length,
    changing: changing.length,
  };
}

/** The newest first. */
function operationsOf(state: State, { operations }: Manager): Overview['operations'] {
  const views = state.operations.map((one) => operationView(state, one, operations.leftOf(one)));
  return views.reverse();
}

function chartOf(history: History, { nodes }: State, now: Moment, since: number): Chart {
  // The present step is left out: it isn't complete yet.
  const end = stepOf(now.monotonicMs);
  const first = Math.min(end, Math.max(since, end - STEPS + 1, 0));
  history.latency.settle(end);
  const rates = (series: History['calls']): number[] =>
    series.between(first, end).map((count) => rounded(perSecond(count, STEP_MS)));
  const charted = nodes.slice(0, CHARTED_NODES_MAX).flatMap(({ nodeId }) => {
    const busy = history.busyOf(nodeId);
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

/** Rounds a rate, to keep the JSON short. */
function rounded(value: number): number {
  return value < 100 ? Math.round(value * 10) / 10 : Math.round(value);
}
