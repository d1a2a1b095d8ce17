/**
 * Probes a node for `talus doctor`: checks that its ports are reachable, and reads its readiness and metrics
 * over HTTP.
 */

import type { AdminNode } from '../../rpc/admin/admin-wire.js';
import { PROBE_TIMEOUT_MS, probePort } from '../../rpc/net/port-probe.js';
import type { Env } from '../../runtime/env.js';
import type { NodeProbe } from './doctor-findings.js';

export async function probeNode(
  { host, respPort, clusterPort, peerPort, managerPort = 0, httpPort }: AdminNode,
  env: Pick<Env, 'wallMs'>,
): Promise<NodeProbe> {
  const ports = [respPort, clusterPort, peerPort, managerPort].filter((port) => port !== 0);
  const [http, ...errors] = await Promise.all([
    probeHttp(host, httpPort, env),
    ...ports.map((port) => probePort(host, port)),
  ]);
  return { http, ports: Object.fromEntries(ports.map((port, at) => [port, errors[at]])) };
}

/** Returns the value of an unlabeled metric, or 0 if the node's version does not export it. */
function parseGauge(metrics: string, name: string): number {
  return Number(new RegExp(`^${name} (\\S+)$`, 'm').exec(metrics)?.[1] ?? 0);
}

async function probeHttp(host: string, port: number, env: Pick<Env, 'wallMs'>): Promise<NodeProbe['http']> {
  const baseUrl = `http://${host.includes(':') ? `[${host}]` : host}:${port}`;
  try {
    const signal = AbortSignal.timeout(PROBE_TIMEOUT_MS);
    const ready = await fetch(`${baseUrl}/readyz`, { signal });
    const nowMs = env.wallMs();
    const { status, reasons } = (await ready.json()) as { status: string; reasons: readonly string[] };
    const metrics = await (await fetch(`${baseUrl}/metrics`, { signal })).text();
    // The Date header is truncated to whole seconds, so adding half a second gives the best estimate.
    const nodeTimeMs = Date.parse(ready.headers.get('date') ?? '') + 500;
    return {
      reasons: status === 'ok' ? [] : reasons,
      clockAheadMs: Number.isNaN(nodeTimeMs) ? 0 : nodeTimeMs - nowMs,
      clockOffsetMs: 1000 * parseGauge(metrics, 'talus_clock_offset_seconds'),
      slotTimeOffsetMs: 1000 * parseGauge(metrics, 'talus_slot_time_offset_seconds'),
      isDiskLow: /^talus_disk_low 1$/m.test(metrics),
    };
  } catch {
    return undefined;
  }
}
