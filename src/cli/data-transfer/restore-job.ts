/** What `talus restore` and `talus backup verify` share: choosing a restore point, progress, and temporary storage. */
import { rmSync } from 'node:fs';
import { mkdtemp } from 'node:fs/promises';
import { join } from 'node:path';
import { type Command, Option } from 'commander';
import type { PackReader } from '../../backup/catalog/packs.js';
import type { Inventory } from '../../backup/restore/inventory.js';
import type { TablePlan } from '../../backup/restore/plan.js';
import type { RestoredSlot } from '../../backup/restore/restored-table.js';
import type { Scratch } from '../../backup/restore/scratch.js';
import { collectListOption } from '../../runtime/config.js';
import { expandPath } from '../../runtime/config-parsing.js';
import type { Env } from '../../runtime/env.js';
import { plural } from '../../util/plural.js';
import { type BackupLocation, formatMib, isoTime } from './backup-location.js';

export interface TargetOptions {
  readonly to?: string;
  readonly backup?: string;
  readonly tables?: readonly string[];
  readonly json?: boolean;
}

const SIGNALS = ['SIGINT', 'SIGTERM'] as const;

export function addTargetOptions(command: Command): Command {
  return command
    .option('--to <time>', 'point in time, for example 2026-12-21T14:30:00Z (default: the latest backup)')
    .addOption(
      new Option('--backup <name>', 'name of a backup, as `talus backup list` shows it').conflicts('to'),
    )
    .option('--tables <name,...>', 'only these tables (default: all tables)', collectListOption)
    .option('--json', 'print the result as JSON');
}

export function addScratchOption(command: Command): Command {
  return command.option(
    '--scratch-dir <dir>',
    'where to rebuild a few slots at a time (default: $TMPDIR or /var/tmp)',
  );
}

export class RestoreJob {
  plans: readonly TablePlan[] = [];
  private readonly keys = new Map<TablePlan, number>();
  private readonly incomplete = new Set<TablePlan>();
  private slotsDone = 0;

  private constructor(
    private readonly opened: BackupLocation,
    readonly packs: PackReader,
  ) {}

  static async plan(
    opened: BackupLocation,
    inventory: Inventory,
    options: TargetOptions,
  ): Promise<RestoreJob> {
    const [{ PackReader }, { parseBackupName }, { planRestore }, { selectTables }] = await Promise.all([
      import('../../backup/catalog/packs.js'),
      import('../../backup/catalog/records.js'),
      import('../../backup/restore/plan.js'),
      import('../../backup/restore/selection.js'),
    ]);
    const { to, backup, tables = [] } = options;
    const isName = to === undefined || !Number.isNaN(parseBackupName(to));
    const selected = await selectTables(
      inventory,
      isName ? { backup: to ?? backup, tables } : { toMs: parseTime(to), tables },
    );
    const job: RestoreJob = new RestoreJob(opened, new PackReader(opened.store, () => job.showProgress()));
    job.plans = await planRestore(job.packs, selected);
    if (tables.length === 0) job.warnAboutOmissions();
    for (const plan of job.plans)
      job.warnAboutTable(plan, tables.length > 0 && (to ?? backup) === undefined ? inventory.tables : []);
    return job;
  }

  /** For `--json`. */
  get tables(): object[] {
    return this.plans.map((plan) => {
      const { name, slots } = plan.info;
      return { name, time: isoTime(plan.timeMs), slots, keys: this.keys.get(plan) };
    });
  }

  get keyCount(): number {
    return [...this.keys.values()].reduce((sum, keys) => sum + keys, 0);
  }

  describe(verb: string): string[] {
    return [...Map.groupBy(this.plans, ({ timeMs }) => timeMs)].map(
      ([timeMs, plans]) =>
        `${verb} tables as of ${isoTime(timeMs)}: ${plans.map(({ info }) => info.name).join(', ')}`,
    );
  }

  readonly onSlot = (plan: TablePlan, { meta, restoreId = plan.info.restoreId }: RestoredSlot): void => {
    if (restoreId !== undefined && !this.incomplete.has(plan)) {
      this.incomplete.add(plan);
      this.opened.note(
        `table ${JSON.stringify(plan.info.name)} was itself being restored, so it is incomplete and closed to clients`,
      );
    }
    this.keys.set(plan, (this.keys.get(plan) ?? 0) + meta.keys);
    this.slotsDone++;
    this.showProgress();
  };

  private showProgress(): void {
    const slots = this.plans.reduce((sum, { info }) => sum + info.slots, 0);
    if (slots === 0) return;
    this.opened.progress.update(
      () => `restored ${this.slotsDone} of ${plural(slots, 'slot')}, read ${formatMib(this.packs.bytes)}`,
    );
  }

  /** `alternatives` are the tables that the operator may have meant instead. */
  private warnAboutTable({ catalog, table, info }: TablePlan, alternatives: Inventory['tables']): void {
    const { note } = this.opened;
    const name = `table ${JSON.stringify(info.name)}`;
    if (info.sizeLimitBytes === undefined && new Set(table.limits).size > 1)
      note(
        `the size limit of ${name} changed around that time, so it has none; set one with \`talus table limit\``,
      );
    if (table.isDropped && catalog.cluster.users?.some(({ tables }) => tables !== undefined))
      note(`dropping ${name} revoked the access of ACL users to it; grant it again with ACL SETUSER`);
    const dropped = alternatives.findLast(
      ({ settings, isDropped }) =>
        isDropped && settings.name === info.name && settings.tableId < info.tableId,
    );
    const lastMs = dropped?.periods.at(-1)?.toMs;
    if (lastMs !== undefined)
      note(`an earlier ${name} was dropped: to select that one, add --to ${isoTime(lastMs)}`);
  }

  private warnAboutOmissions(): void {
    const { plans, opened } = this;
    const omitted = new Set(plans.flatMap(({ catalog }) => catalog.omitted));
    for (const { info } of plans) omitted.delete(info.name);
    if (omitted.size > 0)
      opened.note(`these tables were not backed up to this location: ${[...omitted].join(', ')}`);
    if (plans.some(({ timeMs }) => timeMs !== plans[0]!.timeMs))
      opened.note('the newest backup lacks some tables, so each table is taken from its own newest backup');
  }
}

function parseTime(text: string): number {
  const timeMs = Date.parse(text);
  if (Number.isNaN(timeMs))
    throw new Error(
      `--to: ${JSON.stringify(text)} is not a valid time, expected a value such as 2026-12-21T14:30:00Z`,
    );
  return timeMs;
}

/** The default is not /tmp, which is often kept in memory. */
export async function withScratch(
  parent: string | undefined,
  env: Env,
  use: (scratch: Scratch) => Promise<void>,
): Promise<void> {
  const { scratchIn } = await import('../../backup/restore/scratch.js');
  const directory = await mkdtemp(
    join(expandPath(parent ?? (process.env.TMPDIR || '/var/tmp')), 'talus-restore-'),
  );
  await undoOnFailure(
    () => use(scratchIn(directory, env)),
    () => removeTree(directory),
  );
  removeTree(directory);
}

/** Calls `undo` if `work` rejects, or if a signal ends the process in the meantime. */
export async function undoOnFailure<Result>(work: () => Promise<Result>, undo: () => void): Promise<Result> {
  const onSignal = (signal: NodeJS.Signals): void => {
    // Under npm, one Ctrl-C arrives twice. Without a listener, the second signal would interrupt `undo`.
    undo();
    process.off(signal, onSignal).kill(process.pid, signal);
  };
  for (const signal of SIGNALS) process.on(signal, onSignal);
  try {
    return await work();
  } catch (error) {
    undo();
    throw error;
  } finally {
    for (const signal of SIGNALS) process.off(signal, onSignal);
  }
}

export function removeTree(path: string): void {
  rmSync(path, { recursive: true, force: true, maxRetries: 3 });
}
