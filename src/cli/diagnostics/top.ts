/**
 * Implements `talus top`, which shows the cluster's current activity: the busiest nodes, slots, commands and
 * keys. The output is either text that refreshes every second or JSON with a stable schema.
 */
import type { Command } from 'commander';
import type { AdminClient } from '../../rpc/admin/admin-client.js';
import type { AdminActivity } from '../../rpc/admin/admin-wire.js';
import { pause, silentLog } from '../../runtime/env.js';
import { systemEnv } from '../../runtime/system-env.js';
import { plural } from '../../util/plural.js';
import { quoted } from '../../util/quote.js';
import {
  addClientOptions,
  formatTable,
  integerOption,
  tolerateUnavailable,
  withAdminClient,
} from '../common/admin-client.js';

interface TopOptions extends Readonly<Record<string, unknown>> {
  readonly json?: boolean;
  readonly once?: boolean;
  readonly rows: number;
}

const REFRESH_INTERVAL_MS = 1000;
const CLEAR_SCREEN = '\x1b[2J\x1b[H';
const DEFAULT_ROWS = 10;
const MIB = 1024 * 1024;

export function registerTop(program: Command): void {
  const command = program.command('top').description('show the busiest nodes, slots, commands and keys');
  addClientOptions(command)
    .option(
      '--rows <number>',
      `maximum number of rows per section (default: ${DEFAULT_ROWS})`,
      integerOption('rows', 1),
      DEFAULT_ROWS,
    )
    .option('--once', 'print once and exit (the default if the output is not a terminal)')
    .option('--json', 'print once as JSON and exit')
    .action((options: TopOptions) => withAdminClient(options, (client) => printActivity(client, options)));
}

async function printActivity(client: AdminClient, { json, once, rows }: TopOptions): Promise<void> {
  if (json)
    return void process.stdout.write(`${JSON.stringify(activityJson(await client.getActivity(rows)))}\n`);
  if (once || !process.stdout.isTTY)
    return void process.stdout.write(`${formatActivity(await client.getActivity(rows), rows)}\n`);
  for (const env = systemEnv(silentLog); ; await pause(env, REFRESH_INTERVAL_MS)) {
    const text = await client
      .getActivity(rows)
      .then((activity) => formatActivity(activity, rows), tolerateUnavailable);
    process.stdout.write(`${CLEAR_SCREEN}${text}\n`);
  }
}

/** Returns the `--json` output. Fields may be added, but never renamed or removed. */
function activityJson({ keys, ...activity }: AdminActivity): object {
  return {
    ...activity,
    keys: keys.map(({ key, ...rest }) => ({ key: Buffer.from(key).toString('latin1'), ...rest })),
  };
}

export function formatActivity(activity: AdminActivity, rows = DEFAULT_ROWS): string {
  const { commandsPerSecond, failedPerSecond, p50Micros, p99Micros, clients } = activity;
  const failed = failedPerSecond > 0 ? ` (${formatRate(failedPerSecond)} failed/s)` : '';
  const header = `${formatRate(commandsPerSecond)} commands/s${failed}  p50 ${formatMillis(p50Micros)} ms  p99 ${formatMillis(p99Micros)} ms  ${plural(clients, 'client')}`;
  const names = new Map(activity.nodes.map(({ nodeId, name }) => [nodeId, name]));
  const nodeName = (nodeId: number): string => names.get(nodeId) ?? String(nodeId);
  const nodes = formatTable(
    ['NODE', 'NAME', 'COMMANDS/S', 'UTILIZATION %', 'CPU %', 'MEMORY MiB', 'CLIENTS', 'DISK FREE MiB'],
    activity.nodes.map((node) => [
      node.nodeId,
      node.name,
      ...[Math.round(node.commandsPerSecond), percent(node.busyPerMille), percent(node.cpuPerMille)],
      ...[Math.round(node.memoryBytes / MIB), node.clients, Math.round(node.diskFreeBytes / MIB)],
    ]),
  );
  const slots = formatTable(
    ['TABLE', 'SLOT', 'LEADER', 'COMMANDS/S'],
    activity.slots.map((slot) => [
      slot.table,
      slot.slot,
      nodeName(slot.leaderNodeId),
      Math.round(slot.commandsPerSecond),
    ]),
  );
  const commands = formatTable(
    ['COMMAND', 'COMMANDS/S', 'FAILED/S', 'P50 ms', 'P99 ms'],
    activity.commands.map((command) => [
      command.name,
      ...[Math.round(command.commandsPerSecond), Math.round(command.failedPerSecond)],
      ...[Number(formatMillis(command.p50Micros)), Number(formatMillis(command.p99Micros))],
    ]),
  );
  const keys = formatTable(
    ['HOT KEY', 'NODE', 'SHARE %'],
    activity.keys.map(({ key, nodeId, perMille }) => [
      quoted(Buffer.from(key)),
      nodeName(nodeId),
      percent(perMille),
    ]),
  );
  return [
    header,
    nodes,
    slots,
    commands,
    ...(activity.keys.length > 0 ? [keys] : []),
    ...formatResources(activity, rows),
  ].join('\n\n');
}

/** Returns the tables of the most urgent jobs and the largest memory accounts, unless they are empty. */
function formatResources({ nodes }: AdminActivity, rows: number): string[] {
  const jobs = nodes
    .flatMap((node) => node.jobs.map((job) => ({ ...job, node: node.name })))
    .sort((a, b) => b.debt - a.debt)
    .map(({ kind, node, count, subject, done, total, debt }) => [
      kind,
      node,
      count > 1 ? plural(count, 'job') : subject,
      total > 0 ? `${Math.floor((100 * done) / total)}%` : '-',
      debt.toFixed(2),
    ]);
  const accounts = nodes
    .flatMap((node) => node.accounts.map((account) => ({ ...account, node: node.name })))
    .filter(({ parent }) => parent !== '')
    .sort((a, b) => b.usedBytes - a.usedBytes)
    .map(({ name, node, usedBytes, limitBytes, rejections }) => [
      name,
      node,
      Math.round(usedBytes / MIB),
      Math.ceil(limitBytes / MIB) || '',
      rejections,
    ]);
  const section = (header: string[], all: typeof accounts): string[] =>
    all.length === 0 ? [] : [formatTable(header, all.slice(0, rows))];
  return [
    ...section(['JOB', 'NODE', 'SUBJECT', 'PROGRESS', 'DEBT'], jobs),
    ...section(['MEMORY ACCOUNT', 'NODE', 'USED MiB', 'LIMIT MiB', 'REJECTED'], accounts),
  ];
}

function formatRate(perSecond: number): string {
  return String(Math.round(perSecond));
}

function percent(perMille: number): number {
  return Math.round(perMille / 10);
}

function formatMillis(micros: number): string {
  return (micros / 1000).toFixed(micros < 10_000 ? 2 : 0);
}
