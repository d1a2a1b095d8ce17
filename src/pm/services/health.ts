/**
 * PM's health: for gRPC's health service, for /healthz and /readyz, and as metrics.
 *
 * Healthy: the process runs. Ready: it has read the metadata once, and so can answer. Without the store or a leader it stays ready for reads, and
 * gives that as the reason.
 */

import { collectDefaultMetrics, Gauge, Registry } from 'prom-client';
import { userTables } from '../../cluster/manager-table.js';
import type { GroupInfo } from '../../cluster/topology.js';
import type { Verdict } from '../../rpc/ops-http.js';
import { missingCopies } from '../copies/risks.js';
import { markText } from '../home/mark.js';
import type { Leadership } from '../leader.js';
import type { Manager } from '../manager.js';

export interface Health {
  health(): Verdict;
  ready(): Verdict;
  readonly metrics: Registry;
  /** Called when the process begins to stop: it reports not ready from then on. */
  drain(): void;
}

export function healthOf(manager: Manager, leadership: Leadership): Health {
  let draining = false;
  return {
    health: () => ({ ok: true, reasons: [] }),
    ready: () => readiness(manager, leadership, draining),
    metrics: metricsOf(manager, leadership),
    drain: () => {
      draining = true;
    },
  };
}

function readiness(manager: Manager, leadership: Leadership, draining: boolean): Verdict {
  if (draining) return { ok: false, reasons: ['stopping'] };
  const { trouble } = leadership;
  const move = manager.catalog.stored?.cluster.move;
  if (move !== undefined) return { ok: false, reasons: [markText(move)] };
  if (manager.catalog.state === undefined)
    return { ok: false, reasons: ['metadata not read yet', ...(trouble === undefined ? [] : [trouble])] };
  const { notice } = manager.rivals;
  if (notice !== undefined) return { ok: false, reasons: [notice] };
  if (trouble !== undefined) return { ok: true, reasons: [`${trouble}: reads only`] };
  const { isLeading, otherLeader } = leadership;
  return { ok: true, reasons: [isLeading ? 'this PM leads' : `the PM at ${otherLeader} leads`] };
}

function metricsOf(manager: Manager, leadership: Leadership): Registry {
  const registry = new Registry();
  collectDefaultMetrics({ register: registry });
  const gauge = (name: string, help: string, value: () => number): void => {
    new Gauge({
      name,
      help,
      registers: [registry],
      collect() {
        this.set(value());
      },
    });
  };
  const state = (): Manager['catalog']['state'] => manager.catalog.state;
  gauge('talus_pm_leading', '1 while this PM leads', () => (leadership.isLeading ? 1 : 0));
  gauge('talus_pm_epoch', 'Epoch of the topology', () => state()?.cluster.epoch ?? 0);
  gauge('talus_pm_nodes', 'Registered nodes', () => state()?.nodes.length ?? 0);
  gauge('talus_pm_nodes_alive', 'Nodes with a session that reported lately', () => aliveNodes(manager));
  gauge('talus_pm_tables', 'Tables', () => userTables(state()?.tables ?? []).length);
  gauge('talus_pm_slots', 'Slots of all tables', () => groups(manager).length);
  gauge(
    'talus_pm_slots_leaderless',
    'Slots of which no replica says that it leads',
    () =>
      groups(manager).filter(({ groupId }) => manager.nodeRegistry.leaderOf(groupId) === undefined).length,
  );
  gauge(
    'talus_pm_slots_short',
    'Slots with fewer copies than desired that can be counted on',
    () => groups(manager).filter((group) => missingCopies(group, manager.nodeRegistry).length > 0).length,
  );
  return registry;
}

function aliveNodes(manager: Manager): number {
  const nodes = manager.catalog.state?.nodes ?? [];
  return nodes.filter((node) => manager.nodeRegistry.isAlive(node.nodeId)).length;
}

function groups(manager: Manager): readonly GroupInfo[] {
  return (manager.catalog.state?.tables ?? []).flatMap((table) => table.groups);
}
