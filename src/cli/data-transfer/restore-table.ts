/** Implements `talus restore --table`, which loads a table into a running cluster, and `talus table cancel-restore`. */

import { type Command, Option } from 'commander';
import type { LoadOptions, LoadProgress } from '../../backup/restore/load-table.js';
import type { TargetCluster } from '../../backup/restore/target-slots.js';
import { RestoreClient } from '../../rpc/services/restore-service.js';
import { silentLog } from '../../runtime/env.js';
import { systemEnv } from '../../runtime/system-env.js';
import { plural } from '../../util/plural.js';
import { addClientOptions, resolveClientOptions, withAdminClient } from '../common/admin-client.js';
import { ProgressLine } from '../common/progress-line.js';
import { type BackupLocation, formatMib, isoTime, openInventory, printResult } from './backup-location.js';
import { addScratchOption, RestoreJob, type TargetOptions, withScratch } from './restore-job.js';

export interface RestoreTableOptions extends TargetOptions, Readonly<Record<string, unknown>> {
  readonly as?: string;
  readonly useTargetAccess?: boolean;
  readonly scratchDir?: string;
}

/** The output of `--json`. */
interface Result {
  readonly table: string;
  readonly as: string;
  readonly time: string;
  readonly keys: number;
  readonly expiredKeys: number;
  readonly bytes: number;
  readonly seconds: number;
  readonly passwordRestored: boolean;
}

export function addRestoreTableOptions(restore: Command): void {
  const commonOptions = restore.options.length;
  restore
    .addOption(
      new Option('--table <name>', 'restore this table into the running cluster').conflicts('tables'),
    )
    .option(
      '--as <name>',
      'with --table: the new or empty table to restore into (default: the original name)',
    )
    .option(
      '--use-target-access',
      "with --table: use the password and ACL users that apply to the new name, instead of the original's password",
    );
  addClientOptions(addScratchOption(restore));
  for (const option of restore.options.slice(commonOptions)) option.conflicts('dataDir');
}

export function registerCancelRestore(table: Command): void {
  addClientOptions(
    table
      .command('cancel-restore <name>')
      .description('end an unfinished restore of a table, and discard what it has loaded'),
  ).action(async (name: string, options: Readonly<Record<string, unknown>>) => {
    const { cancelLoad } = await import('../../backup/restore/load-table.js');
    const progress = new ProgressLine(systemEnv(silentLog));
    await withTargetCluster(options, progress, (cluster) => cancelLoad(cluster, canonicalTableName(name)));
    process.stdout.write(`canceled the restore of table ${name}\n`);
  });
}

function canonicalTableName(name: string): string {
  return name === '0' ? 'default' : name;
}

export async function restoreTable(
  opened: BackupLocation,
  name: string,
  options: RestoreTableOptions,
): Promise<void> {
  const { env, progress } = opened;
  const [{ PackReader }, { loadTable }, { rebuildTable }] = await Promise.all([
    import('../../backup/catalog/packs.js'),
    import('../../backup/restore/load-table.js'),
    import('../../backup/restore/scratch.js'),
  ]);
  const [table, as] = [canonicalTableName(name), canonicalTableName(options.as ?? name)];
  const startMs = env.monotonicMs();
  const job = await RestoreJob.plan(opened, await openInventory(opened), { ...options, tables: [table] });
  const plan = job.plans[0]!;
  let loaded: LoadProgress = { slotsDone: 0, keys: 0, bytes: 0, verifiedBytes: 0 };
  const show = (): void => progress.update(() => formatProgress(loaded, plan.info.slots, packs.bytes));
  const packs = new PackReader(opened.store, show);
  const loadOptions: LoadOptions = {
    name: as,
    sharedPassword: plan.catalog.sharedPassword,
    usesTargetAccess: options.useTargetAccess === true,
    onProgress: (current) => {
      loaded = current;
      show();
    },
  };
  await withScratch(options.scratchDir, env, async (scratch) => {
    const { isPasswordRestored: passwordRestored, ...counts } = await withTargetCluster(
      options,
      progress,
      (cluster) => loadTable(cluster, rebuildTable(packs, plan, scratch), loadOptions),
    ).catch((cause: Error) => {
      throw new Error(`cannot restore into table ${JSON.stringify(as)}: ${cause.message}`, { cause });
    });
    const seconds = Math.ceil(env.monotonicMs() - startMs) / 1000;
    const result = { table, as, time: isoTime(plan.timeMs), ...counts, seconds, passwordRestored };
    printResult(opened, options.json ? result : formatResult(result));
  });
}

async function withTargetCluster<Value>(
  options: Readonly<Record<string, unknown>>,
  progress: ProgressLine,
  action: (cluster: TargetCluster) => Promise<Value>,
): Promise<Value> {
  const { addresses, env } = await resolveClientOptions(options);
  const onWait = (reason: string): void => progress.update(() => `waiting: ${reason}`);
  // These credentials follow their files, which may be rotated during a long restore.
  return withAdminClient(options, async (_client, security) => {
    const api = new RestoreClient({ addresses, env, security });
    try {
      return await action({ api, env, onWait });
    } finally {
      progress.clear();
      api.close();
    }
  });
}

function formatProgress(
  { slotsDone, bytes, verifiedBytes }: LoadProgress,
  slots: number,
  readBytes: number,
): string {
  return `${slotsDone} of ${plural(slots, 'slot')}: read ${formatMib(readBytes)}, loaded ${formatMib(bytes)}, verified ${formatMib(verifiedBytes)}`;
}

function formatResult({
  table,
  as,
  time,
  keys,
  expiredKeys,
  bytes,
  seconds,
  passwordRestored,
}: Result): string {
  const lines = [
    `restored table ${table} as of ${time} into table ${as}: ${plural(keys, 'key')}, ${formatMib(bytes)} at ${formatMib(bytes / seconds)}/s, verified`,
  ];
  if (expiredKeys > 0) lines.push(`${plural(expiredKeys, 'key has', 'keys have')} expired since that time.`);
  if (passwordRestored) lines.push(`Table ${as} has the password that protects the original in the backup.`);
  return lines.join('\n');
}
