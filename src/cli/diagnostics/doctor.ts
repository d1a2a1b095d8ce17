/**
 * Implements `talus doctor`, which checks a cluster for common problems from the machine on which it runs:
 * unreachable ports, nodes that reject clients, clock skew, low disk space and saturated nodes. Exits with
 * code 1 if any check fails.
 */

import type { Command } from 'commander';
import type { AdminClient } from '../../rpc/admin/admin-client.js';
import type { AdminActivity, AdminCluster, AdminNode } from '../../rpc/admin/admin-wire.js';
import { pause, silentLog } from '../../runtime/env.js';
import { systemEnv } from '../../runtime/system-env.js';
import { pushAll } from '../../util/lists.js';
import { addClientOptions, getSettledCluster, withAdminClient } from '../common/admin-client.js';
import { type Finding, nodeFindings, nodeSelector } from './doctor-findings.js';
import { probeNode } from './doctor-probe.js';
import { isLimitedByOneThread, saturationFindings } from './doctor-saturation.js';
import { isStateUnknown } from './status.js';

/** Maximum number of nodes that are probed concurrently. */
const CONCURRENT_PROBES_MAX = 32;
/** A node is reported as saturated only if it is in this many consecutive samples. */
const ACTIVITY_SAMPLES = 3;
/** Nodes report their activity once per second. */
const ACTIVITY_INTERVAL_MS = 1000;
/** The label printed for each kind of finding. The keys are the `kind` values of the `--json` output. */
const LABELS = { bad: 'FAIL', look: 'WARN', ok: 'OK  ' } as const;

export function registerDoctor(program: Command): void {
  addClientOptions(
    program.command('doctor').description('check the cluster for common problems, as seen from this machine'),
  )
    .option('--json', 'print output as JSON')
    .action(runChecks);
}

async function runChecks(options: Readonly<Record<string, unknown>>): Promise<void> {
  const cluster = await withAdminClient(options, getSettledCluster);
  const findings = [...clusterFindings(cluster)];
  for (let at = 0; at < cluster.nodes.length; at += CONCURRENT_PROBES_MAX) {
    const nodes = cluster.nodes.slice(at, at + CONCURRENT_PROBES_MAX);
    const checks = nodes.map((node) => checkNode(node, cluster));
    pushAll(findings, (await Promise.all(checks)).flat());
  }
  if (!isStateUnknown(cluster))
    pushAll(findings, await withAdminClient(options, (client) => checkSaturation(client, cluster)));
  const text = options.json
    ? JSON.stringify(findings)
    : findings.map((finding) => `${LABELS[finding.kind]}  ${finding.text}`).join('\n');
  process.stdout.write(`${text}\n`);
  if (findings.some(({ kind }) => kind === 'bad')) process.exitCode = 1;
}

function clusterFindings({ risks = [] }: AdminCluster): readonly Finding[] {
  // These are only warnings, because they may be intentional, or cannot be undone.
  const warningKinds = ['few-machines', 'few-zones', 'colocated', 'open-table', 'backup-gap'];
  const atRisk = risks.map(
    ({ kind, text }): Finding => ({
      kind: warningKinds.includes(kind) ? 'look' : 'bad',
      text,
    }),
  );
  return atRisk.length > 0
    ? atRisk
    : [{ kind: 'ok', text: 'PM is reachable, and all slots are fully replicated' }];
}

async function checkSaturation(client: AdminClient, { nodes }: AdminCluster): Promise<readonly Finding[]> {
  const samples: AdminActivity['nodes'][] = [];
  while (samples.length < ACTIVITY_SAMPLES) {
    if (samples.length > 0) await pause(systemEnv(silentLog), ACTIVITY_INTERVAL_MS);
    // The other checks report a placement manager that is unavailable.
    const activity = await client.getActivity(nodes.length).catch(() => undefined);
    if (!activity?.nodes.some(isLimitedByOneThread)) return [];
    samples.push(activity.nodes);
  }
  return saturationFindings(nodes, samples);
}

async function checkNode(reported: AdminNode, cluster: AdminCluster): Promise<readonly Finding[]> {
  const { nodes, tables } = cluster;
  // Without reports from the PM leader, only the probes can determine whether a node is running.
  const node = isStateUnknown(cluster) ? { ...reported, alive: true } : reported;
  const hasSlotsWithoutQuorum = tables.some(({ slotList }) => slotList.some((slot) => slot.isRecoverable));
  return nodeFindings(
    node,
    await probeNode(node, systemEnv(silentLog)),
    hasSlotsWithoutQuorum,
    nodeSelector(node, nodes),
  );
}
