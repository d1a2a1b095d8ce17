/** Implements `talus restore`, which creates a single-node cluster from a backup, or restores one table. */
import { existsSync, readdirSync } from 'node:fs';
import { join } from 'node:path';
import type { Command } from 'commander';
import { expandPath } from '../../runtime/config-parsing.js';
import { type BackupLocation, openInventory, printResult, withLocation } from './backup-location.js';
import {
  addTargetOptions,
  RestoreJob,
  removeTree,
  type TargetOptions,
  undoOnFailure,
} from './restore-job.js';
import { addRestoreTableOptions, type RestoreTableOptions, restoreTable } from './restore-table.js';

interface RestoreOptions extends RestoreTableOptions {
  readonly dataDir?: string;
  readonly table?: string;
}

export function registerRestore(program: Command): void {
  const command = program
    .command('restore <location>')
    .description(
      'restore a backup into a new data directory as a single-node cluster, or one table into the running cluster',
    )
    .option('--data-dir <dir>', 'directory to restore into; must be empty or not exist');
  addRestoreTableOptions(addTargetOptions(command));
  command.action((location: string, options: RestoreOptions) => {
    const { dataDir, table } = options;
    if (table !== undefined) return withLocation(location, (opened) => restoreTable(opened, table, options));
    if (dataDir !== undefined)
      return withLocation(location, (opened) => restoreCluster(opened, dataDir, options));
    throw new Error(
      'specify --data-dir to restore a cluster, or --table to restore one table into the running cluster',
    );
  });
}

async function restoreCluster(
  opened: BackupLocation,
  dataDir: string,
  options: TargetOptions,
): Promise<void> {
  const directory = expandPath(dataDir);
  if (contentsOf(directory).length > 0)
    throw new Error(`${directory} is not empty: restore into an empty or new directory`);
  const { restoreDirectory } = await import('../../backup/restore/data-directory.js');
  const job = await RestoreJob.plan(opened, await openInventory(opened), options);
  const { packs, plans, onSlot } = job;
  const onCorruption = (problem: string): void => {
    opened.note(problem);
    process.exitCode = 2;
  };
  // A partially restored directory is unusable and would block the next attempt.
  const notes = await undoOnFailure(
    () => restoreDirectory({ env: opened.env, packs, plans, onSlot, onCorruption }, directory),
    () => contentsOf(directory).forEach(removeTree),
  );
  for (const text of notes) opened.note(text);
  const lines = [
    ...job.describe('restored'),
    `To start it as the first node of a new cluster, run: talus init --data-dir ${directory}`,
    `To start it on localhost only, run: talus start --nodes 1 --data-dir ${directory}`,
  ];
  printResult(opened, options.json ? { dataDir: directory, tables: job.tables, notes } : lines.join('\n'));
}

/** Ignores `lost+found`, which exists at the root of a new file system. */
function contentsOf(directory: string): string[] {
  const names = existsSync(directory) ? readdirSync(directory) : [];
  return names.filter((name) => name !== 'lost+found').map((name) => join(directory, name));
}
