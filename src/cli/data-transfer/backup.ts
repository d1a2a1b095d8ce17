/**
 * `talus backup`, once or for as long as it runs, and `talus restore`, which makes a cluster of one node out of it.
 */
import { readdir, rm } from 'node:fs/promises';
import { join } from 'node:path';
import type { Command } from 'commander';
import type { BackupProgress, BackupRequest, BackupResult } from '../../backup/backup.js';
import { collect } from '../../runtime/config.js';
import { filledPath } from '../../runtime/config-parsing.js';
import { createPrivately } from '../../runtime/directory-permissions.js';
import { pause, silentLog } from '../../runtime/env.js';
import { systemEnv } from '../../runtime/system-env.js';
import { addClientOptions, integerOption, withAdmin } from '../common/admin-client.js';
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
    .option('--tables <name,...>', 'only these (default: all)', collect)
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
    .action(restoreInto);
}

const note = (text: string): void => void process.stderr.write(`talus: ${text}\n`);

async function backup(where: string, options: BackupOptions): Promise<void> {
  const env = systemEnv(silentLog);
  const { storeAt } = await import('../../backup/open-store.js');
  const store = storeAt(where, env);
  await withAdmin(options, async (client, security) => {
    const [{ ClusterSource, peerAddressOf }, { backUp }, { forgetBefore }] = await Promise.all([
      import('../../backup/cluster-source.js'),
      import('../../backup/backup.js'),
      import('../../backup/manifest.js'),
    ]);
    const runOne = async (isFull: boolean): Promise<void> => {
      const alive = (await client.listNodes()).filter((node) => node.alive);
      const source = new ClusterSource(alive.map(peerAddressOf), security, env);
      try {
        await shown({ source, store, env, isFull, tables: options.tables ?? [], note }, backUp);
      } finally {
        source.close();
      }
      if (options.keepDays !== undefined)
        await forgetBefore(store, env.wallMs() - options.keepDays * DAY_MS, note);
    };
    await runOne(options.full === true);
    while (options.every !== undefined) {
      await pause(env, options.every * 1000);
      // A failure is not final: the next run saves what this one lacks.
      await runOne(false).catch((why: Error) => note(why.message));
    }
  });
}

async function shown(
  request: Omit<BackupRequest, 'progress'>,
  backUp: (request: BackupRequest) => Promise<BackupResult>,
): Promise<void> {
  const line = new ProgressLine(request.env);
  const text = ({ slots, slotsDone, bytes }: BackupProgress): string =>
    `${slotsDone} of ${slots} slots, ${(bytes / MIB).toFixed(2)} MiB`;
  try {
    const done = await backUp({ ...request, progress: (progress) => line.show(() => text(progress)) });
    process.stdout.write(`backed up until ${new Date(done.throughMs).toISOString()}: ${text(done)} new\n`);
  } finally {
    line.end();
  }
}

async function restoreInto(where: string, { dataDir, to }: RestoreOptions): Promise<void> {
  const env = systemEnv(silentLog);
  createPrivately();
  const [{ storeAt }, { manifestAt, newestManifest }, { restore }] = await Promise.all([
    import('../../backup/open-store.js'),
    import('../../backup/manifest.js'),
    import('../../backup/restore.js'),
  ]);
  const folder = filledPath(dataDir);
  // The root of a new file system is not quite empty.
  const contents = async (): Promise<readonly string[]> =>
    (await readdir(folder).catch(() => [])).filter((name) => name !== 'lost+found');
  if ((await contents()).length > 0)
    throw new Error(`${folder} is not empty: a restored cluster needs a folder of its own`);
  const toMs = to === undefined ? undefined : timeOf(to);
  const store = storeAt(where, env);
  const newest = await newestManifest(store, note);
  if (newest === undefined) throw new Error(`there is no backup at ${where}`);
  const manifest = toMs === undefined ? newest : await manifestAt(store, toMs, note);
  if (manifest === undefined)
    throw new Error(`the backup ends earlier, at ${new Date(newest.throughMs).toISOString()}`);
  const line = new ProgressLine(env);
  const progress = (done: number, slots: number): void => line.show(() => `${done} of ${slots} slots`);
  const topology = await restore({ store, manifest, toMs, folder, env, progress })
    .catch(async (why) => {
      // An incomplete folder is useless, and would block the next attempt.
      for (const name of await contents()) await rm(join(folder, name), { recursive: true, force: true });
      throw why;
    })
    .finally(() => line.end());
  const tables = topology.tables.map(({ name }) => name).join(', ');
  process.stdout.write(
    `restored as of ${new Date(toMs ?? manifest.throughMs).toISOString()}: ${tables}\n` +
      `make it the first machine of a cluster: talus init --data-dir ${folder}\n` +
      `or start it on loopback only: talus start --nodes 1 --data-dir ${folder}\n`,
  );
}

function timeOf(text: string): number {
  const timeMs = Date.parse(text);
  if (Number.isNaN(timeMs))
    throw new Error(`--to: ${JSON.stringify(text)} is no time, expected one like 2026-12-21T14:30:00Z`);
  return timeMs;
}
