/**
 * Implements `talus compact`, which frees the disk space of deleted and overwritten data immediately instead
 * of waiting for the background work.
 */

import type { Command } from 'commander';
import type { AdminClient } from '../../rpc/admin/admin-client.js';
import type { CompactResponse } from '../../rpc/admin/admin-wire.js';
import { silentLog } from '../../runtime/env.js';
import { systemEnv } from '../../runtime/system-env.js';
import { plural } from '../../util/plural.js';
import { addClientOptions, withAdminClient } from '../common/admin-client.js';
import { ProgressLine } from '../common/progress-line.js';

interface CompactOptions extends Readonly<Record<string, unknown>> {
  readonly node?: string;
}

const MIB = 1 << 20;
const GIB = 1 << 30;

export function registerCompact(program: Command): void {
  addClientOptions(
    program
      .command('compact')
      .description('reclaim the disk space used by deleted and overwritten data, one node at a time'),
  )
    .option('--node <name>', 'name or ID of the node to compact (default: all nodes)')
    .action((options: CompactOptions) => withAdminClient(options, (client) => compact(client, options.node)));
}

async function compact(client: AdminClient, node: string | undefined): Promise<void> {
  if (node === '') throw new Error('--node: the value is empty, expected the name or ID of a node');
  const env = systemEnv(silentLog);
  const startedMs = env.monotonicMs();
  const progressLine = new ProgressLine(env);
  let failures = 0;
  try {
    for await (const progress of client.compact(node ?? '')) {
      const { name, nodes, nodesDone, error } = progress;
      if (!progress.done) {
        progressLine.update(() => formatProgress(progress, env.monotonicMs() - startedMs));
        continue;
      }
      progressLine.clear();
      if (error !== '') failures++;
      process.stdout.write(`${name}: ${error === '' ? formatResult(progress) : `not compacted: ${error}`}\n`);
      if (nodesDone < nodes) continue;
      if (failures > 0) throw new Error(`${failures} of ${plural(nodes, 'node')} could not be compacted`);
      return;
    }
  } finally {
    progressLine.clear();
  }
  throw new Error('PM stopped reporting progress before the compaction finished: run the command again');
}

function formatProgress(
  { name, nodes, nodesDone, bytesBefore, bytes }: CompactResponse,
  elapsedMs: number,
): string {
  const usage = `${formatBytes(bytesBefore)} before, about ${formatBytes(bytes)} now`;
  return `compacting ${name} (${nodesDone + 1} of ${nodes}): ${usage}, ${Math.round(elapsedMs / 1000)} s elapsed`;
}

function formatResult({ bytesBefore, bytes, retainsBackupLog }: CompactResponse): string {
  const note = retainsBackupLog
    ? ' (the binlog is retained for incremental backups; see backup-log-days)'
    : '';
  return `${formatBytes(bytesBefore)} before, ${formatBytes(bytes)} after${note}`;
}

function formatBytes(bytes: number): string {
  return bytes < GIB ? `${(bytes / MIB).toFixed(1)} MiB` : `${(bytes / GIB).toFixed(2)} GiB`;
}
