/**
 * Implements `talus backup`, which takes one backup or runs continuously, and `talus restore`, which creates
 * a single-node cluster from a backup.
 */
import { readdir, rm } from 'node:fs/promises';
import { join } from 'node:path';
import type { Command } from 'commander';
import type { BackupProgress, BackupRequest, BackupResult } from '../../backup/backup.js';
import { collectListOption } from '../../runtime/config.js';
import { expandPath, parseDuration, type TimeUnit } from '../../runtime/config-parsing.js';
import { setPrivateUmask } from '../../runtime/directory-permissions.js';
import { pause, silentLog } from '../../runtime/env.js';
import { systemEnv } from '../../runtime/system-env.js';
import { plural } from '../../util/plural.js';
import { addClientOptions, integerOption, withAdminClient } from '../common/admin-client.js';
import { ProgressLine } from '../common/progress-line.js';

interface BackupOptions extends Readonly<Record<string, unknown>> {
  readonly tables?: readonly string[];
  readonly full?: boolean;
  readonly every?: number;
  readonly keepDays?: number;
}

interface RestoreOptions {
  readonly dataDir: string;
  readonly to?: string;
}

const DAY_MS = 86_400_000;
/** A longer timer overflows, and fires at once. */
const INTERVAL_SECONDS_MAX = 24 * 86_400;
const MIB = 1 << 20;

export function registerBackup(program: Command): void {
  addClientOptions(
    program
      .command('backup <location>')
      .description(
        'save a consistent backup of tables to a directory or to s3://bucket/path; later backups to the same location are incremental',
      ),
  )
    .option('--tables <name,...>', 'tables to back up (default: all tables)', collectListOption)
    .option(
      '--every <duration>',
      'keep running and take a backup at this interval (in seconds, or with a unit such as 5m), for point-in-time recovery',
      durationOption('--every', 'seconds', INTERVAL_SECONDS_MAX),
    )
    .option('--full', 'take a full backup instead of an incremental one; with --every, only the first time')
    .option(
      '--keep-days <days>',
      'retention period in days; backup data that is needed only for older restore points is deleted',
      durationOption('--keep-days', 'days'),
    )
    .action(backup);
  program
    .command('restore <location>')
    .description('restore a backup into a new data directory, as a single-node cluster')
    .requiredOption('--data-dir <dir>', 'directory to restore into; must be empty or not exist')
    .option(
      '--to <time>',
      'point in time to restore to, for example 2026-12-21T14:30:00Z (default: the latest backup)',
    )
    .action(restoreBackup);
}

function durationOption(flag: string, unit: TimeUnit, max?: number): (text: string) => number {
  const parseInteger = integerOption(flag, 1, max);
  return (text) => {
    const duration = parseDuration(text, unit);
    return parseInteger(Number.isInteger(duration) ? String(duration) : text);
  };
}

const note = (text: string): void => void process.stderr.write(`talus: ${text}\n`);

async function backup(location: string, options: BackupOptions): Promise<void> {
  const env = systemEnv(silentLog);
  const { openBackupStore } = await import('../../backup/open-store.js');
  const store = openBackupStore(location, env);
  await withAdminClient(options, async (client, security) => {
    const [{ ClusterSource, peerAddress }, { backUp }, { pruneBackupsBefore }] = await Promise.all([
      import('../../backup/cluster-source.js'),
      import('../../backup/backup.js'),
      import('../../backup/manifest.js'),
    ]);
    const runBackup = async (isFull: boolean): Promise<void> => {
      const liveNodes = (await client.listNodes()).filter((node) => node.alive);
      const source = new ClusterSource(liveNodes.map(peerAddress), security, env);
      try {
        await backUpWithProgress({ source, store, env, isFull, tables: options.tables ?? [], note }, backUp);
      } finally {
        source.close();
      }
      if (options.keepDays !== undefined)
        await pruneBackupsBefore(store, env.wallMs() - options.keepDays * DAY_MS, note);
    };
    await runBackup(options.full === true);
    while (options.every !== undefined) {
      await pause(env, options.every * 1000);
      // With --every, a failed backup is not fatal, because the next backup includes the changes that this
      // one missed.
      await runBackup(false).catch((reason: Error) => note(reason.message));
    }
  });
}

async function backUpWithProgress(
  request: Omit<BackupRequest, 'progress'>,
  backUp: (request: BackupRequest) => Promise<BackupResult>,
): Promise<void> {
  const progressLine = new ProgressLine(request.env);
  const formatProgress = ({ slots, slotsDone, bytes }: BackupProgress): string =>
    `${slotsDone} of ${plural(slots, 'slot')}, ${(bytes / MIB).toFixed(2)} MiB`;
  try {
    const result = await backUp({
      ...request,
      progress: (progress) => progressLine.update(() => formatProgress(progress)),
    });
    process.stdout.write(
      `backup completed as of ${new Date(result.throughMs).toISOString()}: ${formatProgress(result)} of new data\n`,
    );
  } finally {
    progressLine.clear();
  }
}

async function restoreBackup(location: string, { dataDir, to }: RestoreOptions): Promise<void> {
  const env = systemEnv(silentLog);
  setPrivateUmask();
  const [{ openBackupStore }, { findManifestCovering, readLatestManifest }, { restore }] = await Promise.all([
    import('../../backup/open-store.js'),
    import('../../backup/manifest.js'),
    import('../../backup/restore.js'),
  ]);
  const directory = expandPath(dataDir);
  // Ignore `lost+found`, which exists at the root of a new file system.
  const listContents = async (): Promise<readonly string[]> =>
    (await readdir(directory).catch(() => [])).filter((name) => name !== 'lost+found');
  if ((await listContents()).length > 0)
    throw new Error(`${directory} is not empty: restore into an empty or new directory`);
  const toMs = to === undefined ? undefined : parseTime(to);
  const store = openBackupStore(location, env);
  const newest = await readLatestManifest(store, note);
  if (newest === undefined) throw new Error(`no backup found at ${location}`);
  const manifest = toMs === undefined ? newest : await findManifestCovering(store, toMs, note);
  if (manifest === undefined)
    throw new Error(
      `cannot restore to the requested time: the latest backup ends at ${new Date(newest.throughMs).toISOString()}`,
    );
  const progressLine = new ProgressLine(env);
  const progress = (done: number, slots: number): void =>
    progressLine.update(() => `restored ${done} of ${plural(slots, 'slot')}`);
  const topology = await restore({ store, manifest, toMs, directory, env, progress })
    .catch(async (reason) => {
      // A partially restored directory is unusable and would block the next attempt.
      for (const name of await listContents())
        await rm(join(directory, name), { recursive: true, force: true });
      throw reason;
    })
    .finally(() => progressLine.clear());
  const tables = topology.tables.map(({ name }) => name).join(', ');
  process.stdout.write(
    `restored tables as of ${new Date(toMs ?? manifest.throughMs).toISOString()}: ${tables}\n` +
      `To start it as the first node of a new cluster, run: talus init --data-dir ${directory}\n` +
      `To start it on localhost only, run: talus start --nodes 1 --data-dir ${directory}\n`,
  );
}

function parseTime(text: string): number {
  const timeMs = Date.parse(text);
  if (Number.isNaN(timeMs))
    throw new Error(
      `--to: ${JSON.stringify(text)} is not a valid time, expected a value such as 2026-12-21T14:30:00Z`,
    );
  return timeMs;
}
