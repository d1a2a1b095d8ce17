/** Implements `talus backup`, which takes one backup or runs continuously. */
import type { Command } from 'commander';
import type { BackupProgress, BackupResult } from '../../backup/follow/backup.js';
import { FOLLOW_LIMITS } from '../../backup/follow/limits.js';
import { collectListOption } from '../../runtime/config.js';
import { plural } from '../../util/plural.js';
import { addClientOptions } from '../common/admin-client.js';
import { describeGap, registerBackupList } from './backup-list.js';
import { type BackupLocation, formatMib, isoTime, withLocation } from './backup-location.js';
import { type BackupOptions, parseEvery, parseKeepDays, withClusterSource } from './backup-options.js';
import { registerBackupSchedule } from './backup-schedule.js';
import { registerBackupVerify } from './backup-verify.js';
import { registerRestore } from './restore.js';

const DAY_MS = 86_400_000;

export function registerBackup(program: Command): void {
  const command = addClientOptions(
    program
      .command('backup <location>')
      .description(
        'save a consistent backup of tables to a directory or to s3://bucket/path; later backups to the same location are incremental',
      ),
  )
    .option('--tables <name,...>', 'tables to back up (default: all tables)', collectListOption)
    .option(
      '--every <duration>',
      'keep following the logs, and take a backup at this interval (in seconds, or with a unit such as 5m)',
      parseEvery,
    )
    .option('--full', 'take a full backup instead of an incremental one; with --every, only the first time')
    .option(
      '--keep-days <days>',
      'retention period in days; backup data that is needed only for older restore points is deleted',
      parseKeepDays,
    )
    .option('--json', 'print each completed backup as one line of JSON')
    .action((location: string, options: BackupOptions) =>
      withLocation(location, (opened) => backup(opened, options)),
    );
  registerBackupList(command);
  registerBackupVerify(command);
  registerBackupSchedule(command);
  registerRestore(program);
}

async function backup({ store, env, note, progress }: BackupLocation, options: BackupOptions): Promise<void> {
  const { runBackups } = await import('../../backup/follow/backup.js');
  await runBackups({
    store,
    env,
    note,
    limits: FOLLOW_LIMITS,
    tables: options.tables ?? [],
    isFull: options.full === true,
    intervalMs: 1000 * (options.every ?? 0),
    keepMs: options.keepDays && options.keepDays * DAY_MS,
    withSource: (use) => withClusterSource(options, env, use),
    onProgress: (done) => {
      if (done.slotsDone < done.slots) progress.update(() => formatProgress(done));
    },
    onBackup: (result) => {
      progress.clear();
      process.stdout.write(`${formatResult(result, options.json)}\n`);
    },
  });
}

function formatProgress({ slots, slotsDone, bytes }: BackupProgress): string {
  return `${slotsDone} of ${plural(slots, 'slot')}, ${formatMib(bytes)}`;
}

function formatResult(result: BackupResult, asJson = false): string {
  const { name, timeMs, tables, slots, bytes } = result;
  if (!asJson) return `backup completed as of ${isoTime(timeMs)}: ${formatProgress(result)} of new data`;
  const gaps = result.gaps.map((gap) => ({ table: gap.table, ...describeGap(gap) }));
  return JSON.stringify({ name, time: isoTime(timeMs), tables, slots, bytes, gaps });
}
