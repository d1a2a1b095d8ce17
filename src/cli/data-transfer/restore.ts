/** Implements `talus restore`, which creates a single-node cluster from a backup. */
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

interface RestoreOptions extends TargetOptions {
  readonly dataDir: string;
}

export function registerRestore(program: Command): void {
  const command = program
    .command('restore <location>')
    .description('restore a backup into a new data directory, as a single-node cluster')
    .requiredOption('--data-dir <dir>', 'directory to restore into; must be empty or not exist');
  addTargetOptions(command).action((location: string, options: RestoreOptions) =>
    withLocation(location, (opened) => restoreCluster(opened, options)),
  );
}

async function restoreCluster(opened: BackupLocation, options: RestoreOptions): Promise<void> {
  const directory = expandPath(options.dataDir);
  if (contentsOf(directory).length > 0)
    throw new Error(`${directory} is not empty: restore into an empty or new directory`);
  const { restoreDirectory } = await import('../../backup/restore/data-directory.js');
  const job = await RestoreJob.plan(opened, await openInventory(opened), options);
  const { packs, plans, onSlot } = job;
  // A partially restored directory is unusable and would block the next attempt.
  const notes = await undoOnFailure(
    () => restoreDirectory({ env: opened.env, packs, plans, onSlot }, directory),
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
