/**
 * Starts the node's HTTP endpoints for operators (/metrics, /healthz and /readyz), and the logging of its
 * readiness.
 */

import { type OpsHttp, startOpsHttp } from '../../rpc/http/ops-http.js';
import type { Env } from '../../runtime/env.js';
import type { Node } from '../node.js';
import type { ProcessStats } from '../stats/process-stats.js';
import { ReadinessLog } from '../stats/readiness-log.js';
import type { MaintenanceSources } from './maintenance-metrics.js';
import { nodeMetrics } from './metrics.js';

export async function startNodeHttp(
  env: Env,
  host: string,
  port: number,
  node: Node,
  stats: ProcessStats,
  maintenance: MaintenanceSources,
): Promise<OpsHttp> {
  const http = await startOpsHttp({
    ...{ host, port, metrics: nodeMetrics(node, stats, maintenance) },
    health: () => ({ ok: true, reasons: [] }),
    ready: () => {
      const reasons = node.readiness.reasons();
      return { ok: reasons.length === 0, reasons };
    },
  });
  const log = new ReadinessLog(env, () => (node.stopping ? undefined : node.readiness.waitReason()));
  return {
    port: http.port,
    close: async () => {
      log.close();
      await http.close();
    },
  };
}
