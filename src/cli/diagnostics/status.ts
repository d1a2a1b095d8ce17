/**
 * Implements `talus status`, which prints the placement manager's (PM's) view of nodes, tables and slots, as
 * text or as JSON with a stable schema.
 */

import type { Command } from 'commander';
import { formatGap, formatSpan } from '../../cluster/backup-health.js';
import type { AdminClient } from '../../rpc/admin/admin-client.js';
import type {
  AdminCluster,
  AdminNode,
  AdminReplica,
  AdminSlot,
  AdminTable,
} from '../../rpc/admin/admin-wire.js';
import { pause, silentLog } from '../../runtime/env.js';
import { systemEnv } from '../../runtime/system-env.js';
import { plural } from '../../util/plural.js';
import { addClientOptions, formatTable, getSettledCluster, withAdminClient } from '../common/admin-client.js';

interface StatusOptions extends Readonly<Record<string, unknown>> {
  readonly json?: boolean;
  readonly watch?: boolean;
}

const WATCH_MS = 1000;
const CLEAR_SCREEN = '\x1b[2J\x1b[H';

export function registerStatus(program: Command): void {
  const command = program.command('status').description('show the status of nodes, tables and slots');
  addClientOptions(command)
    .option('--json', 'print output as JSON')
    .option('--watch', 'refresh every second until interrupted')
    .action((options: StatusOptions) => withAdminClient(options, (client) => printStatus(client, options)));
}

async function printStatus(client: AdminClient, options: StatusOptions): Promise<void> {
  const env = systemEnv(silentLog);
  do {
    const text = await getSettledCluster(client).then(
      (cluster) => (options.json ? JSON.stringify(statusJson(cluster)) : formatStatus(cluster)),
      (error: unknown) => {
        // With --watch, print the error and keep polling until PM is available again.
        if (!options.watch) throw error;
        return error instanceof Error ? error.message : String(error);
      },
    );
    const clearsScreen = options.watch && !options.json && process.stdout.isTTY;
    process.stdout.write(`${clearsScreen ? CLEAR_SCREEN : ''}${text}\n`);
    if (options.watch) await pause(env, WATCH_MS);
  } while (options.watch);
}

/** Returns the `--json` output. Fields may be added, but never renamed or removed. */
export function statusJson(cluster: AdminCluster): object {
  return {
    clusterId: cluster.clusterId,
    epoch: cluster.epoch,
    nodes: cluster.nodes.map(nodeJson),
    tables: cluster.tables.map((table) => ({ ...tableJson(table), slots: table.slotList.map(slotJson) })),
    risks: (cluster.risks ?? []).map(({ kind, text }) => ({ kind, text })),
    pmVersion: cluster.pmVersion ?? '',
    backup: cluster.backup?.throughMs ? cluster.backup : null,
  };
}

export function nodeJson(node: AdminNode): object {
  const { nodeId, name, host, respPort, clusterPort, peerPort, httpPort, ...rest } = node;
  const { pid, alive, leaders, zone, machine = '', slots = 0, draining = false, version = '' } = rest;
  const ports = { respPort, clusterPort, peerPort, httpPort };
  const certificate = node.certificateEndsMs ? { certificateEndsMs: node.certificateEndsMs } : {};
  return {
    nodeId,
    name,
    host,
    ...ports,
    pid,
    alive,
    leaders,
    zone,
    machine,
    slots,
    draining,
    version,
    ...(node.disconnected && { disconnected: true }),
    ...certificate,
  };
}

export function formatNodeState({ alive, disconnected, draining }: AdminNode): string {
  if (!alive) return disconnected ? 'disconnected' : 'down';
  return draining ? 'draining' : 'alive';
}

/** Returns the node's version for display. */
export function formatNodeVersion({ alive, version }: AdminNode): string {
  return version || (alive ? 'unknown' : '-');
}

function formatCertificateExpiry({ certificateEndsMs }: AdminNode): string {
  return certificateEndsMs ? new Date(certificateEndsMs).toISOString().slice(0, 'yyyy-mm-dd'.length) : '-';
}

/**
 * Returns the JSON for a table, without its slots. The count is named `slotCount` because the status output
 * uses `slots` for the list.
 */
export function tableJson(table: AdminTable): object {
  return {
    tableId: table.tableId,
    name: table.name,
    slotCount: table.slots,
    replicas: table.replicas,
    replicasWanted: table.replicasWanted || table.replicas,
    by: table.byRange ? 'range' : 'hash',
    mode: formatEnumName(table.mode),
    passwordProtected: table.passwordProtected,
    olderPasswordValid: table.olderPasswordValid,
    sizeLimitBytes: table.sizeLimitBytes,
    evictionPolicy: table.evictionPolicy || 'noeviction',
    restoring: table.restoring,
  };
}

/** Formats the replica count as `3 replicas`, or as `1 of 3 replicas` while there are too few hosts. */
export function formatReplicaCount({ replicas, replicasWanted = 0 }: AdminTable): string {
  return replicasWanted > replicas
    ? `${replicas} of ${replicasWanted} replicas`
    : plural(replicas, 'replica');
}

export function formatEnumName(wireName: string): string {
  return wireName.replace(/^(TABLE_MODE|REPLICA_ROLE)_/, '').toLowerCase();
}

function slotJson(slot: AdminSlot): object {
  const { groupId, leaderNodeId, term, lastIndex, commitIndex, appliedIndex } = slot;
  const replicas = slot.replicas.map(({ unreachable, lagMs, ...replica }) => ({
    ...replica,
    role: formatEnumName(replica.role),
    ...(unreachable && { unreachable }),
    ...(lagMs && { lagMs }),
  }));
  const {
    wishedNodeIds: desiredNodeIds,
    voterNodeIds,
    learnerNodeIds,
    joint,
    asWished: asDesired,
    missingNodeIds = [],
  } = slot;
  const full = slot.full ? { full: slot.full } : {};
  const members = {
    wishedNodeIds: desiredNodeIds,
    voterNodeIds,
    learnerNodeIds,
    joint,
    asWished: asDesired,
    missingNodeIds,
    ...full,
  };
  const { keysOf, isRecoverable = false } = slot;
  return {
    ...{ slot: slot.slot, groupId, leaderNodeId, term, lastIndex, commitIndex, appliedIndex, replicas },
    ...members,
    isRecoverable,
    ...(keysOf && { keysOf }),
  };
}

/**
 * Returns true if the response came from a PM that cannot reach the PM leader. That PM has no node reports,
 * so all nodes would appear to be down.
 */
export function isStateUnknown({ risks = [] }: AdminCluster): boolean {
  return risks.some(({ kind }) => kind === 'unreachable-pm');
}

/** Formats the status as text. Risks are listed first, because they matter most. */
export function formatStatus(cluster: AdminCluster): string {
  const risks = (cluster.risks ?? []).map(({ text }) => `  ${text}`);
  const pm = cluster.pmVersion ? `  PM ${cluster.pmVersion}` : '';
  const header = `cluster ${cluster.clusterId}  epoch ${cluster.epoch}${pm}`;
  const riskSection = risks.length === 0 ? [] : [['AT RISK', ...risks].join('\n')];
  if (isStateUnknown(cluster)) return [...riskSection, header].join('\n\n');
  const hasTls = cluster.nodes.some(({ certificateEndsMs }) => certificateEndsMs);
  const nodes = formatTable(
    [
      'NODE',
      'NAME',
      'RESP',
      'CLUSTER',
      'PEER',
      'HTTP',
      'PID',
      'STATE',
      'LEADERS',
      'VERSION',
      ...(hasTls ? ['CERT EXPIRES'] : []),
    ],
    cluster.nodes.map((node) => [
      node.nodeId,
      node.name,
      `${node.host}:${node.respPort}`,
      node.clusterPort,
      node.peerPort,
      node.httpPort,
      node.pid === 0 ? '-' : node.pid,
      formatNodeState(node),
      node.leaders,
      formatNodeVersion(node),
      ...(hasTls ? [formatCertificateExpiry(node)] : []),
    ]),
  );
  return [
    ...riskSection,
    [header, ...backupLines(cluster)].join('\n'),
    nodes,
    ...cluster.tables.map((table) => formatTableStatus(table, cluster.nodes)),
  ].join('\n\n');
}

function backupLines({ backup }: AdminCluster): readonly string[] {
  if (!backup) return [];
  const { throughMs, ageMs, intervalMs, gaps } = backup;
  if (throughMs === 0) return ['backup  none recorded'];
  const schedule = intervalMs === 0 ? '' : `  every ${formatSpan(intervalMs)}`;
  return [
    `backup  newest restore point ${new Date(throughMs).toISOString()} (${formatSpan(ageMs)} ago)${schedule}`,
    ...gaps.map((gap) => `  gap: ${formatGap(gap)}`),
  ];
}

function formatTableStatus(table: AdminTable, nodes: readonly AdminNode[]): string {
  const leaderless = table.slotList.filter((slot) => slot.leaderNodeId === 0).length;
  const leaderSummary =
    leaderless === 0 ? 'every slot has a leader' : `${plural(leaderless, 'slot')} without a leader`;
  const changing = table.slotList.filter((slot) => slot.leaderNodeId !== 0 && !slot.asWished).length;
  const underReplicated = table.slotList.filter((slot) => isUnderReplicated(slot, nodes)).length;
  const states = [
    changing > 0 && `${plural(changing, 'slot')} changing membership`,
    underReplicated > 0 && `${plural(underReplicated, 'slot')} under-replicated`,
    isUnreplicated(table) && 'not replicated (as configured)',
  ];
  const health = [leaderSummary, ...states.filter(Boolean)].join('  ');
  const header = `table ${table.name}  ${plural(table.slots, 'slot')} x ${formatReplicaCount(table)}  ${formatEnumName(table.mode)}  ${health}`;
  const rows = table.slotList.map((slot) => [
    slot.slot,
    slot.keysOf ?? `${slot.firstHashSlot}-${slot.lastHashSlot}`,
    slot.leaderNodeId === 0 ? '-' : slot.leaderNodeId,
    slot.term,
    slot.lastIndex,
    slot.commitIndex,
    slot.appliedIndex,
    slot.replicas.map((replica) => formatReplica(replica, slot)).join(' '),
  ]);
  const slots = formatTable(
    [
      'SLOT',
      table.byRange ? 'KEYS' : 'HASH SLOTS',
      'LEADER',
      'TERM',
      'LAST',
      'COMMIT',
      'APPLIED',
      'REPLICAS',
    ],
    rows,
  );
  return [header, slots, ...saturationLines(table), ...corruptionLines(table)].join('\n');
}

function saturationLines(table: AdminTable): readonly string[] {
  return table.slotList.flatMap(({ slot, full = '' }) => (full === '' ? [] : [`slot ${slot} is ${full}`]));
}

function isUnreplicated({ replicas, replicasWanted = 0 }: AdminTable): boolean {
  return replicas === 1 && replicasWanted <= 1;
}

function corruptionLines(table: AdminTable): readonly string[] {
  return table.slotList.flatMap(({ slot, replicas }) =>
    replicas.flatMap(({ nodeId, damaged: corrupt }) =>
      corrupt === '' ? [] : [`replica of slot ${slot} on node ${nodeId} is corrupt: ${corrupt}`],
    ),
  );
}

/**
 * Formats a replica for the REPLICAS column. For a replica on node 2:
 *
 * - `2`: caught up
 * - `2(-17)`: 17 entries behind the leader's commit index
 * - `2(-40s)`: lagging for the last 40 seconds
 * - `2(unreachable)`: not reachable from the leader
 * - `2?`: has not reported
 * - `2!`: corrupt
 * - `+2`: being added
 * - `-2`: being removed
 */
function formatReplica(replica: AdminReplica, slot: AdminSlot): string {
  const { nodeId } = replica;
  if (replica.damaged !== '') return `${nodeId}!`;
  if (replica.unreachable) return `${nodeId}(unreachable)`;
  if (replica.lagMs) return `${nodeId}(-${Math.floor(replica.lagMs / 1000)}s)`;
  if (replica.role === 'REPLICA_ROLE_UNSPECIFIED') return `${nodeId}?`;
  const behind = slot.commitIndex - replica.lastIndex;
  const isLearner = replica.role === 'REPLICA_ROLE_LEARNER';
  const sign = !slot.wishedNodeIds.includes(nodeId) ? '-' : isLearner ? '+' : '';
  return `${sign}${nodeId}${behind > 0 ? `(-${behind})` : ''}`;
}

/** The target of a move is listed as missing, but the replica that it replaces is still a voter. */
function isUnderReplicated(
  { missingNodeIds = [], voterNodeIds, wishedNodeIds, replicas }: AdminSlot,
  nodes: readonly AdminNode[],
): boolean {
  if (missingNodeIds.length === 0) return false;
  const healthyVoters = replicas.filter(
    ({ nodeId, damaged: corruption, unreachable, lagMs }) =>
      voterNodeIds.includes(nodeId) &&
      !(missingNodeIds.includes(nodeId) || corruption || unreachable || lagMs) &&
      nodes.some((node) => node.nodeId === nodeId && node.alive),
  );
  return healthyVoters.length < wishedNodeIds.length;
}
