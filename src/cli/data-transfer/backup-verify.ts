/** Implements `talus backup verify`, which restores a backup into temporary storage and checks the result. */
import type { Command } from 'commander';
import type { Inventory } from '../../backup/restore/inventory.js';
import { plural } from '../../util/plural.js';
import {
  type BackupLocation,
  formatMib,
  openInventory,
  printResult,
  withLocation,
} from './backup-location.js';
import {
  addScratchOption,
  addTargetOptions,
  RestoreJob,
  type TargetOptions,
  withScratch,
} from './restore-job.js';

interface VerifyOptions extends TargetOptions {
  readonly all?: boolean;
  readonly scratchDir?: string;
}

export function registerBackupVerify(backup: Command): void {
  const command = backup
    .command('verify <location>')
    .description(
      'prove that a backup can be restored, by restoring a few slots at a time and reading them back',
    );
  addScratchOption(addTargetOptions(command))
    .option('--all', 'also check the checksums of the data that only other restore points need')
    .action((location: string, options: VerifyOptions) =>
      withLocation(location, (opened) => verify(opened, options)),
    );
}

async function verify(opened: BackupLocation, options: VerifyOptions): Promise<void> {
  const problems = new Set<string>();
  // A restore would fall back to an older backup, but that must not pass for a success here.
  const inventory = await openInventory({ ...opened, note: (text) => problems.add(text) });
  const job = await rehearse(opened, inventory, options).catch(
    (error: Error) => void problems.add(error.message),
  );
  if (options.all) for (const problem of await checkObjects(opened, inventory)) problems.add(problem);
  if (options.json)
    printResult(opened, { ok: problems.size === 0, tables: job?.tables ?? [], problems: [...problems] });
  if (problems.size === 1) throw new Error(`verification found 1 problem: ${[...problems][0]}`);
  for (const problem of problems) opened.note(problem);
  if (job === undefined || problems.size > 0)
    throw new Error(`verification found ${plural(problems.size, 'problem')}`);
  const summary = `restored ${plural(job.keyCount, 'key')} from ${formatMib(job.packs.bytes)} and found no problem`;
  if (!options.json) printResult(opened, [...job.describe('verified'), summary].join('\n'));
}

async function rehearse(
  opened: BackupLocation,
  inventory: Inventory,
  options: VerifyOptions,
): Promise<RestoreJob> {
  const [{ rebuildTable }, { checkSlot }] = await Promise.all([
    import('../../backup/restore/scratch.js'),
    import('../../backup/restore/verify.js'),
  ]);
  const job = await RestoreJob.plan(opened, inventory, options);
  await withScratch(options.scratchDir, opened.env, async (scratch) => {
    for (const plan of job.plans)
      for await (const slot of rebuildTable(job.packs, plan, scratch).slots()) {
        await checkSlot(slot);
        job.onSlot(plan, slot);
      }
  });
  return job;
}

async function checkObjects(
  { store, progress }: BackupLocation,
  inventory: Inventory,
): Promise<Iterable<string>> {
  const [{ PackReader }, { ObjectCheck }] = await Promise.all([
    import('../../backup/catalog/packs.js'),
    import('../../backup/restore/verify.js'),
  ]);
  const packs = new PackReader(store, (): void =>
    progress.update((): string => `checked ${formatMib(packs.bytes)}`),
  );
  const check = new ObjectCheck(store, packs);
  await check.run(inventory);
  return check.problems;
}
