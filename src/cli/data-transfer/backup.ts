/**
 * `talus backup`, once or for as long as it runs, and `talus restore`, which makes a cluster of one node out of it.
 */
import { readdir, rm } from 'node:fs/promises';
import { join } from 'node:path';
import type { Command } from 'commander';
import type { BackupProgress, BackupRequest, BackupResult } from '../../backup/backup.js';
import { collectListOption } from '../../runtime/config.js';
import { expandPath } from '../../runtime/config-parsing.js';
import { setPrivateUmask } from '../../runtime/directory-permissions.js';
import { pause, silentLog } from '../../runtime/env.js';
import { systemEnv } from '../../runtime/system-env.js';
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
const MIB = 1 << 20;

export function registerBackup(program: Command): void {
  addClientOptions(
    program
      .command('backup <where>')
      .description(
        'copy tables, as they are at one moment, into a folder or to s3://bucket/path; again: what is new',
      ),
  )
    .option('--tables <name,...>', 'only these (default: all)', collectListOption)
    .option('--every <seconds>', 'go on, so that any moment can be restored', integerOption('--every', 1))
    .option('--full', 'read everything anew')
    .option(
      '--keep-days <days>',
      'forget what only serves to restore older moments',
      integerOption('--keep-days', 1),
    )
    .action(backup);
  program
    .command('restore <where>')
    .description('make a cluster of one node out of a backup, in a new folder')
    .requiredOption('--data-dir <folder>', 'empty, or not there yet')
    .option('--to <time>', 'as it was then, for example 2026-12-21T14:30:00Z (default: the last backup)')
    .action(restoreBackup);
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
      // A failure is not final: the next run saves what this one lacks.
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
    `${slotsDone} of ${slots} slots, ${(bytes / MIB).toFixed(2)} MiB`;
  try {
    const result = await backUp({
      ...request,
      progress: (progress) => progressLine.update(() => formatProgress(progress)),
    });
    process.stdout.write(
      `backed up until ${new Date(result.throughMs).toISOString()}: ${formatProgress(result)} new\n`,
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
  // The root of a new file system is not quite empty.
  const listContents = async (): Promise<readonly string[]> =>
    (await readdir(directory).catch(() => [])).filter((name) => name !== 'lost+found');
  if ((await listContents()).length > 0)
    throw new Error(`${directory} is not empty: a restored cluster needs a folder of its own`);
  const toMs = to === undefined ? undefined : parseTime(to);
  const store = openBackupStore(location, env);
  const newest = await readLatestManifest(store, note);
  if (newest === undefined) throw new Error(`there is no backup at ${location}`);
  const manifest = toMs === undefined ? newest : await findManifestCovering(store, toMs, note);
  if (manifest === undefined)
    throw new Error(`the backup ends earlier, at ${new Date(newest.throughMs).toISOString()}`);
  const progressLine = new ProgressLine(env);
  const progress = (done: number, slots: number): void =>
    progressLine.update(() => `${done} of ${slots} slots`);
  const topology = await restore({ store, manifest, toMs, directory, env, progress })
    .catch(async (reason) => {
      // An incomplete folder is useless, and would block the next attempt.
      for (const name of await listContents())
        await rm(join(directory, name), { recursive: true, force: true });
      throw reason;
    })
    .finally(() => progressLine.clear());
  const tables = topology.tables.map(({ name }) => name).join(', ');
  process.stdout.write(
    `restored as of ${new Date(toMs ?? manifest.throughMs).toISOString()}: ${tables}\n` +
      `make it the first machine of a cluster: talus init --data-dir ${directory}\n` +
      `or start it on loopback only: talus start --nodes 1 --data-dir ${directory}\n`,
  );
}

function parseTime(text: string): number {
  const timeMs = Date.parse(text);
  if (Number.isNaN(timeMs))
    throw new Error(`--to: ${JSON.stringify(text)} is no time, expected one like 2026-12-21T14:30:00Z`);
  return timeMs;
}
