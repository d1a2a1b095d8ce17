/** Implements `talus restore --table`, which loads a table into a running cluster, and `talus table cancel-restore`. */
import type { Command } from 'commander';
import type { LoadProgress } from '../../backup/restore/load-table.js';
import type { RestoredTable } from '../../backup/restore/restored-table.js';
import type { TargetCluster } from '../../backup/restore/target-slots.js';
import type { TableInfo } from '../../cluster/topology.js';
import { RestoreClient } from '../../rpc/services/restore-service.js';
import { plural } from '../../util/plural.js';
import { addClientOptions, resolveClientOptions, withAdminClient } from '../common/admin-client.js';
import { ProgressLine } from '../common/progress-line.js';

export interface RestoreTableOptions extends Readonly<Record<string, unknown>> {
  readonly as?: string;
  readonly useTargetAccess?: boolean;
  readonly json?: boolean;
}

export function addRestoreTableOptions(restore: Command): Command {
  return addClientOptions(restore)
    .option('--table <name>', 'restore this table into the running cluster')
    .option(
      '--as <name>',
      'with --table: the new or empty table to restore into (default: the original name)',
    )
    .option(
      '--use-target-access',
      "with --table: use the password and ACL users that apply to the new name, instead of the original's password",
    );
}

export function registerCancelRestore(table: Command): void {
  addClientOptions(
    table
      .command('cancel-restore <name>')
      .description('end an unfinished restore of a table, and discard what it has loaded'),
  ).action(async (name: string, options: Readonly<Record<string, unknown>>) => {
    const { cancelLoad } = await import('../../backup/restore/load-table.js');
    await withTargetCluster(options, (cluster) => cancelLoad(cluster, canonicalTableName(name)));
    process.stdout.write(`canceled the restore of table ${name}\n`);
  });
}

export function canonicalTableName(name: string): string {
  return name === '0' ? 'default' : name;
}

/** `originalDefault` is the default table as of the restore point. */
export async function restoreTable(
  source: RestoredTable,
  originalDefault: TableInfo | undefined,
  options: RestoreTableOptions,
): Promise<void> {
  const { loadTable } = await import('../../backup/restore/load-table.js');
  const { name: table, slots } = source.table;
  const name = canonicalTableName(options.as ?? table);
  const { keys, expiredKeys, bytes, isPasswordRestored, seconds } = await withTargetCluster(
    options,
    async (cluster, line) => {
      const startMs = cluster.env.monotonicMs();
      const loaded = await loadTable(cluster, source, {
        name,
        originalDefault,
        usesTargetAccess: options.useTargetAccess === true,
        onProgress: (progress) => line.update(() => formatProgress(progress, slots)),
      }).catch((cause: Error) => {
        throw new Error(`cannot restore into table ${JSON.stringify(name)}: ${cause.message}`, { cause });
      });
      return { ...loaded, seconds: Math.ceil(cluster.env.monotonicMs() - startMs) / 1000 };
    },
  );
  const time = new Date(source.timeMs).toISOString();
  const result = {
    table,
    as: name,
    time,
    keys,
    expiredKeys,
    bytes,
    seconds,
    passwordRestored: isPasswordRestored,
  };
  if (options.json) return void process.stdout.write(`${JSON.stringify(result)}\n`);
  const lines = [
    `restored table ${table} as of ${time} into table ${name}: ${plural(keys, 'key')}, ${megabytes(bytes)} at ${megabytes(bytes / seconds)}/s, verified`,
  ];
  if (expiredKeys > 0) lines.push(`${plural(expiredKeys, 'key has', 'keys have')} expired since that time.`);
  if (isPasswordRestored)
    lines.push(`Table ${name} has the password that protected the original at that time.`);
  process.stdout.write(`${lines.join('\n')}\n`);
}

async function withTargetCluster<Result>(
  options: Readonly<Record<string, unknown>>,
  action: (cluster: TargetCluster, line: ProgressLine) => Promise<Result>,
): Promise<Result> {
  const { addresses, env } = await resolveClientOptions(options);
  // These credentials follow their files, which may be rotated during a long restore.
  return withAdminClient(options, async (_client, security) => {
    const api = new RestoreClient({ addresses, env, security });
    const line = new ProgressLine(env);
    try {
      return await action({ api, env, onWait: (reason) => line.update(() => `waiting: ${reason}`) }, line);
    } finally {
      line.clear();
      api.close();
    }
  });
}

function formatProgress({ slotsDone, keys, bytes, verifiedBytes }: LoadProgress, slots: number): string {
  return `${slotsDone} of ${plural(slots, 'slot')}, ${plural(keys, 'key')}, ${megabytes(bytes)} loaded, ${megabytes(verifiedBytes)} verified`;
}

function megabytes(bytes: number): string {
  return `${(bytes / 1e6).toFixed(1)} MB`;
}
