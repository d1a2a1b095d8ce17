/** Implements `talus import --scan`: runs a scan import for each source database, and prints the results. */

import { createHash } from 'node:crypto';
import { resolve } from 'node:path';
import { formatAddress, type ServerAddress } from '../../import-export/client/server-address.js';
import type { Importer } from '../../import-export/import/importer.js';
import type { ScanImport, ScanProgress, Verification } from '../../import-export/scan/scan-import.js';
import type { Master } from '../../import-export/source/cluster-masters.js';
import { expandPath } from '../../runtime/config-parsing.js';
import { plural } from '../../util/plural.js';
import type { ProgressLine } from '../common/progress-line.js';

export interface ScanFlags {
  readonly table?: string;
  readonly allDatabases?: boolean;
  readonly cluster?: boolean;
  readonly skipModules?: boolean;
  readonly copyOnly?: boolean;
  readonly stateDir?: string;
}

interface Endpoints {
  readonly from: ServerAddress;
  readonly masters: readonly Master[];
  readonly to: ServerAddress;
}

const ID_LENGTH = 8;
const RESUME_HINT = 'run the same command again to resume the import';

/** Returns the numbers of the databases that were imported. */
export async function importByScanning(
  importer: Importer,
  endpoints: Endpoints,
  flags: ScanFlags,
  progressLine: ProgressLine,
): Promise<readonly number[]> {
  const { ScanImport } = await import('../../import-export/scan/scan-import.js');
  const { from, masters, to } = endpoints;
  const stateDirectory = resolve(expandPath(flags.stateDir ?? defaultStateDirectory(from, flags)));
  const databases = flags.allDatabases
    ? await listDatabases(masters, stateDirectory)
    : [Number(from.database ?? 0)];
  // Some servers reject SELECT, and a Talus user starts in its own table, so database 0 is normally not selected.
  const selectsZero = flags.allDatabases && (await initialDatabase(masters[0]!)) !== 0;
  const onProgress = (progress: ScanProgress): void => progressLine.update(() => formatProgress(progress));
  const imports = databases.map((database) => {
    const selected = database === 0 && !selectsZero ? undefined : String(database);
    const sources = masters.map((master) => ({
      ...master,
      address: { ...master.address, database: selected },
    }));
    const table = importer.deps.tableOf(database)!;
    return new ScanImport(importer, { masters: sources, database, to, table, stateDirectory, onProgress });
  });
  try {
    for (const scan of imports) await scan.prepare();
    await claimTables(importer, imports);
    const names = masters.map(({ address }) => formatAddress(address)).join(', ');
    progressLine.print(
      `scanning ${names}; this is not a point-in-time copy; progress is saved in ${stateDirectory}`,
    );
    await runImports(imports, flags, progressLine);
    if (!flags.copyOnly) await completeAll(importer, imports);
    return databases;
  } finally {
    for (const scan of imports) scan.close();
    // After a failure, queued writes would otherwise reopen the connections to the target.
    await importer.deps.target.drained().catch(() => {});
  }
}

/** The name does not depend on the target's address, so that an import can be resumed through another node. */
function defaultStateDirectory(from: ServerAddress, { table, allDatabases }: ScanFlags): string {
  const identity = JSON.stringify([formatAddress(from), from.user, from.database, table, allDatabases]);
  return `talus-import-${createHash('sha256').update(identity).digest('hex').slice(0, ID_LENGTH)}`;
}

/** Includes the databases of earlier runs, because INFO omits a database that has become empty since. */
async function listDatabases(masters: readonly Master[], stateDirectory: string): Promise<readonly number[]> {
  const { MasterMonitor } = await import('../../import-export/source/master-monitor.js');
  const { listCheckpointedDatabases } = await import('../../import-export/scan/scan-state.js');
  const databases = new Set(await listCheckpointedDatabases(stateDirectory));
  let hasAnswered = false;
  for (const { address } of masters) {
    const monitor = new MasterMonitor(address);
    const counts = await monitor.keyCounts();
    hasAnswered ||= counts !== undefined;
    for (const database of counts?.keys() ?? []) databases.add(database);
    monitor.close();
  }
  if (!hasAnswered || databases.size === 0)
    throw new Error(
      'INFO keyspace on the source failed or lists no databases: import each database separately',
    );
  return [...databases].sort((a, b) => a - b);
}

async function initialDatabase({ address }: Master): Promise<number> {
  const { MasterMonitor } = await import('../../import-export/source/master-monitor.js');
  const monitor = new MasterMonitor(address);
  return monitor.initialDatabase().finally(() => monitor.close());
}

async function claimTables(importer: Importer, imports: readonly ScanImport[]): Promise<void> {
  for (const [at, scan] of imports.entries()) {
    if (await scan.claimTable()) continue;
    await completeAll(importer, imports.slice(0, at + 1));
    throw new Error(
      `cannot import table ${scan.options.table} into itself: the source and the target are the same`,
    );
  }
}

async function completeAll(importer: Importer, imports: readonly ScanImport[]): Promise<void> {
  for (const scan of imports) await scan.complete();
  await importer.finish();
}

/** Throws unless the imports can be completed. */
async function runImports(
  imports: readonly ScanImport[],
  flags: ScanFlags,
  progressLine: ProgressLine,
): Promise<void> {
  const print = (scan: ScanImport, text: string): void => {
    progressLine.clear();
    process.stdout.write(`table ${scan.options.table}: ${text}\n`);
  };
  const results: Verification[] = [];
  try {
    for (const scan of imports) {
      const keys = await scan.copy();
      if (flags.copyOnly)
        print(
          scan,
          `scanned ${plural(keys, 'key')}; run the command again without --copy-only to verify and complete the import`,
        );
    }
    for (const scan of flags.copyOnly ? [] : imports) {
      const result = await scan.verify();
      results.push(result);
      print(scan, formatVerification(result, scan.state.reportPath));
    }
  } catch (error) {
    throw new Error(`${(error as Error).message}; ${RESUME_HINT}`);
  }
  if (results.some(({ different }) => different > 0))
    throw new Error(
      `some keys still differ from the source: stop all writes to the source, and ${RESUME_HINT}`,
    );
  if (!flags.skipModules && results.some(({ skipped }) => skipped.size > 0))
    throw new Error(
      'some keys cannot be imported: run the command again with --skip-modules to complete the import without them',
    );
}

function formatProgress({ phase, keys, total }: ScanProgress): string {
  if (total === undefined) return `${plural(keys, 'key')} ${phase}`;
  return `${keys} of ${plural(total, 'key')} ${phase} (${Math.floor((100 * keys) / total)}%)`;
}

function formatVerification(result: Verification, reportPath: string): string {
  const { equal, repaired, deleted, different, skipped } = result;
  const lines = [`imported and verified ${plural(equal, 'key')}`];
  if (repaired + deleted > 0)
    lines.push(
      `the verification copied ${plural(repaired, 'key')} again and deleted ${plural(deleted, 'key')}`,
    );
  for (const [type, count] of skipped) lines.push(`not imported: ${plural(count, 'key')} of type ${type}`);
  if (different > 0) lines.push(`still different: ${plural(different, 'key')}`);
  if (different > 0 || skipped.size > 0) lines.push(`these keys are listed in ${reportPath}`);
  return lines.join('\n  ');
}
