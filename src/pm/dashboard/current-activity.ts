/**
 * Builds the response to `GetActivity` (`talus top`) from the nodes' latest reports: the current load by
 * node, slot, command and key, busiest first.
 */

import type { AdminActivity, CommandActivity, SlotActivity } from '../../rpc/admin/admin-wire.js';
import type { Manager } from '../manager.js';
import { requireCount } from '../validate.js';
import type { ActivityHistory } from './history.js';
import { LatencyHistogram } from './latency-histogram.js';
import {
  type ClockReading,
  commandRate,
  type NodeReport,
  perSecond,
  recentReports,
  summarizeReports,
} from './overview.js';

const DEFAULT_ROWS = 20;

type ReportsByNode = ReadonlyMap<number, NodeReport>;

export function buildActivity(
  manager: Manager,
  history: Pick<ActivityHistory, 'recentReport' | 'hotKeysOf'>,
  now: Pick<ClockReading, 'monotonicMs'>,
  rowsMax: number,
): AdminActivity {
  const reports = recentReports(manager, history, now);
  const { callsPerSecond, failedPerSecond, p50, p99, clients } = summarizeReports([...reports.values()]);
  const limit = requireCount('rows_max', rowsMax) || DEFAULT_ROWS;
  const keys = [...reports.keys()].flatMap((nodeId) => {
    const hot = history.hotKeysOf(nodeId, now.monotonicMs)?.keys ?? [];
    return hot.map(({ key, perMille }) => ({ key: Buffer.from(key), nodeId, perMille }));
  });
  return {
    commandsPerSecond: callsPerSecond,
    failedPerSecond,
    p50Micros: Math.round(p50),
    p99Micros: Math.round(p99),
    clients,
    nodes: busiest(nodeActivity(manager, reports), limit),
    slots: busiest(slotActivity(manager, reports), limit),
    commands: busiest(commandActivity(reports), limit),
    keys: keys.sort((a, b) => b.perMille - a.perMille).slice(0, limit),
  };
}

function busiest<Row extends { readonly commandsPerSecond: number }>(rows: Row[], limit: number): Row[] {
  return rows.sort((a, b) => b.commandsPerSecond - a.commandsPerSecond).slice(0, limit);
}

function nodeActivity(manager: Manager, reports: ReportsByNode): AdminActivity['nodes'][number][] {
  const names = new Map(manager.state().nodes.map(({ nodeId, name }) => [nodeId, name]));
  return [...reports].map(([nodeId, activity]) => {
    const { process, spanMs } = activity;
    return {
      nodeId,
      name: names.get(nodeId) ?? '',
      commandsPerSecond: commandRate(activity, 'calls'),
      busyPerMille: Math.round(perSecond(process.loopBusyMs, spanMs)),
      cpuPerMille: Math.round(perSecond(process.cpuMs, spanMs)),
      idleCpuPerMille: Math.round(perSecond(process.machineIdleMs ?? 0, spanMs)),
      memoryBytes: process.memoryBytes,
      clients: process.clients,
      diskFreeBytes: process.diskFreeBytes,
      jobs: process.jobs ?? [],
      accounts: process.accounts ?? [],
    };
  });
}

/** Returns only the slots that executed commands, because a cluster may have 100,000 slots. */
function slotActivity(manager: Manager, reports: ReportsByNode): SlotActivity[] {
  const rates = new Map<number, { readonly leaderNodeId: number; readonly commandsPerSecond: number }>();
  for (const [leaderNodeId, { slots, spanMs }] of reports)
    for (const { groupId, commands } of slots)
      rates.set(groupId, { leaderNodeId, commandsPerSecond: perSecond(commands, spanMs) });
  return manager.state().tables.flatMap(({ name, groups }) =>
    groups.flatMap(({ groupId }, slot) => {
      const rate = rates.get(groupId);
      return rate === undefined ? [] : [{ table: name, slot, ...rate }];
    }),
  );
}

function commandActivity(reports: ReportsByNode): CommandActivity[] {
  const byName = new Map<string, { calls: number; failed: number; readonly latencies: LatencyHistogram }>();
  for (const { commands, spanMs } of reports.values())
    for (const command of commands) {
      const totals = byName.get(command.name) ?? { calls: 0, failed: 0, latencies: new LatencyHistogram() };
      byName.set(command.name, totals);
      totals.calls += perSecond(command.calls, spanMs);
      totals.failed += perSecond(command.failed, spanMs);
      totals.latencies.add(command);
    }
  return [...byName].map(([name, { calls, failed, latencies }]) => ({
    name,
    commandsPerSecond: calls,
    failedPerSecond: failed,
    p50Micros: Math.round(latencies.percentile(50)),
    p99Micros: Math.round(latencies.percentile(99)),
  }));
}
