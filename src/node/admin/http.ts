/**
 * The node's interfaces for operators: /metrics, /healthz and /readyz, and log lines about what it waits for.
 */

import { type OpsHttp, startOpsHttp } from '../../rpc/http/ops-http.js';
import type { Env } from '../../runtime/env.js';
import type { Node } from '../node.js';
import type { ProcessFigures } from '../stats/process-stats.js';
import { WaitingLog } from '../stats/readiness-log.js';
import { nodeMetrics } from './metrics.js';

export async function startNodeHttp(
  env: Env,
  host: string,
  port: number,
  node: Node,
  figures: ProcessFigures,
): Promise<OpsHttp> {
  const http = await startOpsHttp({
    ...{ host, port, metrics: nodeMetrics(node, figures) },
    health: () => ({ ok: true, reasons: [] }),
    ready: () => {
      const reasons = node.readiness.reasons();
      return { ok: reasons.length === 0, reasons };
    },
  });
  const log = new WaitingLog(env, () => (node.stopping ? '' : node.readiness.waiting()));
  return {
    port: http.port,
    close: async () => {
      log.close();
      await http.close();
    },
  };
}
