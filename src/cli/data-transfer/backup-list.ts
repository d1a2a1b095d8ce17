/** Implements `talus backup list`, which shows the times to which each table can be restored. */
import type { Command } from 'commander';
import type { Gap } from '../../backup/catalog/history.js';
import { plural } from '../../util/plural.js';
import { formatTable } from '../common/admin-client.js';
import { type BackupLocation, isoTime, openInventory, printResult, withLocation } from './backup-location.js';

interface ListOptions {
  readonly json?: boolean;
}

interface ListedGap {
  readonly from: string;
  /** Null until the table has a restore point again. */
  readonly to: string | null;
  readonly reason: string;
}

interface TableListing {
  readonly name: string;
  readonly tableId: number;
  readonly dropped: boolean;
  readonly restorable: readonly { readonly from: string; readonly to: string }[];
  readonly gaps: readonly ListedGap[];
}

const BACKUPS_SHOWN_MAX = 10;

export function registerBackupList(backup: Command): void {
  backup
    .command('list <location>')
    .description('show the times to which each table can be restored, and the names of the backups')
    .option('--json', 'print the result as JSON, with all backups')
    .action((location: string, options: ListOptions) =>
      withLocation(location, (opened) => list(opened, options)),
    );
}

export function describeGap({ fromMs, toMs, reason }: Gap): ListedGap {
  return { from: isoTime(fromMs), to: toMs === 0 ? null : isoTime(toMs), reason };
}

async function list(opened: BackupLocation, { json }: ListOptions): Promise<void> {
  const [{ joinPeriods }, { backupName }] = await Promise.all([
    import('../../backup/restore/inventory.js'),
    import('../../backup/catalog/records.js'),
  ]);
  const inventory = await openInventory(opened);
  const manifests = plural(inventory.manifests.length, 'manifest');
  await inventory.addManifests(undefined, (count) =>
    opened.progress.update(() => `read ${count} of ${manifests}`),
  );
  const tables = inventory.tables
    .map(
      ({ settings: { name, tableId }, isDropped = false, periods, gaps }): TableListing => ({
        name,
        tableId,
        dropped: isDropped,
        restorable: joinPeriods(periods).map(({ fromMs, toMs }) => ({
          from: isoTime(fromMs),
          to: isoTime(toMs),
        })),
        gaps: gaps.map(describeGap),
      }),
    )
    .sort((one, other) => one.name.localeCompare(other.name));
  const backups = inventory.backups.map(({ timeMs }) => ({
    name: backupName(timeMs),
    time: isoTime(timeMs),
  }));
  if (json) return printResult(opened, { tables, backups });
  const heading = backups.length > BACKUPS_SHOWN_MAX ? `the newest ${BACKUPS_SHOWN_MAX} of ` : '';
  const lines = [
    formatTable(['TABLE', 'FROM', 'TO', 'STATE'], tables.flatMap(rowsOf)),
    `\n${heading}${plural(backups.length, 'backup')}:`,
    ...backups.slice(-BACKUPS_SHOWN_MAX).map(({ name }) => `  ${name}`),
  ];
  printResult(opened, lines.join('\n'));
}

function rowsOf({ name, dropped, restorable, gaps }: TableListing): string[][] {
  const table = dropped ? `${name} (dropped)` : name;
  const rows = [
    ...restorable.map(({ from, to }) => [table, from, to, 'restorable']),
    ...gaps.map(({ from, to, reason }) => [table, from, to ?? '-', `gap: ${reason}`]),
  ];
  return rows.length > 0
    ? rows.sort((one, other) => one[1]!.localeCompare(other[1]!))
    : [[table, '-', '-', 'not backed up yet']];
}
