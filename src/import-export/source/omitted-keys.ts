/** Finds the keys of a running source that an import does not cover, so that its summary can warn about them. */
import { plural } from '../../util/plural.js';
import type { Master } from './cluster-masters.js';
import { MasterMonitor } from './master-monitor.js';

export interface ImportScope {
  readonly masters: readonly Master[];
  /** True if `masters` are all masters of a cluster. */
  readonly isWholeCluster: boolean;
  readonly isAllDatabases: boolean;
  includesDatabase(database: number): boolean;
}

/** Returns one warning for each part of the source that is outside the scope, or undefined if that is unknown. */
export async function describeOmittedKeys(scope: ImportScope): Promise<readonly string[] | undefined> {
  const warnings = new Set<string>();
  const keysByDatabase = new Map<number, number>();
  for (const { address } of scope.masters) {
    const monitor = new MasterMonitor(address);
    const counts = await monitor.keyCounts();
    if (counts === undefined) {
      monitor.close();
      return undefined;
    }
    for (const [database, keys] of counts)
      if (keys > 0 && !scope.includesDatabase(database))
        keysByDatabase.set(database, (keysByDatabase.get(database) ?? 0) + keys);
    if (!scope.isWholeCluster && (await monitor.isClusterNode()))
      warnings.add('the source is a node of a cluster; use --cluster to import the keys of all its masters');
    const tables = await monitor.namedTables();
    // A user that starts in another table of a Talus source expresses that only that table is wanted.
    if (tables.length > 0 && (scope.isAllDatabases || (await monitor.initialDatabase()) === 0))
      for (const table of tables)
        warnings.add(
          `not imported: table ${table} of the source (import it separately, with its name as the user)`,
        );
    monitor.close();
  }
  for (const [database, keys] of keysByDatabase)
    warnings.add(
      `not imported: ${plural(keys, 'key')} in database ${database} (use --all-databases to include other databases)`,
    );
  return [...warnings];
}
