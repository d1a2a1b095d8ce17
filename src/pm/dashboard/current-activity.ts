/**
 * What the cluster does at this moment, the busiest first: the answer to GetActivity (`talus top`). A pure read of what nodes reported last.
 */
import type { AdminActivity, AdminCommandActivity, AdminSlotActivity } from '../../rpc/admin/admin-wire.js';
import type { Manager } from '../manager.js';
import type { History } from './history.js';
import { Latencies } from './latency-histogram.js';
import { callsOf, type Moment, perSecond, presentOf, type Reported, recentReports } from './overview.js';

const ROWS = 20;

type ReportsByNode = ReadonlyMap<number, Reported>;

export function activityOf(
  manager: Manager,
  history: Pick<History, 'present' | 'hotKeysOf'>,
  now: Pick<Moment, 'monotonicMs'>,
  rowsMax: number,
): AdminActivity {
  const reported = recentReports(manager, history, now);
  const { callsPerSecond, failedPerSecond, p50, p99, clients } = presentOf([...reported.values()]);
  const most = rowsMax > 0 ? rowsMax : ROWS;
  const keys = [...reported.keys()].flatMap((nodeId) => {
    const hot = history.hotKeysOf(nodeId, now.monotonicMs)?.keys ?? [];
    return hot.map(({ key, perMille }) => ({ key, nodeId, perMille }));
  });
  return {
    commandsPerSecond: callsPerSecond,
    failedPerSecond,
    p50Micros: Math.round(p50),
    p99Micros: Math.round(p99),
    clients,
    nodes: busiest(nodesOf(manager, reported), most),
    slots: busiest(slotsOf(manager, reported), most),
    commands: busiest(commandsOf(reported), most),
    keys: keys.sort((a, b) => b.perMille - a.perMille).slice(0, most),
  };
}

function busiest<Row extends { readonly commandsPerSecond: number }>(rows: Row[], most: number): Row[] {
  return rows.sort((a, b) => b.commandsPerSecond - a.commandsPerSecond).slice(0, most);
}

function nodesOf(manager: Manager, reported: ReportsByNode): AdminActivity['nodes'][number][] {
  const names = new Map(manager.state().nodes.map(({ nodeId, name }) => [nodeId, name]));
  return [...reported].map(([nodeId, activity]) => {
    const { process, spanMs } = activity;
    return {
      nodeId,
      name: names.get(nodeId) ?? '',
      commandsPerSecond: callsOf(activity, 'calls'),
      busyPerMille: Math.round(perSecond(process.loopBusyMs, spanMs)),
      cpuPerMille: Math.round(perSecond(process.cpuMs, spanMs)),
      memoryBytes: process.memoryBytes,
      clients: process.clients,
      diskFreeBytes: process.diskFreeBytes,
    };
  });
}

/** Only slots that had work: a cluster may have a hundred thousand. */
function slotsOf(manager: Manager, reported: ReportsByNode): AdminSlotActivity[] {
  const rates = new Map<number, { readonly leaderNodeId: number; readonly commandsPerSecond: number }>();
  for (const [leaderNodeId, { slots, spanMs }] of reported)
    for (const { groupId, commands } of slots)
      rates.set(groupId, { leaderNodeId, commandsPerSecond: perSecond(commands, spanMs) });
  return manager.state().tables.flatMap(({ name, groups }) =>
    groups.flatMap(({ groupId }, slot) => {
      const rate = rates.get(groupId);
      return rate === undefined ? [] : [{ table: name, slot, ...rate }];
    }),
  );
}

function commandsOf(reported: ReportsByNode): AdminCommandActivity[] {
  const byName = new Map<string, { calls: number; failed: number; readonly latencies: Latencies }>();
  for (const { commands, spanMs } of reported.values())
    for (const command of commands) {
      const one = byName.get(command.name) ?? { calls: 0, failed: 0, latencies: new Latencies() };
      byName.set(command.name, one);
      one.calls += perSecond(command.calls, spanMs);
      one.failed += perSecond(command.failed, spanMs);
      one.latencies.add(command);
    }
  return [...byName].map(([name, { calls, failed, latencies }]) => ({
    name,
    commandsPerSecond: calls,
    failedPerSecond: failed,
    p50Micros: Math.round(latencies.percentile(50)),
    p99Micros: Math.round(latencies.percentile(99)),
  }));
}
